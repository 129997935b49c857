"""The metadata of a resource from a file, held against what an API server takes."""

import re
from collections.abc import Callable

from dpu_operator.kinds import Obj

COMMON = ("name", "namespace", "labels", "annotations")
"""What people write."""
FIELDS = (
    *COMMON,
    "generateName",
    "finalizers",
    "ownerReferences",
    "uid",
    "resourceVersion",
    "generation",
    "creationTimestamp",
    "deletionTimestamp",
    "deletionGracePeriodSeconds",
    "managedFields",
    "selfLink",
)
_QUALIFIED = re.compile(r"([a-z0-9]([-a-z0-9.]{0,251}[a-z0-9])?/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?")
_VALUE = re.compile(r"([A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?)?")


def problem(metadata: Obj) -> tuple[str, str] | None:
    """What of the labels and annotations no API server takes, as the end of a sentence after `metadata.`, and what to do."""
    return _texts(metadata, "labels", _VALUE.fullmatch) or _texts(metadata, "annotations", lambda _: True)


def _texts(metadata: Obj, field: str, is_value: Callable[[str], object]) -> tuple[str, str] | None:
    found = metadata.get(field)
    if found is None:
        return None
    if not isinstance(found, dict):
        return f"{field} is no mapping", "Write one line for each, such as `team: network`."
    for key, value in found.items():
        if not isinstance(key, str) or not _QUALIFIED.fullmatch(key):
            return (
                f"{field} has a key that can't be one: {str(key)[:60]!r}",
                "Write letters, digits, '-', '_' and '.' only.",
            )
        if value is not None and not isinstance(value, str):
            return f"{field}.{key} is no text", "Put its value in quotes."
        if value and not is_value(value):
            return f"{field}.{key} can't be {value[:60]!r}", "Write at most 63 letters, digits, '-', '_' and '.'."
    return None
