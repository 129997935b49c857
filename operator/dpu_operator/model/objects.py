"""The place of an object in a cluster, and the marks on those that the operator writes."""

from dataclasses import dataclass

from dpu_operator.kinds import Kind

FIELD_MANAGER = "dpu-network-operator"
"""The field manager of every server-side apply, and the value of the managed-by label."""
MANAGED_BY_LABEL = "app.kubernetes.io/managed-by"
OWNER_ANNOTATION = "dpu.openshift.io/owner"
"""On everything that we write: `<namespace>/<name>` of the OVNKubeConfig that it was written for."""
HASH_ANNOTATION = "dpu.openshift.io/content-hash"
"""On everything that we write: a hash of what we applied, so that a field which we no longer apply is noticed."""
TENANT_NODE_ANNOTATION = "dpu.openshift.io/tenant-node"
"""On an infra Node: the tenant node whose host the DPU sits in."""
DPU_LABEL = "network.operator.openshift.io/dpu"
"""On an infra Node: infra's own network operator keeps its ovnkube-node away from it. Two would own one bridge."""
HOST_LABEL = "dpu.openshift.io/host"
"""On a tenant's host: that its card is divided for a DPU. The taint of the same name keeps off pods that have no virtual function."""
MELLANOX = "15b3"
BLUEFIELDS = ("a2d6", "a2dc")
"""PCI devices: BlueField-2 and -3, as their hosts see them."""
SRIOV_NAMESPACE = "openshift-sriov-network-operator"
"""Where the SR-IOV network operator looks for policies, and keeps one SriovNetworkNodeState for each node, of the node's name."""
CORDONED = "spec.unschedulable=true"
"""Selects nodes: those that take no new pods."""
STARTING = "status.phase=Pending,spec.nodeName!="
"""Selects pods: those that have a node and do not run yet."""
FINALIZER = "dpu.openshift.io/finalizer"


@dataclass(frozen=True, slots=True)
class Ref:
    """The place of one object in a cluster."""

    kind: Kind
    namespace: str | None
    name: str

    def __str__(self) -> str:
        where = f"{self.namespace}/" if self.namespace else ""
        return f"{self.kind.kind} {where}{self.name}"
