"""The condition HostPodsConnected: whether the pods on hosts have a network. It exists only if that can be observed."""

import dataclasses

from dpu_operator.model.clusters import Evaluated
from dpu_operator.model.course import Course
from dpu_operator.model.health import Health, State, Subject, worst
from dpu_operator.model.objects import STARTING
from dpu_operator.model.planned import Condition, Truth
from dpu_operator.model.pod_waits import ListGap
from dpu_operator.model.prose import listed
from dpu_operator.model.reasons import Reason, known_reason
from dpu_operator.plan.health.host_pods import NAMED

TYPE = "HostPodsConnected"
"""True if no pod has lost its network in a reboot of its host's DPU, or is stuck without one. Present only if the
operator may read the tenant's pods, and the agents report their boot, a pod is affected, or too many are starting."""
_LAST = (Reason.WAITING_FOR_DPU, Reason.FINISHED_PODS)
"""Reasons that must not hide another one of the same state."""
_TOO_MANY = (
    "The tenant's starting pods are too many or too large to list, so stuck ones may go unnoticed. "
    f"See `kubectl get pods -A --field-selector '{STARTING}'` in the tenant."
)


def condition(records: Evaluated[Health], gap: ListGap | None) -> Condition | None:
    """Return the condition, or None. Any user of the tenant can cause a `gap`, so it is in no host's record."""
    found = _of_records(records)
    if gap is None or gap.is_forbidden:
        return found if any(record.fact(Subject.PODS) for record in records) else None
    if found.status is Truth.TRUE:
        return Condition(TYPE, Truth.UNKNOWN, Reason.TOO_MANY_STARTING_PODS, _TOO_MANY)
    return dataclasses.replace(found, message=f"{found.message} {_TOO_MANY}")


def _of_records(records: Evaluated[Health]) -> Condition:
    """Report the host whose pods are worst off, with its remedy, and name the other hosts in the same state."""
    facts = [(record.host, fact) for record in records if (fact := record.fact(Subject.PODS))]
    first = worst(sorted((fact for _, fact in facts), key=lambda fact: fact.reason in _LAST))
    if first is None:
        return Condition(TYPE, Truth.TRUE, Reason.CONNECTED, "No pod has lost its network in a reboot of a DPU.")
    reason = known_reason(first.reason)
    if first.state is State.UNKNOWN:
        return Condition(TYPE, Truth.FALSE if reason.course is Course.PERSISTENT else Truth.UNKNOWN, reason, first.text)
    others = [host for host, fact in facts if fact.reason == reason and fact is not first]
    also = f" The same is true of pods on {listed(others, NAMED)}." if others else ""
    return Condition(TYPE, Truth.FALSE, reason, f"{first.text}{also}")
