"""Data that could not be read. It is grouped, so that a hundred missing logs are reported as one problem."""

import enum
from collections.abc import Iterable
from typing import Any, NamedTuple

from dpu_operator.model.prose import counted


class Group(enum.Enum):
    """A kind of missing data: the summary of several such messages, and the noun that it counts."""

    POD_LOGS = "the logs of {}", "pod"
    AGENT_LOG = "the agent's log on {}", "DPU"
    DIAGNOSTICS = "the diagnostics of {}", "DPU"
    OBJECTS = "{} of objects", "list"


class Missing(NamedTuple):
    """One failure to read. `subject` identifies the pod, DPU or list within its group."""

    message: str
    group: Group | None = None
    subject: str = ""


def grouped(missing: Iterable[Missing]) -> list[dict[str, Any]]:
    """Return a `summary` and the sorted `messages` for each group. A single message is its own summary."""
    groups: dict[Group | str, list[Missing]] = {}
    for each in sorted(set(missing), key=lambda each: each.message):
        groups.setdefault(each.group or each.message, []).append(each)
    return [{"summary": _summary(same), "messages": [each.message for each in same]} for same in groups.values()]


def _summary(same: list[Missing]) -> str:
    if len(same) == 1 or same[0].group is None:
        return same[0].message
    template, noun = same[0].group.value
    return str(template.format(counted(len({each.subject for each in same}), noun)))
