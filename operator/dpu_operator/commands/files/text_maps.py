"""Checks that labels, annotations and the like in a file are texts, as API servers have them: people leave the quotes out."""

from pathlib import Path

from dpu_operator.kinds import Obj
from dpu_operator.model.fields import dig
from dpu_shared.errors import UserError

_PLACES = (
    ("metadata", "labels"),
    ("metadata", "annotations"),
    ("spec", "nodeSelector", "matchLabels"),
    ("spec", "machineConfigSelector", "matchLabels"),
)


def check(path: Path, obj: Obj) -> None:
    """Make empty texts of empty values, as an API server does.

    Raises:
        UserError: there is another value: no API server takes it, and what was typed is no longer known.

    """
    data = (("data",),) if obj["kind"] in ("ConfigMap", "Secret") else ()
    for place in (*_PLACES, *data):
        found = dig(obj, *place)
        for key, value in found.items() if isinstance(found, dict) else ():
            if value is None:
                found[key] = ""
            elif not isinstance(value, str):
                raise UserError(
                    f"{obj['kind']} {obj['metadata']['name']} in {path} has no text as {'.'.join(place)}.{key}.",
                    "Write a text, in quotes where it looks like something else.",
                )
