"""What a tenant's upgrade will mean for its hosts with DPUs, before anybody begins it."""

import functools
from collections.abc import Iterable, Sequence

from dpu_operator.commands.check.plan import next_image
from dpu_operator.commands.check.plan.prerequisites import Found, Prerequisite
from dpu_operator.image_references import LookupNeeded
from dpu_operator.kinds import Obj
from dpu_operator.model.clusters import InfraCluster, TenantCluster
from dpu_operator.model.fields import is_ready, name_of, text_at
from dpu_operator.plan.delivery import pool_state
from dpu_operator.plan.ovnkube.image import daemon_set_ref
from dpu_operator.plan.pods.rollout import is_newer, is_rolling, max_unavailable, running_release
from dpu_operator.plan.tenant.topology import (
    VERSION_ANNOTATION,
    WITHOUT_LABEL,
    Detection,
    Minor,
    Topology,
    can_work,
    detect,
    minor_of,
)
from dpu_operator.plan.tenant.updates import offered

_LAST_CENTRAL = (4, 13)


def upgrade_lines(
    infra: InfraCluster, tenant: TenantCluster, release: str, *, unread: Sequence[str] = ()
) -> list[Prerequisite]:
    """Whether the DPUs can follow the tenant to a release, with which image, and what their hosts notice.

    Args:
        infra: with what registries have answered to `lookups_needed`.
        tenant: the tenant as it is now.
        release: what it is to run.
        unread: phrases about what of infra's settings for registries could not be read.

    """
    detection = detect(tenant)
    members = pool_state.members(infra.pool.object, infra.nodes)
    if detection.topology is None or minor_of(detection.version) is None:
        unknown = "This is checked once the tenant's release is known."
        return [
            Prerequisite("tenant", name, Found.UNKNOWN, unknown) for name in ("upgrade", "next image", "next hosts")
        ]
    return [
        Prerequisite("tenant", "upgrade", *_way(infra, detection, tenant, release)),
        Prerequisite("tenant", "next image", *_image(infra, tenant, detection, release, unread)),
        Prerequisite("tenant", "next hosts", *_hosts(infra, members, release)),
    ]


def lookups_needed(infra: InfraCluster, tenant: TenantCluster, release: str) -> tuple[LookupNeeded, ...]:
    """What has to be looked up in registries for `upgrade_lines`, as far as the answers so far lead."""
    detection = detect(tenant)
    if detection.topology is None or detection.minor is None or not _serves(detection, minor_of(release) or (0, 0)):
        return ()
    return next_image.lookups_needed(infra, tenant, detection, release)


def _image(
    infra: InfraCluster, tenant: TenantCluster, detection: Detection, release: str, unread: Sequence[str]
) -> tuple[Found, str]:
    if not _serves(detection, minor_of(release) or (0, 0)):
        return Found.UNKNOWN, "This is checked for a release in which DPUs can serve their hosts."
    return next_image.next_image(infra, tenant, detection, release, unread=unread)


def _way(infra: InfraCluster, detection: Detection, tenant: TenantCluster, release: str) -> tuple[Found, str]:
    """Whether a DPU can serve its host in each release on the way, the last one included."""
    now = detection.version
    if now == release:
        return Found.OK, f"The tenant has release {release} already."
    if blocked := [minor for minor in _minors(detection, release) if not _serves(detection, minor)]:
        which = _name(blocked[0]) if len(blocked) == 1 else f"{_name(blocked[0])} to {_name(blocked[-1])}"
        return (
            Found.MISSING,
            f"On the way to {release} the hosts of the DPUs lose their network with {which}. {WITHOUT_LABEL}",
        )
    if is_newer(now, release):
        back = f"The tenant goes back from {now}: its control plane first, and the DPUs after it."
        same = minor_of(now) == minor_of(release)
        return Found.OK, back if same else f"{back} OpenShift does not support going back to another minor release."
    releases = offered(tenant)
    said = f"The DPUs can follow from {now} to {release}"
    between = _between(infra, releases, _minors(detection, release)[:-1])
    if release.partition(".")[0] != now.partition(".")[0]:
        between = (
            " If the tenant goes through other minor releases, run this check for those that you choose there, too."
        )
    if releases and release not in releases:
        return Found.OK, f"{said}, which the tenant's ClusterVersion does not offer now: see `oc adm upgrade`.{between}"
    return Found.OK, f"{said}, after their hosts.{between}"


def _between(infra: InfraCluster, releases: Iterable[str], minors: Sequence[Minor]) -> str:
    """What to check of the minor releases on the way, none of which can be skipped; '' where there is none."""
    if not minors:
        return ""
    have = text_at(infra.infra_ovnkube.object, "metadata", "annotations", VERSION_ANNOTATION)
    newest = functools.reduce(
        lambda one, other: other if is_newer(other, one) else one,
        (each for each in releases if minor_of(each) == minors[0]),
        "",
    )
    # Infra's own comes first: of that one there is an image.
    known = have if minor_of(have) in minors else newest
    example = f", such as {known}" if known else ""
    return (
        f" The tenant goes through {', '.join(map(_name, minors))}, where the DPUs need an image as well: run this "
        "check for the "
        f"release that you choose there, too{example}."
    )


def _minors(detection: Detection, release: str) -> list[Minor]:
    """The minor releases behind the present one, up to the wanted one; that alone where no DPU serves its host now."""
    first, last = minor_of(detection.version) or (0, 0), minor_of(release) or (0, 0)
    serves_now = detection.topology is not None and can_work(detection.topology, detection.version)
    if first[0] != last[0] or last <= first or not serves_now:
        return [last]
    return [(first[0], minor) for minor in range(first[1] + 1, last[1] + 1)]


def _serves(detection: Detection, minor: Minor) -> bool:
    central = detection.topology is Topology.CENTRAL and minor <= _LAST_CENTRAL
    return can_work(Topology.CENTRAL if central else Topology.INTERCONNECT, f"{_name(minor)}.0")


def _name(minor: Minor) -> str:
    return f"{minor[0]}.{minor[1]}"


def _hosts(infra: InfraCluster, members: Sequence[Obj], release: str) -> tuple[Found, str]:
    """How the DPUs are changed; one that is away now would be left behind."""
    live = infra.live.get(daemon_set_ref(infra.namespace))
    if live is not None and running_release(live) == release and not is_rolling(live):
        return Found.OK, f"All DPUs run {release} already, and none restarts."
    away = [name_of(node) for node in members if not is_ready(node)]
    if away:
        return Found.MISSING, (
            f"{away[0]} is not Ready, can't be changed now, and may hold up the others for ten minutes. Bring it "
            "back first."
        )
    at_once, unreadable = max_unavailable(infra.pool.object, len(members))
    then = f"then {at_once} at a time" if at_once > 1 else "then one after the other"
    return Found.OK, (
        f"{len(members)} DPUs restart their ovnkube: one first, {then}, the next when those before them serve their "
        "hosts. "
        f"The first that does not stops the others. {unreadable}"
    ).rstrip()
