"""`NodeLab`: the lab's two clusters with real nodes instead of simulated ones, and a registry that they pull from."""

import contextlib
import shutil
from collections.abc import Iterator
from pathlib import Path

from tools.images.registry_server import Registry, build_layer, program
from tools.lab.cluster import openshift
from tools.lab.cluster.client import is_ready, name_of
from tools.lab.cluster.controlplane import ControlPlane
from tools.lab.lab import Lab
from tools.lab.nodes import cgroups, join, network, system
from tools.lab.nodes.node import Node
from tools.programs import binaries, workstation
from tools.programs.waiting import eventually

_TENANT_CONTROLLERS = (
    "certificatesigningrequest-approving", "certificatesigningrequest-signing", "deployment", "disruption",
    "garbage-collector", "namespace", "node-lifecycle", "replicaset",
    "root-ca-certificate-publisher", "serviceaccount",
)  # fmt: skip
"""Without the DaemonSet controller: the tenant's own ovnkube does not run, and keeps the status of its files."""
_NETWORK_CONTROLLERS = ("daemonset", "endpointslice", "job", "pod-garbage-collector", "taint-eviction")
"""The additional controllers of a tenant that runs its own ovnkube and workloads."""


def prepare() -> None:
    """Build and download everything that a `NodeLab` needs. It can't do so itself, because its network is isolated."""
    system.system()
    cgroups.parents()
    binaries.find((*binaries.NEEDED, "pause"))
    openshift.download()
    workstation.require({"ip": "iproute2"})
    program()


@contextlib.contextmanager
def node_lab(folder: Path, *, with_tenant: bool = True, tenant_network: bool = False) -> Iterator["NodeLab"]:
    """Run a lab without nodes in a network of its own, which this thread joins for the duration of the block."""
    prepare()
    with network.isolated(), NodeLab(folder, with_tenant=with_tenant, tenant_network=tenant_network) as lab:
        yield lab


class NodeLab(Lab):
    """Plain Kubernetes as infra, and an OpenShift tenant in which nothing of ours exists yet."""

    def __init__(self, folder: Path, *, with_tenant: bool, tenant_network: bool = False) -> None:
        super().__init__(folder, with_tenant=with_tenant, openshift_infra=False)
        for cluster in self.clusters:
            cluster.node_network_address = network.GATEWAY
        self._tenant_controllers = _TENANT_CONTROLLERS + (_NETWORK_CONTROLLERS if tenant_network else ())
        self.nodes: dict[str, Node] = {}
        (folder / "registry").mkdir()
        self.registry = Registry(folder / "registry", on_disk=True, listen="0.0.0.0")

    def add_node(self, name: str, number: int, cluster: ControlPlane) -> Node:
        """Boot a new machine that joins the cluster. `number` is the last part of its address."""
        files = join.node_files(name, network.address(number), network.pod_subnet(number), cluster, self.registry.port)
        node = self.nodes[name] = Node(self.folder / "nodes" / name, number, files)
        node.boot()
        return node

    def wait_ready(self, name: str, cluster: ControlPlane) -> None:
        """Wait until the node's kubelet has reported Ready in its current boot."""
        boot_id = self.nodes[name].sh("cat /proc/sys/kernel/random/boot_id").strip()

        def ready() -> bool:
            node = cluster.admin.find("v1/Node", name)
            return node is not None and node["status"]["nodeInfo"]["bootID"] == boot_id and is_ready(node)

        eventually(ready, f"{name} to be Ready", timeout=90, on_timeout=self.nodes[name].journal)

    def keep_tenant_nodes(self, *names: str) -> None:
        """Delete the tenant's other example Nodes, because no kubelet would run the pods that they get."""
        for node in self.tenant.admin.list("v1/Node"):
            if name_of(node) not in names:
                self.tenant.admin.delete("v1/Node", name_of(node))

    def _start_infra(self, definitions: openshift.Definitions) -> None:
        self.registry.start()
        repository, _, tag = join.PAUSE.partition(":")
        layer = build_layer({"pause": Path(binaries.path("pause")).read_bytes()}, mode=0o755)
        self.registry.runnable(repository, tag, layers=[layer], entrypoint=["/pause"])
        self.infra.wait_api()
        self.infra.start_controllers()
        join.admit_kubelets(self.infra)

    def _start_tenant(self, tenant: ControlPlane) -> None:
        self._fill_tenant(tenant)
        tenant.start_controller_manager(",".join(f"{name}-controller" for name in self._tenant_controllers))
        tenant.start_scheduler()
        join.admit_kubelets(tenant)

    def wait(self, timeout: float = 60) -> None:
        """Return at once: there are no nodes until `add_node`."""

    def down(self) -> None:
        """Stop everything, and delete the nodes' disks and the images."""
        for node in self.nodes.values():
            node.cut_power()
        self.registry.stop()
        super().down()
        for large in ("registry/storage", *(f"nodes/{name}/containerd" for name in self.nodes)):
            shutil.rmtree(self.folder / large, ignore_errors=True)
