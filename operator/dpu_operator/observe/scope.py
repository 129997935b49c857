"""Which objects are observed, and which fields of each are kept, whether they come from a watch or a file."""

from dpu_operator.model.clusters import TenantKey
from dpu_operator.model.fields import dig, list_at, map_at, parse_time, text_at
from dpu_operator.model.kinds import (
    CONFIG_MAP,
    CONTENT_SOURCES,
    DAEMON_SET,
    DIGEST_MIRRORS,
    DISRUPTION_BUDGET,
    INFRASTRUCTURE,
    POD,
    REPLICA_SET,
    ROLE_BINDING,
    SECRET,
    SERVICE_ACCOUNT,
    TAG_MIRRORS,
    Obj,
)
from dpu_operator.model.objects import OWNER_ANNOTATION, TAINTED_BY, Ref
from dpu_operator.model.selectors import CPU_LABELS
from dpu_operator.plan.delivery.pool_state import CURRENT_CONFIG
from dpu_operator.plan.health.pod_connections import ADDRESSES, STATUS
from dpu_operator.plan.maintenance.cases import EMPTIED_FOR, HELD_FOR, drain_signal
from dpu_operator.plan.maintenance.gate import GATE
from dpu_operator.plan.maintenance.pods import DRAINED_SINCE, MIRROR_ANNOTATION, controller_of
from dpu_operator.plan.maintenance.reboots import BY_DPU, HOST_OVNKUBE, SANDBOX, is_device
from dpu_operator.plan.maintenance.steps import CORDONED_BEFORE, EXCLUDED
from dpu_operator.plan.nodes.host_label import (
    ATTEMPT,
    EVICTED,
    FAILED_CHECKS,
    FAILURE,
    MOVED_BY,
    PROGRESS,
    SINCE,
    UNVERIFIED,
    WARNINGS,
)
from dpu_operator.plan.nodes.mac_addresses import ENCAP_ANNOTATION, GATEWAY_ANNOTATION
from dpu_operator.plan.pods import symptoms
from dpu_operator.plan.reports import REPORT_MAX_AGE
from dpu_shared import node_report

INFRA_OVN_NAMESPACE = "openshift-ovn-kubernetes"
WRITTEN_KINDS = (CONFIG_MAP, SECRET, SERVICE_ACCOUNT, ROLE_BINDING, DAEMON_SET)
"""The namespaced kinds that the operator writes. All their objects are watched, to detect name conflicts."""
MIRROR_KINDS = (DIGEST_MIRRORS, TAG_MIRRORS, CONTENT_SOURCES)

OPERAND_SELECTOR = "app=ovnkube-node"
"""The pods of our DaemonSet in a resource's namespace (manifests/ovnkube-node-*.yaml)."""


OPERAND_METADATA = (
    "name", "namespace", "uid", "labels", "creationTimestamp", "deletionTimestamp", "resourceVersion", "finalizers",
)  # fmt: skip


def operand_pod(pod: Obj) -> Obj:
    """Reduce one of our pods to its node, its revision, and its own and its containers' status."""
    meta = pod["metadata"]
    status = map_at(pod, "status")
    reported = ("phase", "reason", "message", "conditions")
    containers = ("initContainerStatuses", "containerStatuses")
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {k: meta[k] for k in OPERAND_METADATA if k in meta},
        "spec": {"nodeName": map_at(pod, "spec").get("nodeName")},
        "status": {k: status[k] for k in reported if k in status}
        | {k: [_container(each) for each in status[k]] for k in containers if status.get(k)},
    }


def _container(status: Obj) -> Obj:
    """Reduce a container's status. Its mounts and resources would take most of the memory."""
    kept = ("name", "ready", "started", "restartCount", "state", "lastState", "image", "containerID")
    return {k: status[k] for k in kept if k in status}


INFRASTRUCTURE_REF = Ref(INFRASTRUCTURE, None, "cluster")
_ACTIVE = "status.phase!=Succeeded,status.phase!=Failed"
POD_NETWORK_USERS = {
    Ref(POD, None, ""): f"spec.hostNetwork=false,{_ACTIVE}",
    Ref(POD, "openshift-ingress", ""): f"spec.hostNetwork=true,{_ACTIVE}",
}
"""Field selectors for infra's pods that need its pod network: those that are on it, and the routers to them.

They leave out the pods that belong on DPUs, so these lists do not grow with the number of DPUs.
"""


def placed_pod(pod: Obj) -> Obj:
    """Reduce a pod to its name, its node, and what decides whether a drain has yet to evict it."""
    meta = pod["metadata"]
    kept = {k: meta[k] for k in ("name", "namespace", "resourceVersion", "deletionTimestamp") if k in meta}
    owner = {"kind": text_at(controller_of(pod), "kind"), "controller": True}
    return {"metadata": kept | {"ownerReferences": [owner]}, "spec": {"nodeName": text_at(pod, "spec", "nodeName")}}


GATE_KINDS = (REPLICA_SET, DISRUPTION_BUDGET)
GATE_SELECTOR = f"app={GATE}"
"""Selects the drain gates: pods that block a DPU's drain until its host is empty."""


def host_pod(pod: Obj) -> Obj:
    """Reduce a pod on a tenant's host to what a drain needs: its owner, its state, and its need for the DPU."""
    meta = pod["metadata"]
    spec = map_at(pod, "spec")
    kept = ("name", "namespace", "uid", "ownerReferences", "creationTimestamp", "resourceVersion", *_DELETION)
    annotations = {k: v for k, v in map_at(meta, "annotations").items() if k in (MIRROR_ANNOTATION, BY_DPU)}
    requests = [map_at(each, "resources", "requests") for each in list_at(spec, "containers")]
    return {
        "metadata": {
            **{k: meta[k] for k in kept if k in meta},
            "annotations": annotations,
            "labels": {"app": text_at(meta, "labels", "app")},
        },
        "spec": {
            "nodeName": text_at(spec, "nodeName"),
            "tolerations": list_at(spec, "tolerations"),
            "hostNetwork": bool(spec.get("hostNetwork")),
            "containers": [{"resources": {"requests": found}} for each in requests if (found := _devices(each))],
        },
        "status": {
            "phase": text_at(pod, "status", "phase"),
            "conditions": [
                each for each in list_at(pod, "status", "conditions") if text_at(each, "type") in _POD_CONDITIONS
            ],
        },
    }


def polled_pod(pod: Obj) -> Obj:
    """Reduce a starting or finished pod. Beyond `host_pod`, keep its connection, its reason and its container IDs."""
    reduced = host_pod(pod)
    annotations = map_at(pod, "metadata", "annotations")
    reduced["metadata"]["annotations"] |= {k: annotations[k] for k in (STATUS, ADDRESSES) if k in annotations}
    containers = (*list_at(pod, "status", "initContainerStatuses"), *list_at(pod, "status", "containerStatuses"))
    ids = (
        text_at(each, "containerID") or text_at(each, "lastState", "terminated", "containerID") for each in containers
    )
    reduced["status"]["containerStatuses"] = [{"containerID": each} for each in ids if each]
    reduced["status"]["reason"] = text_at(pod, "status", "reason")
    return reduced


HOST_OVNKUBE_SELECTOR = f"app={HOST_OVNKUBE}"


def host_ovnkube_pod(pod: Obj) -> Obj:
    """Reduce the tenant's ovnkube pod on a host to its readiness, and to the containers that are not ready."""
    meta = pod["metadata"]
    containers = list_at(pod, "status", "containerStatuses")
    return {
        "metadata": {k: meta[k] for k in ("name", "namespace", "creationTimestamp", "resourceVersion") if k in meta},
        "spec": {"nodeName": text_at(pod, "spec", "nodeName")},
        "status": {
            "conditions": [each for each in list_at(pod, "status", "conditions") if text_at(each, "type") == "Ready"],
            "containerStatuses": [_container(each) for each in containers if dig(each, "ready") is False],
        },
    }


_DELETION = ("deletionTimestamp", "deletionGracePeriodSeconds")
_POD_CONDITIONS = (SANDBOX, "PodScheduled")


def _devices(resources: Obj) -> Obj:
    return {name: quantity for name, quantity in resources.items() if is_device(name)}


_DPU_ANNOTATIONS = ("dpu.openshift.io/", "machineconfiguration.openshift.io/")


def infra_node(node: Obj) -> Obj:
    """Reduce an infra Node: drop its images, the annotations of other controllers, and the kubelet's heartbeat."""
    meta = node["metadata"]
    status = map_at(node, "status")
    annotations = {k: v for k, v in map_at(meta, "annotations").items() if k.startswith(_DPU_ANNOTATIONS)}
    return {
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": {k: v for k, v in meta.items() if k != "managedFields"} | {"annotations": annotations},
        "spec": {k: v for k, v in map_at(node, "spec").items() if k in ("unschedulable", "taints")},
        "status": {
            "addresses": list_at(status, "addresses"),
            "conditions": [_without_heartbeat(condition) for condition in list_at(status, "conditions")],
            "nodeInfo": map_at(status, "nodeInfo"),
        },
    }


def same_node(before: Obj, after: Obj) -> bool:
    """Return whether two versions of an infra Node differ at most in the heartbeat's time and the card's telemetry.

    The time does count while the operator has signalled a drain to the agent: a newer report acknowledges the signal.
    So does a gap between two heartbeats, after which a silent agent is back.
    """
    if before == after:
        return True
    if drain_signal(after):
        return False
    first, then = (parse_time(text_at(node, "metadata", "annotations", node_report.TIME)) for node in (before, after))
    if first and then and abs(then - first) >= REPORT_MAX_AGE:
        return False
    return _without_readings(before) == _without_readings(after)


def _without_readings(node: Obj) -> Obj:
    readings = (node_report.TIME, node_report.CARD)
    annotations = {k: v for k, v in map_at(node, "metadata", "annotations").items() if k not in readings}
    return {**node, "metadata": {**node["metadata"], "annotations": annotations}}


def _without_heartbeat(condition: Obj) -> Obj:
    return {k: v for k, v in condition.items() if k != "lastHeartbeatTime"}


def namespace(obj: Obj) -> Obj:
    """Reduce a Namespace to its deletion state and its labels, which determine which pods it admits."""
    meta = obj["metadata"]
    kept = ("name", "labels", "deletionTimestamp", "resourceVersion")
    return {"metadata": {k: meta[k] for k in kept if k in meta}}


def disruption_policy(obj: Obj) -> Obj:
    """Reduce the MachineConfiguration to its node disruption policy."""
    meta = obj["metadata"]
    status = map_at(obj, "status")
    return {
        "metadata": {k: meta[k] for k in ("name", "resourceVersion") if k in meta},
        "status": {"nodeDisruptionPolicyStatus": map_at(status, "nodeDisruptionPolicyStatus")},
    }


REQUIRED = (
    TenantKey.OVNKUBE_CONFIG,
    TenantKey.ROOT_CA,
    TenantKey.NODE_DAEMON_SET,
    TenantKey.DPU_HOST_DAEMON_SET,
    TenantKey.OPERATOR_NETWORK,
    TenantKey.CLUSTER_VERSION,
)
"""The tenant objects that identify the topology, or that every topology needs."""

OPTIONAL = (
    TenantKey.CONTROL_PLANE,
    TenantKey.INTERCONNECT_STATE,
    TenantKey.SCRIPT_LIB,
    TenantKey.IDENTITY_WEBHOOK,
    TenantKey.DPU_ROLE,
    TenantKey.INFRASTRUCTURE,
)
"""Tenant objects that make the checks more precise. The operator also works if it may not read them."""

TENANT_NODE_ANNOTATIONS = frozenset(
    {
        symptoms.CHASSIS_ID, symptoms.DPU_HOST_ADDR, symptoms.MGMT_PORT, symptoms.SUBNETS,
        ENCAP_ANNOTATION, GATEWAY_ANNOTATION,
        HELD_FOR, CORDONED_BEFORE, EXCLUDED, DRAINED_SINCE, PROGRESS, EMPTIED_FOR, FAILED_CHECKS, CURRENT_CONFIG,
        MOVED_BY, EVICTED, SINCE, ATTEMPT, FAILURE, WARNINGS, UNVERIFIED, TAINTED_BY,
    }
)  # fmt: skip
"""The annotations of a tenant's Node that the plan reads."""
_SUBNETS_KEPT = 128
"""Characters of a Node's subnets. The annotation grows with each layer 3 network, and only its presence matters."""


def tenant_node(node: Obj) -> Obj:
    """Reduce a tenant's Node to the fields that the plan reads."""
    meta = node["metadata"]
    annotations = {k: v for k, v in map_at(meta, "annotations").items() if k in TENANT_NODE_ANNOTATIONS}
    if subnets := text_at(annotations, symptoms.SUBNETS):
        annotations[symptoms.SUBNETS] = subnets[:_SUBNETS_KEPT]
    labels = {k: v for k, v in map_at(meta, "labels").items() if not CPU_LABELS.match(k)}
    kept = ("name", "uid", "creationTimestamp", "resourceVersion")
    return {
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": {**{k: meta[k] for k in kept if k in meta}, "labels": labels, "annotations": annotations},
        "spec": {k: v for k, v in map_at(node, "spec").items() if k in ("unschedulable", "taints")},
        "status": {
            "addresses": list_at(node, "status", "addresses"),
            "allocatable": _devices(map_at(node, "status", "allocatable")),
            "conditions": [
                {k: text_at(c, k) for k in ("type", "status", "lastTransitionTime")}
                for c in list_at(node, "status", "conditions")
                if text_at(c, "type") == "Ready"
            ],
        },
    }


def node_maintenance(maintenance: Obj) -> Obj:
    """Reduce a NodeMaintenance to its node, its owner and its progress."""
    meta = maintenance["metadata"]
    kept = ("name", "uid", "creationTimestamp", "deletionTimestamp", "resourceVersion")
    owner = {k: v for k, v in map_at(meta, "annotations").items() if k == OWNER_ANNOTATION}
    return {
        "metadata": {**{k: meta[k] for k in kept if k in meta}, "annotations": owner},
        "spec": {"nodeName": text_at(maintenance, "spec", "nodeName")},
        "status": {key: text_at(maintenance, "status", key) for key in ("phase", "lastError")},
    }


def health_lease(lease: Obj) -> Obj:
    """Reduce a DPU's Lease to its name and its times."""
    seconds = dig(lease, "spec", "leaseDurationSeconds")
    duration = {"leaseDurationSeconds": seconds} if isinstance(seconds, int) else {}
    times = {key: text_at(lease, "spec", key)[:64] for key in ("acquireTime", "renewTime")}
    return {"metadata": {"name": text_at(lease, "metadata", "name")}, "spec": times | duration}
