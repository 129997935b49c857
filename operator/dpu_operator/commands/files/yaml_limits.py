"""Limits on the structure of YAML and JSON files, which may come from a tenant.

YAML is checked on the parser's events, before any object is built. libyaml's composer recurses in C, so deep nesting
would crash the process, and a few hundred bytes of nested aliases stand for billions of values.
"""

from dataclasses import dataclass
from typing import Any

import yaml

from dpu_shared.yaml_loader import SafeLoader, parse_events

DEPTH_LIMIT = 100
"""Maximum nesting of lists and mappings. Real objects have up to 30 levels."""
ALIAS_LIMIT = 100_000
"""Values that the aliases of a file may expand to, plus one for each character of the file."""
NUMBER_LIMIT = 1_000
"""Maximum length of a YAML integer. Python converts longer ones slowly, and can't print them."""

_CHARACTERS_PER_VALUE = 100
"""A long string counts as several values."""
TOO_DEEP = f"is nested too deeply to be a Kubernetes object (more than {DEPTH_LIMIT} levels)"


class LimitError(Exception):
    """A file exceeds a limit. The message is a phrase that follows the file's name."""


@dataclass(slots=True)
class _Extent:
    """The size and the depth of a value, with its aliases expanded."""

    size: int = 1
    depth: int = 0


_UNFINISHED = _Extent()


def check_yaml(text: str) -> None:
    """Check the nesting and the aliases of YAML documents.

    Raises:
        LimitError: the text exceeds DEPTH_LIMIT or ALIAS_LIMIT.
        yaml.YAMLError: it is not valid YAML.

    """
    allowed = ALIAS_LIMIT + len(text)
    expanded = 0
    anchors: dict[str | None, _Extent] = {}
    parents: list[tuple[str | None, _Extent]] = [(None, _Extent())]
    for event in parse_events(text):
        if isinstance(event, yaml.ScalarEvent):
            value = anchors[event.anchor] = _Extent(1 + len(event.value) // _CHARACTERS_PER_VALUE)
        elif isinstance(event, yaml.CollectionStartEvent):
            anchors[event.anchor] = _UNFINISHED
            parents.append((event.anchor, _Extent(depth=1)))
            value = _Extent(size=0)
        elif isinstance(event, yaml.CollectionEndEvent):
            anchor, value = parents.pop()
            anchors[anchor] = value
        elif isinstance(event, yaml.AliasEvent):
            value = anchors.get(event.anchor, _Extent())  # the loader reports an unknown alias
            if value is _UNFINISHED:
                raise yaml.YAMLError("an alias is inside the collection that it refers to")
            expanded += value.size
            if expanded > allowed:
                raise LimitError(f"has YAML aliases that expand to more than {ALIAS_LIMIT} values")
        else:
            continue
        if len(parents) - 1 + value.depth > DEPTH_LIMIT:
            raise LimitError(TOO_DEEP)
        parent = parents[-1][1]
        parent.size += value.size
        parent.depth = max(parent.depth, value.depth + 1)


def check_json(documents: list[Any]) -> None:
    """Check the nesting of parsed JSON documents.

    Raises:
        LimitError: one of them exceeds DEPTH_LIMIT.

    """
    level: list[Any] = [documents]
    for _ in range(DEPTH_LIMIT + 1):
        level = [
            child
            for parent in level
            for child in (parent.values() if isinstance(parent, dict) else parent)
            if isinstance(child, (dict, list))
        ]
    if level:
        raise LimitError(TOO_DEEP)


def construct_integer(loader: SafeLoader, node: yaml.ScalarNode) -> int:
    """Construct an integer as PyYAML does.

    Raises:
        LimitError: it exceeds NUMBER_LIMIT.

    """
    if len(node.value) > NUMBER_LIMIT:
        raise LimitError(f"has a number of more than {NUMBER_LIMIT} characters (line {node.start_mark.line + 1})")
    number: int = loader.construct_yaml_int(node)
    return number
