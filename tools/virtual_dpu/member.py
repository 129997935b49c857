"""Make the virtual DPU a node of the lab's infra cluster by simulating its kubelet and machine-config-daemon.

The Node already exists, and its kubelet and its pods are simulated. The rest is real: the machine gets its files
from the pool's rendered MachineConfig and reboots, and the agent reports with the kubelet's certificate.
"""

import datetime as dt
import shutil
import tempfile
import threading
from collections.abc import Callable
from pathlib import Path
from types import TracebackType
from typing import Self

from dpu_operator.commands.render.folder import infra_cluster
from dpu_operator.observe.systemd_tree import load_tree
from dpu_operator.plan.delivery.machineconfig import machine_config
from dpu_shared.host_config import HostConfig
from tools.images.registry_server import Registry
from tools.lab.cluster import mco
from tools.lab.cluster import mco_rules as rules
from tools.lab.cluster.controlplane import ControlPlane
from tools.virtual_dpu import dpu
from tools.virtual_dpu.machineconfig import Daemon
from tools.virtual_dpu.qemu.vm import BRIDGE_ADDRESS, HOST, RULES, RULES_FILE, DpuVm

AT_BOOT = "/etc/card-at-boot"
"""If this guest script exists, the card is inserted at boot and the script then sets its knobs."""


class Member:
    """A virtual DPU, its registry, and the thread that follows its Node."""

    def __init__(self, vm: DpuVm, registry: Registry) -> None:
        self.vm = vm
        self.registry = registry
        self.daemon = Daemon(vm)
        self._over = threading.Event()
        self._follower: threading.Thread | None = None

    def furnish(self) -> None:
        """Set up what exists before our MachineConfig: the card, the vendor's udev naming rules and the registry."""
        self.vm.write(AT_BOOT, "")
        self.vm.write(RULES_FILE, RULES)
        location = f"{HOST}:{self.registry.port}"
        self.vm.write("/etc/containers/registries.conf", f'[[registry]]\nlocation = "{location}"\ninsecure = true\n')

    def image(self, digest: str) -> str:
        """Return the agent's image reference as the guest sees it."""
        return f"{HOST}:{self.registry.port}/dpu-agent@{digest}"

    def configure(self, digest: str, config: HostConfig | None = None) -> None:
        """Apply the MachineConfig that the operator would render for this agent image, without running the operator."""
        resource = {
            "metadata": {"name": "cluster", "namespace": "tenant-1", "uid": "1"},
            "spec": {"poolName": "dpu", "kubeConfigFile": "tenant"},
        }
        infra = infra_cluster(resource, {}, images={}, now=dt.datetime.now(dt.UTC))
        self.daemon.write(
            machine_config(
                infra, tree=load_tree({}), host_config=config or HostConfig(), agent_image=self.image(digest)
            )
        )

    def change(self, digest: str, config: HostConfig | None = None) -> None:
        """Like `configure`, then apply the change without a reboot, as the documented NodeDisruptionPolicy does."""
        self.configure(digest, config)
        self.vm.sh("systemctl restart dpu-agent-image")

    def boot(self, *, failing: str = "") -> None:
        """Sync the disk and reboot, then set up the card's host side and wire side again."""
        self.vm.sh("sync")
        self.power_loss(failing=failing)

    def power_loss(self, *, failing: str = "") -> None:
        """Like `boot`, but without syncing, so unwritten data is lost."""
        self.vm.reset(failing=failing)
        self.vm.host_side()
        self.vm.wire_side()

    def join(self, infra: ControlPlane, node: str) -> None:
        """Install the credentials of a kubelet that has joined the cluster, and report the bridge's address for it."""
        addresses = infra.admin.get("v1/Node", node)["status"]["addresses"]
        for each in addresses:
            if each["type"] == "InternalIP":
                each["address"] = BRIDGE_ADDRESS
        infra.admin.patch("v1/Node", node, {"status": {"addresses": addresses}}, subresource="status")
        folder = Path(tempfile.mkdtemp(prefix="dpu-kubelet-"))
        try:
            dpu.join(self.vm, infra, node, folder)
        finally:
            shutil.rmtree(folder)

    def follow(self, infra: ControlPlane, node: str, report: Callable[[str], None]) -> None:
        """Act as the Node's machine-config-daemon in a thread. `report` is called for each reboot."""
        admin = infra.admin
        admin.patch("v1/Node", node, {"metadata": {"annotations": {rules.REAL: "true"}}})
        self._report_boot_id(infra, node)
        self._follower = threading.Thread(target=self._follow, args=(infra, node, report), daemon=True)
        self._follower.start()

    def leave(self) -> None:
        """Stop the thread started by `follow`."""
        self._over.set()
        if self._follower is not None:
            self._follower.join(5)

    def _follow(self, infra: ControlPlane, node: str, report: Callable[[str], None]) -> None:
        while not self._over.wait(0.2):
            notes = infra.admin.get("v1/Node", node)["metadata"]["annotations"]
            desired = notes.get(rules.DESIRED)
            if notes.get(rules.STATE) != "Working" or desired == notes.get(rules.CURRENT):
                continue
            self.daemon.write(infra.admin.get(mco.CONFIG, desired))
            report(f"{node} has the files of {desired}, and reboots")
            self.boot()
            self._report_boot_id(infra, node)
            infra.admin.patch(
                "v1/Node", node, {"metadata": {"annotations": mco.done(desired)}, "spec": {"unschedulable": None}}
            )

    def _report_boot_id(self, infra: ControlPlane, node: str) -> None:
        """Report the current boot ID on the Node, as the kubelet does."""
        boot = {"status": {"nodeInfo": {"bootID": self.vm.boot_id()}}}
        infra.admin.patch("v1/Node", node, boot, subresource="status")

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, value: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.leave()
