"""The conditions Available, Progressing and Degraded, which summarize the other conditions and each DPU's health."""

import dataclasses
import datetime as dt
from collections.abc import Iterable, Sequence

from dpu_operator.model.clusters import RECONCILING, STALLED, Evaluated
from dpu_operator.model.course import Course
from dpu_operator.model.health import Health, State, Subject, worst
from dpu_operator.model.kinds import Obj
from dpu_operator.model.planned import Condition, Truth
from dpu_operator.model.prose import counted
from dpu_operator.model.reasons import Reason, known_reason
from dpu_operator.model.service import Service
from dpu_operator.plan.conditions import host_drain_proceeds, ovnkube_ready
from dpu_operator.plan.pods import waiting

TYPES = ("Available", "Progressing", "Degraded")
WARNINGS = (
    Reason.EXPIRES_SOON,
    Reason.RENEWAL_FAILED,
    Reason.SHUT_OUT_OVERDUE,
    Reason.VERSION_DIFFERS,
    Reason.PROTECTION_NOT_ENFORCED,
    Reason.TOO_FEW_NODES,
    Reason.DPU_TAINT_MISSING,
    Reason.PODS_ON_DPUS,
    Reason.FINISHED_PODS,
)
"""An administrator has to act, but the hosts are still served. Any other problem comes first."""


def summary(
    conditions: Sequence[Condition],
    before: Sequence[Obj] = (),
    now: dt.datetime | None = None,
    *,
    serving: int = 0,
    records: Evaluated[Health] = (),
) -> tuple[Condition, Condition, Condition]:
    """Return Available, Progressing and Degraded.

    Degraded is True while a problem needs an administrator, and Progressing while something changes without one.

    Args:
        conditions: all other conditions.
        before: the current `status.conditions`, which show how long each has had its status.
        now: without it, no grace period has ended.
        serving: how many DPUs have a ready pod.
        records: the health of DPUs and hosts.

    """
    failing = [each for each in conditions if is_failing(each)]
    persistent = by_priority(each for each in failing if _is_persistent(each, before, now, records))
    degraded = _first_of("Degraded", persistent, Reason.AS_EXPECTED, "No lasting problem is known.")
    unhealthy = [cause for record in records if (cause := record.cause) and cause.state is State.UNHEALTHY]
    unhealthy.sort(key=lambda cause: cause.reason in WARNINGS)
    if unhealthy and degraded.reason in (Reason.AS_EXPECTED, *WARNINGS):
        # No other condition covers hosts, or a DPU's Node on its own.
        others = f" `dpu-operator status --unwell` lists {counted(len(unhealthy) - 1, 'other')}." * (len(unhealthy) > 1)
        degraded = Condition("Degraded", Truth.TRUE, known_reason(unhealthy[0].reason), f"{unhealthy[0].text}{others}")
    changing = [each for each in failing if each.reason.course is Course.TRANSIENT]
    progressing = _first_of("Progressing", changing, Reason.SETTLED, "Nothing is in progress.")
    return _unless_cut_off(_available(conditions, serving), records), progressing, degraded


def with_condition(conditions: Sequence[Condition], added: Condition) -> tuple[Condition, ...]:
    """Insert a condition that has no grace period before the summary, and update the summary for it."""
    overall = {each.type: each for each in conditions if each.type in TYPES}
    course = added.reason.course if is_failing(added) else None
    message = f"{added.type}: {added.message}"
    if course is Course.TRANSIENT:
        overall["Progressing"] = Condition("Progressing", Truth.TRUE, added.reason, message)
    elif course is Course.PERSISTENT and overall["Degraded"].reason in (Reason.AS_EXPECTED, *WARNINGS):
        overall["Degraded"] = Condition("Degraded", Truth.TRUE, added.reason, message)
    return (*(each for each in conditions if each.type not in TYPES), added, *overall.values())


def standard(conditions: Sequence[Condition]) -> tuple[Condition, ...]:
    """Return Stalled or Reconciling as True, or neither if the resource is as its spec describes it.

    kstatus, which Flux uses, reports a failure for the first, waits for the second, and otherwise considers the
    resource current (`checkGenericProperties` in cli-utils' pkg/kstatus/status/generic.go).
    """
    # A machine that joins as a host has no network until the rollout gives it one. That has its own timeout.
    is_moving = any(each.reason in (Reason.HANDING_OVER, Reason.TAKING_BACK) for each in conditions)
    expected = (*WARNINGS, Reason.HAND_OVER_INCOMPLETE) if is_moving else WARNINGS
    if stuck := [c for c in conditions if c.type == "Degraded" and is_failing(c) and c.reason not in expected]:
        return (dataclasses.replace(stuck[0], type=STALLED),)
    parts = (each for each in conditions if each.type not in TYPES and each.status is not good_status(each.type))
    awaited = sorted(filter(_is_awaited, parts), key=lambda each: each.type != "HostsRolledOut")
    return (_first_of(RECONCILING, awaited, Reason.SETTLED, ""),) if awaited else ()


def _is_awaited(condition: Condition) -> bool:
    """Return whether a condition that is not good should keep a tool waiting. What the spec requests does not."""
    if condition.type == "HostsRolledOut":
        return condition.reason is not Reason.HOSTS_PAUSED
    return condition.reason.course in (Course.TRANSIENT, Course.SLOW)


def good_status(condition_type: str) -> Truth:
    """Return the status that a condition of this type has when nothing is wrong."""
    negative = condition_type in ("TenantClusterApiServerUnreachable", "Progressing", "Degraded")
    return Truth.FALSE if negative else Truth.TRUE


def is_failing(condition: Condition) -> bool:
    return condition.status not in (good_status(condition.type), Truth.UNKNOWN)


def by_priority(persistent: Iterable[Condition]) -> list[Condition]:
    """Sort the conditions of persistent problems so that causes come before their consequences, and warnings last."""
    found = list(persistent)
    # The machine-config-daemon reports a DPU as degraded when a blocked drain has held it for an hour.
    drain_blocked = any(each.type == host_drain_proceeds.TYPE for each in found)
    return sorted(found, key=lambda c: (c.reason in WARNINGS, drain_blocked and c.reason is Reason.NODE_DEGRADED))


def wait_order(condition: Condition) -> int:
    """Return a sort key that puts planned waits last. Among them, why a host does not start explains the others."""
    if condition.reason.course is not Course.PLANNED:
        return 0
    return 1 if condition.type == "HostsRolledOut" else 2


def _is_persistent(
    condition: Condition, before: Sequence[Obj], now: dt.datetime | None, records: Evaluated[Health]
) -> bool:
    if condition.reason.course is not Course.SLOW:
        return condition.reason.course is Course.PERSISTENT
    if condition.type == ovnkube_ready.TYPE:
        # Each DPU has its own grace period: the condition stays False for as long as any one of them waits.
        facts = (record.fact(Subject.OVNKUBE) for record in records)
        if states := {fact.state for fact in facts if fact and fact.reason in waiting.ORDER}:
            return State.UNHEALTHY in states
    return now is not None and is_overdue(condition.type, condition.status, before, now)


def is_overdue(condition_type: str, status: Truth, before: Sequence[Obj], now: dt.datetime) -> bool:
    """Return whether a condition has had this status for longer than the grace period."""
    end = _deadline(condition_type, status, before)
    return end is not None and end <= now


def next_deadline(conditions: Iterable[Condition], before: Sequence[Obj], now: dt.datetime) -> dt.datetime | None:
    """Return when the next grace period of a condition ends, or None."""
    ends = (_deadline(each.type, each.status, before) for each in conditions if each.reason.course is Course.SLOW)
    return min((end for end in ends if end is not None and end > now), default=None)


def _deadline(condition_type: str, status: Truth, before: Sequence[Obj]) -> dt.datetime | None:
    for old in before:
        if old.get("type") == condition_type and old.get("status") == status:
            return dt.datetime.fromisoformat(str(old["lastTransitionTime"])) + waiting.GRACE_PERIOD
    return None


def _available(conditions: Sequence[Condition], pods: int) -> Condition:
    ready = next((c for c in conditions if c.type == ovnkube_ready.TYPE), None)
    if ready is None or ready.status is Truth.UNKNOWN:
        message = ready.message if ready else "OvnKubeReady has not been evaluated yet."
        return Condition("Available", Truth.UNKNOWN, ready.reason if ready else Reason.NOT_OBSERVED_YET, message)
    # With these reasons some DPUs wait or fail, or all keep their last settings. The others still serve their hosts.
    partly = ready.reason.course in (Course.SLOW, Course.PLANNED) or ready.reason in (
        Reason.ROLLOUT_STOPPED, Reason.OVN_KUBE_FAILING, *ovnkube_ready.SETTINGS_REASONS
    )  # fmt: skip
    serving = (
        ready.status is Truth.TRUE
        or ready.reason in (Reason.ROLLING_OUT, Reason.SOME_PODS_NOT_READY, Reason.OUTDATED)
        or (partly and pods > 0)
    )
    reason = Reason.AS_EXPECTED if ready.status is Truth.TRUE else ready.reason
    return Condition("Available", Truth.TRUE if serving else Truth.FALSE, reason, ready.message)


def _unless_cut_off(available: Condition, records: Evaluated[Health]) -> Condition:
    """Return Available as False if no host is served, although pods are ready."""
    hosts = [record for record in records if record.dpu and record.service is not Service.UNUSED]
    if available.status is not Truth.TRUE or any(record.service is not Service.CUT_OFF for record in hosts):
        return available
    cause = worst(fact for record in hosts for fact in record.facts)
    if cause is None or cause.state is not State.UNHEALTHY:
        return available  # a restart of the only DPU, for example
    return Condition("Available", Truth.FALSE, known_reason(cause.reason), f"No host is served. {cause.text}")


def _first_of(kind: str, found: Sequence[Condition], otherwise: Reason, message: str) -> Condition:
    if not found:
        return Condition(kind, Truth.FALSE, otherwise, message)
    first = found[0]
    others = [c.type for c in found[1:]]
    also = f" See also {', '.join(others)}." if others else ""
    return Condition(kind, Truth.TRUE, first.reason, f"{first.type}: {first.message}{also}")
