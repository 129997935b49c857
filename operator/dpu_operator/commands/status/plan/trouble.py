"""The problems of a whole tenant, taken from the conditions of its OVNKubeConfig, with the first cause first."""

import datetime as dt
from collections.abc import Sequence
from dataclasses import dataclass

from dpu_operator.model.clusters import InfraCluster, Visibility
from dpu_operator.model.course import Course
from dpu_operator.model.fields import text_at
from dpu_operator.model.health import State
from dpu_operator.model.kinds import Obj
from dpu_operator.model.planned import Condition
from dpu_operator.model.reasons import Reason, known_reason
from dpu_operator.plan.conditions import summary

NO_OPERATOR = (
    "No operator is running in this cluster, so changes are not applied, and this status may be out of date. "
    "Install one with OLM or Helm, or check why its pod does not run."
)
_OF_SINGLE_DPUS = frozenset({
    Reason.UPDATING, Reason.NODE_DEGRADED, Reason.MACHINES_LEFT_OUT, Reason.POOL_PAUSED, Reason.POOL_STALLED,
    Reason.ROLLING_OUT, Reason.OVN_KUBE_FAILING, Reason.DPU_AWAY, Reason.WAITING_FOR_HOST, Reason.WAITING_FOR_HAND_OVER,
    Reason.WAITING_FOR_CLUSTER_MANAGER, Reason.WAITING_FOR_AGENT, Reason.WAITING_FOR_MAPPING, Reason.NO_POD_READY,
    Reason.WAITING_FOR_CERTIFICATE, Reason.SOME_PODS_NOT_READY, Reason.STARTING,
    Reason.NOT_MAPPED, Reason.TENANT_NODE_UNKNOWN, Reason.TENANT_NODE_NOT_LABELLED, Reason.TENANT_NODE_NEEDED,
    Reason.TENANT_NODE_LABEL_VALUE, Reason.TENANT_NODE_SHARED, Reason.MAC_ADDRESS_AMBIGUOUS, Reason.TENANT_NODE_CHANGED,
    Reason.DPU_LABEL_MISSING, Reason.DPU_LABEL_VALUE, Reason.NODE_VARIABLE_UNKNOWN, Reason.NODE_VARIABLE_REFUSED,
    Reason.TENANT_NODE_BOUND, Reason.INFRA_OVNKUBE_ON_DPU,
    Reason.NOT_REPORTED, Reason.STALE_REPORT, Reason.PROGRESSING, Reason.BLOCKED, Reason.REBOOT_REQUIRED,
    Reason.DEGRADED, Reason.AGENT_SILENT,
    Reason.GATE_MISSING, Reason.EVICTION_REFUSED, Reason.OTHER_HOSTS_AWAY, Reason.HOST_DRAINING, Reason.HOST_DRAINED,
    Reason.HOST_NOT_EMPTY, Reason.NETWORK_LOST, Reason.NO_VIRTUAL_FUNCTION, Reason.RECREATING_PODS,
    Reason.WAITING_FOR_DPU, Reason.HOST_WITHOUT_DPU, Reason.HAND_OVER_INCOMPLETE, Reason.HOST_NOT_READY,
    Reason.LEASE_ENDED, Reason.VERIFICATION_FAILED, Reason.HOST_OVNKUBE_NOT_READY, Reason.DPU_CANNOT_REACH_TENANT,
    Reason.PODS_STUCK, Reason.WORKLOAD_STUCK, Reason.FINISHED_PODS,
})  # fmt: skip
"""Reasons that affect only some DPUs. The record of each DPU shows whether it is one of them."""


@dataclass(frozen=True, slots=True)
class Trouble:
    """One reason why a tenant is not Ready. The archives of `gather` store these fields."""

    reason: str
    message: str
    moves: bool = False
    """Whether it resolves without help."""
    of_single_dpus: bool = False
    condition: str = ""
    """The type of the condition that reports it, if any."""

    @property
    def state(self) -> State:
        if known_reason(self.reason).course is Course.PLANNED:
            return State.WAITING
        return State.CHANGING if self.moves else State.UNHEALTHY

    @property
    def comes_first(self) -> bool:
        """Whether to report this problem as the cause for every DPU, ahead of the DPU's own problems."""
        return not self.moves and self.reason not in (*summary.WARNINGS, Reason.ROLLOUT_STOPPED)


def troubles(infra: InfraCluster) -> tuple[Trouble, ...]:
    """Return the tenant's problems. The result is empty if the resource is Ready and no host is being drained."""
    found = []
    if infra.operator_running is False:
        found.append(Trouble(Reason.NO_OPERATOR, NO_OPERATOR))
    elif not infra.conditions:
        message = "The operator has not reconciled this OVNKubeConfig yet. Wait a moment."
        found.append(Trouble(Reason.NOT_OBSERVED_YET, message, moves=True))
    found += by_conditions(infra.conditions, infra.now)
    found += [
        Trouble(reason, text_at(each, "message"), moves=True, of_single_dpus=True, condition=text_at(each, "type"))
        for each in infra.conditions
        if (reason := text_at(each, "reason")) in (Reason.HOST_DRAINING, Reason.HOST_DRAINED)
    ]
    return tuple(sorted(found, key=lambda trouble: trouble.state is State.WAITING))


def unread(infra: InfraCluster) -> tuple[Trouble, ...]:
    """Return a problem if the pool could not be read, because it would look like one without DPUs."""
    reported = any(text_at(each, "reason") == Reason.FORBIDDEN for each in infra.conditions)
    if infra.pool.visibility is not Visibility.FORBIDDEN or reported:
        return ()
    message = "This account may not list MachineConfigPools, so the DPUs are not known. Use an administrator's."
    return (Trouble(Reason.EVIDENCE_MISSING, message),)


def independent_troubles(found: Sequence[Trouble]) -> list[Trouble]:
    """Return the first lasting problem of each part: the operator, its writes, the pool, and the tenant."""
    first: dict[str, Trouble] = {}
    for trouble in (each for each in found if each.comes_first):
        part = trouble.condition if trouble.condition in ("", "Degraded", "MachineConfigApplied") else "tenant"
        if not (first and known_reason(trouble.reason).course is Course.IDLE):
            first.setdefault(part, trouble)
    return list(first.values())


def by_conditions(written: Sequence[Obj], now: dt.datetime) -> tuple[Trouble, ...]:
    """Return the problems in `status.conditions`: the persistent ones, then the transient ones, then all others."""
    reasons = {text_at(each, "type"): text_at(each, "reason") for each in written}
    conditions = [Condition.from_status(each) for each in written]
    degraded = next((each for each in conditions if each.type == "Degraded"), None)

    def is_persistent(each: Condition) -> bool:
        if each.reason.course is not Course.SLOW:
            return each.reason.course is Course.PERSISTENT
        if degraded is not None and (not summary.is_failing(degraded) or degraded.reason is each.reason):
            return summary.is_failing(degraded)
        return summary.is_overdue(each.type, each.status, written, now)

    def as_trouble(each: Condition) -> Trouble:
        # Nothing is known about a reason of another release, so it is not expected to resolve.
        known = reasons[each.type] == each.reason
        moves = known and each.reason.course in (Course.TRANSIENT, Course.SLOW) and not is_persistent(each)
        return Trouble(reasons[each.type], each.message, moves, each.reason in _OF_SINGLE_DPUS, each.type)

    parts = [c for c in conditions if c.type not in summary.TYPES and c.status is not summary.good_status(c.type)]
    # Any user of the tenant can cause this, and it says nothing about a DPU.
    parts = [each for each in parts if each.reason is not Reason.TOO_MANY_STARTING_PODS]
    failing = list(filter(summary.is_failing, parts))
    persistent = summary.by_priority(filter(is_persistent, failing))
    first = [each for each in conditions if each.reason is Reason.REMOVING][:1]
    if not first and degraded and summary.is_failing(degraded) and all(c.reason != degraded.reason for c in persistent):
        first = [degraded]  # a failed write, or a health record that no other condition covers
    changing = [each for each in failing if each.reason.course is Course.TRANSIENT]
    others = sorted(parts, key=summary.wait_order)
    return tuple(map(as_trouble, dict.fromkeys((*first, *persistent, *changing, *others))))
