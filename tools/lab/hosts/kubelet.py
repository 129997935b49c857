"""Writes what a kubelet and the DaemonSet controller would: the pods of a node, and the status of both."""

import datetime as dt
from dataclasses import dataclass

from tools.lab import termination
from tools.lab.cluster import kwok
from tools.lab.cluster.client import Client, Object, name_of, namespace_of

_LONG_AGO = "2000-01-01T00:00:00Z"
"""As in kwok's stages, so that no rollout waits for a DaemonSet's minReadySeconds."""


@dataclass(frozen=True)
class Failure:
    """Why a pod is not ready."""

    message: str
    container: str = ""
    """The failing container, or '' if the pod has not started.

    It exits with `message`, or is still running if that is empty.
    """
    init: bool = False


def daemon_set_pod(api: Client, namespace: str, app: str, node: str) -> Object:
    """Return a DaemonSet's pod on a node, and create it if it is missing."""
    name = f"{app}-{node}"
    if pod := api.find("v1/Pod", name, namespace):
        return pod
    uid = api.get("apps/v1/DaemonSet", app, namespace)["metadata"]["uid"]
    owner = {"apiVersion": "apps/v1", "kind": "DaemonSet", "name": app, "uid": uid, "controller": True}
    metadata = {"name": name, "namespace": namespace, "labels": {"app": app}, "ownerReferences": [owner]}
    spec = {
        "nodeName": node, "hostNetwork": True, "tolerations": [{"operator": "Exists"}],
        "containers": [{"name": app, "image": app}],
    }  # fmt: skip
    api.apply({"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": "default", "namespace": namespace}})
    return api.apply({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec})


def report_pod(api: Client, pod: Object, failure: Failure | None) -> None:
    """Write a pod's status if it has changed. The annotation also keeps kwok from making the pod ready."""
    mark = repr(failure) if failure else None
    marked = (pod["metadata"].get("annotations") or {}).get(kwok.HOLD) == mark
    # A patch that kwok had prepared before the annotation may arrive after ours, and complete the init containers.
    overwritten = failure is not None and failure.init and pod.get("status", {}).get("phase") != "Pending"
    if marked and kwok.is_ready(pod) == (failure is None) and not overwritten:
        return
    api.patch("v1/Pod", name_of(pod), {"metadata": {"annotations": {kwok.HOLD: mark}}}, namespace_of(pod))
    ready = {"type": "Ready", "status": "False" if failure else "True"}
    status: Object = {
        "phase": "Running" if failure is None or (failure.container and not failure.init) else "Pending",
        "conditions": [ready if failure else ready | {"lastTransitionTime": _LONG_AGO}],
        "initContainerStatuses": None,
        "containerStatuses": None,
    }
    if failure and failure.container:
        containers = sum(len(pod["spec"].get(kind, ())) for kind in ("initContainers", "containers")) or 1
        message = termination.message(containers=containers, log=failure.message)
        exited = {"terminated": {"exitCode": 1, "reason": "Error", "message": message}}
        state = {"state": {"waiting": {"reason": "CrashLoopBackOff"}}, "lastState": exited}
        container = {"name": failure.container, "image": "", "imageID": "", "ready": False, "restartCount": 1}
        container |= state if failure.message else {"state": {"running": {}}}
        status["initContainerStatuses" if failure.init else "containerStatuses"] = [container]
    elif failure:
        status["conditions"][0]["message"] = failure.message
    api.patch("v1/Pod", name_of(pod), {"status": status}, namespace_of(pod), "status")


def report_node(api: Client, node: Object, *, has_pod_network: bool, devices: dict[str, str]) -> None:
    """Write a Node's Ready condition and its allocatable devices if they have changed."""
    allocatable = node["status"].get("allocatable") or {}
    devices = {name: "0" for name in allocatable if name.startswith("openshift.io/")} | devices
    if kwok.is_ready(node) == has_pod_network and devices.items() <= allocatable.items():
        return
    ready = {"type": "Ready", "status": "True", "reason": "KubeletReady"}
    if not has_pod_network:
        message = "container runtime network not ready: no CNI configuration file"
        ready |= {"status": "False", "reason": "KubeletNotReady", "message": message}
    status: Object = {"capacity": devices, "allocatable": devices}
    if kwok.is_ready(node) != has_pod_network:
        # As in kubernetes pkg/kubelet/nodestatus/setters.go, ReadyCondition.
        status["conditions"] = [ready | {"lastTransitionTime": f"{dt.datetime.now(dt.UTC):%Y-%m-%dT%H:%M:%SZ}"}]
    api.patch("v1/Node", name_of(node), {"status": status}, None, "status")


def finish_terminations(api: Client) -> None:
    """Remove the pods that are terminating."""
    for pod in api.list("v1/Pod"):
        if "deletionTimestamp" in pod["metadata"]:
            api.delete("v1/Pod", name_of(pod), namespace_of(pod), grace=0)
