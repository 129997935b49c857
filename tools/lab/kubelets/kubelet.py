"""Writes the status of pods and Nodes, as a kubelet would.

A pod's status follows from its annotations alone, so that `runner` and the stand-ins of `tools.lab.hosts` agree on it.
"""

import contextlib
import datetime as dt
import json
import zlib
from collections.abc import Iterator
from dataclasses import asdict, dataclass

from tools.lab import termination
from tools.lab.cluster.client import ApiError, Client, Object, annotations_of, is_ready, name_of, namespace_of
from tools.lab.kubelets import faults

_FAILURE = "dpu-lab.invalid/failure"
"""On a pod: the `Failure` that a stand-in has found, as JSON."""
_LONG_AGO = "2000-01-01T00:00:00Z"
"""When a pod became ready, by default, so that no rollout waits for a DaemonSet's minReadySeconds."""
_PRESSURES = ("MemoryPressure", "DiskPressure", "PIDPressure")


@dataclass(frozen=True)
class Failure:
    """Why a pod is not ready."""

    message: str
    container: str = ""
    """The failing container, or '' if the pod has not started.

    It exits with `message`, or is still running if that is empty.
    """
    init: bool = False


def report_pod(api: Client, pod: Object, failure: Failure | None) -> None:
    """Record why a pod is not ready, or that nothing is wrong with it, and write its status."""
    with _unless_outdated():
        sync_pod(api, _mark(api, pod, failure))


def sync_pod(api: Client, pod: Object) -> None:
    """Take the next step in a pod's life: start it, change its readiness, complete it or remove it."""
    metadata = pod["metadata"]
    status = pod.get("status") or {}
    with _unless_outdated():
        if "deletionTimestamp" in metadata:
            if not metadata.get("finalizers"):
                api.delete("v1/Pod", name_of(pod), namespace_of(pod), grace=0)
            return
        if has_ended(pod):
            return
        started: Object = {}
        if "startTime" not in status:
            pod = faults.inherit(api, pod)
            node = api.get("v1/Node", pod["spec"]["nodeName"])
            if _gets_no_network(pod, node):
                pod = _mark(api, pod, Failure("the CNI plugin of a DPU rejects every pod"))
            started = _start(node)
        if change := started | _status_change(pod):
            change |= _address(pod, (status | started).get("hostIP", ""))
            # With the version, a status that was decided on an outdated pod is rejected.
            patch = {"metadata": {"resourceVersion": pod["metadata"]["resourceVersion"]}, "status": change}
            api.patch("v1/Pod", name_of(pod), patch, namespace_of(pod), "status")


def has_ended(pod: Object) -> bool:
    """Return whether a pod has reached a final phase."""
    return (pod.get("status") or {}).get("phase") in ("Succeeded", "Failed")


def reject_pod(api: Client, pod: Object) -> None:
    """Fail a pod whose device is missing after a boot. That replaces its status (`rejectPod` in kubelet/kubelet.go)."""
    cleared = dict.fromkeys(pod["status"].keys() - {"qosClass"})
    status = cleared | {"phase": "Failed", "reason": "UnexpectedAdmissionError", "startTime": now()}
    api.patch("v1/Pod", name_of(pod), {"status": status}, namespace_of(pod), "status")


def report_node(api: Client, node: Object, problem: str = "", devices: dict[str, str] | None = None) -> None:
    """Write a Node's Ready condition, which is False with a `problem`, and its devices, if they have changed."""
    status: Object = {}
    if devices is not None:
        allocatable = node["status"].get("allocatable") or {}
        devices = {name: "0" for name in allocatable if name.startswith("openshift.io/")} | devices
        if not devices.items() <= allocatable.items():
            status |= {"capacity": devices, "allocatable": devices}
    known = {each["type"]: each for each in node["status"].get("conditions") or []}
    ready = _condition("Ready", is_true=not problem)
    if known.get("Ready", {}).get("status") != ready["status"]:
        # As in kubernetes pkg/kubelet/nodestatus/setters.go, ReadyCondition.
        ready |= {"reason": "KubeletNotReady", "message": problem} if problem else {"reason": "KubeletReady"}
        pressures = {kind: _condition(kind, is_true=False) for kind in _PRESSURES}
        status["conditions"] = list((pressures | known | {"Ready": ready}).values())
    if status:
        api.patch("v1/Node", name_of(node), {"status": status}, None, "status")


def now() -> str:
    """Return the current time as the API writes it."""
    return f"{dt.datetime.now(dt.UTC):%Y-%m-%dT%H:%M:%SZ}"


@contextlib.contextmanager
def _unless_outdated() -> Iterator[None]:
    """Ignore that a pod has changed or is gone, because its watch event causes another pass."""
    try:
        yield
    except ApiError as error:
        if error.status not in (404, 409):
            raise


def _mark(api: Client, pod: Object, failure: Failure | None) -> Object:
    mark = json.dumps(asdict(failure)) if failure else None
    if annotations_of(pod).get(_FAILURE) == mark:
        return pod
    return api.patch("v1/Pod", name_of(pod), {"metadata": {"annotations": {_FAILURE: mark}}}, namespace_of(pod))


def _gets_no_network(pod: Object, node: Object) -> bool:
    """A DPU has no pod network (cluster-network-operator, bindata/network/ovn-kubernetes/common/error-cni.yaml)."""
    is_dpu = "network.operator.openshift.io/dpu" in node["metadata"].get("labels", {})
    return is_dpu and not pod["spec"].get("hostNetwork")


def _start(node: Object) -> Object:
    addresses = node["status"].get("addresses") or []
    host = next((each["address"] for each in addresses if each["type"] == "InternalIP"), "127.0.0.1")
    return {"startTime": now(), "hostIP": host}


def _address(pod: Object, host: str) -> Object:
    """Return the pod's address once it has a sandbox, unless it has one already."""
    failure = _failure(pod)
    has_sandbox = failure is None or bool(failure.container)
    if not has_sandbox or (pod.get("status") or {}).get("podIP"):
        return {}
    number = zlib.crc32(f"{namespace_of(pod)}/{name_of(pod)}".encode())
    own = host if pod["spec"].get("hostNetwork") else f"10.128.{number % 256}.{number // 256 % 250 + 2}"
    return {"podIP": own}


def _status_change(pod: Object) -> Object:
    """Return the fields of a pod's status that have to change, or nothing."""
    status = pod.get("status") or {}
    failure = _failure(pod)
    if failure:
        wanted = _status(pod, failure)
        return {} if _summary(wanted) == _summary(status) else wanted
    if not is_ready(pod):
        return _status(pod, None)
    if any(owner["kind"] == "Job" for owner in pod["metadata"].get("ownerReferences") or []):
        completed = [_container(each, _exited(0)) for each in pod["spec"]["containers"]]
        return {"phase": "Succeeded", "containerStatuses": completed}
    return {}


def _failure(pod: Object) -> Failure | None:
    notes = annotations_of(pod)
    spec = pod["spec"]
    if faults.FAIL in notes:
        return Failure(notes[faults.FAIL], spec["containers"][-1]["name"])
    if _FAILURE in notes:
        return Failure(**json.loads(notes[_FAILURE]))
    if faults.HOLD not in notes:
        return None
    if spec.get("initContainers") and pod.get("status", {}).get("phase") != "Running":
        return Failure("", spec["initContainers"][0]["name"], init=True)
    return Failure("", spec["containers"][0]["name"])


def _status(pod: Object, failure: Failure | None) -> Object:
    """Return the phase, conditions and container statuses of a pod that is ready, or that has this failure."""
    initialized = failure is None or (bool(failure.container) and not failure.init)
    ready = _condition("Ready", is_true=failure is None)
    if failure:
        ready |= {"reason": "ContainersNotReady"} | ({} if failure.container else {"message": failure.message})
    elif faults.REAL_READY_TIME not in annotations_of(pod):
        ready["lastTransitionTime"] = _LONG_AGO
    others = [_condition("Initialized", is_true=initialized), _condition("ContainersReady", is_true=failure is None)]
    scheduled = [each for each in pod.get("status", {}).get("conditions") or [] if each["type"] == "PodScheduled"]
    running = {"running": {"startedAt": now()}}
    waiting = {"waiting": {"reason": "PodInitializing"}}
    init, main = (
        {each["name"]: _container(each, state if initialized else waiting, ready=initialized) for each in specs}
        for specs, state in (
            (pod["spec"].get("initContainers", ()), _exited(0)),
            (pod["spec"].get("containers", ()), running),
        )
    )
    if failure and failure.container:
        message = termination.message(containers=len(init) + len(main) or 1, log=failure.message)
        crashing = {"state": {"waiting": {"reason": "CrashLoopBackOff"}}, "lastState": _exited(1, message)}
        statuses = init if failure.init else main
        failing = statuses.get(failure.container) or _container({"name": failure.container}, running)
        statuses[failure.container] = failing | {"ready": False}
        statuses[failure.container] |= crashing | {"restartCount": 4} if failure.message else {"state": running}
    return {
        "phase": "Running" if initialized else "Pending",
        "conditions": [ready, *others, *scheduled],
        "initContainerStatuses": list(init.values()) or None,
        "containerStatuses": list(main.values()) or None,
    }


def _summary(status: Object) -> object:
    """Return what distinguishes two statuses of a pod that is not ready, which excludes their times."""
    ready: Object = next((each for each in status.get("conditions") or [] if each["type"] == "Ready"), {})
    containers = {
        each["name"]: (list(each.get("state", {})), each.get("lastState", {}).get("terminated", {}).get("message"))
        for each in (*(status.get("initContainerStatuses") or ()), *(status.get("containerStatuses") or ()))
        if not each.get("ready")
    }
    return status.get("phase"), ready.get("status"), ready.get("message") or "", containers


def _condition(kind: str, *, is_true: bool) -> Object:
    return {"type": kind, "status": str(is_true), "lastTransitionTime": now()}


def _container(spec: Object, state: Object, *, ready: bool = False) -> Object:
    image = {"image": spec.get("image", ""), "imageID": ""}
    return {"name": spec["name"], **image, "ready": ready, "restartCount": 0, "state": state}


def _exited(code: int, message: str = "") -> Object:
    result = {"exitCode": code, "reason": "Error" if code else "Completed", "startedAt": now(), "finishedAt": now()}
    return {"terminated": result | ({"message": message} if message else {})}
