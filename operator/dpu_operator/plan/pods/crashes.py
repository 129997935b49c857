"""Distinguishes a container's crash from a reboot of its node, and a crash loop from ordinary restarts.

The kubelet counts restarts for the lifetime of a pod, whatever their cause, and keeps a container's last state across
reboots (kubernetes pkg/kubelet/kubelet_pods.go, convertToAPIContainerStatuses). It runs the init containers again after
each reboot, so their status shows when the pod last started.
"""

import datetime as dt

from dpu_operator.model.fields import dig, list_at, map_at, parse_time, text_at
from dpu_operator.model.kinds import Obj

FEW_RESTARTS = 2
"""One or two restarts are normal: ovnkube may start before OVS, its databases or its host."""
_LONG_RUN = dt.timedelta(minutes=10)
"""After a run this long, the kubelet also resets its back-off (pkg/kubelet/kubelet.go, HasExpiredFunc)."""
_SETTLING = dt.timedelta(minutes=1)
"""How long after a reboot crashes are normal. The restart count includes earlier boots, so it cannot be used."""
_LOST = ("Unknown", "ContainerStatusUnknown")
"""The reasons that containerd and the kubelet give a container which has vanished, as in a power failure."""


def last_crash(pod: Obj, container: Obj) -> Obj:
    """Return the `terminated` state of a container if it has failed since its node booted, or else an empty dict."""
    ended = map_at(container, "state", "terminated") or map_at(container, "lastState", "terminated")
    if ended.get("exitCode") in (None, 0) or ended.get("reason") in _LOST:
        return {}
    init = list_at(pod, "status", "initContainerStatuses")
    if any(map_at(each, "state", "running") for each in init):
        return {}
    started = _time(ended, "startedAt")
    rebooted = _restarted_at(pod)
    return {} if started and rebooted and started < rebooted else ended


def is_loop(pod: Obj, container: Obj, crash: Obj) -> bool:
    """Return whether the container's last `crash` is one of a series."""
    started = _time(crash, "startedAt")
    finished = _time(crash, "finishedAt")
    rebooted = _restarted_at(pod)
    if started and finished and finished - started > _LONG_RUN:
        return False
    if finished and rebooted and finished - rebooted < _SETTLING:
        return False
    return restarts(container) >= FEW_RESTARTS


def restarts(container: Obj) -> int:
    count = dig(container, "restartCount")
    return count if isinstance(count, int) else 0


def _restarted_at(pod: Obj) -> dt.datetime | None:
    """Return when the init containers completed, if that was not their first run, or else None."""
    init = list_at(pod, "status", "initContainerStatuses")
    last = map_at(init[-1], "state", "terminated") if any(map(restarts, init)) else {}
    return _time(last, "finishedAt") if last.get("exitCode") == 0 else None


def _time(state: Obj, field: str) -> dt.datetime | None:
    return parse_time(text_at(state, field))
