"""An OVNKubeConfig from a file, held against the same rules as by the API server, which has not seen it yet."""

import re
from dataclasses import dataclass
from difflib import get_close_matches
from pathlib import Path
from typing import Any

from dpu_operator.commands.files import resource_metadata, yaml_files
from dpu_operator.kinds import OVN_KUBE_CONFIG, Obj
from dpu_operator.plan.maintenance.settings import MaintenanceSettings
from dpu_shared.errors import UserError
from dpu_shared.host_config import HostConfig

LIMIT = 1024 * 1024
"""Bytes of the file; a real one has some hundred."""
_NAME = "[a-z0-9]([-a-z0-9]*[a-z0-9])?"
_DOTTED = rf"{_NAME}([.]{_NAME})*"


@dataclass(frozen=True, slots=True)
class Field:
    """What a text in `spec` must be like. Pattern, length and words are those of the CRD."""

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
        "Write registry/name@sha256:<64 hexadecimal digits> or registry/name:tag, or leave the field out to follow the tenant."),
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
_SPEC = (*FIELDS, "allowedImageRepositories", "hostConfig", "maintenance")
_BELOW = {**dict.fromkeys(resource_metadata.COMMON, "metadata"), **dict.fromkeys(_SPEC, "spec")}


def config_of(path: Path) -> Obj:
    """The OVNKubeConfig of a file, or of standard input for `-`, with the defaults that the API server would fill in.

    Raises:
        UserError: the file holds none, several, or one that the API server would refuse.

    """
    path = Path("/dev/stdin") if str(path) == "-" else path
    config = _only(path)
    _known(path, config, _TOP, "")
    metadata = _metadata(path, config.get("metadata"))
    spec = config.get("spec")
    if not isinstance(spec, dict):
        raise UserError(f"The OVNKubeConfig in {path} has no spec.", "Add spec.kubeConfigFile and spec.poolName.")
    _known(path, spec, _SPEC, "spec.")
    stated = {key: value for key, value in spec.items() if value is not None}
    for name in _REQUIRED:
        if name not in stated:
            raise UserError(f"The OVNKubeConfig in {path} has no spec.{name}.", f"Add spec.{name}.")
    for name, field in FIELDS.items():
        if name in stated:
            _matches(path, f"spec.{name}", stated[name], field)
    _check_repositories(path, stated.get("allowedImageRepositories", []))
    if stated["poolName"] in NOT_DPUS:
        raise UserError(
            f"In {path}, spec.poolName must not be master, worker or arbiter, which hold machines that are no DPUs.",
            "Write the name of a custom MachineConfigPool of the DPUs.",
        )
    host_config = stated.get("hostConfig", {})
    if not isinstance(host_config, dict):
        raise UserError(f"In {path} spec.hostConfig is no mapping.", "See the field's description in docs/api.md.")
    host_config = {key: value for key, value in host_config.items() if value is not None}
    HostConfig.from_spec(host_config)
    MaintenanceSettings.from_spec(stated)
    host = {"bridge": "br-ex", "hardwareOffload": "Enabled", "maxDisruption": "None", "mode": "Enforce"}
    meta = {"namespace": "default", "generation": 1}  # no uid: an owner that does not exist gets what it owns deleted
    return {
        **config,
        "metadata": {**meta, **metadata},
        "spec": {"tenantNamespace": "openshift-ovn-kubernetes", **stated, "hostConfig": {**host, **host_config}},
    }


def _check_repositories(path: Path, repositories: Any) -> None:
    name = "spec.allowedImageRepositories"
    if not isinstance(repositories, list) or len(repositories) > MAX_REPOSITORIES:
        raise UserError(
            f"In {path}, {name} must be a list of at most {MAX_REPOSITORIES} repositories.",
            "Write it like this: [registry.example.com/ocp4].",
        )
    for repository in repositories:
        _matches(path, name, repository, REPOSITORY)


def _only(path: Path) -> Obj:
    """The one resource, or what keeps a document from being it."""
    documents = [each for each in yaml_files.documents(path, limit=LIMIT) if each is not None]
    if not documents:
        raise UserError(f"{path} is empty.", "Give a file with one OVNKubeConfig.")
    kind = OVN_KUBE_CONFIG.kind
    items = [item for each in documents for item in yaml_files.parts(each)]
    found = [item for item in items if str(item.get("kind", "")).lower() == kind.lower()]
    if len(items) == 1 and "kind" not in items[0]:
        _known(path, items[0], _TOP, "")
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


def _metadata(path: Path, metadata: Any) -> Obj:
    if isinstance(metadata, dict):
        _known(path, metadata, resource_metadata.FIELDS, "metadata.", shown=resource_metadata.COMMON)
    if not isinstance(metadata, dict) or metadata.get("name") is None:
        raise UserError(f"The OVNKubeConfig in {path} has no metadata.name.", "Add metadata.name.")
    _matches(path, "metadata.name", metadata["name"], Field(f"^{_DOTTED}$", 253, "is no name", _LOWER))
    if "namespace" in metadata:
        _matches(path, "metadata.namespace", metadata["namespace"], Field(f"^{_NAME}$", 63, "is no namespace", _LOWER))
    if wrong := resource_metadata.problem(metadata):
        raise UserError(f"In {path}, metadata.{wrong[0]}.", wrong[1])
    return metadata


_LOWER = "Write lower-case letters, digits and '-' only."


def _known(path: Path, mapping: Obj, fields: tuple[str, ...], where: str, shown: tuple[str, ...] = ()) -> None:
    by_lower = {field.lower(): field for field in fields}
    for key in mapping:
        if key in fields:
            continue
        close = get_close_matches(str(key).lower(), by_lower, n=1, cutoff=0.75)
        hint = (
            f"Write {by_lower[close[0]]}, if that is meant." if close else f"There are: {', '.join(shown or fields)}."
        )
        if not where and key in _BELOW:
            hint = f"Indent it: it belongs to {_BELOW[key]}."
        raise UserError(f"In {path}, {where}{key} is no field of an OVNKubeConfig.", hint)


def _matches(path: Path, name: str, value: Any, field: Field) -> None:
    if not isinstance(value, str):
        kinds = {bool: "a boolean", int: "a number", float: "a number", type(None): "empty"}
        what = kinds.get(type(value), "no text")
        raise UserError(f"In {path}, {name} is {what}.", "Write a text, in quotes where it looks like something else.")
    if len(value) > field.longest or not re.fullmatch(field.pattern, value):
        raise UserError(f"In {path}, {name} {field.problem}.", field.remedy)
