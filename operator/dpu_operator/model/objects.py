"""Object references, and the labels, annotations and selectors that several packages use."""

import re
from dataclasses import dataclass

from dpu_operator.model.fields import name_of, text_at
from dpu_operator.model.kinds import Kind, Obj, kind_of

FIELD_MANAGER = "dpu-network-operator"
"""The field manager of every server-side apply, and the value of the managed-by label."""
MANAGED_BY_LABEL = "app.kubernetes.io/managed-by"
OWNER_ANNOTATION = "dpu.openshift.io/owner"
"""On the objects that the operator writes: `<namespace>/<name>` of their OVNKubeConfig."""
SCRIPTS_OWNER_ANNOTATION = "dpu.openshift.io/scripts-owner"
"""Replaces OWNER_ANNOTATION on the scripts' ConfigMap, whose name 0.4.0 does not know.

After a rollback, that release would delete it while pods mount it. If its admission policy denied the deletion, it
would never update the DaemonSet.
"""
HASH_ANNOTATION = "dpu.openshift.io/content-hash"
"""On every object that the operator writes: a hash of the applied content, to detect removed fields."""
TENANT_NODE_ANNOTATION = "dpu.openshift.io/tenant-node"
"""On a DPU's Node: the name of its host in the tenant."""
DPU_LABEL = "network.operator.openshift.io/dpu"
"""Keeps the infra cluster's own ovnkube-node off a DPU, where it would compete with the tenant's for the bridge."""
DPU_TAINT = "dpu.openshift.io/dpu"
"""The key of the taint by which an administrator keeps the infra cluster's own pods off a DPU."""
HOST_LABEL = "dpu.openshift.io/host"
"""Marks a tenant node that has a DPU. The taint with the same key repels pods that have no virtual function."""
UNSERVED_TAINT = "dpu.openshift.io/unserved"
"""The key of the taints on a host while its DPU does not serve it."""
TAINTED_BY = "dpu.openshift.io/tainted-by"
"""On a host with those taints: `<namespace>/<name>` of the OVNKubeConfig that removes them."""
POD_FUNCTIONS = "openshift.io/podvf"
"""The resource by which a host offers virtual functions to its pods."""
NODE_NAME = re.compile(r"[a-z0-9]([a-z0-9.-]{0,251}[a-z0-9])?")
NODE_ENV = "ovnkube-node-env"
"""The ConfigMap with the variables and the binding of each DPU."""
RESOURCE_ANNOTATION = "k8s.v1.cni.cncf.io/resourceName"
"""On a NetworkAttachmentDefinition: the resource whose devices connect pods to that network."""
SRIOV_NAMESPACE = "openshift-sriov-network-operator"
"""The namespace of the SR-IOV operator's policies, and of the SriovNetworkNodeState named after each node."""
CORDONED = "spec.unschedulable=true"
STARTING = "status.phase=Pending,spec.nodeName!=,status.podIP="
"""Field selector for pods that are scheduled but have no network yet."""
FAILED = "status.phase=Failed"
FINISHED = "status.phase!=Pending,status.phase!=Running"
FINALIZER = "dpu.openshift.io/finalizer"
ACCOUNTS_NAMESPACE = "dpu-network-operator"
"""The tenant namespace that contains the two accounts of `tenant-rbac`."""

# The names of those accounts, and of their roles and bindings.
OPERATOR_ACCOUNT = "dpu-operator"
DPUS_ACCOUNT = "dpu-ovnkube"

RENEWAL_ANNOTATION = "dpu.openshift.io/token-renewal"
"""On a kubeconfig's Secret: `enabled` or `disabled`. Without it, the token is renewed if the tenant permits that."""
CREDENTIAL_ANNOTATION = "dpu.openshift.io/dpu-credential"
"""On the Secret of the DPUs' kubeconfig: whether each DPU gets a `certificate` for its host, or the `token` itself."""
GENERATION_ANNOTATION = "dpu.openshift.io/token-generation"
"""On the same Secret: a number that rises when a DPU is shut out. The pods then mount a Secret with another name."""


@dataclass(frozen=True, slots=True)
class Ref:
    """Identifies one object in a cluster."""

    kind: Kind
    namespace: str | None
    name: str

    def __str__(self) -> str:
        where = f"{self.namespace}/" if self.namespace else ""
        return f"{self.kind.kind} {where}{self.name}"


def ref_of(obj: Obj) -> Ref:
    """Return the reference to an object that has its apiVersion and kind."""
    return Ref(kind_of(obj), text_at(obj, "metadata", "namespace") or None, name_of(obj))
