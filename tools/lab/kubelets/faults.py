"""Makes simulated pods and nodes fail. Each fault is an annotation, which a test may also set on a single object."""

import json

from tools.lab.cluster.client import ApiError, Client, Object, annotations_of, is_ready, name_of, namespace_of
from tools.programs.waiting import eventually

HOLD = "dpu-lab.invalid/hold"
"""On a pod: it is not ready."""
FAIL = "dpu-lab.invalid/fail"
"""On a pod: its last container crash-loops with this message."""
REAL_READY_TIME = "dpu-lab.invalid/real-ready-time"
"""On a pod: it reports when it became ready, instead of a time long ago."""
NOT_READY = "dpu-lab.invalid/not-ready"
"""On a Node: it is NotReady."""
CABLE_PULLED = "dpu-lab.invalid/cable-pulled"
"""On a DPU's Node: its uplink has no link."""
AGENT_STOPPED = "dpu-lab.invalid/agent-stopped"
"""On a DPU's Node: its agent does not report."""
OVNKUBE_CRASHES = "dpu-lab.invalid/ovnkube-crashes"
"""On a DPU's Node: ovnkube exits with this message, also in a new pod."""
_NEW_PODS = "dpu-lab-new-pods"
"""A ConfigMap with the annotations for new pods, as JSON, under the key `NAMESPACE.OWNER`."""
_SYSTEM = "kube-system"


def set_node_ready(admin: Client, name: str, *, ready: bool) -> None:
    """Make a node Ready or NotReady, and wait for the change."""
    admin.patch("v1/Node", name, {"metadata": {"annotations": {NOT_READY: None if ready else "true"}}})
    eventually(
        lambda: is_ready(admin.get("v1/Node", name)) == ready, f"the Ready condition of the node {name} to change"
    )


def hold(admin: Client, namespace: str, owner: str) -> None:
    """Keep the current and future pods of a DaemonSet or ReplicaSet from being ready."""
    _annotate_new_pods(admin, namespace, owner, {HOLD: "true"})
    _annotate_pods(admin, namespace, owner, {HOLD: "true"})


def release(admin: Client, namespace: str, owner: str) -> None:
    """Undo `hold`."""
    _undo(admin, namespace, owner, HOLD)


def fail(admin: Client, namespace: str, owner: str, message: str) -> None:
    """Make the last container of each new pod crash-loop. It writes `message` to its log."""
    _annotate_new_pods(admin, namespace, owner, {FAIL: message})


def recover(admin: Client, namespace: str, owner: str) -> None:
    """Undo `fail`, for both existing and new pods."""
    _undo(admin, namespace, owner, FAIL)


def report_real_ready_time(admin: Client, namespace: str, owner: str) -> None:
    """Make new pods report their real ready time, so that a rollout waits for the DaemonSet's minReadySeconds."""
    _annotate_new_pods(admin, namespace, owner, {REAL_READY_TIME: "true"})


def report_instant_ready_time(admin: Client, namespace: str, owner: str) -> None:
    """Undo `report_real_ready_time`. Pods that are already ready do not change."""
    _undo(admin, namespace, owner, REAL_READY_TIME)


def undo_all(admin: Client) -> None:
    """Undo every `hold`, `fail` and `report_real_ready_time`."""
    for key, annotations in _for_new_pods(admin).items():
        namespace, _, owner = key.partition(".")
        _undo(admin, namespace, owner, *annotations)


def inherit(api: Client, pod: Object) -> Object:
    """Give a pod that is about to start the annotations for its owner's new pods, and return it."""
    keys = [f"{namespace_of(pod)}.{owner['name']}" for owner in pod["metadata"].get("ownerReferences") or []]
    given: Object = {}
    # Read again after a write: a fault that was undone meanwhile has missed the annotation that we were about to set.
    while keys and (wanted := _for_new_pods(api).get(keys[0], {})) != given:
        patch = {"metadata": {"annotations": dict.fromkeys(given) | wanted}}
        pod = api.patch("v1/Pod", name_of(pod), patch, namespace_of(pod))
        given = wanted
    return pod


def _undo(admin: Client, namespace: str, owner: str, *names: str) -> None:
    _annotate_new_pods(admin, namespace, owner, dict.fromkeys(names))
    _annotate_pods(admin, namespace, owner, dict.fromkeys(names))


def _for_new_pods(api: Client) -> dict[str, Object]:
    data = (api.find("v1/ConfigMap", _NEW_PODS, _SYSTEM) or {}).get("data") or {}
    return {key: json.loads(value) for key, value in data.items()}


def _annotate_new_pods(admin: Client, namespace: str, owner: str, change: Object) -> None:
    wanted = _for_new_pods(admin)
    key = f"{namespace}.{owner}"
    wanted[key] = {name: value for name, value in (wanted.get(key, {}) | change).items() if value is not None}
    data = {key: json.dumps(annotations) for key, annotations in wanted.items() if annotations}
    metadata = {"name": _NEW_PODS, "namespace": _SYSTEM}
    admin.apply({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data})


def _annotate_pods(admin: Client, namespace: str, owner: str, change: Object) -> None:
    """Set or remove annotations on an owner's existing pods, ignoring pods that are deleted meanwhile."""
    for pod in admin.list("v1/Pod", namespace):
        owned = any(each["name"] == owner for each in pod["metadata"].get("ownerReferences") or [])
        if owned and any(annotations_of(pod).get(name) != value for name, value in change.items()):
            try:
                admin.patch("v1/Pod", name_of(pod), {"metadata": {"annotations": change}}, namespace)
            except ApiError as error:
                if error.status != 404:
                    raise
