"""Builds the plan's view of both clusters from folders of YAML files.

Every `.yaml`, `.yml` and `.json` file below the folder is read, and lists are flattened. This supports both one file
per object and the layout that `oc adm inspect` writes.
"""

import dataclasses
import datetime as dt
import logging
from collections import defaultdict
from collections.abc import Container, Mapping
from pathlib import Path

from dpu_operator.commands.files import yaml_files
from dpu_operator.commands.files.yaml_limits import NUMBER_LIMIT
from dpu_operator.model.clusters import (
    Credential,
    InfraCluster,
    LinkState,
    TenantCluster,
    TenantKey,
    TenantLink,
    Visibility,
)
from dpu_operator.model.fields import text_at
from dpu_operator.model.kinds import (
    MACHINE_CONFIG,
    MACHINE_CONFIG_POOL,
    MACHINE_CONFIGURATION,
    NAMESPACE,
    NODE,
    POD,
    SRIOV_NODE_STATE,
    VALIDATING_WEBHOOK,
    Kind,
    Obj,
    kind_of,
)
from dpu_operator.model.objects import SRIOV_NAMESPACE, Ref
from dpu_operator.observe import clusters
from dpu_operator.observe.bluefield_cards import card_state
from dpu_operator.observe.clusters import Listing, Source
from dpu_operator.observe.scope import MIRROR_KINDS, OPERAND_SELECTOR, WRITTEN_KINDS, infra_node, tenant_node
from dpu_shared.errors import UserError

logger = logging.getLogger(__name__)

_SUFFIXES = (".yaml", ".yml", ".json")
_KINDS = {key.kind.kind for key in TenantKey} | {kind.kind for kind in WRITTEN_KINDS}
_KINDS |= {kind.kind for kind in (MACHINE_CONFIG, MACHINE_CONFIG_POOL, MACHINE_CONFIGURATION, NAMESPACE, NODE)}
_KINDS |= {kind.kind for kind in MIRROR_KINDS}
_KINDS.remove(TenantKey.DPU_ROLE.kind.kind)  # a dump has hundreds, and none affects what is rendered
_KINDS.add(SRIOV_NODE_STATE.kind)
"""The kinds that the plan reads. Other objects in the folder are skipped."""
LIMIT = 1 << 30
"""Maximum total size in bytes, far above what `oc adm inspect` saves for the relevant namespaces."""


def load(folder: Path, namespaces: Container[str] | None = None) -> dict[Ref, Obj]:
    """Load the objects below a folder that a plan may need.

    Args:
        folder: the folder to search recursively.
        namespaces: the namespaces that are needed, or None for all. Others may be skipped to save time.

    Raises:
        UserError: the folder is missing, has no relevant objects, contains invalid YAML, or exceeds LIMIT.

    """
    if not folder.is_dir():
        raise UserError(f"{folder} is not a folder.", "Name the folder that holds the objects as YAML files.")
    objects: dict[Ref, Obj] = {}
    places: dict[Ref, Path] = {}
    files = sorted(path for path in folder.rglob("*") if path.suffix.lower() in _SUFFIXES and not _hidden(path, folder))
    if sum(path.stat().st_size for path in files if path.exists()) > LIMIT:
        raise UserError(
            f"{folder} holds more than {LIMIT >> 20} MiB of YAML and JSON.", "Name the folder of one cluster's objects."
        )
    for path in files:
        if path.exists() and not path.is_file() and not path.is_dir():  # reading a device or a pipe might never finish
            raise UserError(f"{path} is not a regular file.", "Remove it from the folder.")
        for obj in yaml_files.objects(path, _KINDS, namespaces):
            meta = obj["metadata"]
            if isinstance(meta.get("namespace"), (dict, list, set)):
                raise UserError(f"In {path}, metadata.namespace is not a string.", "Write the name of a namespace.")
            ref = Ref(kind_of(obj), meta.get("namespace"), meta["name"])
            if ref not in objects or _newer(ref, (places[ref], objects[ref]), (path, obj)):
                objects[ref] = obj
                places[ref] = path
    if not objects:
        raise UserError(
            f"{folder} holds none of the Kubernetes objects that are needed.",
            "Fill it, for example with `oc adm inspect`.",
        )
    return objects


def _hidden(path: Path, folder: Path) -> bool:
    """Return whether to skip a file. Editors, Git and macOS keep their own files under names that start with a dot."""
    return path.name.startswith("_") or any(part.startswith(".") for part in path.relative_to(folder).parts)


def _newer(ref: Ref, before: tuple[Path, Obj], now: tuple[Path, Obj]) -> bool:
    """Return whether the second copy of an object is newer. Raise if the copies differ and neither is newer."""
    if before[1] == now[1]:
        return False
    uids = {text_at(obj, "metadata", "uid") for _, obj in (before, now)} - {""}
    if len(uids) > 1:
        raise UserError(
            f"{ref} has different uids in {before[0]} and {now[0]}: the files are from two clusters, or the object "
            "was recreated.",
            "Use a separate folder for each cluster, and remove outdated files.",
        )
    versions = [text_at(obj, "metadata", "resourceVersion") for _, obj in (before, now)]
    if (
        not all(version.isdecimal() and len(version) <= NUMBER_LIMIT for version in versions)
        or versions[0] == versions[1]
    ):
        raise UserError(
            f"{ref} has different contents in {before[0]} and {now[0]}.",
            "Remove the outdated file, and use a separate folder for each cluster.",
        )
    newer = int(versions[1]) > int(versions[0])
    logger.warning(
        "%s is in both %s and %s. Using the newer one, %s.", ref, before[0], now[0], (now if newer else before)[0]
    )
    return newer


def tenant_cluster(objects: Mapping[Ref, Obj], *, namespace: str) -> TenantCluster:
    """Build the view of a tenant cluster that has exactly these objects."""
    source = _source(objects)
    for place, keep in ((Ref(NODE, None, ""), tenant_node), (Ref(SRIOV_NODE_STATE, SRIOV_NAMESPACE, ""), card_state)):
        source[place] = source[place].reduced(keep)
    if not any(ref.kind == VALIDATING_WEBHOOK for ref in objects):
        # Webhooks were probably not saved. Treat them as unreadable, so node identity is detected from the DaemonSet.
        source[Ref(VALIDATING_WEBHOOK, None, "")] = Listing((), Visibility.FORBIDDEN)
    return clusters.tenant_cluster(source, namespace=namespace, credential=_FOLDER, link=TenantLink(LinkState.UP))


def infra_cluster(
    config: Obj,
    objects: Mapping[Ref, Obj],
    *,
    images: Mapping[str, str],
    now: dt.datetime,
    delivery: Kind = MACHINE_CONFIG,
) -> InfraCluster:
    """Build the view of an infra cluster that has exactly these objects and no other OVNKubeConfig."""
    source = _source(objects)
    source[Ref(NODE, None, "")] = source[Ref(NODE, None, "")].reduced(infra_node)
    # Ignore running pods: a plan from a folder describes a future deployment.
    source[Ref(POD, config["metadata"]["namespace"], OPERAND_SELECTOR)] = Listing()
    made = clusters.infra_cluster(source, config, others=(), delivery=delivery, now=now)
    return dataclasses.replace(made, node_credential=_FOLDER, images=images)


_FOLDER = Credential(seen=Visibility.PRESENT, what="folder")


def _source(objects: Mapping[Ref, Obj]) -> Source:
    """Group the objects into complete listings by kind and namespace, so that any other object counts as absent."""
    found: defaultdict[Ref, list[Obj]] = defaultdict(list)
    for ref, obj in objects.items():
        found[Ref(ref.kind, ref.namespace, "")].append(obj)
    listings = {place: Listing(tuple(each), Visibility.PRESENT) for place, each in found.items()}
    return defaultdict(lambda: Listing((), Visibility.PRESENT), listings)
