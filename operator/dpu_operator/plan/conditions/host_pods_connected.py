"""The condition HostPodsConnected: whether the pods on hosts have a network. It exists only if that can be observed."""

from dpu_operator.model.clusters import Evaluated
from dpu_operator.model.course import Course
from dpu_operator.model.health import Health, State, Subject, worst
from dpu_operator.model.planned import Condition, Truth
from dpu_operator.model.prose import listed
from dpu_operator.model.reasons import Reason, known_reason
from dpu_operator.plan.health.host_pods import NAMED

TYPE = "HostPodsConnected"
"""True if no pod has lost its network in a reboot of its host's DPU, or is stuck without one. Present only if the
operator may read the tenant's pods, and the agents report their boot or a pod is affected."""
_LAST = (Reason.WAITING_FOR_DPU, Reason.FINISHED_PODS)
"""Reasons that must not hide another one of the same state."""


def condition(records: Evaluated[Health]) -> Condition:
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
