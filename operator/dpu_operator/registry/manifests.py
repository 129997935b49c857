"""Parses image manifests. The OCI image specification and Docker's schema 2 differ only in their media types."""

import hashlib
import json
import re
from dataclasses import dataclass, field
from typing import Any

from dpu_operator.model import image_references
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
"""Maximum length of the architecture in an image configuration."""


@dataclass(frozen=True, slots=True)
class Blob:
    """A manifest's reference to a blob. The size is in bytes."""

    digest: str
    size: int


@dataclass(frozen=True, slots=True)
class Manifest:
    """One image: its configuration, and its layers from the lowest to the topmost."""

    config: Blob
    layers: tuple[Blob, ...]


@dataclass(frozen=True, slots=True)
class Index:
    """A manifest list: the digests of its Linux images by CPU architecture (GOARCH)."""

    digests: dict[str, str] = field(default_factory=dict)


def compute_digest(content: bytes, like: str = "sha256:") -> str:
    """Return the digest of the content, using the same algorithm as the digest `like`."""
    seen = hasher(like)
    seen.update(content)
    return f"{seen.name}:{seen.hexdigest()}"


def hasher(digest: str) -> "hashlib._Hash":
    """Return a new hash object for the algorithm of a digest."""
    return hashlib.new(digest.partition(":")[0])


def parse(content: bytes) -> Manifest | Index:
    """Parse a manifest or a manifest list.

    Raises:
        RegistryError: it is neither, or an old schema.

    """
    tree = _object(content, "the manifest")
    if isinstance(tree.get("manifests"), list):
        return Index(_platforms(tree["manifests"]))
    if tree.get("schemaVersion") == 1:
        raise RegistryError("the manifest uses the obsolete schema 1, whose architecture field is unreliable")
    layers = tree.get("layers")
    if not isinstance(layers, list):
        raise RegistryError("the response is neither an image manifest nor a manifest list")
    return Manifest(_blob(tree.get("config")), tuple(_blob(layer) for layer in layers))


def architecture(content: bytes) -> str:
    """Return the CPU architecture in an image configuration.

    Raises:
        RegistryError: there is none.

    """
    found = _object(content, "the image's configuration").get("architecture")
    if not isinstance(found, str) or not found.isalnum() or len(found) > ARCHITECTURE_LIMIT:
        raise RegistryError("the image's configuration has no valid architecture")
    return found


def minor_release(content: bytes) -> str:
    """Return the minor release (`4.20`) in the labels of an OVN-Kubernetes image, or '' if there is none.

    OpenShift's build system sets the labels. They omit the patch release: `version` is `v4.20.0` for all of 4.20.
    """
    config = _object(content, "the image's configuration").get("config")
    labels = config.get("Labels") if isinstance(config, dict) else None
    values = {key: _text(labels.get(key)) for key in ("name", "version")} if isinstance(labels, dict) else {}
    found = re.match(r"v?(\d{1,2}\.\d{1,3})\.\d", values.get("version", ""))
    return found[1] if found and "ovn-kubernetes" in values["name"] else ""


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
        raise RegistryError("the manifest has an entry without a valid digest or size")
    return Blob(digest, size)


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
