"""The conditions Available, Progressing and Degraded, which are made of all the others.

What a reason means for them is its `Course`.
"""

import datetime as dt
from collections.abc import Iterable, Sequence

from dpu_operator.kinds import Obj
from dpu_operator.model.planned import Condition, Truth
from dpu_operator.plan.conditions import ovnkube_ready
from dpu_operator.plan.pods.waiting import PATIENCE
from dpu_operator.reasons import Course, Reason


def summary(
    conditions: Sequence[Condition], before: Sequence[Obj] = (), now: dt.datetime | None = None, *, serving: int = 0
) -> tuple[Condition, Condition, Condition]:
    """The conditions Available, Progressing and Degraded, for people and for the console.

    Available is False when somebody has to act now; Progressing is True while something moves by itself; Degraded is
    True while something lasts that does not go away by itself. A pod that starts or a DPU that reboots is neither.

    Args:
        conditions: all the others.
        before: `status.conditions` as the resource has it, for how long a reason has lasted.
        now: without it nothing has lasted long.
        serving: how many DPUs have a pod that is ready.

    """
    wrong, moving = _wrong(conditions, before, now), _moving(conditions)
    return (
        _available(conditions, serving),
        _of("Progressing", moving, Reason.SETTLED, "Nothing is under way."),
        _of("Degraded", wrong, Reason.AS_EXPECTED, "No action is needed."),
    )


def in_order(conditions: Sequence[Condition], before: Sequence[Obj], now: dt.datetime) -> list[Condition]:
    """All that are not as they should be, the first cause first: what somebody has to mend, what moves by itself, and the others.

    Of a resource that is being deleted the removal comes first, and of one that can't be written the write.

    Args:
        conditions: of a status, with the summary or without it.
        before: the same as the resource has them, for how long a reason has lasted.
        now: the time.

    """
    whole = [c for c in conditions if c.reason in (Reason.REMOVING, Reason.WRITE_FAILED)][:1]
    parts = [c for c in conditions if c.type not in _SUMMARY and c not in whole]
    found = [*whole, *_wrong(parts, before, now), *_moving(parts)]
    return found + [c for c in parts if c not in found and c.status is not _good(c)]


_SUMMARY = ("Available", "Progressing", "Degraded")


def _good(condition: Condition) -> Truth:
    return Truth.FALSE if condition.type.endswith("Unreachable") else Truth.TRUE


def _bad(conditions: Iterable[Condition]) -> list[Condition]:
    return [c for c in conditions if c.status not in (_good(c), Truth.UNKNOWN)]


WARNINGS = (Reason.EXPIRES_SOON, Reason.VERSION_DIFFERS)
"""Somebody has to act, and yet all works: whatever does not work comes before them."""


def _wrong(conditions: Iterable[Condition], before: Sequence[Obj], now: dt.datetime | None) -> list[Condition]:
    """Those that last: by their reason, or since they have had their time."""
    found = [
        c
        for c in _bad(conditions)
        if c.reason.course is Course.LASTS
        or (c.reason.course is Course.SLOW and now is not None and not _has_time(c, before, now))
    ]
    return sorted(found, key=lambda c: c.reason in WARNINGS)


def passes(condition: Condition, before: Sequence[Obj], now: dt.datetime) -> bool:
    """Whether it goes away by itself, as far as one can tell: by its reason, or while it has not had its time yet."""
    course = condition.reason.course
    return course is Course.PASSES or (course is Course.SLOW and _has_time(condition, before, now))


def _has_time(condition: Condition, before: Sequence[Obj], now: dt.datetime) -> bool:
    end = _patience_ends(condition, before)
    return end is None or end > now


def _moving(conditions: Iterable[Condition]) -> list[Condition]:
    return [c for c in _bad(conditions) if c.reason.course is Course.PASSES]


def patience_ends(conditions: Iterable[Condition], before: Sequence[Obj], now: dt.datetime) -> dt.datetime | None:
    """When time alone will turn Degraded true; None where it will not."""
    ends = (_patience_ends(c, before) for c in conditions if c.reason.course is Course.SLOW)
    return min((end for end in ends if end is not None and end > now), default=None)


def _patience_ends(condition: Condition, before: Sequence[Obj]) -> dt.datetime | None:
    for old in before:
        if old.get("type") == condition.type and old.get("status") == condition.status:
            return dt.datetime.fromisoformat(str(old["lastTransitionTime"])) + PATIENCE
    return None


def _available(conditions: Sequence[Condition], pods: int) -> Condition:
    ready = next((c for c in conditions if c.type == ovnkube_ready.TYPE), None)
    if ready is None or ready.status is Truth.UNKNOWN:
        message = ready.message if ready else "OvnKubeReady has not been judged yet."
        return Condition("Available", Truth.UNKNOWN, ready.reason if ready else Reason.NOT_OBSERVED_YET, message)
    serving = (
        ready.status is Truth.TRUE
        or ready.reason in (Reason.ROLLING_OUT, Reason.SOME_PODS_NOT_READY, Reason.OUTDATED)
        or (_may_be_one(ready.reason) and pods > 0)
        or (ready.reason is Reason.TENANT_SETTINGS_MALFORMED and pods > 0)  # they keep their last settings
    )
    reason = Reason.AS_EXPECTED if ready.status is Truth.TRUE else ready.reason
    return Condition("Available", Truth.TRUE if serving else Truth.FALSE, reason, ready.message)


def _may_be_one(reason: Reason) -> bool:
    """Whether it is given as soon as one DPU waits or fails: the others may serve."""
    return reason.course is Course.SLOW or reason in (Reason.ROLLOUT_STOPPED, Reason.OVN_KUBE_FAILING)


def _of(kind: str, found: Sequence[Condition], otherwise: Reason, message: str) -> Condition:
    if not found:
        return Condition(kind, Truth.FALSE, otherwise, message)
    first, others = found[0], [c.type for c in found[1:]]
    also = f" See also {', '.join(others)}." if others else ""
    return Condition(kind, Truth.TRUE, first.reason, f"{first.type}: {first.message}{also}")
