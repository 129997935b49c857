"""Which pods of a host have to go before its DPU does: what `kubectl drain` means by a drain."""

import datetime as dt
from collections.abc import Iterable

from dpu_operator.kinds import Obj
from dpu_operator.model.fields import dig, is_ready, list_at, map_at, moment, text_at

MIRROR_ANNOTATION = "kubernetes.io/config.mirror"
"""On the image of a static pod, which the kubelet makes anew whatever the API server says."""
DRAINED_SINCE = "dpu.openshift.io/drained-since"
"""On a tenant node that we have cordoned: when."""
UNSCHEDULABLE = "node.kubernetes.io/unschedulable"
_ENDED = ("Succeeded", "Failed")


def to_go(pods: Iterable[Obj], host: Obj, *, since: dt.datetime | None = None) -> tuple[Obj, ...]:
    """The pods of a host that would lose their network.

    Those of DaemonSets stay, as they are made for each node, and so do static ones. What has ended needs no network. On a host that
    is not Ready nobody ends what was told to end, so that it is not waited for. What came after the cordon tolerates it, and would
    come back each time that it is evicted. `since` is the time of the cordon, if the operator did not set it.
    """
    ready, since = is_ready(host), since or drained_since(host)
    return tuple(pod for pod in pods if _goes(pod) and (ready or not is_going(pod)) and not _came_later(pod, since))


def drained_since(host: Obj) -> dt.datetime | None:
    """When the host was cordoned for us, by the later of two clocks; None where nobody noted it."""
    noted = moment(text_at(host, "metadata", "annotations", DRAINED_SINCE))
    cordoned = cordoned_at(host)
    return max(noted, cordoned) if noted and cordoned else noted


def cordoned_at(node: Obj) -> dt.datetime | None:
    """As the control plane noted it with the taint."""
    taints = (taint for taint in list_at(node, "spec", "taints") if dig(taint, "key") == UNSCHEDULABLE)
    return next((time for taint in taints if (time := moment(text_at(taint, "timeAdded")))), None)


def _came_later(pod: Obj, since: dt.datetime | None) -> bool:
    born = moment(text_at(pod, "metadata", "creationTimestamp"))
    return bool(since and born and born > since) and tolerates(pod, UNSCHEDULABLE)


def tolerates(pod: Obj, key: str) -> bool:
    """Return whether a pod tolerates a NoSchedule taint that has this key and no value."""
    return any(
        (each.get("key") == key or (not each.get("key") and each.get("operator") == "Exists"))
        and each.get("effect") in (None, "", "NoSchedule")
        for each in list_at(pod, "spec", "tolerations")
        if isinstance(each, dict)
    )


def is_going(pod: Obj) -> bool:
    """Whether it was told to end."""
    return bool(text_at(pod, "metadata", "deletionTimestamp"))


def has_ended(pod: Obj) -> bool:
    """Whether none of its containers runs, or ever will."""
    return text_at(pod, "status", "phase") in _ENDED


def _goes(pod: Obj) -> bool:
    controllers = [
        dig(owner, "kind") for owner in list_at(pod, "metadata", "ownerReferences") if dig(owner, "controller")
    ]
    return (
        "DaemonSet" not in controllers
        and MIRROR_ANNOTATION not in map_at(pod, "metadata", "annotations")
        and not has_ended(pod)
    )
