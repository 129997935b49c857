"""Searches for an ovnkube image of a release: the tenant's own, infra's, or a component of a release image."""

from collections.abc import Mapping
from dataclasses import dataclass

from dpu_operator.model import image_references
from dpu_operator.model.clusters import Evaluated, InfraCluster, TenantCluster, TenantKey
from dpu_operator.model.fields import dig, list_at, map_at, text_at
from dpu_operator.model.image_references import Lookup
from dpu_operator.model.kinds import Obj
from dpu_operator.plan.ovnkube.image_lookups import Lookups, pending, release_images, same_release
from dpu_operator.plan.tenant.topology import VERSION_ANNOTATION

COMPONENT = "ovn-kubernetes"
"""The name of ovnkube's image in a release (cluster-network-operator, manifests/image-references)."""
ARCH_LABEL = "kubernetes.io/arch"
_OVNKUBE_CONTAINERS = ("ovnkube-controller", "ovnkube-node")


@dataclass(frozen=True, slots=True)
class Search:
    """The result of a search: an image and its source, a pending lookup to wait for, or the reasons for failure."""

    image: str = ""
    source: str = ""
    waits_for: str = ""
    note: str = ""
    reasons: tuple[str, ...] = ()


def search_image(
    infra: InfraCluster, tenant: TenantCluster, *, wanted: str, needed: set[str], lookups: Lookups
) -> Search:
    """Find an image of release `wanted` for the `needed` architectures: the tenant's, infra's, or a release's."""
    own = tenant_image(tenant, wanted, lookups)
    infras = infra_image(infra, wanted)
    payload = payload_architectures(tenant)
    if own and needed and payload in ({"multi"}, needed):
        # A mirror may have the manifest list, but only the architectures that the tenant itself needs.
        lookup = lookups.request(own) if payload != needed else None
        if pending(lookup):
            return Search(waits_for="the tenant's own image")
        if lookup is None or lookup.problem or not needed - set(lookup.digests):
            return _pinned(own, "tenant", lookups)
    if infras:
        return _pinned(infras, "infra", lookups)
    if not needed:
        return Search(reasons=(*_infra_reason(infra), "the pool has no node that reports its architecture"))
    reasons: list[str] = []
    if own:
        lookup = lookups.request(own)
        if pending(lookup):
            return Search(waits_for="the tenant's own image")
        why = _unsuitable_reason(lookup, needed)
        if lookup is not None and not why:
            return Search(_by_digest(own, lookup), "tenant")
        reasons.append(f"the tenant's own image {why}")
    reasons += _infra_reason(infra)
    if own and lookup is None:
        return Search(reasons=tuple(reasons))
    return _release(tenant, reasons, wanted=wanted, needed=needed, lookups=lookups)


def _release(tenant: TenantCluster, reasons: list[str], *, wanted: str, needed: set[str], lookups: Lookups) -> Search:
    """Find the ovnkube component for the DPUs' architecture in a release image."""
    for place in filter(lookups.allows, release_images(tenant, wanted, needed)):
        lookup = lookups.request(place, release=True)
        if lookup is None:
            return Search(reasons=(*reasons, f"{place} has not been looked up"))
        if pending(lookup):
            # A later place must not win only because its registry is faster.
            return Search(waits_for=place)
        if why := _unusable_release(place, lookup, wanted, lookups):
            reasons.append(why)
            continue
        found = _component(place, lookup, needed, lookups)
        if not found.reasons:
            return found
        reasons += found.reasons
    return Search(reasons=tuple(reasons))


def _unusable_release(place: str, release: Lookup, wanted: str, lookups: Lookups) -> str:
    """Return why a release image has no ovnkube component that may be used, or '' if it has one."""
    if release.problem:
        return f"{place} could not be looked up: {problem_clause(release)}"
    if not same_release(release.version, wanted):
        return f"{place} is release {release.version[:40]!r}"
    image = release.components.get(COMPONENT)
    if not image:
        return f"{place} has no {COMPONENT}"
    if not lookups.allows(image):
        return f"{COMPONENT} of {place} is not in an allowed repository"
    return ""


def _component(place: str, release: Lookup, needed: set[str], lookups: Lookups) -> Search:
    """Check that the release's ovnkube component has the needed architectures."""
    image = release.components[COMPONENT]
    component = lookups.request(image)
    if component is None or pending(component):
        return Search(waits_for=f"{COMPONENT} of {place}")
    # If the component cannot be looked up, rely on the architectures of the release image.
    evidence = release if component.problem else component
    if why := _unsuitable_reason(evidence, needed):
        return Search(reasons=(f"{COMPONENT} of {place} {why}",))
    return Search(_by_digest(image, component), "release")


def _pinned(image: str, source: str, lookups: Lookups) -> Search:
    """Pin an image that is known to be suitable to its digest, if the registry provides one."""
    reference = image_references.parse(image)
    if reference is None or reference.digest:
        return Search(image, source)
    lookup = lookups.request(image)
    if pending(lookup):
        return Search(waits_for=image)
    if lookup is not None and lookup.problem:
        note = (
            f"{image} is used by its tag: its registry could not be queried for its digest ({problem_clause(lookup)})."
        )
        return Search(image, source, note=note)
    return Search(_by_digest(image, lookup), source)


def _by_digest(image: str, lookup: Lookup | None) -> str:
    reference = image_references.parse(image)
    if reference is None or reference.digest or lookup is None or not lookup.digest:
        return image
    return reference.pinned(lookup.digest)


def _unsuitable_reason(lookup: Lookup | None, needed: set[str]) -> str:
    """Return why an image cannot be used, as a phrase that follows its name, or '' if it can."""
    if lookup is None:
        return "has not been looked up"
    if lookup.problem:
        return f"could not be looked up: {problem_clause(lookup)}"
    return f"is for {join_names(lookup.digests)} only" if needed - set(lookup.digests) else ""


def ovnkube_image(daemon_set: Obj | None) -> str:
    """Return the image of the ovnkube container in a DaemonSet, or ''."""
    for container in list_at(daemon_set, "spec", "template", "spec", "containers"):
        if dig(container, "name") in _OVNKUBE_CONTAINERS:
            return text_at(container, "image")
    return ""


def tenant_image(tenant: TenantCluster, version: str, lookups: Lookups) -> str:
    """Return the image of the tenant's DaemonSet that has this version, or '' if there is none or it is rejected."""
    for key in (TenantKey.DPU_HOST_DAEMON_SET, TenantKey.NODE_DAEMON_SET):
        daemon_set = tenant.object(key)
        image = ovnkube_image(daemon_set)
        if image and text_at(daemon_set, "metadata", "annotations", VERSION_ANNOTATION) == version:
            return image if lookups.allows(image) else ""
    return ""


def infra_image(infra: InfraCluster, version: str) -> str:
    """Return infra's own image if it has this version. It suits the DPUs' architecture, as they are infra nodes."""
    daemon_set = infra.infra_ovnkube.object
    same = text_at(daemon_set, "metadata", "annotations", VERSION_ANNOTATION) == version
    return ovnkube_image(daemon_set) if same else ""


def _infra_reason(infra: InfraCluster) -> tuple[str]:
    version = text_at(infra.infra_ovnkube.object, "metadata", "annotations", VERSION_ANNOTATION)
    return (f"infra runs {version}" if version else "infra's own release is not known",)


def architectures(nodes: Evaluated[Obj]) -> set[str]:
    """Return the CPU architectures of these nodes, as GOARCH values such as `arm64`."""
    found = {
        text_at(node, "status", "nodeInfo", "architecture")
        or str(map_at(node, "metadata", "labels").get(ARCH_LABEL, ""))
        for node in nodes
    }
    return found - {""}


def payload_architectures(tenant: TenantCluster) -> set[str]:
    """Return `{"multi"}` for a multi-architecture payload, and otherwise the architectures of the tenant's nodes.

    Up to 4.17, ClusterVersion reports an architecture only if it is `Multi`.
    """
    if text_at(tenant.object(TenantKey.CLUSTER_VERSION), "status", "desired", "architecture") == "Multi":
        return {"multi"}
    return architectures(tenant.nodes)


def join_names(names: Mapping[str, str] | set[str] | frozenset[str]) -> str:
    """Join the sorted names, as in `amd64 and arm64`."""
    return " and ".join(sorted(names))


def for_architectures(names: set[str] | frozenset[str]) -> str:
    """Return ` for arm64`, or '' if there are no names."""
    return f" for {join_names(names)}" if names else ""


def problem_clause(lookup: Lookup) -> str:
    """Format a lookup's problem as a clause of a longer message."""
    return lookup.problem.rstrip(".").replace(". ", "; ")[:400]
