"""The OVN containers of an interconnect tenant's pod: both databases, northd and ovn-controller."""

import functools

from tests.ovn.dpu import SYSTEM_ID, map_dpu
from tools.programs.waiting import eventually

DATABASES = {"nbdb": "ovsdb-server", "sbdb": "ovsdb-server"}
PROGRAMS = {**DATABASES, "northd": "ovn-northd", "ovn-controller": "ovn-controller"}
"""The program in each container."""
SEGMENTATION_FAULT = 139


class Zone:
    """A mapped pod, with helpers to start and query its OVN zone."""

    def __init__(self, dpu, plan):
        self.dpu = dpu
        self.pod = dpu.pod(plan)
        map_dpu(self.pod)

    def __getitem__(self, name):
        return self.pod[name]

    def start(self, *names):
        """Start the named containers (by default all), run their hooks, and wait until they are ready."""
        for name in names or tuple(PROGRAMS):
            self[name].start()
            if "lifecycle" in self[name].spec:
                hook = self[name].post_start()
                assert hook.ok, hook.output
            self.ready(name)

    def ready(self, name):
        """Wait until a container's readiness probe succeeds."""

        def probe():
            # OVN 23.03's ovn-controller can crash while the southbound database is first filled. Restart it, as the
            # kubelet would.
            if self[name].exit_code() == SEGMENTATION_FAULT:
                self[name].start()
            return self[name].probe().ok

        eventually(probe, f"{name} to be ready", on_timeout=self[name].output)

    def waits(self):
        """Wait until both databases log that they have no tenant node."""
        for name in DATABASES:
            eventually(
                functools.partial(self[name].has_logged, "has no tenant node"),
                f"{name} to wait",
                on_timeout=self[name].output,
            )

    def nbctl(self, *args):
        return self["nbdb"].check_output("ovn-nbctl", "--timeout=50", *args)

    def sbctl(self, *args):
        return self["sbdb"].check_output("ovn-sbctl", "--timeout=50", *args)

    def compiled(self, switch):
        """Return whether a logical switch has reached the southbound database."""
        return switch in self.sbctl("--bare", "--columns=external_ids", "list", "Datapath_Binding")

    def chassis(self):
        """Return the row UUID of this DPU's chassis, which changes if the chassis is recreated."""
        return self.sbctl("--bare", "--columns=_uuid", "find", "Chassis", f"name={SYSTEM_ID}")

    def add_remote_chassis(self, name, address):
        """Do what ovnkube does for a node in another zone."""
        self.dpu.vsctl("set", "Open_vSwitch", ".", "external_ids:ovn-is-interconn=true")
        self.sbctl("chassis-add", name, "geneve", address, "--", "set", "Chassis", name, "other_config:is-remote=true")

    def name(self):
        return self.nbctl("--bare", "--columns=name", "list", "NB_Global")
