"""Common metadata of the objects that the operator writes, and the manifests that they are built from."""

import hashlib
import json
import pickle
from collections.abc import Mapping
from functools import cache
from importlib import resources
from typing import Any

import yaml

from dpu_operator.model.clusters import InfraCluster
from dpu_operator.model.kinds import OVN_KUBE_CONFIG, Obj
from dpu_operator.model.objects import FIELD_MANAGER, HASH_ANNOTATION, MANAGED_BY_LABEL, OWNER_ANNOTATION
from dpu_shared.node_certificate import LIFETIME_HOURS

PART_OF_LABEL = "app.kubernetes.io/part-of"


@cache
def _parsed(name: str) -> bytes:
    """Cache the manifest pickled, because unpickling is several times faster than `deepcopy`."""
    text = resources.files("dpu_operator").joinpath("manifests", f"{name}.yaml").read_text(encoding="utf-8")
    return pickle.dumps(yaml.safe_load(text))


def manifest(name: str) -> Obj:
    """A fresh copy of the manifest `manifests/<name>.yaml`; code fills in what differs between resources."""
    tree: Obj = pickle.loads(_parsed(name))  # noqa: S301 - pickled by `_parsed`
    return tree


@cache
def _scripts() -> Mapping[str, str]:
    package = resources.files("dpu_operator")
    entries = (*package.joinpath("manifests", "scripts").iterdir(), *package.joinpath("switch_watcher").iterdir())
    files = sorted((entry for entry in entries if entry.name.endswith((".sh", ".py"))), key=lambda entry: entry.name)
    texts = {entry.name: entry.read_text(encoding="utf-8") for entry in files}
    texts["ovnkube.sh"] = texts["ovnkube.sh"].replace("@LIFETIME_HOURS@", str(LIFETIME_HOURS))
    return texts


def scripts() -> dict[str, str]:
    """Return the pods' start scripts and probes, and the modules of the switch watcher, by file name."""
    return dict(_scripts())


def owner_meta(config: Obj) -> Obj:
    """Return the labels, annotations and owner reference for the objects of this OVNKubeConfig.

    OpenShift enables the admission plugin OwnerReferencesPermissionEnforcement, which has two rules (kubernetes,
    plugin/pkg/admission/gc/gc_admission.go). Changing the references of an existing object requires `delete` on it, so
    the chart's tenant-role.yaml must grant that for every such object. `blockOwnerDeletion` would require permission to
    update the owner's finalizers, so it is false.

    A resource that was read from a file has no uid, so its objects get no owner reference.
    """
    owner = config["metadata"]
    meta: Obj = {
        "labels": {MANAGED_BY_LABEL: FIELD_MANAGER, PART_OF_LABEL: FIELD_MANAGER},
        "annotations": {OWNER_ANNOTATION: f"{owner['namespace']}/{owner['name']}"},
    }
    uid = owner.get("uid")
    if uid:
        meta["ownerReferences"] = [
            {
                "apiVersion": OVN_KUBE_CONFIG.api_version,
                "kind": OVN_KUBE_CONFIG.kind,
                "name": owner["name"],
                "uid": uid,
                "controller": True,
                "blockOwnerDeletion": False,
            }
        ]
    return meta


def meta(infra: InfraCluster, name: str, *, namespaced: bool = True) -> Obj:
    """Return the metadata for one of our objects. A cluster-scoped one cannot have a namespaced owner reference."""
    marks = owner_meta(infra.config)
    if not namespaced:
        marks.pop("ownerReferences", None)
        return {"name": name, **marks}
    return {"name": name, "namespace": infra.namespace, **marks}


def content_hash(content: Any) -> str:
    """A hash of JSON data that does not depend on the order of keys, 32 hex digits."""
    text = json.dumps(content, sort_keys=True, separators=(",", ":"))
    return hashlib.sha256(text.encode()).hexdigest()[:32]


def stamp(obj: Obj) -> Obj:
    """The object with HASH_ANNOTATION set to the hash of everything else in it."""
    metadata = obj["metadata"]
    annotations = {k: v for k, v in metadata.get("annotations", {}).items() if k != HASH_ANNOTATION}
    bare = {**obj, "metadata": {**metadata, "annotations": annotations}}
    marked = {**annotations, HASH_ANNOTATION: content_hash(bare)}
    return {**obj, "metadata": {**metadata, "annotations": marked}}
