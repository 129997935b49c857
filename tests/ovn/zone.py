"""The OVN half of an interconnect tenant's pod: both databases, northd and ovn-controller."""

import functools

from tests.ovn.dpu import SYSTEM_ID, map_dpu
from tools.programs.waiting import eventually

DATABASES = {"nbdb": "ovsdb-server", "sbdb": "ovsdb-server"}
PROGRAMS = {**DATABASES, "northd": "ovn-northd", "ovn-controller": "ovn-controller"}
"""What runs in each container."""
SEGMENTATION_FAULT = 139


class Zone:
    """A pod, and what a person does with its zone."""

    def __init__(self, dpu, plan):
        self.dpu = dpu
        self.pod = dpu.pod(plan)
        map_dpu(self.pod)

    def __getitem__(self, name):
        return self.pod[name]

    def start(self, *names):
        """Returns when the hooks have run and the probes succeed. Without names: all of it."""
        for name in names or tuple(PROGRAMS):
            self[name].start()
            if "lifecycle" in self[name].spec:
                hook = self[name].post_start()
                assert hook.ok, hook.said
            self.ready(name)

    def ready(self, name):
        """Wait until its probe succeeds."""

        def probe():
            # OVN 23.03's ovn-controller can crash on a southbound database that is being filled for the first time. Here
            # as on a DPU it is started again.
            if self[name].exit_code() == SEGMENTATION_FAULT:
                self[name].start()
            return self[name].probe().ok

        eventually(probe, f"{name} to be ready", on_timeout=self[name].said)

    def waits(self):
        """Its databases have nothing to do yet, for want of a tenant node."""
        for name in DATABASES:
            eventually(
                functools.partial(self[name].has_said, "has no tenant node"),
                f"{name} to wait",
                on_timeout=self[name].said,
            )

    def nbctl(self, *words):
        return self["nbdb"].ask("ovn-nbctl", "--timeout=50", *words)

    def sbctl(self, *words):
        return self["sbdb"].ask("ovn-sbctl", "--timeout=50", *words)

    def compiled(self, switch):
        """Whether a logical switch has arrived in the southbound database."""
        return switch in self.sbctl("--bare", "--columns=external_ids", "list", "Datapath_Binding")

    def chassis(self):
        """The row of this DPU's chassis: its _uuid tells whether it is the same one."""
        return self.sbctl("--bare", "--columns=_uuid", "find", "Chassis", f"name={SYSTEM_ID}")

    def add_remote_chassis(self, name, address):
        """Do what ovnkube does for a node in another zone."""
        self.dpu.vsctl("set", "Open_vSwitch", ".", "external_ids:ovn-is-interconn=true")
        self.sbctl("chassis-add", name, "geneve", address, "--", "set", "Chassis", name, "other_config:is-remote=true")

    def name(self):
        return self.nbctl("--bare", "--columns=name", "list", "NB_Global")
