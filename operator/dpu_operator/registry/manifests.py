"""What manifests say: the OCI image specification's and Docker's schema 2, which differ in names only."""

import hashlib
import json
import re
from dataclasses import dataclass, field
from typing import Any

from dpu_operator import image_references
from dpu_operator.registry.errors import RegistryError

INDEX_TYPES = (
    "application/vnd.oci.image.index.v1+json",
    "application/vnd.docker.distribution.manifest.list.v2+json",
)
MANIFEST_TYPES = (
    "application/vnd.oci.image.manifest.v1+json",
    "application/vnd.docker.distribution.manifest.v2+json",
)
ACCEPT = ", ".join((*INDEX_TYPES, *MANIFEST_TYPES))
ARCHITECTURES = ("amd64", "arm", "arm64", "ppc64le", "riscv64", "s390x")
"""The architectures that a node can have. Other entries of a manifest list are ignored: each would cost a request."""
ARCHITECTURE_LIMIT = 32
"""Characters of the architecture in an image's configuration."""


@dataclass(frozen=True, slots=True)
class Blob:
    """A blob as a manifest names it: its digest, its length in bytes and its media type."""

    digest: str
    size: int
    media_type: str = ""


@dataclass(frozen=True, slots=True)
class Manifest:
    """One image: its configuration, and its layers from the lowest to the topmost."""

    config: Blob
    layers: tuple[Blob, ...]


@dataclass(frozen=True, slots=True)
class Index:
    """A manifest list: digest by CPU architecture, as Go names it, of what runs on Linux."""

    digests: dict[str, str] = field(default_factory=dict)


def digest_of(content: bytes, like: str = "sha256:") -> str:
    """The digest of some content, by the algorithm of another digest."""
    seen = hasher(like)
    seen.update(content)
    return f"{seen.name}:{seen.hexdigest()}"


def hasher(digest: str) -> "hashlib._Hash":
    """A hash by the algorithm of a digest."""
    return hashlib.new(digest.partition(":")[0])


def parse(content: bytes) -> Manifest | Index:
    """A manifest or a manifest list.

    Raises:
        RegistryError: it is neither, or an old schema.

    """
    tree = _object(content, "the manifest")
    if isinstance(tree.get("manifests"), list):
        return Index(_platforms(tree["manifests"]))
    if tree.get("schemaVersion") == 1:
        raise RegistryError("the manifest is of the old schema 1, which does not name its architecture safely")
    layers = tree.get("layers")
    if not isinstance(layers, list):
        raise RegistryError("the manifest is neither an image's nor a list")
    return Manifest(_blob(tree.get("config")), tuple(_blob(layer) for layer in layers))


def architecture(content: bytes) -> str:
    """The CPU architecture in an image's configuration.

    Raises:
        RegistryError: there is none.

    """
    found = _object(content, "the image's configuration").get("architecture")
    if not isinstance(found, str) or not found.isalnum() or len(found) > ARCHITECTURE_LIMIT:
        raise RegistryError("the image's configuration names no architecture")
    return found


def minor_release(content: bytes) -> str:
    """The minor release (`4.20`) that the labels of an image of OVN-Kubernetes tell; empty where they tell none.

    OpenShift's build system sets them; of a patch release they know nothing (`version` is `v4.20.0` for all of 4.20).
    """
    config = _object(content, "the image's configuration").get("config")
    labels = config.get("Labels") if isinstance(config, dict) else None
    told = {key: _text(labels.get(key)) for key in ("name", "version")} if isinstance(labels, dict) else {}
    found = re.match(r"v?(\d{1,2}\.\d{1,3})\.\d", told.get("version", ""))
    return found[1] if found and "ovn-kubernetes" in told["name"] else ""


def _platforms(entries: list[Any]) -> dict[str, str]:
    found: dict[str, str] = {}
    for entry in entries:
        platform = entry.get("platform") if isinstance(entry, dict) else None
        if not isinstance(platform, dict) or platform.get("os", "linux") != "linux":
            continue
        name = platform.get("architecture")
        if name in ARCHITECTURES:
            found.setdefault(name, _blob(entry).digest)
    return found


def _blob(entry: Any) -> Blob:
    digest, size = (entry.get("digest"), entry.get("size")) if isinstance(entry, dict) else (None, None)
    if not isinstance(digest, str) or not image_references.is_digest(digest) or type(size) is not int or size < 0:
        raise RegistryError("the manifest names something without a digest or a size")
    return Blob(digest, size, _text(entry.get("mediaType")))


def _text(value: object) -> str:
    return value if isinstance(value, str) else ""


def _object(content: bytes, what: str) -> dict[str, Any]:
    try:
        tree = json.loads(content)
    except (ValueError, RecursionError):
        tree = None
    if not isinstance(tree, dict):
        raise RegistryError(f"{what} is not JSON")
    return tree
