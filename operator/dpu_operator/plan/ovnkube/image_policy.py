"""The repositories from which a tenant may choose the ovnkube image.

That image runs as root on infra's nodes, and a tenant's administrator can write anything into the tenant's objects.
"""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass

from dpu_operator.model import image_references

SETTING = "spec.allowedImageRepositories"
RELEASE_REPOSITORIES = (
    "quay.io/openshift-release-dev",
    "quay.io/okd/scos-release",
    "quay.io/okd/scos-content",
    "quay.io/openshift/okd",
    "quay.io/openshift/okd-content",
)
"""The repositories in which OpenShift and OKD publish their releases and components."""


@dataclass(frozen=True, slots=True)
class ImagePolicy:
    """Decides whether an image that the tenant names may be used."""

    configured: tuple[str, ...]
    """The value of SETTING: registries, organizations or repositories."""
    trusted_images: tuple[str, ...]
    """Images that infra runs already. Their repositories are allowed."""
    mirrors: Mapping[str, tuple[str, ...]]
    """Infra's mirrors, by source."""

    def allows(self, image: str) -> bool:
        """Return whether the image is in an allowed repository, or in infra's mirror of one."""
        name = _repository(image)
        if not name:
            return False
        trusted = set(map(_repository, self.trusted_images))
        scopes = (*RELEASE_REPOSITORIES, *map(str.lower, self.configured))
        return any(
            each in trusted or any(_is_within(each, scope) for scope in scopes) for each in (name, *self._sources(name))
        )

    def _sources(self, name: str) -> Iterator[str]:
        """Yield the repositories that this one mirrors. A mirror of a public registry can contain anyone's images."""
        for source, mirrors in self.mirrors.items():
            yield from (source + name[len(mirror) :] for mirror in mirrors if _is_within(name, mirror.lower()))


def describe_rejection(image: str) -> str:
    """Return a message that names a rejected image and the setting that allows it."""
    name = _repository(image)
    if not name:
        return f"The tenant's image {image[:200]!r} was rejected, because it is not a valid image reference."
    return (
        f"The tenant's image {image} was rejected, because its repository is not allowed. "
        f"If you trust it, add {name} to {SETTING}."
    )


def _repository(image: str) -> str:
    """Return `host/repository`, or '' for an invalid reference."""
    reference = image_references.parse(image)
    return f"{reference.host}/{reference.repository}" if reference else ""


def _is_within(name: str, scope: str) -> bool:
    return name == scope or name.startswith(f"{scope}/")
