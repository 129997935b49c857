"""Finds the mirrors of an image in a cluster's mirror sets.

The machine-config-operator renders these objects into registries.conf (openshift/runtime-utils), and this module
follows the same rules as CRI-O: the longest source that is a prefix of the reference wins, digest mirrors serve only
references by digest, and tag mirrors only references by tag. The older ImageContentSourcePolicy defines digest mirrors.
"""

from collections import defaultdict, deque
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from itertools import pairwise

from dpu_operator.model import image_references
from dpu_operator.model.image_references import Reference
from dpu_operator.model.kinds import Obj

_FIELDS = {
    "imageDigestMirrors": "digest",  # ImageDigestMirrorSet
    "imageTagMirrors": "tag",  # ImageTagMirrorSet
    "repositoryDigestMirrors": "digest",  # ImageContentSourcePolicy
}
NEVER = "NeverContactSource"


@dataclass(frozen=True, slots=True)
class Source:
    """The mirrors of one source repository, in order."""

    digest: tuple[str, ...] = ()
    tag: tuple[str, ...] = ()
    never: bool = False
    """The source itself must not be contacted, because of NeverContactSource or `blockedRegistries`."""


@dataclass(frozen=True, slots=True)
class Mirrors:
    """The mirrors and registry restrictions of a cluster."""

    sources: Mapping[str, Source] = field(default_factory=dict)
    insecure: tuple[str, ...] = ()
    """Registries and repositories that need neither TLS nor a valid certificate (`insecureRegistries`)."""
    blocked: tuple[str, ...] = ()
    """Registries and repositories that may be reached only through their mirrors (`blockedRegistries`)."""
    allowed: tuple[str, ...] = ()
    """If not empty, nodes run only images from these, even through a mirror (`allowedRegistries`)."""

    def is_insecure(self, place: Reference) -> bool:
        """Return whether the repository may be contacted without TLS."""
        return any(_match(scope, place.host, f"{place.host}/{place.repository}") for scope in self.insecure)

    def places(self, reference: Reference) -> tuple[Reference, ...]:
        """Return the locations to try, in order: the mirrors, then the image's own registry unless it is blocked."""
        name = f"{reference.host}/{reference.repository}"
        if not self._is_allowed(reference):
            return ()
        matches = [
            (len(source), source, length) for source in self.sources if (length := _match(source, reference.host, name))
        ]
        if not matches:
            return (reference,)
        _, best, length = max(matches)
        source = self.sources[best]
        mirrors = source.digest if reference.digest else source.tag
        moved = (image_references.parse(mirror + name[length:] + _suffix(reference)) for mirror in mirrors)
        found = [place for place in moved if place is not None]
        return tuple(dict.fromkeys(found if source.never else [*found, reference]))

    def _is_allowed(self, reference: Reference) -> bool:
        name = f"{reference.host}/{reference.repository}"
        scopes = (scope for scope in self.allowed if _match(scope, reference.host, name) or scope == str(reference))
        return not self.allowed or any(scopes)

    def refusal(self, reference: Reference) -> str:
        """Return a message that explains why neither the image's registry nor a mirror may be contacted."""
        name = f"{reference.host}/{reference.repository}"
        if not self._is_allowed(reference):
            return f"Nodes cannot pull from {reference.host}: it is not in the allowedRegistries of {_SETTINGS}."
        if any(_match(scope, reference.host, name) for scope in self.blocked):
            return f"{reference.host} is in the blockedRegistries of {_SETTINGS} and has no mirror."
        return f"A mirror set forbids contacting {reference.host}, and no mirror applies to this image."


_SETTINGS = "image.config.openshift.io/cluster"


def build_mirrors(
    sets: Iterable[Obj],
    *,
    blocked: Iterable[str] = (),
    insecure: Iterable[str] = (),
    allowed: Iterable[str] = (),
) -> Mirrors:
    """Combine mirror sets and registry restrictions.

    Args:
        sets: mirror sets of any kind, in any order.
        blocked: registries and repositories that must not be contacted.
        insecure: registries and repositories that need neither TLS nor a valid certificate.
        allowed: if not empty, the only registries and repositories whose images nodes may run.

    """
    listed: dict[str, dict[str, list[tuple[str, ...]]]] = defaultdict(lambda: {"digest": [], "tag": []})
    banned, unsafe, only = (
        tuple(scope.rstrip("/").lower() for scope in scopes) for scopes in (blocked, insecure, allowed)
    )
    never = set(banned)
    for entry, kind in _entries(sets):
        source = str(entry.get("source") or "").rstrip("/").lower()
        configured = entry.get("mirrors")
        mirrors = tuple(str(mirror).rstrip("/") for mirror in configured) if isinstance(configured, list) else ()
        if not source or not set(mirrors) - {source}:
            continue  # the source policy has no effect without a mirror
        listed[source][kind].append(mirrors)
        if entry.get("mirrorSourcePolicy") == NEVER:
            never.add(source)
    sources = {
        source: Source(
            digest=_merge_orders(source, listed[source]["digest"]),
            tag=_merge_orders(source, listed[source]["tag"]),
            never=any(_match(scope, source.partition("/")[0], source) for scope in never),
        )
        for source in {*listed, *never}
    }
    return Mirrors(sources, unsafe, banned, only)


def _merge_orders(source: str, lists: Iterable[tuple[str, ...]]) -> tuple[str, ...]:
    """Merge the lists and keep the order of each: (b, c) and (a, b) give (a, b, c). Names break ties and cycles."""
    pairs: set[tuple[str, str]] = set()
    for mirrors in lists:
        chain = mirrors if source in mirrors else (*mirrors, source)
        pairs.update(pairwise(chain))
    merged = _sort_topologically(pairs)
    if merged[-1:] == [source]:  # that is its place by default
        merged.pop()
    return tuple(merged)


def _sort_topologically(pairs: set[tuple[str, str]]) -> list[str]:
    """Return the names, with the first of each pair before the second. Unlike `graphlib`, this accepts cycles."""
    successors: dict[str, set[str]] = defaultdict(set)
    predecessors: dict[str, set[str]] = defaultdict(set)
    for first, second in pairs:
        successors[first].add(second)
        predecessors[second].add(first)

    remaining = {*successors, *predecessors}
    ready = deque(sorted(remaining - predecessors.keys()))
    ordered = []
    while remaining:
        name = ready.popleft() if ready else min(remaining)  # in a cycle, none is ready
        remaining.remove(name)
        ordered.append(name)
        for successor in sorted(successors[name] & remaining):
            if predecessors[successor].isdisjoint(remaining):
                ready.append(successor)
    return ordered


def _entries(sets: Iterable[Obj]) -> Iterator[tuple[Obj, str]]:
    for one in sets:
        spec = one.get("spec")
        for name, kind in _FIELDS.items():
            listed = spec.get(name) if isinstance(spec, dict) else None
            for entry in listed if isinstance(listed, list) else ():
                if isinstance(entry, dict):
                    yield entry, kind


def _match(source: str, host: str, name: str) -> int:
    """Return how many characters of `host/repository` the source matches, or 0 if it does not match."""
    if source.startswith("*."):
        return len(host) if host.partition(":")[0].endswith(source[1:]) else 0
    inside = name == source or name.startswith(f"{source}/")
    return len(source) if inside else 0


def _suffix(reference: Reference) -> str:
    if reference.digest:
        return f"@{reference.digest}"
    return f":{reference.tag}" if reference.tag else ""
