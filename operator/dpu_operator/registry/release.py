"""Reads /release-manifests/image-references of a release image: an ImageStream with one tag per component.

Source: openshift/oc, pkg/cli/admin/release/info.go, which reads the same file; pkg/cli/admin/release/new.go, which
writes it into the last layer.
"""

import gzip
import io
import json
import tarfile
import zlib
from collections.abc import Mapping
from dataclasses import dataclass

from dpu_operator.model import image_references
from dpu_operator.registry.errors import RegistryError

PATH = "release-manifests/image-references"
LIMIT = 4 * 1024 * 1024
"""Maximum size of that file in bytes. A real one has about 100 KiB."""
UNPACKED_LIMIT = 64 * 1024 * 1024
"""Maximum size of an unpacked layer in bytes."""
LAYER_LIMIT = 16 * 1024 * 1024
"""Larger layers are skipped, to limit memory use. The layer with the manifests has about 2 MiB."""
LAYERS = 4
"""How many layers are read, from the topmost."""
COMPONENT_LIMIT = 2_000
"""Maximum number of components, which stay in memory. A real release has about 200."""
NAME_LIMIT = 256
"""Maximum length of the name of a release or a component."""

_GZIP = b"\x1f\x8b"
_ZSTD = b"\x28\xb5\x2f\xfd"


@dataclass(frozen=True, slots=True)
class Release:
    """A release: its version, and its components' images by name."""

    version: str
    components: Mapping[str, str]


def extract(layer: bytes) -> bytes | None:
    """Return the content of the file PATH in a layer, or None if the layer has no such file.

    Raises:
        RegistryError: the layer is not a tar archive, or exceeds a limit.

    """
    archive = _unpack(layer)
    try:
        with tarfile.open(fileobj=io.BytesIO(archive), mode="r:") as tar:
            for member in tar:
                if member.isreg() and member.name.removeprefix("./").lstrip("/") == PATH:
                    if member.size > LIMIT:
                        raise RegistryError(f"its image-references is longer than {LIMIT} bytes")
                    return archive[member.offset_data : member.offset_data + member.size]
                if member.size < 0:  # older versions of tarfile would read the same header forever
                    raise tarfile.ReadError
    except (tarfile.TarError, ValueError, OverflowError, RecursionError):
        raise RegistryError("a layer is not a tar archive") from None
    return None


def _unpack(layer: bytes) -> bytes:
    if layer.startswith(_ZSTD):
        raise RegistryError("a layer is compressed with zstd, which is not supported")
    if not layer.startswith(_GZIP):
        return layer
    try:
        archive = gzip.GzipFile(fileobj=io.BytesIO(layer)).read(UNPACKED_LIMIT + 1)
    except (OSError, EOFError, zlib.error):
        raise RegistryError("a layer is not valid gzip") from None
    if len(archive) > UNPACKED_LIMIT:
        raise RegistryError("an unpacked layer is too large for a release image")
    return archive


def parse(content: bytes) -> Release:
    """Parse the ImageStream of a release.

    Raises:
        RegistryError: the content is not a valid ImageStream.

    """
    try:
        tree = json.loads(content)
        version = tree["metadata"]["name"]
        tags = tree["spec"]["tags"]
        found = {tag["name"]: tag["from"]["name"] for tag in tags if tag["from"]["kind"] == "DockerImage"}
        kind = tree["kind"]
    except (ValueError, KeyError, TypeError, RecursionError):
        found = {}
        version = ""
        kind = ""
    if len(found) > COMPONENT_LIMIT:
        raise RegistryError(f"its image-references has more than {COMPONENT_LIMIT} components")
    if not all(isinstance(name, str) and len(name) <= NAME_LIMIT for name in (version, *found)):
        raise RegistryError(
            f"its image-references can't be read: names must be strings of at most {NAME_LIMIT} characters"
        )
    components = {k: v for k, v in found.items() if isinstance(v, str) and image_references.parse(v) is not None}
    if not components or kind != "ImageStream":
        raise RegistryError("its image-references can't be read")
    return Release(version, components)
