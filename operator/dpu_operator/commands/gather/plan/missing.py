"""What a gathering could not read, by its kind: a hundred logs that can't be had are one thing to know."""

import re
from collections.abc import Iterable
from dataclasses import dataclass

_KINDS = (
    ("the logs of {}", "pod", re.compile(r"\d+ of \d+ logs of Pod ([^\s:]+)")),
    ("the agent's log on {}", "DPU", re.compile(r"The agent's log on ([^\s:]+)")),
    ("the answers of {}", "DPU", re.compile(r"What (\S+) says of itself")),
    ("{} of objects", "list", re.compile(r"(\S+: .+) (?:may not be read\.|could not be read: )")),
)
"""What all of a kind are together, what is counted, and by which words it is known which one a sentence is about."""


@dataclass(frozen=True, slots=True)
class Missing:
    """All of one kind: in a few words, and each sentence."""

    what: str
    each: tuple[str, ...]


def by_kind(sentences: Iterable[str]) -> list[Missing]:
    """Those that are alike as one, in the order of the first of each; what is like no other is told by its own sentence."""
    found: dict[object, list[str]] = {}
    for sentence in sentences:
        kind = next((kind for kind in _KINDS if kind[2].match(sentence)), sentence)
        found.setdefault(kind, []).append(sentence)
    return [Missing(_together(each), tuple(each)) for each in found.values()]


def _together(sentences: list[str]) -> str:
    if len(set(sentences)) == 1:
        return sentences[0]
    what, thing, words = next(kind for kind in _KINDS if kind[2].match(sentences[0]))
    number = len({hit[1] for sentence in sentences if (hit := words.match(sentence))})
    return what.format(f"{number:,} {thing}{'' if number == 1 else 's'}")
