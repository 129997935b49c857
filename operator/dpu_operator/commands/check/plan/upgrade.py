"""Checks, before a tenant is upgraded, how the upgrade will affect its hosts with DPUs."""

import functools
from collections.abc import Iterable, Sequence

from dpu_operator.commands.check.plan import next_image
from dpu_operator.commands.check.plan.prerequisites import tenant_line
from dpu_operator.model import leases
from dpu_operator.model.checks import CheckLine, CheckResult
from dpu_operator.model.clusters import Evaluated, InfraCluster, TenantCluster
from dpu_operator.model.fields import is_ready, name_of, text_at
from dpu_operator.model.image_references import LookupNeeded
from dpu_operator.model.kinds import Obj
from dpu_operator.model.prose import counted, listed
from dpu_operator.plan.delivery import pool_state
from dpu_operator.plan.health import capacity
from dpu_operator.plan.ovnkube.image import daemon_set_ref
from dpu_operator.plan.pods.rollout import is_newer, is_rolling, max_unavailable, running_release
from dpu_operator.plan.pool_mapping import map_pool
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
_LEASE_WARNING = (
    "Warning: in the first release with Leases, a host can't start pods from 40 s after its own update until its DPU "
    "has restarted ovnkube. After the first DPU, those of all waiting hosts are updated at once. Running pods keep "
    "their network. Do not upgrade before the DPUs' image is available."
)
_NAMES = ("upgrade", "next image", "next hosts", "functions")


def upgrade_lines(
    infra: InfraCluster, tenant: TenantCluster, release: str, *, unread: Sequence[str] = ()
) -> list[CheckLine]:
    """Check that the DPUs can follow the tenant to a release, with which image, and how it affects the hosts.

    Args:
        infra: the infra cluster, with the results of the registry lookups.
        tenant: the tenant before the upgrade.
        release: the target release.
        unread: phrases that describe which of infra's registry settings could not be read.

    """
    detection = detect(tenant)
    members = pool_state.members(infra.pool.object, infra.nodes)
    if detection.topology is None or minor_of(detection.version) is None:
        unknown = "This is checked once the tenant's release is known."
        return [tenant_line(name, CheckResult.UNKNOWN, unknown) for name in _NAMES]
    result, hosts = _hosts(infra, members, release)
    if _may_add_leases(detection.version, release):
        hosts = f"{hosts} {_LEASE_WARNING}"
    return [
        tenant_line("upgrade", *_upgrade_path(infra, detection, tenant, release)),
        tenant_line("next image", *_image(infra, tenant, detection, release, unread)),
        tenant_line("next hosts", result, hosts),
        tenant_line("functions", *_functions(infra, tenant)),
    ]


def lookups_needed(infra: InfraCluster, tenant: TenantCluster, release: str) -> tuple[LookupNeeded, ...]:
    """Return the registry lookups that are needed to check an upgrade to this release, given those so far."""
    detection = detect(tenant)
    if detection.topology is None or detection.minor is None or not _serves(detection, minor_of(release) or (0, 0)):
        return ()
    return next_image.lookups_needed(infra, tenant, detection, release)


def _image(
    infra: InfraCluster, tenant: TenantCluster, detection: Detection, release: str, unread: Sequence[str]
) -> tuple[CheckResult, str]:
    if not _serves(detection, minor_of(release) or (0, 0)):
        return CheckResult.UNKNOWN, "Skipped, because DPUs can't serve their hosts in that release."
    return next_image.next_image(infra, tenant, detection, release, unread=unread)


def _upgrade_path(
    infra: InfraCluster, detection: Detection, tenant: TenantCluster, release: str
) -> tuple[CheckResult, str]:
    """Check that a DPU can serve its host in the target release and in every release before it."""
    now = detection.version
    if now == release:
        return CheckResult.OK, f"The tenant has release {release} already."
    if blocked := [minor for minor in _minors(detection, release) if not _serves(detection, minor)]:
        which = _name(blocked[0]) if len(blocked) == 1 else f"{_name(blocked[0])} to {_name(blocked[-1])}"
        return (
            CheckResult.MISSING,
            f"On the way to {release} the hosts of the DPUs lose their network with {which}. {WITHOUT_LABEL}",
        )
    if is_newer(now, release):
        back = f"This is a downgrade from {now}: the tenant's control plane goes first, and the DPUs follow."
        same = minor_of(now) == minor_of(release)
        return (
            CheckResult.OK,
            back if same else f"{back} OpenShift does not support a downgrade to another minor release.",
        )
    releases = offered(tenant)
    verdict = f"The DPUs can follow from {now} to {release}"
    between = _between(infra, releases, _minors(detection, release)[:-1])
    if release.partition(".")[0] != now.partition(".")[0]:
        between = " If the tenant goes through other minor releases, also run this check for each of them."
    if releases and release not in releases:
        return (
            CheckResult.OK,
            f"{verdict}, which the tenant's ClusterVersion does not offer now: see `oc adm upgrade`.{between}",
        )
    return CheckResult.OK, f"{verdict}, after their hosts.{between}"


def _between(infra: InfraCluster, releases: Iterable[str], minors: Sequence[Minor]) -> str:
    """Return a reminder to check the intermediate minor releases, which can't be skipped, or '' if there are none."""
    if not minors:
        return ""
    have = text_at(infra.infra_ovnkube.object, "metadata", "annotations", VERSION_ANNOTATION)
    newest = functools.reduce(
        lambda one, other: other if is_newer(other, one) else one,
        (each for each in releases if minor_of(each) == minors[0]),
        "",
    )
    # Prefer infra's own release as the example, because an image of it is known to exist.
    known = have if minor_of(have) in minors else newest
    example = f", such as {known}" if known else ""
    return (
        f" The tenant goes through {', '.join(map(_name, minors))}, where the DPUs need an image as well. Also run "
        f"this check for each intermediate release{example}."
    )


def _minors(detection: Detection, release: str) -> list[Minor]:
    """Return the minor releases after the current one, up to the target. If no DPU serves now, only the target."""
    first = minor_of(detection.version) or (0, 0)
    last = minor_of(release) or (0, 0)
    serves_now = detection.topology is not None and can_work(detection.topology, detection.version)
    if first[0] != last[0] or last <= first or not serves_now:
        return [last]
    return [(first[0], minor) for minor in range(first[1] + 1, last[1] + 1)]


def _serves(detection: Detection, minor: Minor) -> bool:
    central = detection.topology is Topology.CENTRAL and minor <= _LAST_CENTRAL
    return can_work(Topology.CENTRAL if central else Topology.INTERCONNECT, f"{_name(minor)}.0")


def _name(minor: Minor) -> str:
    return f"{minor[0]}.{minor[1]}"


def _hosts(infra: InfraCluster, members: Evaluated[Obj], release: str) -> tuple[CheckResult, str]:
    """Describe how the DPUs will be updated, or name one that is down and would miss the update."""
    live = infra.live.get(daemon_set_ref(infra.namespace))
    if live is not None and running_release(live) == release and not is_rolling(live):
        return CheckResult.OK, f"All DPUs run {release} already, and none restarts."
    down = [name_of(node) for node in members if not is_ready(node)]
    if down:
        return CheckResult.MISSING, (
            f"{down[0]} is not Ready. It can't be updated, and may delay the others by ten minutes. Repair it first."
        )
    at_once, unreadable = max_unavailable(infra.pool.object, pool_state.size(infra))
    then = f"then {at_once} at a time" if at_once > 1 else "then one after the other"
    return CheckResult.OK, (
        f"{pool_state.size(infra)} DPUs restart their ovnkube: one first, {then}, the next when the previous ones "
        f"serve their hosts. The rollout stops at the first DPU that fails. {unreadable}"
    ).rstrip()


def _may_add_leases(present: str, release: str) -> bool:
    """Return whether hosts may get a Lease for the first time."""
    may_lack_them = (minor_of(present) or (0, 0)) < leases.ALWAYS_SINCE
    may_get_them = (minor_of(release) or (0, 0)) >= leases.MAYBE_SINCE
    return may_lack_them and may_get_them and is_newer(release, present)


def _functions(infra: InfraCluster, tenant: TenantCluster) -> tuple[CheckResult, str]:
    """Warn if the pods of a drained host would stay Pending. That stalls the upgrade only if they have a budget."""
    mapped = map_pool(infra, tenant).tenant_nodes
    hosts = capacity.by_dpu(infra, tenant, mapped)
    if not hosts:
        return CheckResult.OK, "No host uses its DPU yet."
    left = capacity.spare(hosts.values())
    if left is None:
        unknown = listed([mapped[dpu] for dpu, each in hosts.items() if None in each])
        return CheckResult.UNKNOWN, f"The virtual functions of {unknown} are not known. See `dpu-operator status`."
    if left >= 0:
        return (
            CheckResult.OK,
            f"While any host is drained, the others have {counted(left, 'virtual function')} to spare.",
        )
    return CheckResult.OK, (
        f"Warning: while a host is drained, up to {counted(-left, 'pod')} will find no virtual function elsewhere. "
        "If those have a PodDisruptionBudget, the upgrade stalls. Scale them down first, or add functions or hosts."
    )
