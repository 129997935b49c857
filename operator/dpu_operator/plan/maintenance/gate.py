"""The drain gate: a pod with a finalizer on each DPU, which blocks the DPU's drain until its host is empty.

`kubectl drain` and the machine-config-operator ignore DaemonSet pods, and a DPU has no others. The gate gives them a
pod to evict, and they then wait until the operator removes its finalizer. A terminating gate also signals that a drain
has started; a cordon alone does not drain the host. A PodDisruptionBudget that allows no disruption would block the
drain too, but OpenShift would raise a permanent alert that the budget is at its limit.
"""

from collections.abc import Iterable, Mapping, Sequence

from dpu_operator.model import image_references
from dpu_operator.model.clusters import Evaluated, InfraCluster
from dpu_operator.model.fields import is_cordoned, list_at, map_at, name_of, text_at
from dpu_operator.model.kinds import DISRUPTION_BUDGET, POD, REPLICA_SET, Obj
from dpu_operator.model.objects import Ref
from dpu_operator.model.planned import Patch
from dpu_operator.plan.delivery import pool_state
from dpu_operator.plan.maintenance.pods import has_ended, is_terminating
from dpu_operator.plan.objects import manifest, meta, stamp
from dpu_operator.plan.ovnkube.daemonset import node_affinity

GATE = "dpu-drain-gate"
FINALIZER = "dpu.openshift.io/drain-gate"
_TRANSIENT_TAINTS = ("memory-pressure", "disk-pressure", "pid-pressure", "network-unavailable")
"""Node taints that a gate tolerates.

`unschedulable` is not among them, because a new gate would block the drain. Nor is `not-ready`: while a node shuts
down, its kubelet rejects every new pod, and the ReplicaSet would create one failed gate after the other (kubernetes
pkg/kubelet/nodeshutdown/nodeshutdown_manager_linux.go, Admit).
"""


def image_of(infra: InfraCluster) -> str:
    """Return the agent's image, which the gate pods run, or an empty string if it is not a valid reference."""
    image = infra.images.get("agent", "")
    return image if image_references.has_tag_or_digest(image) else ""


def objects(infra: InfraCluster, members: Evaluated[Obj]) -> tuple[Obj, ...]:
    """Return the ReplicaSet that runs one drain-blocking pod on each DPU, or nothing if there is no DPU or no image.

    Raises:
        UserError: the pool's nodeSelector cannot be used.
    """
    image = image_of(infra)
    if not members or not image:
        return ()
    made = manifest("drain-gate")
    made["metadata"] = meta(infra, GATE)
    made["spec"]["replicas"] = pool_state.size(infra) + _strays(infra, members)
    pod = made["spec"]["template"]["spec"]
    pod["affinity"] = {"nodeAffinity": node_affinity(map_at(infra.pool.object, "spec", "nodeSelector"))}
    pod["tolerations"] = _tolerations(members)
    pod["containers"][0]["image"] = image
    return (stamp(made),)


def kept(infra: InfraCluster) -> frozenset[Ref]:
    """Return the PodDisruptionBudgets and ReplicaSets that must not be deleted as obsolete yet.

    An earlier version blocked drains with a PodDisruptionBudget, which stays until every gate pod has a finalizer.
    While the lists are incomplete, all objects of both kinds stay.
    """
    if not infra.gates_complete:
        return frozenset(ref for ref in infra.live if ref.kind in (REPLICA_SET, DISRUPTION_BUDGET))
    held_by_it = any(not (holds(pod) or is_terminating(pod) or has_ended(pod)) for pod in infra.gate_pods)
    return frozenset({Ref(DISRUPTION_BUDGET, infra.namespace, GATE)} if held_by_it else ())


def _strays(infra: InfraCluster, members: Iterable[Obj]) -> int:
    """Count the nodes outside the pool that still run a gate pod. Scaling down for them could delete any other pod."""
    names = {name_of(node) for node in members}
    nodes = {text_at(pod, "spec", "nodeName") for pod in infra.gate_pods if not (is_terminating(pod) or has_ended(pod))}
    return len(nodes - names - {""})


def _tolerations(members: Iterable[Obj]) -> list[Obj]:
    """Tolerate transient node problems, and all taints that an administrator has put on the DPUs."""
    taints = (taint for node in members for taint in list_at(node, "spec", "taints"))
    own = {text_at(taint, "key") for taint in taints if text_at(taint, "effect") == "NoSchedule"}
    keys = {key for key in own if key and not key.startswith("node.kubernetes.io/")}
    keys |= {f"node.kubernetes.io/{name}" for name in _TRANSIENT_TAINTS}
    return [
        {"operator": "Exists", "effect": "NoExecute"},
        *({"key": key, "operator": "Exists", "effect": "NoSchedule"} for key in sorted(keys)),
    ]


def gates(infra: InfraCluster) -> Mapping[str, Sequence[Obj]]:
    """Return the drain-blocking pods by node name. A node can have a terminating one and its replacement."""
    found: dict[str, list[Obj]] = {}
    for pod in infra.gate_pods:
        if (node := text_at(pod, "spec", "nodeName")) and (holds(pod) or not (is_terminating(pod) or has_ended(pod))):
            found.setdefault(node, []).append(pod)
    return found


def unplaced(infra: InfraCluster) -> Iterable[Obj]:
    """Return the gate pods that have a finalizer but no node, usually because their DPU is cordoned."""
    return (pod for pod in infra.gate_pods if holds(pod) and not text_at(pod, "spec", "nodeName"))


def holds(pod: Obj) -> bool:
    """Return whether the pod has the finalizer that blocks the drain of its DPU."""
    return FINALIZER in list_at(pod, "metadata", "finalizers")


def closed(pod: Obj, why: str) -> Patch:
    """Return the patch that adds the finalizer, so that the pod blocks a drain of its DPU."""
    return _with(pod, [*list_at(pod, "metadata", "finalizers"), FINALIZER], why)


def opened(pod: Obj, why: str, *, empty_host: str = "") -> Patch:
    """Return the patch that removes the finalizer, so that the DPU's drain can finish.

    If `empty_host` is set, the patch is sent only if that tenant node is still cordoned and empty.
    """
    others = [each for each in list_at(pod, "metadata", "finalizers") if each != FINALIZER]
    return _with(pod, others or None, why, empty_host)


def _with(pod: Obj, finalizers: list[str] | None, why: str, empty_host: str = "") -> Patch:
    ref = Ref(POD, text_at(pod, "metadata", "namespace"), name_of(pod))
    body = {"metadata": {"uid": text_at(pod, "metadata", "uid"), "finalizers": finalizers}}
    return Patch(ref, body, why, empty_host=empty_host)


def why_missing(node: Obj) -> str:
    """Return why a DPU has no pod that would block its drain, as a clause for a message."""
    if is_cordoned(node):
        return "it was cordoned before the gate was created"
    return "its drain gate pod has not been started"
