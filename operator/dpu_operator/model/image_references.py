"""Container image references, `host[:port]/repository[:tag][@digest]`, and the results of looking them up."""

import re
from collections.abc import Mapping
from dataclasses import dataclass, field

DOCKER_HUB = "docker.io"
"""The default host of a reference."""

_DIGEST = re.compile(r"sha256:[0-9a-f]{64}|sha512:[0-9a-f]{128}")
_TAG = re.compile(r"[A-Za-z0-9_][A-Za-z0-9_.-]{0,127}")
_HOST = re.compile(r"(?:\[[0-9A-Fa-f:.]+\]|[A-Za-z0-9](?:[A-Za-z0-9.-]*[A-Za-z0-9])?)(?::[0-9]{1,5})?")
_REPOSITORY = re.compile(r"[a-z0-9]+(?:(?:[._]|__|-+)[a-z0-9]+)*(?:/[a-z0-9]+(?:(?:[._]|__|-+)[a-z0-9]+)*)*")
_LONGEST = 255
"""Maximum length of host and repository together, as in github.com/distribution/reference."""


@dataclass(frozen=True, slots=True)
class Reference:
    """A parsed reference. `name` is everything before the tag or digest, which are empty if absent."""

    name: str
    host: str
    repository: str
    tag: str = ""
    digest: str = ""

    def pinned(self, digest: str) -> str:
        """Return a reference to this digest in the same repository."""
        return f"{self.name}@{digest}"

    def __str__(self) -> str:
        if self.digest:
            return f"{self.name}@{self.digest}"
        return f"{self.name}:{self.tag}" if self.tag else self.name


def parse(text: str) -> Reference | None:
    """Parse a reference, or return None if it is invalid. If it has both a tag and a digest, the tag is dropped."""
    rest, _, digest = text.partition("@")
    if "@" in text and not is_digest(digest):
        return None
    name = rest
    tag = ""
    head, colon, tail = rest.rpartition(":")
    if colon and "/" not in tail:
        name = head
        tag = tail
        if not _TAG.fullmatch(tag):
            return None
    host, repository = _split(name)
    if len(name) > _LONGEST or not _HOST.fullmatch(host) or not _REPOSITORY.fullmatch(repository):
        return None
    return Reference(name, host, repository, "" if digest else tag, digest)


def has_tag_or_digest(text: str) -> bool:
    """Return whether the reference identifies an image by a tag, or by a digest that podman and the kubelet accept."""
    reference = parse(text)
    return reference is not None and (bool(reference.tag) or reference.digest.startswith("sha256:"))


def _split(name: str) -> tuple[str, str]:
    """Split into host and repository. The first part is a host only if it has a dot or a port, or is `localhost`."""
    first, slash, rest = name.partition("/")
    if slash and ("." in first or ":" in first or first == "localhost"):
        return first.lower(), rest
    return DOCKER_HUB, name if slash else f"library/{name}"


def is_digest(text: str) -> bool:
    """Return whether the string is a complete `sha256:…` or `sha512:…` digest."""
    return _DIGEST.fullmatch(text) is not None


def is_tag(text: str) -> bool:
    """Return whether the string is a valid tag. `4.20.0+x` is not, because of the plus sign."""
    return _TAG.fullmatch(text) is not None


@dataclass(frozen=True, slots=True)
class Lookup:
    """The result of looking up an image reference. If the lookup failed, `problem` is the error message."""

    digest: str = ""
    """The digest that the reference resolves to."""
    digests: Mapping[str, str] = field(default_factory=dict)
    """Manifest digests by CPU architecture (GOARCH). An image that is not a manifest list has one entry."""
    components: Mapping[str, str] = field(default_factory=dict)
    """For a release image: the image of each component, such as `ovn-kubernetes`, by name."""
    version: str = ""
    """The version of a release image, or the minor release (`4.20`) in the labels of an OVN-Kubernetes image."""
    problem: str = ""
    unavailable: bool = False
    """A registry was unavailable, so the lookup may succeed later or from another machine."""
    retry_after: float = field(default=0.0, compare=False)
    """Seconds of a registry's Retry-After header. It is not compared, because a change of it needs no new plan."""


@dataclass(frozen=True, slots=True)
class LookupNeeded:
    """An image reference to look up. With `release`, it is a release image whose components are also read."""

    reference: str
    release: bool = False
