"""Keeps `add-tenant` from co-owning the fields of an OVNKubeConfig.

Server-side apply removes a field only when its last manager drops it. If `add-tenant` remained a manager, a host or
`paused` that was removed in Git would stay in the cluster. So that command gives up its fields after each run, and
lists them in an annotation instead, by which the next run removes those that have left the file.

Once another tool applies the resource, the operator ends the ownership that release 0.3.0 has left. It may not change a
spec. So it records the fields that the other tool's file lacks, and starts no host while one of them is in force.
"""

import json
from collections.abc import Iterator
from typing import Any

from dpu_operator.model.fields import annotations_of, dig, list_at, map_at, text_at
from dpu_operator.model.kinds import Obj
from dpu_operator.model.planned import Condition, Truth
from dpu_operator.model.prose import listed
from dpu_operator.model.reasons import Reason

MANAGER = "dpu-operator-add-tenant"
"""The command's field manager. It differs from the operator's, because an administrator owns what it applies."""
STATED = "dpu.openshift.io/stated-fields"
"""Annotation: the fields that the file of the last `add-tenant` had, as a JSON list of paths."""
LEFT_OVER = "dpu.openshift.io/left-over-fields"
"""Annotation: those of them that are still in the spec, although the file of the other tool lacks them."""
_LAST_APPLIED = "kubectl.kubernetes.io/last-applied-configuration"
_ATOMIC = ("spec", "hosts", "selector")

REMEDY = "Add them to that file, or run `dpu-operator add-tenant` with it, which removes them."

Path = tuple[str, ...]


def applier(live: Obj | None) -> str:
    """Return the manager of another tool that applies the whole resource, or an empty string."""
    for entry in _entries(live, ours=False):
        owned = _owned(entry)
        is_server_side = entry.get("operation") == "Apply" and ("spec", "poolName") in owned
        if is_server_side or ("metadata", "annotations", _LAST_APPLIED) in owned:
            return text_at(entry, "manager")
    return ""


def needs_release(live: Obj) -> bool:
    """Return whether another tool applies the resource, and `release` would change its metadata."""
    return bool(applier(live)) and (bool(_entries(live, ours=True)) or recorded(live, LEFT_OVER) != _left_in_spec(live))


def release(live: Obj, stated: Obj | None = None) -> Obj:
    """Return the merge patch that ends the command's ownership.

    Args:
        live: the resource, with its managedFields.
        stated: the resource in the command's file. If given, the patch also removes the fields that no file has.

    """
    entries = _entries(live, ours=False)
    removed = leftovers(live, stated) if stated else {}
    if applier(live):
        left = sorted(_left_in_spec(live) - removed.keys())
        annotations = {STATED: None, LEFT_OVER: json.dumps(left) if left else None}
    else:
        # Without any entry, the next apply would invent a manager that owns everything.
        fields: Obj = {"f:metadata": {"f:annotations": {f"f:{STATED}": {}}}}
        own = {"manager": MANAGER, "operation": "Update", "apiVersion": live["apiVersion"], "fieldsType": "FieldsV1"}
        entries.append(own | {"fieldsV1": fields})
        annotations = {STATED: json.dumps(sorted(_stated(stated))), LEFT_OVER: None}
    metadata = {"annotations": annotations, "managedFields": entries}
    patch: Obj = {"metadata": metadata | {"resourceVersion": live["metadata"]["resourceVersion"]}}
    for *parents, name in removed.values():
        parent = patch
        for key in parents:
            parent = parent.setdefault(key, {})
        parent[name] = None
    return patch


def leftovers(live: Obj, stated: Obj | None = None) -> dict[Path, Path]:
    """Return the fields that an earlier `add-tenant` has set, and that neither `stated` nor another manager has.

    Each has the part to remove: the largest that has no other field, or its defaults would keep it in place.
    """
    ours = {
        path for entry in _entries(live, ours=True) for path in _owned(entry) if path[-1] not in (STATED, LEFT_OVER)
    }
    others = {path for entry in _entries(live, ours=False) for path in _owned(entry)}
    others |= _stated(_parsed(live, _LAST_APPLIED)) | _stated(stated)
    used = {path[:length] for path in others for length in range(len(path) + 1)}
    found = {}
    for path in sorted((ours | recorded(live, STATED) | recorded(live, LEFT_OVER)) - used):
        shortest = {"spec": 2, "metadata": 3}.get(path[0], len(path) + 1)
        if len(path) >= shortest and dig(live, *path) is not None:
            found[path] = next(path[:n] for n in range(shortest, len(path) + 1) if path[:n] not in used)
    return found


def recorded(live: Obj, annotation: str) -> set[Path]:
    paths = _parsed(live, annotation)
    return (
        {tuple(map(str, path)) for path in paths if isinstance(path, list) and path}
        if isinstance(paths, list)
        else set()
    )


def _left_in_spec(live: Obj) -> set[Path]:
    return {path for path in leftovers(live) if path[0] == "spec"}


def notes(live: Obj) -> Iterator[Condition]:
    """Yield an Event for the fields of the spec that `release` is about to record as left over."""
    if new := sorted(map(".".join, _left_in_spec(live) - recorded(live, LEFT_OVER))):
        message = f"add-tenant has set {listed(new, 10)}, which the file that {applier(live)} applies lacks."
        yield Condition("SpecMatchesFile", Truth.FALSE, Reason.FIELD_LEFT_OVER, f"{message} {REMEDY}")


def kept_by_others(live: Obj, stated: Obj) -> Iterator[tuple[str, str]]:
    """Yield each field of `spec.hosts` that applying a file would not remove, with the manager that has set it."""
    wanted = _stated(stated)
    tool = applier(live)
    for entry in _entries(live, ours=False):
        for path in sorted(_owned(entry) - wanted) if entry.get("manager") != tool else ():
            if path[:2] == ("spec", "hosts") and len(path) > 2:
                yield ".".join(path), text_at(entry, "manager")


def _entries(live: Obj | None, *, ours: bool) -> list[Obj]:
    return [each for each in list_at(live, "metadata", "managedFields") if (each.get("manager") == MANAGER) == ours]


def _owned(entry: Obj) -> set[Path]:
    def children(fields: Obj) -> Obj:
        return {key[2:]: children(value) for key, value in fields.items() if key.startswith("f:")}

    return set(_leaves(children(map_at(entry, "fieldsV1")))) - {()}


def _stated(resource: Any) -> set[Path]:
    metadata = {key: value for key in ("labels", "annotations") if (value := map_at(resource, "metadata", key))}
    return {path for path in _leaves({"metadata": metadata, "spec": map_at(resource, "spec")}) if len(path) > 1}


def _leaves(value: Any, path: Path = ()) -> Iterator[Path]:
    if isinstance(value, dict) and value and path != _ATOMIC:
        for key, each in value.items():
            yield from _leaves(each, (*path, key))
    else:
        yield path


def _parsed(live: Obj, annotation: str) -> Any:
    try:
        return json.loads(text_at(annotations_of(live), annotation))
    except (ValueError, RecursionError):
        return None
