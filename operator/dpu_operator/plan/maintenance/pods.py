"""Selects the pods to evict from a host before its DPU goes down, by the rules of `kubectl drain`."""

import datetime as dt
from collections.abc import Iterable

from dpu_operator.model.fields import dig, is_ready, list_at, map_at, parse_time, text_at
from dpu_operator.model.kinds import Obj
from dpu_operator.model.selectors import is_tolerated

MIRROR_ANNOTATION = "kubernetes.io/config.mirror"
"""Marks the mirror of a static pod, which cannot be evicted through the API server."""
DRAINED_SINCE = "dpu.openshift.io/drained-since"
"""Annotation on a tenant node: the time at which the operator cordoned it."""
UNSCHEDULABLE = "node.kubernetes.io/unschedulable"
SCHEDULER_LAG = dt.timedelta(seconds=10)
"""How long the scheduler may take to notice a cordon. A pod that arrives later has bypassed it with `nodeName`."""
_ENDED = ("Succeeded", "Failed")


def pods_to_evict(pods: Iterable[Obj], host: Obj, *, since: dt.datetime | None = None) -> tuple[Obj, ...]:
    """Return the pods that must be evicted from a host.

    DaemonSet pods, static pods and completed pods stay. So do terminating pods on a host that is not Ready, because no
    kubelet would finish them, and pods that have arrived despite the cordon, because they would return after each
    eviction. `since` is the time of the cordon, if the operator did not set it.
    """
    ready = is_ready(host)
    since = since or drained_since(host)
    evictable = (pod for pod in pods if _is_evictable(pod) and (ready or not is_terminating(pod)))
    return tuple(pod for pod in evictable if not _came_later(pod, host, since))


def returned_pods(pods: Iterable[Obj], host: Obj) -> tuple[Obj, ...]:
    """Return the pods that stay on a host only because they have arrived despite the operator's cordon."""
    since = drained_since(host)
    return tuple(pod for pod in pods if _is_evictable(pod) and _came_later(pod, host, since))


def drained_since(host: Obj) -> dt.datetime | None:
    """Return when the operator cordoned the host, by the later of its own clock and the tenant's, or None."""
    noted = parse_time(text_at(host, "metadata", "annotations", DRAINED_SINCE))
    cordoned = cordoned_at(host)
    return max(noted, cordoned) if noted and cordoned else noted


def cordoned_at(node: Obj) -> dt.datetime | None:
    """Return the time of the node's `unschedulable` taint, or None."""
    taints = (taint for taint in list_at(node, "spec", "taints") if dig(taint, "key") == UNSCHEDULABLE)
    return next((time for taint in taints if (time := parse_time(text_at(taint, "timeAdded")))), None)


def _came_later(pod: Obj, host: Obj, since: dt.datetime | None) -> bool:
    born = parse_time(text_at(pod, "metadata", "creationTimestamp"))
    if not (since and born and born > since):
        return False
    # Only the taint has the tenant's own time. With a slow clock of the operator, ordinary pods would seem to be late.
    bypassed = cordoned_at(host) is not None and born - since > SCHEDULER_LAG
    return tolerates(pod, UNSCHEDULABLE) or (bypassed and bool(controller_of(pod)))


def tolerates(pod: Obj, key: str) -> bool:
    """Return whether a pod tolerates a NoSchedule taint that has this key and no value."""
    return is_tolerated({"key": key, "effect": "NoSchedule"}, pod)


def is_terminating(pod: Obj) -> bool:
    return bool(text_at(pod, "metadata", "deletionTimestamp"))


def has_ended(pod: Obj) -> bool:
    return text_at(pod, "status", "phase") in _ENDED


def is_static(pod: Obj) -> bool:
    return MIRROR_ANNOTATION in map_at(pod, "metadata", "annotations")


def controller_of(obj: Obj) -> Obj:
    """Return the owner reference of an object's controller, or an empty dict."""
    return next((owner for owner in list_at(obj, "metadata", "ownerReferences") if dig(owner, "controller")), {})


def _is_evictable(pod: Obj) -> bool:
    finished = has_ended(pod) and not _awaits_kubelet(pod)
    return not (controller_of(pod).get("kind") == "DaemonSet" or is_static(pod) or finished)


def _awaits_kubelet(pod: Obj) -> bool:
    """Return whether the kubelet has yet to confirm a pod's deletion, which sets the grace period to zero.

    It reports the final phase first, and then unmounts the volumes (`SyncTerminatedPod` in Kubernetes'
    pkg/kubelet/kubelet.go). That and the confirmation need the network. Until then, the volumes can't be attached
    to another node.
    """
    return is_terminating(pod) and bool(dig(pod, "metadata", "deletionGracePeriodSeconds"))
