"""Readers for the fields of any Kubernetes object. They accept missing and malformed fields, which a tenant can send."""

import datetime as dt
from collections.abc import Mapping
from typing import Any

from dpu_operator.kinds import Obj
from dpu_shared.node_report import YEAR_RANGE


def dig(tree: Any, *path: str) -> Any:
    """The value at a path of keys, or None where the path ends early or meets something that is no mapping."""
    return _at(tree, path)


def _at(tree: Any, path: tuple[str, ...]) -> Any:
    # Asked a hundred thousand times for a plan of a thousand DPUs, mostly of plain dicts.
    for key in path:
        if type(tree) is not dict and (tree is None or not isinstance(tree, Mapping)):
            return None
        tree = tree.get(key)
    return tree


def text_at(tree: Any, *path: str) -> str:
    """The string at a path of keys, or an empty one where there is none or something else."""
    value = _at(tree, path)
    return value if isinstance(value, str) else ""


def list_at(tree: Any, *path: str) -> list[Any]:
    """The list at a path of keys, or an empty one where there is none or something else."""
    value = _at(tree, path)
    return value if isinstance(value, list) else []


def map_at(tree: Any, *path: str) -> Obj:
    """The mapping at a path of keys, or an empty one where there is none or something else."""
    value = _at(tree, path)
    return value if isinstance(value, dict) else {}


def labels_of(obj: Obj) -> Obj:
    """The object's labels."""
    try:
        labels = obj["metadata"]["labels"]
    except (KeyError, TypeError):
        return {}
    return labels if isinstance(labels, dict) else {}


def uid_of(obj: Obj) -> str:
    """The object's uid; '' where it has none, as one that was written by hand."""
    try:
        uid = obj["metadata"]["uid"]
    except (KeyError, TypeError):
        return ""
    return uid if isinstance(uid, str) else ""


def name_of(obj: Obj) -> str:
    """The object's name."""
    try:  # Asked more often than all else, and nearly always there.
        name = obj["metadata"]["name"]
    except (KeyError, TypeError):
        return ""
    return name if isinstance(name, str) else ""


def full_name(obj: Obj) -> str:
    """Return `<namespace>/<name>`."""
    return f"{text_at(obj, 'metadata', 'namespace')}/{name_of(obj)}"


def made(obj: Obj | None) -> str:
    """When an object was made, in the API server's own words, which sort by time."""
    return text_at(obj, "metadata", "creationTimestamp")


def condition(obj: Obj | None, kind: str) -> Obj | None:
    """One of the conditions of a Pod or Node."""
    for each in list_at(obj, "status", "conditions"):
        if isinstance(each, dict) and each.get("type") == kind:
            return each
    return None


def is_ready(obj: Obj) -> bool:
    """Whether a Pod or Node has the condition Ready=True."""
    ready = condition(obj, "Ready")
    return ready is not None and ready.get("status") == "True"


def moment(text: str) -> dt.datetime | None:
    """Parse a time as the API server writes it. Return None if it is invalid, or outside YEAR_RANGE."""
    try:
        time = dt.datetime.fromisoformat(text)
    except ValueError:
        return None
    return time if time.tzinfo and time.year in YEAR_RANGE else None
