"""Tracks the registry lookups that a plan depends on, and lists where a release image may be found."""

from collections.abc import Collection, Iterator

from dpu_operator.model import image_references
from dpu_operator.model.clusters import InfraCluster, TenantCluster, TenantKey
from dpu_operator.model.fields import text_at
from dpu_operator.model.image_references import Lookup, LookupNeeded
from dpu_operator.plan.ovnkube.image_policy import ImagePolicy
from dpu_operator.plan.tenant.updates import offered

DEFAULT_RELEASES = "quay.io/openshift-release-dev/ocp-release"
"""Where OpenShift's releases are published (docs.openshift.com, "Mirroring images for a disconnected installation")."""

_TAG_SUFFIXES = {"amd64": "x86_64", "arm64": "aarch64", "ppc64le": "ppc64le", "s390x": "s390x"}
"""The suffix of a release's tag, by architecture (GOARCH)."""
_MULTI = "multi"
"""The tag suffix of a release whose components are manifest lists."""


class Lookups:
    """Provides registry lookup results, and records the requested references, so that only those are looked up.

    Args:
        infra: contains the results so far.
        policy: decides which of the tenant's images may be used.

    """

    def __init__(self, infra: InfraCluster, policy: ImagePolicy) -> None:
        self._lookups = infra.lookups
        self._missing = Lookup() if infra.queries_registries else None
        self._policy = policy
        self._needed: dict[LookupNeeded, None] = {}
        self.rejected = ""
        """The first image that `allows` has rejected."""

    def allows(self, image: str) -> bool:
        """Return whether an image that the tenant names may be looked up and used."""
        allowed = self._policy.allows(image)
        if not (allowed or self.rejected):
            self.rejected = image
        return allowed

    def request(self, reference: str, *, release: bool = False) -> Lookup | None:
        """Request a lookup and return its result, which may be pending. Return None if lookups are disabled."""
        self._needed[LookupNeeded(reference, release)] = None
        return self._lookups.get(reference, self._missing)

    @property
    def needed(self) -> tuple[LookupNeeded, ...]:
        """The requested lookups, in order."""
        return tuple(self._needed)


def pending(lookup: Lookup | None) -> bool:
    """Return whether the lookup has neither succeeded nor failed yet."""
    return lookup is not None and not lookup.digest and not lookup.problem


def own_release_image(tenant: TenantCluster, version: str, payload: Collection[str]) -> str:
    """Return the release image that the tenant itself would use to upgrade to a version.

    Args:
        tenant: the tenant as it is now.
        version: the target version.
        payload: the architectures of its release image, or `multi`.

    """
    own = image_references.parse(text_at(tenant.object(TenantKey.CLUSTER_VERSION), "status", "desired", "image"))
    suffix = next((_TAG_SUFFIXES[name] for name in payload if name in _TAG_SUFFIXES), _MULTI)
    return offered(tenant).get(version) or f"{own.name if own else DEFAULT_RELEASES}:{version}-{suffix}"


def release_images(tenant: TenantCluster, version: str, needed: Collection[str]) -> Iterator[str]:
    """Yield candidate release images for a version and architectures, best first.

    The repository of the tenant's own release comes first, because a disconnected site keeps its releases there, and
    then the public one. In each, the single-architecture release comes before the equivalent multi-architecture one.
    """
    if not image_references.is_tag(f"{version}-{_MULTI}") or not needed:
        return
    own = image_references.parse(text_at(tenant.object(TenantKey.CLUSTER_VERSION), "status", "desired", "image"))
    names = dict.fromkeys((*([own.name] if own else []), DEFAULT_RELEASES))
    single = [_TAG_SUFFIXES[name] for name in needed if name in _TAG_SUFFIXES] if len(needed) == 1 else []
    for name in names:
        for suffix in (*single, _MULTI):
            yield f"{name}:{version}-{suffix}"


def same_release(reported: str, version: str) -> bool:
    """Return whether a release image's reported version matches. A multi-architecture release adds a suffix."""
    return reported.removesuffix(f"-{_MULTI}") == version
