"""What a release image says of itself: /release-manifests/image-references, an ImageStream with one tag per component.

Source: openshift/oc, pkg/cli/admin/release/info.go, which reads the same file; pkg/cli/admin/release/new.go, which writes
it into the last layer.
"""

import json
from collections.abc import Mapping
from dataclasses import dataclass

from dpu_operator import image_references
from dpu_operator.registry.errors import RegistryError

PATH = "release-manifests/image-references"
LIMIT = 4 * 1024 * 1024
"""Bytes of that file; a release's has some 100 KiB."""
UNPACKED_LIMIT = 512 * 1024 * 1024
"""Bytes that a layer may unpack to."""
LAYER_LIMIT = 256 * 1024 * 1024
"""Bytes of a layer that is read. The layer with the manifests has some 2 MiB, the others up to 100."""
LAYERS = 4
"""How many layers are read, from the topmost."""
COMPONENT_LIMIT = 2_000
"""Components of a release, which stay in memory. A real release has about 200."""
NAME_LIMIT = 256
"""Characters of the name of a release or a component."""


@dataclass(frozen=True, slots=True)
class Release:
    """A release: its version, and its components' images by name."""

    version: str
    components: Mapping[str, str]


def parse(content: bytes) -> Release:
    """The release that an ImageStream describes.

    Raises:
        RegistryError: it is none.

    """
    try:
        tree = json.loads(content)
        version = tree["metadata"]["name"]
        tags = tree["spec"]["tags"]
        found = {tag["name"]: tag["from"]["name"] for tag in tags if tag["from"]["kind"] == "DockerImage"}
        kind = tree["kind"]
    except (ValueError, KeyError, TypeError, RecursionError):
        found, version, kind = {}, "", ""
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
