"""When the DPUs follow an upgrade of the tenant, and how many of them at once.

The tenant's network operator upgrades the nodes' DaemonSet first and the control plane last, and downgrades in the
opposite order (its pkg/network/ovn_kubernetes.go, shouldUpdateOVNKonUpgrade), because only a newer node with an older
control plane is tested. It delays DaemonSet ovnkube-node for that. It updates ovnkube-node-dpu-host (our "peers" on the
hosts) immediately in both directions, and does not wait for pods on DPUs. So the DPUs upgrade together with their
peers, and downgrade after the control plane. A change of IP family would also reverse the order, but DPUs do not
support IPv6.
"""

import enum
import functools
import re
from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from dpu_operator.model.clusters import TenantCluster, TenantKey
from dpu_operator.model.fields import dig, map_at, text_at
from dpu_operator.model.kinds import Obj
from dpu_operator.model.planned import Problem
from dpu_operator.model.reasons import Reason
from dpu_operator.plan.tenant.topology import VERSION_ANNOTATION, Detection

HUNG_ANNOTATION = "networkoperator.openshift.io/rollout-hung"
VERSION_LIMIT = 256
"""Characters of a version that count in a comparison. A nightly build's version has about 40."""
_PERCENT = re.compile(r"([0-9]{1,3})%")


class UpgradePhase(enum.Enum):
    """The progress of the tenant's upgrade or downgrade, as far as it affects the DPUs."""

    SETTLED = "settled"
    ANNOUNCED = "announced"
    """The cluster has a new target release, but OVN-Kubernetes has not changed yet."""
    PEERS_BEHIND = "peers behind"
    """The tenant's nodes are updated, but the DaemonSet on the DPU hosts is not."""
    NODES = "nodes"
    CONTROL_PLANE = "control plane"


@dataclass(frozen=True, slots=True)
class TenantPhase:
    """The tenant's phase. `description` describes it without a final period, and is empty if nothing is in progress."""

    phase: UpgradePhase
    description: str = ""
    control_plane_done: bool = False
    """Whether the control plane has finished rolling out the release that the DPUs' hosts run."""


@dataclass(frozen=True, slots=True)
class Following:
    """The release that the DPUs should run. If it differs from the tenant's, `hold` explains why."""

    release: str
    tenant: TenantPhase
    hold: Problem | None = None


def follow(tenant: TenantCluster, detection: Detection, running: str) -> Following:
    """Choose the release for the DPUs. `running` is the release of their DaemonSet, or '' if it is unknown."""
    where = tenant_phase(tenant, detection.version)
    if not detection.settled or not detection.version or not running:
        return Following(detection.version, where)
    if is_newer(running, detection.version) and not _control_plane_downgraded(tenant, detection.version, where):
        problem = Problem(
            Reason.WAITING_FOR_CONTROL_PLANE,
            f"The tenant is downgrading to release {detection.version}, control plane first, "
            f"so the DPUs keep {running} until that is done.",
            "Wait; see its ClusterOperator network if this persists.",
        )
        return Following(running, where, problem)
    return Following(detection.version, where)


def _control_plane_downgraded(tenant: TenantCluster, release: str, where: TenantPhase) -> bool:
    """Return whether the DPUs may downgrade. If neither workload can be read, there is nothing to wait for.

    The network operator downgrades ovnkube-node only after the control plane, so its version is evidence too.
    """
    nodes = _version(tenant.object(TenantKey.NODE_DAEMON_SET))
    control = _version(_control_plane(tenant))
    return where.control_plane_done or nodes == release or not (nodes or control)


def tenant_phase(tenant: TenantCluster, peers: str) -> TenantPhase:
    """Return the progress of the tenant's upgrade or downgrade. `peers` is the release of ovnkube-node-dpu-host."""
    node_set = tenant.object(TenantKey.NODE_DAEMON_SET)
    control_plane = _control_plane(tenant)
    nodes = _version(node_set) or peers
    control = _version(control_plane)
    goal = text_at(tenant.object(TenantKey.CLUSTER_VERSION), "status", "desired", "version")
    done = bool(peers) and control == peers and _rolled_out(control_plane)
    known = [version for version in (peers, nodes, control) if version]
    target = goal if goal in known else peers
    left = next((version for version in known if version != target), "")
    if not peers:
        return TenantPhase(UpgradePhase.SETTLED)
    if not left:
        if goal and goal != peers:
            what = f"The tenant is about to move from release {peers} to {goal}, and its nodes have not begun"
            return TenantPhase(UpgradePhase.ANNOUNCED, what, done)
        return TenantPhase(UpgradePhase.SETTLED, control_plane_done=done)
    upgrade = f"The tenant is moving from release {left} to {target}"
    if peers != target:
        what = f"{upgrade}, and its ovnkube-node-dpu-host on the hosts of the DPUs still has {peers}"
        return TenantPhase(UpgradePhase.PEERS_BEHIND, what, done)
    hung = ", which its network operator reports as hung" if _hung(node_set) else ""
    moving = f"{upgrade}: its nodes are being updated{_progress(node_set)}{hung}"
    if is_newer(target, left):
        if nodes != target or not _rolled_out(node_set):
            return TenantPhase(UpgradePhase.NODES, f"{moving}, and its control plane comes after them", done)
        return TenantPhase(
            UpgradePhase.CONTROL_PLANE, f"{upgrade}: its nodes are done, and its control plane is next", done
        )
    if control and not done:
        return TenantPhase(UpgradePhase.CONTROL_PLANE, f"{upgrade}: its control plane goes first", done)
    return TenantPhase(UpgradePhase.NODES, f"{moving}, after its control plane", done)


def _control_plane(tenant: TenantCluster) -> Obj | None:
    return tenant.object(TenantKey.CONTROL_PLANE) or tenant.object(TenantKey.MASTER_DAEMON_SET)


def _version(obj: Obj | None) -> str:
    return text_at(obj, "metadata", "annotations", VERSION_ANNOTATION)


def _hung(daemon_set: Obj | None) -> bool:
    return HUNG_ANNOTATION in map_at(daemon_set, "metadata", "annotations")


def _counts(workload: Obj | None) -> tuple[int, int]:
    """Return how many pods of a DaemonSet or Deployment are updated and available, and how many are desired."""
    status = map_at(workload, "status")

    def count(*fields: str) -> int:
        value = next((status[field] for field in fields if field in status), 0)
        return value if isinstance(value, int) else 0

    replicas = dig(workload, "spec", "replicas")
    wanted = replicas if isinstance(replicas, int) else count("desiredNumberScheduled", "replicas")
    updated = count("updatedNumberScheduled", "updatedReplicas")
    return min(updated, count("numberAvailable", "availableReplicas")), wanted


def _rolled_out(workload: Obj | None) -> bool:
    if workload is None:
        return False
    seen = dig(workload, "status", "observedGeneration")
    written = dig(workload, "metadata", "generation")
    if isinstance(seen, int) and isinstance(written, int) and seen < written:
        return False
    new, wanted = _counts(workload)
    return new >= wanted


def _progress(daemon_set: Obj | None) -> str:
    new, wanted = _counts(daemon_set)
    return f" ({new} of {wanted})" if wanted and new < wanted else ""


def is_newer(release: str, other: str) -> bool:
    """Whether one release comes after another, by the precedence of Semantic Versioning."""
    return _key(release[:VERSION_LIMIT]) > _key(other[:VERSION_LIMIT])


@functools.lru_cache(maxsize=256)
def _key(version: str) -> tuple[tuple[int, ...], int, tuple[tuple[int, int, str], ...]]:
    core, dash, pre = version.partition("+")[0].partition("-")
    numbers = tuple(int(part) if part.isascii() and part.isdigit() else 0 for part in core.split("."))
    identifiers = tuple(
        (0, int(part), "") if part.isascii() and part.isdigit() else (1, 0, part) for part in pre.split(".")
    )
    return numbers, 0 if dash else 1, identifiers if dash else ()


def max_unavailable(pool: Obj | None, machines: int) -> tuple[int, str]:
    """Return how many DPUs may be without ovnkube at once, and a warning if the pool's value is invalid.

    The limit is the pool's `spec.maxUnavailable`, interpreted as the machine-config-operator does: a percentage of
    `machines` is rounded down, and both the default and the minimum are 1.
    """
    given = dig(pool, "spec", "maxUnavailable")
    if given is None:
        return 1, ""
    percent = _PERCENT.fullmatch(given) if isinstance(given, str) else None
    if percent and int(percent[1]) <= 100:
        return max(1, machines * int(percent[1]) // 100), ""
    if isinstance(given, str) and re.fullmatch(r"[0-9]{1,6}", given):
        given = int(given)
    if isinstance(given, int) and not isinstance(given, bool) and given >= 0:
        return max(1, given), ""
    return 1, (
        f"The pool's maxUnavailable ({str(given)[:20]!r}) is not valid, so one DPU is updated at a time. "
        "Set spec.maxUnavailable of the MachineConfigPool to a number or a percentage."
    )


def is_rolling(daemon_set: Obj) -> bool:
    """Return whether some pods of a DaemonSet do not have its current revision yet."""
    status = map_at(daemon_set, "status")
    return int(status.get("updatedNumberScheduled") or 0) < int(status.get("desiredNumberScheduled") or 0)


def is_status_current(daemon_set: Obj) -> bool:
    """Return whether the DaemonSet's status describes its current generation."""
    seen = dig(daemon_set, "status", "observedGeneration")
    written = dig(daemon_set, "metadata", "generation")
    return int(seen or 0) >= int(written or 0)


def is_held(daemon_set: Obj) -> bool:
    """Return whether the DaemonSet's rollout is paused."""
    return text_at(daemon_set, "spec", "updateStrategy", "type") == "OnDelete"


def max_unavailable_pods(daemon_set: Obj) -> int:
    """Return the DaemonSet's maxUnavailable as a number. Its controller rounds a percentage up."""
    given = dig(daemon_set, "spec", "updateStrategy", "rollingUpdate", "maxUnavailable")
    percent = _PERCENT.fullmatch(given) if isinstance(given, str) else None
    wanted = dig(daemon_set, "status", "desiredNumberScheduled")
    if percent and isinstance(wanted, int):
        return max(1, -(-wanted * int(percent[1]) // 100))
    return given if isinstance(given, int) and not isinstance(given, bool) and given > 0 else 1


def running_release(daemon_set: Obj | None) -> str:
    """Return the release in our DaemonSet's version annotation."""
    return _version(daemon_set)


def behind(pods: Iterable[Obj], *, current: frozenset[str], image: str) -> tuple[str, ...]:
    """Return the sorted names of the DPUs whose pod runs an old image. `current` names the up-to-date pods.

    A pod of an earlier revision may have the current image, because not every change of the DaemonSet is an upgrade.
    """
    pods = tuple(pods)
    same = {"", image} | {ovnkube_image(pod) for pod in pods if text_at(pod, "metadata", "name") in current}
    others = (pod for pod in pods if text_at(pod, "metadata", "name") not in current)
    return tuple(sorted(text_at(pod, "spec", "nodeName") for pod in others if ovnkube_image(pod) not in same))


def ovnkube_image(pod: Obj) -> str:
    """Return the image of the pod's ovnkube container, or '' until the kubelet reports it."""
    statuses: Sequence[Obj] = dig(pod, "status", "containerStatuses") or ()
    names = ("ovnkube-controller", "ovnkube-node")
    return next((text_at(c, "image") for c in statuses if dig(c, "name") in names), "")
