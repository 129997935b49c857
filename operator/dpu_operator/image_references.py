"""References of container images, `host[:port]/repository[:tag][@digest]`, and what registries say of them."""

import re
from collections.abc import Mapping
from dataclasses import dataclass, field

DOCKER_HUB = "docker.io"
"""The host of a reference that names none."""

_DIGEST = re.compile(r"sha256:[0-9a-f]{64}|sha512:[0-9a-f]{128}")
_TAG = re.compile(r"[A-Za-z0-9_][A-Za-z0-9_.-]{0,127}")
_HOST = re.compile(r"(?:\[[0-9A-Fa-f:.]+\]|[A-Za-z0-9](?:[A-Za-z0-9.-]*[A-Za-z0-9])?)(?::[0-9]{1,5})?")
_REPOSITORY = re.compile(r"[a-z0-9]+(?:(?:[._]|__|-+)[a-z0-9]+)*(?:/[a-z0-9]+(?:(?:[._]|__|-+)[a-z0-9]+)*)*")
_LONGEST = 255
"""Characters of host and repository together, as github.com/distribution/reference allows."""


@dataclass(frozen=True, slots=True)
class Reference:
    """A reference in its parts. `tag` and `digest` are empty where it has none; `name` is all that is before them."""

    name: str
    host: str
    repository: str
    tag: str = ""
    digest: str = ""

    def pinned(self, digest: str) -> str:
        """The same repository, by this digest."""
        return f"{self.name}@{digest}"

    def tagged(self, tag: str) -> str:
        """The same repository, by this tag."""
        return f"{self.name}:{tag}"

    def __str__(self) -> str:
        if self.digest:
            return f"{self.name}@{self.digest}"
        return f"{self.name}:{self.tag}" if self.tag else self.name


def parse(text: str) -> Reference | None:
    """The reference in its parts, or None where it is none. Of a tag and a digest together, the digest counts."""
    rest, _, digest = text.partition("@")
    if "@" in text and not is_digest(digest):
        return None
    name, tag = rest, ""
    head, colon, tail = rest.rpartition(":")
    if colon and "/" not in tail:
        name, tag = head, tail
        if not _TAG.fullmatch(tag):
            return None
    host, repository = _split(name)
    if len(name) > _LONGEST or not _HOST.fullmatch(host) or not _REPOSITORY.fullmatch(repository):
        return None
    return Reference(name, host, repository, "" if digest else tag, digest)


def names_one(text: str) -> bool:
    """Whether it says which image to run, by a tag or by a digest that podman and the kubelet take."""
    reference = parse(text)
    return reference is not None and (bool(reference.tag) or reference.digest.startswith("sha256:"))


def _split(name: str) -> tuple[str, str]:
    """Host and repository. A first part without a dot or a port is no host, unless it is `localhost`."""
    first, slash, rest = name.partition("/")
    if slash and ("." in first or ":" in first or first == "localhost"):
        return first.lower(), rest
    return DOCKER_HUB, name if slash else f"library/{name}"


def is_digest(text: str) -> bool:
    """Whether it is `sha256:…` or `sha512:…` in full."""
    return _DIGEST.fullmatch(text) is not None


def is_tag(text: str) -> bool:
    """Whether it can be a tag: `4.20.0+x` can't, for its plus sign."""
    return _TAG.fullmatch(text) is not None


@dataclass(frozen=True, slots=True)
class Lookup:
    """What a registry said of one image reference. `problem` is one sentence where it could not be found out."""

    digest: str = ""
    """`sha256:…` that the reference stands for."""
    digests: Mapping[str, str] = field(default_factory=dict)
    """CPU architecture (as Go names it) → digest of its manifest; one entry where the image is no manifest list."""
    components: Mapping[str, str] = field(default_factory=dict)
    """For a release image: name of a component (`ovn-kubernetes`) → its image, from /release-manifests/image-references."""
    version: str = ""
    """For a release image: the release. For an image of OVN-Kubernetes: the minor release (`4.20`) that its labels tell,
    or nothing."""
    problem: str = ""
    unanswered: bool = False
    """Whether a registry has given no answer: who asks it later, or from elsewhere, may get one."""
    retry_after: float = field(default=0.0, compare=False)
    """Seconds of a registry's Retry-After header. It is not compared, because a change of it needs no new plan."""


@dataclass(frozen=True, slots=True)
class LookupNeeded:
    """An image reference to look up; `release`: it is a release image, whose components are to be read too."""

    reference: str
    release: bool = False
