"""Reads an OVNKubeConfig from a file, and validates it by the same rules as the API server."""

import re
from collections.abc import Callable
from dataclasses import dataclass
from difflib import get_close_matches
from pathlib import Path
from typing import Any

from dpu_operator.commands.files import hosts_field, yaml_files
from dpu_operator.model.kinds import OVN_KUBE_CONFIG, Obj
from dpu_operator.plan.maintenance.settings import MaintenanceSettings
from dpu_shared.errors import UserError
from dpu_shared.host_config import HostConfig

LIMIT = 1024 * 1024
"""Maximum file size in bytes. A real file has a few hundred."""
_NAME = "[a-z0-9]([-a-z0-9]*[a-z0-9])?"
_DOTTED = rf"{_NAME}([.]{_NAME})*"


@dataclass(frozen=True, slots=True)
class Field:
    """The validation rule for a string field. The pattern, length and message match the CRD."""

    pattern: str
    longest: int
    problem: str
    remedy: str


FIELDS = {
    "kubeConfigFile": Field(
        f"^{_DOTTED}$", 253, "must be the name of a Secret",
        "Write lower-case letters, digits, '-' and '.' only, for example tenant-kubeconfig."),
    "poolName": Field(
        f"^{_DOTTED}$", 63, "must be the name of a MachineConfigPool",
        "Write lower-case letters, digits, '-' and '.' only, for example dpu."),
    "nodeKubeConfigFile": Field(
        f"^{_DOTTED}$", 253, "must be the name of a Secret",
        "Write lower-case letters, digits, '-' and '.' only, or leave the field out to use kubeConfigFile."),
    "ovnKubeImage": Field(
        "^([a-zA-Z0-9][a-zA-Z0-9.-]*(:[0-9]+)?/)?[a-z0-9]+([._-]+[a-z0-9]+)*(/[a-z0-9]+([._-]+[a-z0-9]+)*)*"
        "(:[A-Za-z0-9_][A-Za-z0-9_.-]*(@sha256:[0-9a-f]{64})?|@sha256:[0-9a-f]{64})$", 512,
        "must be an image reference with a digest or a tag",
        "Write registry/name@sha256:<64 hexadecimal digits> or registry/name:tag, or leave the field out to follow "
"the tenant."),
    "tenantNamespace": Field(
        f"^{_NAME}$", 63, "must be the name of a namespace",
        "Write lower-case letters, digits and '-' only, or leave the field out for openshift-ovn-kubernetes."),
}  # fmt: skip
REPOSITORY = Field(
    "^([a-z0-9-]+([.][a-z0-9-]+)+(:[0-9]+)?|[a-z0-9-]+:[0-9]+|localhost)(/[a-z0-9]+([._-]+[a-z0-9]+)*)*$", 255,
    "must list repositories without a tag or digest",
    "Write the registry first, in lower case, for example registry.example.com/ocp4.")  # fmt: skip
"""An item of `spec.allowedImageRepositories`."""
MAX_REPOSITORIES = 32
NOT_DPUS = ("master", "worker", "arbiter")
_REQUIRED = ("kubeConfigFile", "poolName")
_TOP = ("apiVersion", "kind", "metadata", "spec", "status")
_SPEC = (*FIELDS, "allowedImageRepositories", "hostConfig", "maintenance", "hosts")
_COMMON_METADATA = ("name", "namespace", "labels", "annotations")
"""The metadata fields that users normally set."""
_METADATA = (
    *_COMMON_METADATA, "generateName", "finalizers", "ownerReferences", "uid", "resourceVersion", "generation",
    "creationTimestamp", "deletionTimestamp", "deletionGracePeriodSeconds", "managedFields", "selfLink",
)  # fmt: skip
_QUALIFIED = re.compile(r"([a-z0-9]([-a-z0-9.]{0,251}[a-z0-9])?/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?")
_LABEL_VALUE = re.compile(r"([A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?)?")
_BELOW = {**dict.fromkeys(_COMMON_METADATA, "metadata"), **dict.fromkeys(_SPEC, "spec")}


def load_config(path: Path) -> Obj:
    """Read the OVNKubeConfig from a file, or from standard input for `-`, and fill in the API server's defaults.

    Raises:
        UserError: the file does not contain exactly one OVNKubeConfig, or the API server would reject it.

    """
    return read_config(path)[1]


def read_config(path: Path) -> tuple[Obj, Obj]:
    """Read and validate the OVNKubeConfig in a file. Return it as written, and with the API server's defaults."""
    path = Path("/dev/stdin") if str(path) == "-" else path
    config = _read_single(path)
    _check_fields(path, config, _TOP, "")
    metadata = _validate_metadata(path, config.get("metadata"))
    spec = config.get("spec")
    if not isinstance(spec, dict):
        raise UserError(f"The OVNKubeConfig in {path} has no spec.", "Add spec.kubeConfigFile and spec.poolName.")
    _check_fields(path, spec, _SPEC, "spec.")
    stated = {key: value for key, value in spec.items() if value is not None}
    for name in _REQUIRED:
        if name not in stated:
            raise UserError(f"The OVNKubeConfig in {path} has no spec.{name}.", f"Add spec.{name}.")
    for name, field in FIELDS.items():
        if name in stated:
            _check_string(path, f"spec.{name}", stated[name], field)
    _check_repositories(path, stated.get("allowedImageRepositories", []))
    if stated["poolName"] in NOT_DPUS:
        raise UserError(
            f"In {path}, spec.poolName must not be master, worker or arbiter, which contain machines that are not "
            "DPUs.",
            "Write the name of a custom MachineConfigPool of the DPUs.",
        )
    host_config = stated.get("hostConfig", {})
    if not isinstance(host_config, dict):
        raise UserError(f"In {path}, spec.hostConfig is not a mapping.", "See the field's description in docs/api.md.")
    host_config = {key: value for key, value in host_config.items() if value is not None}
    HostConfig.from_spec(host_config)
    MaintenanceSettings.from_spec(stated)
    _check_hosts(path, stated.get("hosts", {}))
    host = {"bridge": "br-ex", "hardwareOffload": "Enabled", "maxDisruption": "None", "mode": "Enforce"}
    # No uid: a reference to a nonexistent owner would get the rendered objects garbage-collected.
    meta = {"namespace": "default", "generation": 1}
    return {**config, "spec": stated}, {
        **config,
        "metadata": {**meta, **metadata},
        "spec": {"tenantNamespace": "openshift-ovn-kubernetes", **stated, "hostConfig": {**host, **host_config}},
    }


def _check_hosts(path: Path, hosts: Any) -> None:
    if not isinstance(hosts, dict):
        raise UserError(f"In {path}, spec.hosts is not a mapping.", "Write it like this: {names: [worker-0]}.")
    _check_fields(path, hosts, tuple(hosts_field.RULES), "spec.hosts.")
    for name, value in hosts.items():
        is_valid, required = hosts_field.RULES[name]
        if value is not None and not is_valid(value):
            raise UserError(f"In {path}, spec.hosts.{name} is not valid.", f"Write {required}.")


def _check_repositories(path: Path, repositories: Any) -> None:
    name = "spec.allowedImageRepositories"
    if not isinstance(repositories, list) or len(repositories) > MAX_REPOSITORIES:
        raise UserError(
            f"In {path}, {name} must be a list of at most {MAX_REPOSITORIES} repositories.",
            "Write it like this: [registry.example.com/ocp4].",
        )
    for repository in repositories:
        _check_string(path, name, repository, REPOSITORY)


def _read_single(path: Path) -> Obj:
    """Return the file's only OVNKubeConfig, after checking its kind and apiVersion."""
    documents = [each for each in yaml_files.documents(path, limit=LIMIT) if each is not None]
    if not documents:
        raise UserError(f"{path} is empty.", "Give a file with one OVNKubeConfig.")
    kind = OVN_KUBE_CONFIG.kind
    items = [item for each in documents for item in yaml_files.parts(each)]
    found = [item for item in items if str(item.get("kind", "")).lower() == kind.lower()]
    if len(items) == 1 and "kind" not in items[0]:
        _check_fields(path, items[0], _TOP, "")
        raise UserError(f"The kind in {path} is missing.", f"Write kind: {kind}.")
    if len(found) != 1:
        has = f"{len(found)} {kind} resources" if found else f"no {kind}"
        raise UserError(f"{path} has {has}.", "Give a file with exactly one.")
    config: Obj = found[0]
    if config["kind"] != kind:
        raise UserError(f"The kind in {path} is {config['kind']}.", f"Write {kind}.")
    if config.get("apiVersion") != OVN_KUBE_CONFIG.api_version:
        now = f"is {config['apiVersion']}" if config.get("apiVersion") else "is missing"
        raise UserError(f"The apiVersion in {path} {now}.", f"Write apiVersion: {OVN_KUBE_CONFIG.api_version}.")
    return config


def _validate_metadata(path: Path, metadata: Any) -> Obj:
    if isinstance(metadata, dict):
        _check_fields(path, metadata, _METADATA, "metadata.", shown=_COMMON_METADATA)
    if not isinstance(metadata, dict) or metadata.get("name") is None:
        raise UserError(f"The OVNKubeConfig in {path} has no metadata.name.", "Add metadata.name.")
    _check_string(path, "metadata.name", metadata["name"], Field(f"^{_DOTTED}$", 253, "is not a valid name", _LOWER))
    if "namespace" in metadata:
        _check_string(
            path,
            "metadata.namespace",
            metadata["namespace"],
            Field(f"^{_NAME}$", 63, "is not a valid namespace", _LOWER),
        )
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


_LOWER = "Write lower-case letters, digits and '-' only."


def _check_fields(path: Path, mapping: Obj, fields: tuple[str, ...], where: str, shown: tuple[str, ...] = ()) -> None:
    by_lower = {field.lower(): field for field in fields}
    for key in mapping:
        if key in fields:
            continue
        close = get_close_matches(str(key).lower(), by_lower, n=1, cutoff=0.75)
        hint = (
            f"The closest valid field is {by_lower[close[0]]}."
            if close
            else f"Valid fields: {', '.join(shown or fields)}."
        )
        if not where and key in _BELOW:
            hint = f"Indent it: it belongs to {_BELOW[key]}."
        raise UserError(f"In {path}, {where}{key} is not a field of an OVNKubeConfig.", hint)


def _check_string(path: Path, name: str, value: Any, field: Field) -> None:
    if not isinstance(value, str):
        kinds = {bool: "a boolean", int: "a number", float: "a number", type(None): "empty"}
        what = kinds.get(type(value), "not a string")
        raise UserError(
            f"In {path}, {name} is {what}.", "Use a string, in quotes if YAML would read it as another type."
        )
    if len(value) > field.longest or not re.fullmatch(field.pattern, value):
        raise UserError(f"In {path}, {name} {field.problem}.", field.remedy)
