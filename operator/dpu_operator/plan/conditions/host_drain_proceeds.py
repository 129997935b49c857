"""The condition HostDrainProceeds: whether hosts are drained before their DPUs go down."""

from collections.abc import Iterable

from dpu_operator.model import consent
from dpu_operator.model.clusters import TenantCluster
from dpu_operator.model.course import Course
from dpu_operator.model.health import Fact
from dpu_operator.model.planned import Condition, Truth
from dpu_operator.model.prose import counted
from dpu_operator.model.reasons import Reason, known_reason
from dpu_operator.plan.health import drains

TYPE = "HostDrainProceeds"
"""True if nothing blocks the drain of a host. Present only with `spec.maintenance.drainHosts`."""
_ORDER = (
    Reason.DRAIN_NOT_PERMITTED, Reason.EVICTION_REFUSED, Reason.HOST_NOT_KNOWN, Reason.HOST_NOT_EMPTY,
    Reason.HOST_DRAINING, Reason.HOST_WITHOUT_NETWORK, Reason.OTHER_HOSTS_AWAY, Reason.HOST_DRAINED,
)  # fmt: skip
"""The reasons by priority. A drain in progress is reported before the DPUs that merely queue behind it."""


def condition(tenant: TenantCluster, facts: Iterable[Fact]) -> Condition:
    """Summarize the DPUs' drain facts: what blocks a drain, or else what is in progress."""
    facts = sorted(facts, key=lambda fact: _ORDER.index(known_reason(fact.reason)))
    if message := drains.missing_permission(tenant) or describe_refusal(tenant.drain_permissions.refusal):
        override = next((fact.remedy for fact in facts if fact.reason == Reason.DRAIN_NOT_PERMITTED), "")
        return Condition(TYPE, Truth.FALSE, Reason.DRAIN_NOT_PERMITTED, f"{message} {override}".strip())
    if not facts:
        return Condition(TYPE, Truth.TRUE, Reason.NO_DRAIN, "No DPU is about to go down.")
    first = facts[0]
    reason = known_reason(facts[0].reason)
    if reason.course is Course.HEALTHY:
        return Condition(TYPE, Truth.TRUE, reason, first.message)
    others = sum(fact.reason == reason for fact in facts) - 1
    also = f" The same is true of {counted(others, 'other DPU')}." if others else ""
    return Condition(TYPE, Truth.FALSE, reason, consent.complete_remedy(f"{first.text}{also}"))


def describe_refusal(why: str) -> str:
    """Return the message for the tenant's response to a cordon's dry run, or an empty string if it passed."""
    if not why:
        return ""
    return (
        f"The tenant rejects the operator's cordon ({why.rstrip('.')}), so that host can't be drained. Ask the "
        f"tenant's administrator to apply the output of `dpu-operator tenant-rbac --maintenance`. {consent.RENEW}"
    )
