"""Whether a DPU that a rollout has changed serves its host: its pod, its host in the tenant, and its health Lease.

The DaemonSet controller asks the first only. What it can't know, and what can't be seen any more once a DPU is changed, is
kept on the DaemonSet while it is rolled out.
"""

import datetime as dt
import json
from collections.abc import Iterable
from dataclasses import dataclass

from dpu_operator.kinds import Obj
from dpu_operator.model.fields import condition, dig, is_ready, list_at, made, moment, name_of, text_at
from dpu_operator.plan.pods.rollout import is_rolling

NOTES_ANNOTATION = "dpu.openshift.io/rollout"
HOST_PATIENCE = dt.timedelta(minutes=2)
"""How long a host may be NotReady beside a pod that is ready: its kubelet asks for the network every few seconds."""
LEASE_AGE, LEASE_AGE_LATER = dt.timedelta(seconds=10), dt.timedelta(minutes=1)
"""When to ask for a Lease again that nobody has renewed: as often as its holder should, and less often when that lasts."""
LEASE_DURATION_LIMIT = 2**31 - 1
"""Seconds of a Lease's duration, which is an int32 in Kubernetes. A Lease with a larger one is ignored."""


@dataclass(frozen=True, slots=True)
class Notes:
    """How it was when the rollout was last let go on.

    `since` is when the newest pod had been made: one of the present revision that is newer is on trial. `unwell` are the
    DPUs that did not serve their hosts then: what they lack is not the new revision's fault.
    """

    since: str = ""
    unwell: frozenset[str] = frozenset()

    def excuse(self, dpu: str, node: Obj | None) -> bool:
        """Whether a DPU did not serve before it was changed: it was unwell then, or has joined since."""
        return dpu in self.unwell or (bool(self.since) and made(node) > self.since)

    @property
    def text(self) -> str:
        """As the DaemonSet's annotation has it."""
        return json.dumps({"since": self.since, "unwell": sorted(self.unwell)})


def notes_of(daemon_set: Obj | None) -> Notes | None:
    """The notes on a DaemonSet; None where there are none, as at rest, or somebody has spoiled them."""
    try:
        read = json.loads(text_at(daemon_set, "metadata", "annotations", NOTES_ANNOTATION))
    except ValueError:
        return None
    return Notes(text_at(read, "since"), frozenset(name for name in list_at(read, "unwell") if isinstance(name, str)))


def on_trial(daemon_set: Obj, pods: Iterable[Obj], current: frozenset[str]) -> frozenset[str]:
    """The names of the pods that the rollout has changed since it was last let go on.

    Args:
        daemon_set: ours, as it is.
        pods: its pods.
        current: the names of those with its present revision.

    """
    notes = notes_of(daemon_set)
    if notes is None or not is_rolling(daemon_set):
        return frozenset()
    return frozenset(name_of(pod) for pod in pods if name_of(pod) in current and made(pod) > notes.since)


def available_at(daemon_set: Obj | None, pod: Obj) -> dt.datetime | None:
    """When a pod has been ready for minReadySeconds, as the DaemonSet controller counts them; None where it is not ready."""
    since = moment(text_at(condition(pod, "Ready"), "lastTransitionTime"))
    if since is None or not is_ready(pod) or text_at(pod, "metadata", "deletionTimestamp"):
        return None
    seconds = dig(daemon_set, "spec", "minReadySeconds")
    return since + dt.timedelta(seconds=seconds if isinstance(seconds, int) else 0)


def is_available(daemon_set: Obj | None, pod: Obj, now: dt.datetime) -> bool:
    """Whether a pod is ready, and has been for minReadySeconds."""
    at = available_at(daemon_set, pod)
    return at is not None and at <= now


def is_not_ready(tenant_node: Obj | None) -> bool:
    """Whether the tenant says that a host is not Ready; what it does not say is no trouble."""
    return condition(tenant_node, "Ready") is not None and not is_ready(tenant_node or {})


def host_trouble(pod: Obj, target: str, tenant_node: Obj | None, lease: Obj | None, now: dt.datetime) -> str:
    """What a host lacks although the pod on its DPU is available, to follow a colon; '' where nothing speaks against it."""
    if is_not_ready(tenant_node):
        return f"its pod is ready, but its host {target} is not Ready in the tenant"
    if _lapsed(lease, now) and not _lapsed_before(lease, pod):
        return "its pod is ready, but has not renewed its host's lease"
    return ""


def lease_sentence(lease: Obj | None, target: str, now: dt.datetime) -> str:
    """Whether the tenant misses the DPU already: without a renewed lease the host refuses pods, its node is NotReady."""
    if not _lapsed(lease, now):
        return ""
    ended = _lease_end(lease)
    if ended is None:
        return f"; no DPU has renewed the lease of {target} so far, so that {target} is NotReady in the tenant"
    return f"; its lease ended at {ended.astimezone(dt.UTC):%H:%M:%S} UTC, so that {target} is NotReady in the tenant"


def _duration(lease: Obj | None) -> dt.timedelta | None:
    seconds = dig(lease, "spec", "leaseDurationSeconds")
    return dt.timedelta(seconds=seconds) if isinstance(seconds, int) and abs(seconds) <= LEASE_DURATION_LIMIT else None


def _lease_end(lease: Obj | None) -> dt.datetime | None:
    renewed, duration = moment(text_at(lease, "spec", "renewTime")), _duration(lease)
    return renewed + duration if renewed and duration is not None else None


def _lapsed(lease: Obj | None, now: dt.datetime) -> bool:
    ended = _lease_end(lease)
    return _duration(lease) is not None and (ended is None or ended <= now)


def _lapsed_before(lease: Obj | None, pod: Obj) -> bool:
    """Whether it had ended before the pod was made, by more than the pod before it needed to end."""
    ended, duration, begun = _lease_end(lease), _duration(lease), moment(made(pod))
    return ended is not None and duration is not None and begun is not None and ended + duration < begun
