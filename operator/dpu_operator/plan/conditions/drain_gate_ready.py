"""The condition DrainGateReady: whether each DPU waits for its host when it is drained. Only where hosts are drained."""

from collections.abc import Sequence

from dpu_operator.kinds import MACHINE_CONFIG, Obj
from dpu_operator.model.clusters import InfraCluster
from dpu_operator.model.fields import dig, is_ready, name_of, text_at
from dpu_operator.model.planned import Condition, Truth
from dpu_operator.plan.maintenance import gate
from dpu_operator.plan.maintenance.cases import Case, Maintenance
from dpu_operator.plan.maintenance.drain import Stage
from dpu_operator.plan.pods import rollout
from dpu_operator.reasons import Reason

TYPE = "DrainGateReady"
TOPOLOGY = "machineconfiguration.openshift.io/controlPlaneTopology"
_NAMED = 20
"""DPUs that a message names."""


def condition(infra: InfraCluster, maintenance: Maintenance) -> Condition:
    """Which DPU would not wait, and why."""
    if not infra.gates_complete:
        message = "The pods that hold DPUs back have not been listed yet. Wait a moment."
        return Condition(TYPE, Truth.UNKNOWN, Reason.NOT_OBSERVED_YET, message)
    if not maintenance.cases:
        message = "The pool has no DPU to hold back. Label the DPUs' nodes as its nodeSelector wants it."
        return Condition(TYPE, Truth.UNKNOWN, Reason.NO_MACHINES, message)
    if why := never_drained([case.node for case in maintenance.cases]):
        return Condition(TYPE, Truth.FALSE, Reason.NOT_DRAINED, why)
    lacking = [case for case in maintenance.cases if not case.gates and not _is_away(case)]
    if not lacking:
        number = len(maintenance.cases) + infra.at_rest.total
        which = "the DPU" if number == 1 else f"one of the {number} DPUs"
        message = f"If {which} is drained, it will wait until its host is empty."
        return Condition(
            TYPE, Truth.TRUE, Reason.GATES_CLOSED, f"{message} {queue_note(infra, number, maintenance.most)}".strip()
        )
    first = lacking[0]
    why = gate.why_missing(first.node)
    if not gate.image_of(infra):
        why = "the operator knows no image for it (RELATED_IMAGE_AGENT)"
    message = f"{first.dpu.name} would not wait for its host when somebody drains it, since {why}."
    if others := [case.dpu.name for case in lacking[1:]]:
        more = f" and {len(others) - _NAMED} more" if len(others) > _NAMED else ""
        message += f" Neither would {', '.join(others[:_NAMED])}{more}."
    return Condition(TYPE, Truth.FALSE, Reason.GATE_MISSING, message)


def never_drained(members: Sequence[Obj]) -> str:
    """That the machine-config-operator reboots DPUs without a drain, as it notes on them (its pkg/daemon/drain.go); else ''."""
    named = next(
        (name_of(node) for node in members if text_at(node, "metadata", "annotations", TOPOLOGY) == "SingleReplica"),
        "",
    )
    if not named:
        return ""
    return (
        f"The machine-config-operator drains no node where the cluster has one control plane node, so that it reboots {named} under a "
        "host that is in use. Pause the pool, and drain each DPU by `kubectl drain` before you resume it."
    )


def queue_note(infra: InfraCluster, dpus: int, most: int) -> str:
    """Two sentences where the pool updates more DPUs at once than hosts may be away; else ''."""
    at_once = rollout.max_unavailable(infra.pool.object, dpus)[0]
    if at_once <= most or infra.delivery != MACHINE_CONFIG:
        return ""
    return (
        f"The pool updates {at_once} DPUs at once, and {most} of the hosts may be away: the other DPUs wait, and are called degraded "
        f"after an hour. Set the pool's maxUnavailable to {most}, or raise spec.maintenance.maxUnavailable."
    )


def _is_away(case: Case) -> bool:
    """Whether a DPU is down, or may go: its gate comes when it takes pods again."""
    back = is_ready(case.node) and not dig(case.node, "spec", "unschedulable")
    return case.stage is Stage.RELEASED or (case.stage is Stage.RETURNING and not back)
