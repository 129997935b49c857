"""Groups the messages about data that could not be read, so a hundred missing logs are reported as one problem."""

import re
from collections.abc import Iterable
from dataclasses import dataclass

_KINDS = (
    ("the logs of {}", "pod", re.compile(r"\d+ of \d+ logs of Pod ([^\s:]+)")),
    ("the agent's log on {}", "DPU", re.compile(r"The agent's log on ([^\s:]+)")),
    ("the diagnostics of {}", "DPU", re.compile(r"The diagnostics of ([^\s:,]+)")),
    ("{} of objects", "list", re.compile(r"(\S+: .+) (?:may not be read\.|could not be read: )")),
)
"""For each group: its summary, the noun that is counted, and a pattern that captures a message's subject."""


@dataclass(frozen=True, slots=True)
class Missing:
    """A group of similar messages, and its summary."""

    what: str
    each: tuple[str, ...]


def by_kind(messages: Iterable[str]) -> list[Missing]:
    """Group similar messages, in order of first occurrence. A message without a group is its own summary."""
    found: dict[object, list[str]] = {}
    for message in messages:
        kind = next((kind for kind in _KINDS if kind[2].match(message)), message)
        found.setdefault(kind, []).append(message)
    return [Missing(_summarize(each), tuple(each)) for each in found.values()]


def _summarize(messages: list[str]) -> str:
    if len(set(messages)) == 1:
        return messages[0]
    what, noun, pattern = next(kind for kind in _KINDS if kind[2].match(messages[0]))
    number = len({hit[1] for message in messages if (hit := pattern.match(message))})
    return what.format(f"{number:,} {noun}{'' if number == 1 else 's'}")
