"""Accessors for Kubernetes objects. They tolerate missing and malformed fields, which a tenant can send."""

import datetime as dt
from collections.abc import Mapping
from typing import Any

from dpu_operator.model.kinds import Obj
from dpu_shared.node_report import YEAR_RANGE


def dig(tree: Any, *path: str) -> Any:
    """Return the value at a path of keys, or None if the path does not exist."""
    return _at(tree, path)


def _at(tree: Any, path: tuple[str, ...]) -> Any:
    # Hot path: a plan for 1,000 DPUs calls this 100,000 times, mostly with plain dicts.
    for key in path:
        if type(tree) is not dict and (tree is None or not isinstance(tree, Mapping)):
            return None
        tree = tree.get(key)
    return tree


def text_at(tree: Any, *path: str) -> str:
    """Return the string at a path of keys, or an empty one if the value is missing or has another type."""
    value = _at(tree, path)
    return value if isinstance(value, str) else ""


def list_at(tree: Any, *path: str) -> list[Any]:
    """Return the list at a path of keys, or an empty one if the value is missing or has another type."""
    value = _at(tree, path)
    return value if isinstance(value, list) else []


def map_at(tree: Any, *path: str) -> Obj:
    """Return the dict at a path of keys, or an empty one if the value is missing or has another type."""
    value = _at(tree, path)
    return value if isinstance(value, dict) else {}


def labels_of(obj: Obj) -> Obj:
    try:
        labels = obj["metadata"]["labels"]
    except (KeyError, TypeError):
        return {}
    return labels if isinstance(labels, dict) else {}


def annotations_of(obj: Obj) -> Obj:
    return map_at(obj, "metadata", "annotations")


def uid_of(obj: Obj) -> str:
    try:
        uid = obj["metadata"]["uid"]
    except (KeyError, TypeError):
        return ""
    return uid if isinstance(uid, str) else ""


def name_of(obj: Obj) -> str:
    try:  # faster than `text_at`, and this is the most frequent call
        name = obj["metadata"]["name"]
    except (KeyError, TypeError):
        return ""
    return name if isinstance(name, str) else ""


def full_name(obj: Obj) -> str:
    """Return `<namespace>/<name>`."""
    return f"{text_at(obj, 'metadata', 'namespace')}/{name_of(obj)}"


def creation_time(obj: Obj | None) -> str:
    """Return the creationTimestamp as a string, which sorts chronologically."""
    return text_at(obj, "metadata", "creationTimestamp")


def condition(obj: Obj | None, kind: str) -> Obj | None:
    for each in list_at(obj, "status", "conditions"):
        if isinstance(each, dict) and each.get("type") == kind:
            return each
    return None


def is_ready(obj: Obj) -> bool:
    ready = condition(obj, "Ready")
    return ready is not None and ready.get("status") == "True"


def is_cordoned(node: Obj | None) -> bool:
    return bool(dig(node, "spec", "unschedulable"))


def parse_time(text: str) -> dt.datetime | None:
    """Parse a time as the API server writes it. Return None if it is invalid, or outside YEAR_RANGE."""
    try:
        time = dt.datetime.fromisoformat(text)
    except ValueError:
        return None
    return time if time.tzinfo and time.year in YEAR_RANGE else None
