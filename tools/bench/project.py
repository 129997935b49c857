"""Extract the applied fields from a live object, so that the floor writes the same data without server defaults."""

import json
from typing import Any

Object = dict[str, Any]


def applied(item: Object, manager: str) -> Object:
    """Return the fields of an object that a field manager applied, plus its type and name."""
    owned: Object = {}
    for entry in item["metadata"].get("managedFields") or []:
        if entry["manager"] == manager and entry["operation"] == "Apply" and not entry.get("subresource"):
            owned = entry["fieldsV1"]
    picked = _pick(item, owned)
    found: Object = picked if isinstance(picked, dict) else {}
    named = {key: item["metadata"][key] for key in ("name", "namespace") if key in item["metadata"]}
    return {
        **found,
        "apiVersion": item["apiVersion"],
        "kind": item["kind"],
        "metadata": {**found.get("metadata", {}), **named},
    }


def _pick(value: Any, owned: Object) -> Any:
    """Return the part of a value that a fieldsV1 tree selects. A node without children selects the whole value."""
    inner = {key: below for key, below in owned.items() if key != "."}
    if not inner:
        return value
    if isinstance(value, dict):
        return {key[2:]: _pick(value[key[2:]], below) for key, below in inner.items() if key[2:] in value}
    if isinstance(value, list):
        return [part for part in (_item(value, key, below) for key, below in inner.items()) if part is not None]
    return value


def _item(value: list[Any], key: str, below: Object) -> Any:
    """Return the list element selected by `k:{…}` (by keys) or `v:…` (by value). Its keys are always included."""
    kind, _, detail = key.partition(":")
    wanted = json.loads(detail)
    if kind == "v":
        return wanted
    for element in value:
        if isinstance(element, dict) and all(element.get(name) == each for name, each in wanted.items()):
            return {**wanted, **_pick(element, below)}
    return None
