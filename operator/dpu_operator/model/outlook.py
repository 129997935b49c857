"""Whether a wait is expected to end without an administrator."""

from dpu_operator.model.course import MAY_NOT_END, USUALLY_RESOLVES
from dpu_operator.model.reasons import Reason

_MAY_NEED_HELP = frozenset({
    Reason.EVICTION_REFUSED, Reason.RECREATING_PODS, Reason.HANDING_OVER, Reason.TAKING_BACK,  # behind a budget
    Reason.OTHER_HOSTS_AWAY, Reason.GATE_MISSING,  # behind an administrator's cordon
    Reason.MACHINES_LEFT_OUT, Reason.WAITING_FOR_MAPPING, Reason.PODS_REFUSED,  # behind a label or an annotation
    Reason.HAND_OVER_INCOMPLETE,  # behind a command that was interrupted
})  # fmt: skip
"""Waits that can be permanent although no component is broken, and then look the same as one that will end."""


def outlook(reason: str) -> str:
    """Return what to expect of a state that is in progress, or within its grace period."""
    return MAY_NOT_END if reason in _MAY_NEED_HELP else USUALLY_RESOLVES
