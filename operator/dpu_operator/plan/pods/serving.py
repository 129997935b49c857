"""Whether an updated DPU serves its host, according to its pod, its tenant Node and its health Lease.

The DaemonSet controller checks only the pod. The state from before an update cannot be observed afterwards, so it is
stored in an annotation of the DaemonSet during a rollout.
"""

import datetime as dt
import json
from collections.abc import Iterable
from dataclasses import dataclass

from dpu_operator.model.fields import condition, creation_time, dig, is_ready, list_at, name_of, parse_time, text_at
from dpu_operator.model.kinds import Obj
from dpu_operator.model.leases import HostLeases
from dpu_operator.plan.pods.rollout import is_rolling

NOTES_ANNOTATION = "dpu.openshift.io/rollout"
HOST_GRACE_PERIOD = dt.timedelta(minutes=2)
"""How long after its DPU's pod is ready a host may stay NotReady, as after its boot, or keep an expired Lease."""


@dataclass(frozen=True, slots=True)
class Notes:
    """The state when the rollout was last resumed, which is stored in an annotation of the DaemonSet.

    `since` is the creation time of the newest pod at that moment. Newer pods of the current revision are "on trial":
    they must serve their hosts before the rollout continues. `unwell` are the DPUs that already did not serve their
    hosts, so their problems are not caused by the new revision.
    """

    since: str = ""
    unwell: frozenset[str] = frozenset()

    def excuse(self, dpu: str, node: Obj | None) -> bool:
        """Return whether a DPU did not serve before its update, because it was unhealthy or has joined since."""
        return dpu in self.unwell or (bool(self.since) and creation_time(node) > self.since)

    @property
    def text(self) -> str:
        """The value of the annotation."""
        return json.dumps({"since": self.since, "unwell": sorted(self.unwell)})


def notes_of(daemon_set: Obj | None) -> Notes | None:
    """Return the rollout state in the DaemonSet's annotation, or None if it is invalid or there is no rollout."""
    try:
        read = json.loads(text_at(daemon_set, "metadata", "annotations", NOTES_ANNOTATION))
    except ValueError:
        return None
    return Notes(text_at(read, "since"), frozenset(name for name in list_at(read, "unwell") if isinstance(name, str)))


def on_trial(daemon_set: Obj, pods: Iterable[Obj], current: frozenset[str]) -> frozenset[str]:
    """Return the names of the pods that the rollout's latest batch has created. `current` names all up-to-date pods."""
    notes = notes_of(daemon_set)
    if notes is None or not is_rolling(daemon_set):
        return frozenset()
    return frozenset(name_of(pod) for pod in pods if name_of(pod) in current and creation_time(pod) > notes.since)


def available_at(daemon_set: Obj | None, pod: Obj) -> dt.datetime | None:
    """Return when the pod will have been ready for minReadySeconds, or None if it is not ready."""
    since = parse_time(text_at(condition(pod, "Ready"), "lastTransitionTime"))
    if since is None or not is_ready(pod) or text_at(pod, "metadata", "deletionTimestamp"):
        return None
    seconds = dig(daemon_set, "spec", "minReadySeconds")
    return since + dt.timedelta(seconds=seconds if isinstance(seconds, int) else 0)


def is_available(daemon_set: Obj | None, pod: Obj, now: dt.datetime) -> bool:
    """Whether a pod is ready, and has been for minReadySeconds."""
    at = available_at(daemon_set, pod)
    return at is not None and at <= now


def is_not_ready(node: Obj | None) -> bool:
    """Return whether a node is reported as not Ready. A missing Node or condition does not count."""
    return condition(node, "Ready") is not None and not is_ready(node or {})


def host_trouble(pod: Obj, target: str, tenant_node: Obj | None, leases: HostLeases) -> str:
    """Return why the host `target` has no working network although its DPU's pod is available, or ''."""
    if is_not_ready(tenant_node):
        return f"its pod is ready, but its host {target} is not Ready in the tenant"
    if target in leases.expired and not _expired_before(leases, target, pod):
        return "its pod is ready, but has not renewed its host's lease"
    return ""


def describe_expired_lease(leases: HostLeases, target: str) -> str:
    """Return a message suffix if the Lease of the host `target` has expired, or ''.

    The host's ovnkube then rejects new pods. Its Node stays Ready: CRI-O checks the network plugin only at its start.
    """
    if target not in leases.expired:
        return ""
    ended = leases.end(target)
    if ended is None:
        return f"; no DPU has renewed the lease of {target} yet, so new pods there get no network"
    return f"; its lease expired at {ended.astimezone(dt.UTC):%H:%M:%S} UTC, so new pods on {target} get no network"


def _expired_before(leases: HostLeases, target: str, pod: Obj) -> bool:
    """Return whether the Lease expired too long before the pod's creation for the pod's replacement to be the cause."""
    if leases.is_unused(target):
        return False  # the host has created it for this pod
    ended = leases.end(target)
    duration = leases.duration(target)
    begun = parse_time(creation_time(pod))
    return ended is not None and duration is not None and begun is not None and ended + duration < begun
