"""Renders a pool's MachineConfig from the files in `systemd/`, the host configuration and the agent's image.

Everything that may change is under /etc/dpu-network-operator, so that a NodeDisruptionPolicy for that one directory
lets changes be applied without a reboot.
"""

import base64
from collections.abc import Container, Mapping
from dataclasses import dataclass

from dpu_operator.model import image_references
from dpu_operator.model.clusters import InfraCluster
from dpu_operator.model.kinds import MACHINE_CONFIG, Obj
from dpu_operator.model.objects import FIELD_MANAGER, MANAGED_BY_LABEL, Ref
from dpu_operator.plan.delivery.ignition import ROLE_LABEL, BadContentError, decode, sections, verify
from dpu_operator.plan.objects import meta, stamp
from dpu_shared import host_config as host
from dpu_shared.errors import UserError

__all__ = [
    "AGENT_IMAGE_FILE",
    "IGNITION_VERSION",
    "ROLE_LABEL",
    "Tree",
    "TreeFile",
    "checked_image",
    "differing",
    "file_entry",
    "labels",
    "machine_config",
    "machine_config_name",
    "missing_in",
    "ours_in",
    "ref_of",
    "verify",
]

AGENT_IMAGE_FILE = "/etc/dpu-network-operator/agent-image.env"
IGNITION_VERSION = "3.2.0"
"""Supported since OpenShift 4.7. The machine-config-operator converts it to its own version when rendering."""
_UNITS = "/etc/systemd/system/"


@dataclass(frozen=True, slots=True)
class TreeFile:
    mode: int
    contents: bytes


Tree = Mapping[str, TreeFile]
"""Files by their absolute path on the DPU."""


def machine_config_name(pool: str) -> str:
    """Return the name of a pool's MachineConfig. The prefix sorts it after the pool's generated ones."""
    return f"99-{pool}-dpu-network-operator"


def ref_of(infra: InfraCluster) -> Ref:
    return Ref(MACHINE_CONFIG, None, machine_config_name(infra.spec.pool_name))


def labels(pool: str) -> dict[str, str]:
    """The labels that the pool's machineConfigSelector has to match."""
    return {ROLE_LABEL: pool, MANAGED_BY_LABEL: FIELD_MANAGER}


def machine_config(infra: InfraCluster, *, tree: Tree, host_config: host.HostConfig, agent_image: str) -> Obj:
    """Render the pool's MachineConfig. The same input always gives the same bytes.

    It has no ownerReferences, because a namespaced object cannot own a cluster-scoped one; the finalizer deletes it
    instead. `agent_image` should have a digest, because the mirrors of a disconnected cluster do not serve tags.

    Raises:
        UserError: the image is missing or is not a valid reference, or the result fails `verify`.
    """
    pool = infra.spec.pool_name
    files = {
        **tree,
        host.PATH: TreeFile(0o644, host_config.to_json().encode()),
        AGENT_IMAGE_FILE: TreeFile(0o644, f"DPU_AGENT_IMAGE={checked_image(agent_image)}\n".encode()),
    }
    metadata = meta(infra, machine_config_name(pool), namespaced=False)
    metadata["labels"] = {**metadata.get("labels", {}), **labels(pool)}
    metadata.pop("ownerReferences", None)
    made = {
        "apiVersion": MACHINE_CONFIG.api_version,
        "kind": MACHINE_CONFIG.kind,
        "metadata": metadata,
        "spec": {"config": _ignition(files)},
    }
    wrong = verify(made)
    if wrong:
        # Nothing else would reject it, and it would block the pool or degrade all of its DPUs.
        raise UserError(f"The MachineConfig would be invalid: {wrong[0]}.", "Fix the operator's systemd/ directory.")
    return stamp(made)


def checked_image(agent_image: str) -> str:
    """Return the agent's image, or raise UserError if it is missing or is not a valid reference."""
    if not image_references.has_tag_or_digest(agent_image):
        what = f"The agent's image {agent_image[:200]!r} is not a valid image reference with a digest or a tag."
        raise UserError(
            what if agent_image else "The agent's image is not known.",
            "Set RELATED_IMAGE_AGENT on the operator's Deployment to the image's name with its digest: "
            "host/repository@sha256:<64 hexadecimal digits>.",
        )
    return agent_image


def _ignition(tree: Tree) -> Obj:
    plain = {path: file for path, file in sorted(tree.items()) if not path.startswith(_UNITS)}
    return {
        "ignition": {"version": IGNITION_VERSION},
        "storage": {"files": [file_entry(path, file) for path, file in plain.items()]},
        "systemd": {"units": _units({path.removeprefix(_UNITS): f for path, f in tree.items() if path not in plain})},
    }


def file_entry(path: str, file: TreeFile) -> Obj:
    """Return an entry for Ignition's `storage.files`."""
    source = "data:;base64," + base64.b64encode(file.contents).decode()
    return {"path": path, "mode": file.mode, "overwrite": True, "contents": {"source": source}}


def _units(tree: Tree) -> list[Obj]:
    """Units by name; `x.service.d/y.conf` becomes a drop-in, whether the unit is ours or the machine's."""
    units: dict[str, Obj] = {}
    for path, file in sorted(tree.items()):
        unit, _, dropin = path.partition(".d/")
        text = file.contents.decode()
        entry = units.setdefault(unit, {"name": unit})
        if dropin:
            entry.setdefault("dropins", []).append({"name": dropin, "contents": text})
            continue
        entry["contents"] = text
        if "[Install]" in sections(text):
            entry["enabled"] = True
    return [units[name] for name in sorted(units)]


def ours_in(rendered: Obj, ours: Obj) -> bool:
    """Return whether a rendered MachineConfig contains all of the operator's files and units unchanged."""
    return not missing_in(rendered, ours)


def missing_in(rendered: Obj, ours: Obj) -> str:
    """Return the first of our files and units that is missing or different in a rendered MachineConfig, or ''."""
    return next(iter(differing(rendered, ours)), "")


def differing(rendered: Obj, ours: Obj) -> tuple[str, ...]:
    """Return the operator's files and units that are missing or different in a rendered MachineConfig.

    This compares decoded contents, because the machine-config-operator may convert and re-encode them. The pool's
    `configuration.source` is not enough: it lists only names, and a changed MachineConfig keeps its name.
    """
    wanted = _parts(ours)
    there = _parts(rendered, only=wanted.keys())
    return tuple(key for key, part in wanted.items() if there.get(key) != part)


def _parts(machine_config: Obj, only: Container[str] | None = None) -> dict[str, tuple[object, ...]]:
    """Return the decoded contents, keyed by "file PATH", "unit NAME" and "drop-in UNIT.d/NAME"."""
    config = (machine_config.get("spec") or {}).get("config") or {}
    parts: dict[str, tuple[object, ...]] = {}
    for file in (config.get("storage") or {}).get("files") or []:
        key = f"file {file.get('path')}"
        if only is None or key in only:  # a rendered one has hundreds of files that are not ours
            parts[key] = (_contents(file), file.get("mode"))
    for unit in (config.get("systemd") or {}).get("units") or []:
        name = unit.get("name")
        if unit.get("contents"):
            parts[f"unit {name}"] = (unit["contents"], bool(unit.get("enabled")), bool(unit.get("mask")))
        for dropin in unit.get("dropins") or []:
            parts[f"drop-in {name}.d/{dropin.get('name')}"] = (dropin.get("contents"),)
    return parts


def _contents(file: Obj) -> bytes | None:
    try:
        return decode(file.get("contents") or {})
    except BadContentError:
        return None
