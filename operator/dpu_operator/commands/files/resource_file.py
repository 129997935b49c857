"""Reads an OVNKubeConfig from a file, and validates it by the same rules as the API server."""

import re
from collections.abc import Callable
from pathlib import Path
from typing import Any

from dpu_operator.commands.files import crd_schema, yaml_files
from dpu_operator.model.fields import map_at
from dpu_operator.model.kinds import OVN_KUBE_CONFIG, Obj
from dpu_shared.errors import UserError

LIMIT = 1024 * 1024
"""Maximum file size in bytes. A real file has a few hundred."""
_NAME = "[a-z0-9]([-a-z0-9]*[a-z0-9])?"
_DOTTED = rf"{_NAME}([.]{_NAME})*"
_TOP = ("apiVersion", "kind", "metadata", "spec", "status")
_COMMON_METADATA = ("name", "namespace", "labels", "annotations")
"""The metadata fields that users normally set."""
_METADATA = (
    *_COMMON_METADATA, "generateName", "finalizers", "ownerReferences", "uid", "resourceVersion", "generation",
    "creationTimestamp", "deletionTimestamp", "deletionGracePeriodSeconds", "managedFields", "selfLink",
)  # fmt: skip
_QUALIFIED = re.compile(r"([a-z0-9]([-a-z0-9.]{0,251}[a-z0-9])?/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?")
_LABEL_VALUE = re.compile(r"([A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?)?")


def load_config(path: Path) -> Obj:
    """Read the OVNKubeConfig from a file, or from standard input for `-`, and fill in the API server's defaults.

    Raises:
        UserError: the file does not contain exactly one OVNKubeConfig, or the API server would reject it.

    """
    return read_config(path)[1]


def read_config(path: Path) -> tuple[Obj, Obj]:
    """Read and validate the OVNKubeConfig in a file. Return it as written, and with the API server's defaults."""
    path = _resolve_stdin(path)
    found = _read_all(path, _is_config)
    if len(found) > 1:
        raise UserError(f"{path} has {len(found)} {OVN_KUBE_CONFIG.kind} resources.", "Give a file with exactly one.")
    return _validate(path, found[0])


def load_configs(path: Path) -> list[Obj]:
    """Like `load_config`, for a file with one or more OVNKubeConfigs."""
    path = _resolve_stdin(path)
    found = _read_all(path, _resembles_config)
    configs = []
    for number, config in enumerate(found, 1):
        try:
            configs.append(_validate(path, config)[1])
        except UserError as error:
            if len(found) == 1:
                raise
            raise UserError(f"OVNKubeConfig {number} of {len(found)}: {error.message}", error.hint) from None
    return configs


def _resolve_stdin(path: Path) -> Path:
    return Path("/dev/stdin") if str(path) == "-" else path


def _validate(path: Path, config: Obj) -> tuple[Obj, Obj]:
    _check_type(path, config)
    _check_top_level(path, config)
    metadata = _validate_metadata(path, config.get("metadata"))
    spec = config.get("spec")
    if not isinstance(spec, dict):
        raise UserError(f"The OVNKubeConfig in {path} has no spec.", "Add spec.kubeConfigFile and spec.poolName.")
    schema = crd_schema.load_spec()
    crd_schema.validate(path, "spec", spec, schema)
    # No uid: a reference to a nonexistent owner would get the rendered objects garbage-collected.
    meta = {"namespace": "default", "generation": 1}
    written = {**config, "spec": crd_schema.without_nulls(spec)}
    return written, {**config, "metadata": meta | metadata, "spec": crd_schema.with_defaults(spec, schema)}


def _read_all(path: Path, is_wanted: Callable[[Obj], bool]) -> list[Obj]:
    """Return the file's OVNKubeConfigs, of which there must be at least one."""
    documents = [each for each in yaml_files.documents(path, limit=LIMIT) if each is not None]
    if not documents:
        raise UserError(f"{path} is empty.", "Give a file with one OVNKubeConfig.")
    kind = OVN_KUBE_CONFIG.kind
    items = [item for each in documents for item in yaml_files.parts(each)]
    found = [item for item in items if is_wanted(item)]
    if len(items) == 1 and "kind" not in items[0]:
        _check_top_level(path, items[0])
        raise UserError(f"The kind in {path} is missing.", f"Write kind: {kind}.")
    if not found:
        raise UserError(f"{path} has no {kind}.", "Give a file with exactly one.")
    return found


def _is_config(item: Obj) -> bool:
    return str(item.get("kind", "")).lower() == OVN_KUBE_CONFIG.kind.lower()


def _resembles_config(item: Obj) -> bool:
    """Also match one with a misspelled kind, which would otherwise be skipped silently beside a valid one."""
    return _is_config(item) or "kubeConfigFile" in map_at(item, "spec")


def _check_type(path: Path, config: Obj) -> None:
    kind = OVN_KUBE_CONFIG.kind
    if config.get("kind") != kind:
        raise UserError(f"The kind in {path} is {config.get('kind') or 'missing'}.", f"Write {kind}.")
    if config.get("apiVersion") != OVN_KUBE_CONFIG.api_version:
        now = f"is {config['apiVersion']}" if config.get("apiVersion") else "is missing"
        raise UserError(f"The apiVersion in {path} {now}.", f"Write apiVersion: {OVN_KUBE_CONFIG.api_version}.")


def _validate_metadata(path: Path, metadata: Any) -> Obj:
    if isinstance(metadata, dict):
        crd_schema.reject_unknown_fields(path, "metadata.", metadata, _METADATA, shown=_COMMON_METADATA)
    if not isinstance(metadata, dict) or metadata.get("name") is None:
        raise UserError(f"The OVNKubeConfig in {path} has no metadata.name.", "Add metadata.name.")
    for key, pattern, longest in (("name", _DOTTED, 253), ("namespace", _NAME, 63)):
        if key in metadata:
            crd_schema.validate(path, f"metadata.{key}", metadata[key], {"type": "string", "maxLength": longest})
            if not re.fullmatch(pattern, metadata[key]):
                hint = "Write lower-case letters, digits and '-' only."
                raise UserError(f"In {path}, metadata.{key} is not a valid {key}.", hint)
    if wrong := _metadata_problem(metadata):
        raise UserError(f"In {path}, metadata.{wrong[0]}.", wrong[1])
    return metadata


def _metadata_problem(metadata: Obj) -> tuple[str, str] | None:
    """Validate labels and annotations. Return the first error, to follow `metadata.`, and its remedy."""
    return _string_map_problem(metadata, "labels", _LABEL_VALUE.fullmatch) or _string_map_problem(
        metadata, "annotations", lambda _: True
    )


def _string_map_problem(metadata: Obj, field: str, is_value: Callable[[str], object]) -> tuple[str, str] | None:
    found = metadata.get(field)
    if found is None:
        return None
    if not isinstance(found, dict):
        return f"{field} is not a mapping", "Write one line for each, such as `team: network`."
    for key, value in found.items():
        if not isinstance(key, str) or not _QUALIFIED.fullmatch(key):
            return (
                f"{field} has an invalid key: {str(key)[:60]!r}",
                "Write letters, digits, '-', '_' and '.' only.",
            )
        if value is not None and not isinstance(value, str):
            return f"{field}.{key} is not a string", "Put its value in quotes."
        if value and not is_value(value):
            return (
                f"{field}.{key} has the invalid value {value[:60]!r}",
                "Write at most 63 letters, digits, '-', '_' and '.'.",
            )
    return None


def _check_top_level(path: Path, config: Obj) -> None:
    for parent, fields in (("metadata", _COMMON_METADATA), ("spec", crd_schema.load_spec()["properties"])):
        for key in (key for key in config if key in fields):
            hint = f"Indent it: it belongs to {parent}."
            raise UserError(f"In {path}, {key} is not a field of an OVNKubeConfig.", hint)
    crd_schema.reject_unknown_fields(path, "", config, _TOP)
