"""Both clusters from folders of YAML, so that a state can be planned on a laptop.

Every object of every `.yaml`, `.yml` and `.json` file below the folder counts, lists are taken apart: that covers both
one file an object and the layout that `oc adm inspect` writes.
"""

import dataclasses
import datetime as dt
import logging
from collections import defaultdict
from collections.abc import Container, Mapping
from pathlib import Path

from dpu_operator.commands.files import yaml_files
from dpu_operator.commands.files.yaml_limits import NUMBER_LIMIT
from dpu_operator.kinds import (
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
_KINDS.add(SRIOV_NODE_STATE.kind)
"""What is looked at, of all that people save."""
LIMIT = 1 << 30
"""Bytes in all, far above what `oc adm inspect` saves of the namespaces in question."""


def load(folder: Path, namespaces: Container[str] | None = None) -> dict[Ref, Obj]:
    """The objects below a folder that a plan may need, by place.

    Args:
        folder: of the files.
        namespaces: that are needed, beside what is in none: others may be left out, which takes less time; None: all.

    Raises:
        UserError: where there is no such folder, no object in it, a file that is no YAML, or more than LIMIT.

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
        if path.exists() and not path.is_file() and not path.is_dir():  # a device or a pipe has no size, and no end
            raise UserError(f"{path} is not a regular file.", "Remove it from the folder.")
        for obj in yaml_files.objects(path, _KINDS, namespaces):
            meta = obj["metadata"]
            if isinstance(meta.get("namespace"), (dict, list, set)):
                raise UserError(f"In {path}, metadata.namespace is not a string.", "Write the name of a namespace.")
            ref = Ref(kind_of(obj), meta.get("namespace"), meta["name"])
            if ref not in objects or _newer(ref, (places[ref], objects[ref]), (path, obj)):
                objects[ref], places[ref] = obj, path
    if not objects:
        raise UserError(
            f"{folder} holds none of the Kubernetes objects that are needed.",
            "Fill it, for example with `oc adm inspect`.",
        )
    return objects


def _hidden(path: Path, folder: Path) -> bool:
    """Whether it is left out: what editors, Git and a Mac keep for themselves begins with a dot."""
    return path.name.startswith("_") or any(part.startswith(".") for part in path.relative_to(folder).parts)


def _newer(ref: Ref, before: tuple[Path, Obj], now: tuple[Path, Obj]) -> bool:
    """Whether the second of two copies counts. Of a must-gather's the newer one does; which of two edited ones, nobody knows."""
    if before[1] == now[1]:
        return False
    uids = {text_at(obj, "metadata", "uid") for _, obj in (before, now)} - {""}
    if len(uids) > 1:
        raise UserError(
            f"{ref} is in {before[0]} and, with another uid, in {now[0]}: they are of two clusters, or one was made anew.",
            "Give each cluster a folder of its own, and leave out what no longer holds.",
        )
    versions = [text_at(obj, "metadata", "resourceVersion") for _, obj in (before, now)]
    if (
        not all(version.isdecimal() and len(version) <= NUMBER_LIMIT for version in versions)
        or versions[0] == versions[1]
    ):
        raise UserError(
            f"{ref} is in {before[0]} and, with another content, in {now[0]}.",
            "Leave the one out that no longer holds; each cluster has a folder of its own.",
        )
    newer = int(versions[1]) > int(versions[0])
    logger.warning(
        "%s is in %s and in %s: the newer one counts, %s.", ref, before[0], now[0], (now if newer else before)[0]
    )
    return newer


def tenant_cluster(objects: Mapping[Ref, Obj], *, namespace: str) -> TenantCluster:
    """What the watches would know of a tenant with exactly these objects."""
    source = _source(objects)
    for place, keep in ((Ref(NODE, None, ""), tenant_node), (Ref(SRIOV_NODE_STATE, SRIOV_NAMESPACE, ""), card_state)):
        source[place] = source[place].reduced(keep)
    if not any(ref.kind == VALIDATING_WEBHOOK for ref in objects):
        # Nobody has saved webhooks, as far as one can tell: then the DaemonSet says whether there is node identity.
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
    """What the watches would know of an infra cluster with exactly these objects, and no other OVNKubeConfig."""
    source = _source(objects)
    source[Ref(NODE, None, "")] = source[Ref(NODE, None, "")].reduced(infra_node)
    # What runs is not looked at: a plan from a folder is for what is yet to come.
    source[Ref(POD, config["metadata"]["namespace"], OPERAND_SELECTOR)] = Listing()
    made = clusters.infra_cluster(source, config, others=(), delivery=delivery, now=now)
    return dataclasses.replace(made, node_credential=_FOLDER, images=images)


_FOLDER = Credential(seen=Visibility.PRESENT, what="folder")


def _source(objects: Mapping[Ref, Obj]) -> Source:
    """A cluster that has nothing else."""
    found: defaultdict[Ref, list[Obj]] = defaultdict(list)
    for ref, obj in objects.items():
        found[Ref(ref.kind, ref.namespace, "")].append(obj)
    listings = {place: Listing(tuple(each), Visibility.PRESENT) for place, each in found.items()}
    return defaultdict(lambda: Listing((), Visibility.PRESENT), listings)
