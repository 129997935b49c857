"""Validates `spec.hosts` of an OVNKubeConfig in a file, by the same rules as the CRD."""

import re
from collections.abc import Callable, Mapping
from typing import Any

_Rule = Callable[[Any], bool]
_ITEMS, _LABELS = 1000, 32
_WITH_VALUES = ("In", "NotIn")


def _text(pattern: str, longest: int) -> _Rule:
    return lambda value: isinstance(value, str) and len(value) <= longest and bool(re.fullmatch(pattern, value))


def _list(item: _Rule, most: int = _ITEMS) -> _Rule:
    return lambda value: isinstance(value, list) and len(value) <= most and all(map(item, value))


def _number(most: int) -> tuple[_Rule, str]:
    return lambda value: type(value) is int and 1 <= value <= most, f"a whole number from 1 to {most}"


def _object(value: Any, **fields: _Rule) -> bool:
    return isinstance(value, dict) and all(
        key in fields and (each is None or fields[key](each)) for key, each in value.items()
    )


_KEY, _VALUE = _text(".+", 317), _text(".*", 63)


def _labels(value: Any) -> bool:
    return isinstance(value, dict) and len(value) <= _LABELS and all(_KEY(k) and _VALUE(v) for k, v in value.items())


def _requirement(value: Any) -> bool:
    operators = _text("In|NotIn|Exists|DoesNotExist", 63)
    if not (_object(value, key=_KEY, operator=operators, values=_list(_VALUE)) and value.get("key")):
        return False
    return bool(value.get("operator")) and (value["operator"] in _WITH_VALUES) == bool(value.get("values"))


def _selector(value: Any) -> bool:
    return _object(value, matchLabels=_labels, matchExpressions=_list(_requirement, _LABELS)) and any(value.values())


_NODES = _list(_text("[a-z0-9][-a-z0-9.]*", 253)), f"a list of at most {_ITEMS} names of Nodes"
RULES: Mapping[str, tuple[_Rule, str]] = {
    "names": _NODES,
    "selector": (_selector, 'a label selector that is not empty, such as {matchLabels: {rack: "r7"}}'),
    "takeBack": _NODES,
    "maxUnavailable": _number(1000),
    "verification": (_text("Enabled|Disabled", 63), "Enabled or Disabled"),
    "verificationLabels": (_labels, f'a mapping of at most {_LABELS} labels, such as {{team: "network"}}'),
    "allowStranded": (
        _list(_text("all|[^/A-Z]+/[^/A-Z]+/[^/A-Z]+", 381)),
        "a list of workloads in lower case, such as [shop/statefulset/db] or [all]",
    ),
    "timeoutSeconds": _number(604_800),
    "paused": (lambda value: isinstance(value, bool), "true or false"),
    "attempt": _number(1_000_000),
}
"""For each field, its rule and what the rule requires."""
