"""Reads from a pod's annotations how far its DPU has connected it.

For each network, the host's CNI plugin writes the connection details, and waits two minutes for the DPU to write a
status. Then it removes the details, and the kubelet tries again with a new sandbox (`cmdAdd` and `cmdDel` in
ovn-kubernetes' pkg/cni/cni.go). A pod that waits for a volume has no details yet, and one that waits for an image has
its status.

One list of pods proves nothing: a pod that fails for another reason lacks the status for a moment in each attempt, and
a stuck one lacks the details between two attempts. So `Waits` compares successive lists.

| state of a pod | ends when |
| --- | --- |
| not tracked | it has details without a status → waiting |
| waiting | the same sandbox still waits after `CONFIRM_AFTER` → confirmed; it has no details → not tracked |
| confirmed | nothing has confirmed it again for `_REMEMBERED` → waiting, or not tracked |

A pod is no longer tracked once it has its status, or has left the list. It is stuck if it is confirmed and overdue.
"""

import datetime as dt
import json
import re
from collections.abc import Iterable, Mapping
from typing import NamedTuple

from dpu_operator.model.fields import annotations_of, condition, list_at, name_of, parse_time, text_at, uid_of
from dpu_operator.model.kinds import Obj
from dpu_operator.model.pod_waits import FinishedPod, StuckPod
from dpu_operator.plan.maintenance.pods import controller_of, has_ended, is_terminating
from dpu_operator.plan.maintenance.reboots import BY_DPU

STATUS = "k8s.ovn.org/dpu.connection-status"
ADDRESSES = "k8s.ovn.org/pod-networks"
START_TIME = dt.timedelta(minutes=2)
"""A pod starts within this time, unless it waits for an image or a volume."""
CONFIRM_AFTER = dt.timedelta(seconds=25)
"""A working DPU connects a sandbox within seconds."""
_REMEMBERED = dt.timedelta(minutes=3)
"""Longer than one attempt of the kubelet and the pause after it."""
_ANNOTATION_LIMIT = 8192
"""Characters that are parsed. A network takes about 200."""
_NAME_LIMIT = 253
_DEFAULT = "default"
_REPLICATED = ("ReplicaSet", "ReplicationController", "StatefulSet", "DaemonSet")
"""Controllers whose pods never finish on purpose, and so have no result."""
_REVISIONS = ("ReplicaSet", "ReplicationController")
"""Controllers that a Deployment or DeploymentConfig names after itself, with a suffix."""
_JOB_SUFFIX = re.compile(r"(-[0-9]+|-?[bcdfghjklmnpqrstvwxz2456789]{5})$")
"""A CronJob's scheduled time, or the random characters after a `generateName` (apimachinery's pkg/util/rand)."""
_REJECTIONS = ("UnexpectedAdmissionError", "OutOf")
"""Prefixes of the kubelet's reasons for a missing device (Kubernetes' pkg/kubelet/lifecycle/predicate.go)."""


class _Wait(NamedTuple):
    sandboxes: Mapping[str, str]
    """The sandbox of each network that has no status."""
    since: dt.datetime
    confirmed_at: dt.datetime | None = None
    lacks_default_network: bool = False


class Waits(NamedTuple):
    """What successive lists of the starting pods have shown."""

    since: dt.datetime
    """The time of the first list."""
    tracked: Mapping[str, _Wait] = {}
    """By the pod's UID."""
    stuck: tuple[StuckPod, ...] | None = None
    """None while a pod may have been stuck before the first list, and has not been observed for long enough."""

    def after(self, pods: Iterable[Obj], now: dt.datetime) -> "Waits":
        """Return the state after another list."""
        tracked = {}
        stuck = []
        is_in_doubt = False
        for pod in filter(_is_unconnected, pods):
            wait = _advance(self.tracked.get(uid_of(pod)), _awaited_sandboxes(pod), now)
            if wait:
                tracked[uid_of(pod)] = wait
            if not is_overdue(pod, now):
                continue
            if wait and wait.confirmed_at:
                stuck.append(StuckPod(*_identify(pod), _workload(pod), wait.lacks_default_network))
            else:
                is_in_doubt = True
        is_too_early = self.stuck is None and is_in_doubt and now - self.since < START_TIME
        return Waits(self.since, tracked, None if is_too_early else tuple(stuck))


def _advance(before: _Wait | None, sandboxes: Mapping[str, str], now: dt.datetime) -> _Wait | None:
    if before and sandboxes and sandboxes == before.sandboxes:
        if now - before.since < CONFIRM_AFTER:
            return before
        return before._replace(confirmed_at=now, lacks_default_network=_DEFAULT in sandboxes)
    if before and before.confirmed_at and now - before.confirmed_at < _REMEMBERED:
        return before._replace(sandboxes=sandboxes, since=now)
    return _Wait(sandboxes, now) if sandboxes else None


def is_overdue(pod: Obj, now: dt.datetime) -> bool:
    """Return whether a pod has been on its node for longer than a start takes."""
    since = parse_time(text_at(condition(pod, "PodScheduled"), "lastTransitionTime"))
    return since is not None and now - since > START_TIME


def _is_unconnected(pod: Obj) -> bool:
    is_connected = bool(_by_network(pod, BY_DPU)) and not _awaited_sandboxes(pod)
    return not (is_connected or is_terminating(pod))


def _awaited_sandboxes(pod: Obj) -> dict[str, str]:
    statuses = _by_network(pod, STATUS)
    return {
        network: text_at(details, "sandboxId")
        for network, details in _by_network(pod, BY_DPU).items()
        if text_at(statuses.get(network), "Status") != "Ready"
    }


def _by_network(pod: Obj, annotation: str) -> Obj:
    """Parse an annotation. Early releases wrote only the default network's entry (pkg/util/dpu_annotations.go)."""
    try:
        parsed = json.loads(text_at(annotations_of(pod), annotation)[:_ANNOTATION_LIMIT])
    except (ValueError, RecursionError):
        return {}
    if not isinstance(parsed, dict):
        return {}
    return parsed if all(isinstance(each, dict) for each in parsed.values()) else {_DEFAULT: parsed}


def _identify(pod: Obj) -> tuple[str, str, str]:
    host = text_at(pod, "spec", "nodeName")
    namespace = text_at(pod, "metadata", "namespace")
    return host[:_NAME_LIMIT], namespace[:_NAME_LIMIT], name_of(pod)[:_NAME_LIMIT]


def _workload(pod: Obj) -> str:
    namespace = text_at(pod, "metadata", "namespace")
    if ADDRESSES not in annotations_of(pod):
        return namespace  # its whole namespace may be at fault, such as one whose primary network is missing
    controller = controller_of(pod)
    kind = text_at(controller, "kind")[:_NAME_LIMIT]
    name = text_at(controller, "name")[:_NAME_LIMIT]
    if kind in _REVISIONS:
        name = name.rsplit("-", 1)[0]
    elif kind == "Job":
        name = _JOB_SUFFIX.sub("", name)
    elif kind not in _REPLICATED:
        name = ""  # its name does not show which others come from the same template
    return f"{namespace}/{kind}/{name}"


def as_finished(pod: Obj) -> FinishedPod | None:
    """Return a pod that has ended without being disconnected, or None for any other."""
    claims_function = bool(_by_network(pod, BY_DPU))
    is_connected = claims_function or bool(_by_network(pod, STATUS))
    if not (is_connected and has_ended(pod)) or is_terminating(pod):
        return None
    return FinishedPod(*_identify(pod), uid_of(pod)[:_NAME_LIMIT], claims_function, _is_disposable(pod))


def _is_disposable(pod: Obj) -> bool:
    is_rejected = text_at(pod, "status", "reason").startswith(_REJECTIONS)
    is_replaced = text_at(controller_of(pod), "kind") in _REPLICATED
    # The kubelet serves logs only for a container ID in the status (`validateContainerLogStatus` in
    # pkg/kubelet/kubelet_pods.go), and a rejection replaces the whole status (`rejectPod` in kubelet.go).
    has_logs = any(text_at(each, "containerID") for each in list_at(pod, "status", "containerStatuses"))
    return is_rejected and is_replaced and not has_logs
