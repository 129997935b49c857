"""What keeps a DPU from being drained before its host is: the gate, a pod with a finalizer on each DPU.

`kubectl drain` and the machine-config-operator leave alone what belongs to a DaemonSet, and a DPU has nothing else. So it gets a pod
that they can evict, and then wait for until the finalizer is taken off it. That such a pod is about to end tells that somebody drains
the DPU; to cordon a DPU alone drains no host. A PodDisruptionBudget that allows nothing would hold it as well, and OpenShift would
alert for ever that the budget is at its limit.
"""

from collections.abc import Iterable, Mapping, Sequence

from dpu_operator import image_references
from dpu_operator.kinds import DISRUPTION_BUDGET, POD, REPLICA_SET, Obj
from dpu_operator.model.clusters import InfraCluster
from dpu_operator.model.fields import dig, list_at, map_at, name_of, text_at
from dpu_operator.model.objects import Ref
from dpu_operator.model.planned import Patch
from dpu_operator.plan.maintenance.pods import has_ended, is_going
from dpu_operator.plan.objects import manifest, meta, stamp
from dpu_operator.plan.ovnkube.daemonset import node_affinity

GATE = "dpu-drain-gate"
FINALIZER = "dpu.openshift.io/drain-gate"
"""On a gate: the pod does not go before this does."""
_PASSING = ("not-ready", "memory-pressure", "disk-pressure", "pid-pressure", "network-unavailable")
"""Taints of a node that are no reason to have no gate. Not `unschedulable`: a new gate would be in the way of the drain."""


def image_of(infra: InfraCluster) -> str:
    """The agent's image, which the pods run; empty where there is none that could run."""
    image = infra.images.get("agent", "")
    return image if image_references.names_one(image) else ""


def objects(infra: InfraCluster, members: Sequence[Obj]) -> tuple[Obj, ...]:
    """What makes the gates: nothing where there is no DPU, or no image to run.

    Raises:
        UserError: the pool's nodeSelector can't be used.

    """
    image = image_of(infra)
    if not members or not image:
        return ()
    made = manifest("drain-gate")
    made["metadata"] = meta(infra, GATE)
    made["spec"]["replicas"] = len(members) + infra.at_rest.total + _strays(infra, members)
    pod = made["spec"]["template"]["spec"]
    pod["affinity"] = {"nodeAffinity": node_affinity(map_at(infra.pool.object, "spec", "nodeSelector"))}
    pod["tolerations"] = _tolerations(members)
    pod["containers"][0]["image"] = image
    return (stamp(made),)


def kept(infra: InfraCluster) -> frozenset[Ref]:
    """What must not be deleted: the PodDisruptionBudget of an earlier version, while a gate has nothing else that holds it.

    Until all gates have been listed it is all that makes or holds them.
    """
    if not infra.gates_complete:
        return frozenset(ref for ref in infra.live if ref.kind in (REPLICA_SET, DISRUPTION_BUDGET))
    held_by_it = any(not (holds(pod) or is_going(pod) or has_ended(pod)) for pod in infra.gate_pods)
    return frozenset({Ref(DISRUPTION_BUDGET, infra.namespace, GATE)} if held_by_it else ())


def _strays(infra: InfraCluster, members: Iterable[Obj]) -> int:
    """How many gates are on nodes that have left the pool: else as many of the others would be ended, on any DPU."""
    names = {name_of(node) for node in members}
    nodes = {text_at(pod, "spec", "nodeName") for pod in infra.gate_pods if not (is_going(pod) or has_ended(pod))}
    return len(nodes - names - {""})


def _tolerations(members: Iterable[Obj]) -> list[Obj]:
    """Those of all taints that the DPUs' administrator gave them, and of what passes."""
    taints = (taint for node in members for taint in list_at(node, "spec", "taints"))
    own = {text_at(taint, "key") for taint in taints if text_at(taint, "effect") == "NoSchedule"}
    keys = {key for key in own if key and not key.startswith("node.kubernetes.io/")}
    keys |= {f"node.kubernetes.io/{name}" for name in _PASSING}
    return [
        {"operator": "Exists", "effect": "NoExecute"},
        *({"key": key, "operator": "Exists", "effect": "NoSchedule"} for key in sorted(keys)),
    ]


def gates(infra: InfraCluster) -> Mapping[str, Sequence[Obj]]:
    """The gates on each node that has some, by its name. One that is about to end has another one beside it in the end."""
    found: dict[str, list[Obj]] = {}
    for pod in infra.gate_pods:
        if (node := text_at(pod, "spec", "nodeName")) and (holds(pod) or not (is_going(pod) or has_ended(pod))):
            found.setdefault(node, []).append(pod)
    return found


def unplaced(infra: InfraCluster) -> Iterable[Obj]:
    """Gates that no node has taken yet, mostly since it is cordoned. They would not end by themselves either."""
    return (pod for pod in infra.gate_pods if holds(pod) and not text_at(pod, "spec", "nodeName"))


def holds(pod: Obj) -> bool:
    """Whether a pod can't go before we let it."""
    return FINALIZER in list_at(pod, "metadata", "finalizers")


def closed(pod: Obj, why: str) -> Patch:
    """From now on the pod holds its DPU."""
    return _with(pod, [*list_at(pod, "metadata", "finalizers"), FINALIZER], why)


def opened(pod: Obj, why: str, *, empty_host: str = "") -> Patch:
    """The pod may go, and its DPU with it."""
    others = [each for each in list_at(pod, "metadata", "finalizers") if each != FINALIZER]
    return _with(pod, others or None, why, empty_host)


def _with(pod: Obj, finalizers: list[str] | None, why: str, empty_host: str = "") -> Patch:
    ref = Ref(POD, text_at(pod, "metadata", "namespace"), name_of(pod))
    body = {"metadata": {"uid": text_at(pod, "metadata", "uid"), "finalizers": finalizers}}
    return Patch(ref, body, why, empty_host=empty_host)


def why_missing(node: Obj) -> str:
    """Why a DPU has no gate, as the end of a sentence."""
    if dig(node, "spec", "unschedulable"):
        return "it was cordoned before the gate was there"
    return "its pod has not been started there"
