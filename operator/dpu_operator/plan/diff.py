"""Compares a desired object with the live one, to decide whether it must be written.

The API server fills in defaults and other writers add fields, so the desired fields only have to be a subset of the
live ones. ConfigMaps and Secrets are exact copies, so their data must not have extra keys either.
"""

from collections.abc import Iterator, Mapping
from typing import Any

from dpu_operator.model.fields import map_at
from dpu_operator.model.kinds import Obj
from dpu_operator.model.objects import (
    FIELD_MANAGER,
    HASH_ANNOTATION,
    MANAGED_BY_LABEL,
    OWNER_ANNOTATION,
    SCRIPTS_OWNER_ANNOTATION,
)

_EXACT = ("data", "binaryData")


def differs(desired: Obj, live: Obj) -> str:
    """Return the path of the first field that differs, or '' if nothing needs to be written.

    Values are never returned, because the result is logged and the object may be a Secret. A quantity in `desired` must
    be in the API server's canonical form (`100m`, not `0.1`), or it will always differ.
    """
    exact = desired.get("kind") in ("ConfigMap", "Secret")
    if _annotations(desired).get(HASH_ANNOTATION) != _annotations(live).get(HASH_ANNOTATION):
        return f"metadata.annotations[{HASH_ANNOTATION}]"  # cheap, and covers a field that we no longer want
    for key, want in desired.items():
        if exact and key in _EXACT:
            path = _exact(want or {}, live.get(key) or {}, key)
        else:
            path = _subset(want, live.get(key), key)
        if path:
            return path
    if exact:
        return next((key for key in _EXACT if key not in desired and live.get(key)), "")
    return ""


def differences(desired: Any, live: Any, path: str = "") -> Iterator[tuple[str, Any, Any]]:
    """Yield the path, the live value (None if absent) and the desired value of each field that differs.

    The result is shown to users, so do not pass objects that contain secrets.
    """
    if isinstance(desired, dict) and desired and isinstance(live, dict):
        for key, value in desired.items():
            yield from differences(value, live.get(key), f"{path}.{key}" if path else key)
    elif _subset(desired, live, path):
        yield path, live, desired


def extra_keys(desired: Obj, live: Obj) -> tuple[str, ...]:
    """Return the keys of `data` and `binaryData` that another writer added to a copy."""
    if desired.get("kind") not in ("ConfigMap", "Secret"):
        return ()
    return tuple(sorted(key for part in _EXACT for key in set(live.get(part) or {}) - set(desired.get(part) or {})))


def retyped(desired: Obj, live: Obj) -> bool:
    """Return whether a Secret has the wrong type. That field is immutable (core/v1 validation)."""
    return desired.get("kind") == "Secret" and desired.get("type", "Opaque") != live.get("type", "Opaque")


def is_ours(live: Obj, owner: str) -> bool:
    """Return whether we created the object for this OVNKubeConfig. The label alone is too easily copied."""
    labels = map_at(live, "metadata", "labels")
    annotations = _annotations(live)
    named = annotations.get(OWNER_ANNOTATION) or annotations.get(SCRIPTS_OWNER_ANNOTATION)
    return labels.get(MANAGED_BY_LABEL) == FIELD_MANAGER and named == owner


def _annotations(obj: Obj) -> Obj:
    return map_at(obj, "metadata", "annotations")


def _exact(want: Mapping[str, str], have: Mapping[str, str], path: str) -> str:
    if want is have or want == have:
        return ""
    return next((f"{path}[{key}]" for key in sorted({*want, *have}) if want.get(key) != have.get(key)), path)


def _subset(want: Any, have: Any, path: str) -> str:
    """Return the path of the first difference.

    The server omits empty values (Go's omitempty), so an absent value equals an empty string, list or object. It does
    not equal 0 or false. The server keeps those where they are meaningful (`runAsUser`,
    `automountServiceAccountToken`), and `desired` must not set them elsewhere.
    """
    if have is None:
        is_empty = want in (None, "", [], {})
        return "" if is_empty else path
    if isinstance(want, dict):
        return _subset_of_dict(want, have, path)
    if isinstance(want, list):
        return _subset_of_list(want, have, path)
    is_equal = want == have and isinstance(want, bool) == isinstance(have, bool)  # in Python, True == 1
    return "" if is_equal else path


def _subset_of_dict(want: Obj, have: Any, path: str) -> str:
    if not isinstance(have, dict):
        return path
    has_dotted_keys = path.endswith(("labels", "annotations", "matchLabels"))
    for key, value in want.items():
        if type(value) is str and value == have.get(key):
            continue  # fast path for most fields: no need to build the path
        where = f"{path}[{key}]" if has_dotted_keys else f"{path}.{key}"
        if found := _subset(value, have.get(key), where):
            return found
    return ""


def _subset_of_list(want: list[Any], have: Any, path: str) -> str:
    if not isinstance(have, list):
        return path
    if path == "metadata.ownerReferences":
        has_all = all(_among(reference, have) for reference in want)
        return "" if has_all else path
    if len(want) != len(have):
        return path
    for index, item in enumerate(want):
        if found := _subset(item, have[index], f"{path}[{index}]"):
            return found
    return ""


def _among(want: Obj, have: list[Any]) -> bool:
    """Return whether an owner reference is in the list. Other controllers may have added further ones."""
    return any(not _subset(want, reference, "") for reference in have)
