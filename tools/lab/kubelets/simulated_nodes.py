"""The Nodes of machines that do not exist, whose kubelets `runner` simulates."""

from collections.abc import Sequence

from tools.lab.cluster.client import ApiError, Client, Object, is_ready, name_of
from tools.programs.waiting import eventually

SIMULATED = "dpu-lab.invalid/simulated"
"""The annotation of such a Node."""
SIMULATED_AGENT = "simulated"
"""The agent version of a report that `runner` renews once a minute, as an agent would."""
DPU_TAINT = {"key": "dpu.openshift.io/dpu", "effect": "NoSchedule"}


def node(name: str, address: str, labels: dict[str, str], arch: str = "arm64") -> Object:
    """Return a simulated Node as a kubelet would register it."""
    resources = {"cpu": "8", "memory": "15870Mi", "pods": "250"}
    return {
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": {
            "name": name,
            "annotations": {SIMULATED: "true"},
            "labels": {
                "kubernetes.io/arch": arch,
                "kubernetes.io/os": "linux",
                "kubernetes.io/hostname": name,
                "node-role.kubernetes.io/worker": "",
            }
            | labels,
        },
        "status": {
            "addresses": [{"type": "InternalIP", "address": address}, {"type": "Hostname", "address": name}],
            "capacity": resources,
            "allocatable": resources,
            "nodeInfo": {
                "architecture": arch,
                "operatingSystem": "linux",
                "kubeletVersion": "v1.33.5",
                "kubeProxyVersion": "v1.33.5",
                "containerRuntimeVersion": "cri-o://1.33.5",
                "kernelVersion": "5.14.0-570.el9_6.aarch64",
                "machineID": "",
                "systemUUID": "",
                "bootID": f"boot-{name}",
                "osImage": "Red Hat Enterprise Linux CoreOS 4.20.3",
            },
        },
    }


def dpu_node(name: str, address: str, pool_labels: dict[str, str] | None = None) -> Object:
    """Return a DPU's Node: a tainted worker of the infra cluster, by default labelled for the pool `dpu`."""
    labels = pool_labels or {"node-role.kubernetes.io/dpu-worker": ""}
    worker = node(name, address, labels | {"network.operator.openshift.io/dpu": ""})
    return worker | {"spec": {"taints": [DPU_TAINT]}}


def add_nodes(admin: Client, nodes: Sequence[Object]) -> None:
    """Create nodes; do not wait."""
    for item in nodes:
        try:
            admin.create(item)
        except ApiError as error:
            if error.status != 409:
                raise


def wait_nodes_ready(admin: Client, names: Sequence[str], timeout: float = 30) -> None:
    """Wait until all the named nodes are Ready."""
    wanted = set(names)
    eventually(
        lambda: wanted <= {name_of(item) for item in admin.list("v1/Node") if is_ready(item)},
        f"the nodes {', '.join(names)} to be Ready",
        timeout=timeout,
    )
