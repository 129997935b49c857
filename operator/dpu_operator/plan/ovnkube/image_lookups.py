"""Which image references a decision rests upon, and where a release's own image may be found."""

from collections.abc import Collection, Iterator

from dpu_operator import image_references
from dpu_operator.image_references import Lookup, LookupNeeded
from dpu_operator.model.clusters import InfraCluster, TenantCluster, TenantKey
from dpu_operator.model.fields import text_at
from dpu_operator.plan.ovnkube.image_policy import ImagePolicy
from dpu_operator.plan.tenant.updates import offered

DEFAULT_RELEASES = "quay.io/openshift-release-dev/ocp-release"
"""Where OpenShift's releases are published (docs.openshift.com, "Mirroring images for a disconnected installation")."""

_TAG_SUFFIXES = {"amd64": "x86_64", "arm64": "aarch64", "ppc64le": "ppc64le", "s390x": "s390x"}
"""The end of a release's tag, by architecture as Go names it."""
_MULTI = "multi"
"""The end of the tag of a release whose components are manifest lists."""


class Lookups:
    """Hands out what registries have answered, and notes what was asked for: that, and nothing else, must be looked up.

    Args:
        infra: has the answers so far.
        policy: decides which of the tenant's images may be used.

    """

    def __init__(self, infra: InfraCluster, policy: ImagePolicy) -> None:
        self._lookups = infra.lookups
        self._missing = Lookup() if infra.asks_registries else None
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

    def ask(self, reference: str, *, release: bool = False) -> Lookup | None:
        """The answer, which may be that the registry is being asked; None where nobody asks registries."""
        self._needed[LookupNeeded(reference, release)] = None
        return self._lookups.get(reference, self._missing)

    @property
    def needed(self) -> tuple[LookupNeeded, ...]:
        """What was asked for, in this order."""
        return tuple(self._needed)


def pending(lookup: Lookup | None) -> bool:
    """Whether the registry is being asked, and has neither answered nor failed."""
    return lookup is not None and not lookup.digest and not lookup.problem


def own_release_image(tenant: TenantCluster, version: str, payload: Collection[str]) -> str:
    """The release image with which the tenant itself would get a version.

    Args:
        tenant: the tenant as it is now.
        version: one that it does not have yet.
        payload: the architectures of its release image, or `multi`.

    """
    own = image_references.parse(text_at(tenant.object(TenantKey.CLUSTER_VERSION), "status", "desired", "image"))
    suffix = next((_TAG_SUFFIXES[name] for name in payload if name in _TAG_SUFFIXES), _MULTI)
    return offered(tenant).get(version) or f"{own.name if own else DEFAULT_RELEASES}:{version}-{suffix}"


def release_images(tenant: TenantCluster, version: str, needed: Collection[str]) -> Iterator[str]:
    """Where the release image of a version for these architectures may be, best first.

    Beside the image of the tenant's own release, which is where a disconnected site has its releases, then where they
    are published. A release of the one architecture comes before the one for several, whose images are as good.
    """
    if not image_references.is_tag(f"{version}-{_MULTI}") or not needed:
        return
    own = image_references.parse(text_at(tenant.object(TenantKey.CLUSTER_VERSION), "status", "desired", "image"))
    names = dict.fromkeys((*([own.name] if own else []), DEFAULT_RELEASES))
    single = [_TAG_SUFFIXES[name] for name in needed if name in _TAG_SUFFIXES] if len(needed) == 1 else []
    for name in names:
        for suffix in (*single, _MULTI):
            yield f"{name}:{version}-{suffix}"


def same_release(told: str, version: str) -> bool:
    """Whether a release image that calls itself `told` is of this version: one for several architectures says so in its name."""
    return told.removesuffix(f"-{_MULTI}") == version
