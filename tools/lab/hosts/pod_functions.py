"""How a pod on a host gets a virtual function, and how a finished pod keeps it from getting one.

The paths are those of ovn-kubernetes' go-controller/pkg. This is ovnkube alone, without the repairs in the DPU's pod.
"""

import itertools
import json
from collections.abc import Iterable, Sequence

from tools.lab.cluster.client import Client, Object, annotations_of, name_of, namespace_of
from tools.lab.kubelets import kubelet

DETAILS = "k8s.ovn.org/dpu.connection-details"
STATUS = "k8s.ovn.org/dpu.connection-status"
ADDRESSES = "k8s.ovn.org/pod-networks"
CONNECTED = '{"default":{"Status":"Ready"}}'


def build_request(function: int, sandbox: str) -> dict[str, str]:
    """Return the annotations of a pod that has its address, and waits for its DPU (`cmdAdd` in cni/cni.go)."""
    details = {"pfId": "0", "vfId": str(function), "sandboxId": sandbox}
    addresses = {"ip_addresses": [f"10.128.0.{function + 2}/23"]}
    return {DETAILS: json.dumps({"default": details}), ADDRESSES: json.dumps({"default": addresses})}


def connect(api: Client, pod: Object, on_host: Sequence[Object], dpu_pod: Object) -> kubelet.Failure | None:
    """Give a pod a function, and return why its DPU does not connect it. The pod is updated in place."""
    if STATUS in annotations_of(pod):
        return None
    if DETAILS not in annotations_of(pod):
        in_use = _functions(each for each in on_host if not kubelet.has_ended(each))
        free = next(number for number in itertools.count(1) if number not in in_use)
        _annotate(api, pod, build_request(free, name_of(pod)))
    finished = [each for each in on_host if kubelet.has_ended(each) and DETAILS in annotations_of(each)]
    # A port stays while its pod exists (`checkForStaleOVSPodInterfaces` in
    # controllermanager/node_controller_manager.go), and no other pod gets it (`ConfigureOVS` in cni/helper_linux.go).
    is_taken = _functions([pod]) <= _functions(finished)
    # At its start, ovnkube waits for each finished pod's binding, and handles no other pod meanwhile (`watchPodsDPU` in
    # node/base_node_network_controller_dpu.go).
    hangs = any(each["status"]["startTime"] <= dpu_pod["metadata"]["creationTimestamp"] for each in finished)
    if is_taken or hangs:
        return kubelet.Failure("timed out waiting for annotations")
    _annotate(api, pod, {STATUS: CONNECTED})
    return None


def disconnect_completed(api: Client, on_host: Iterable[Object]) -> None:
    """Free the functions of pods that have ended normally (`cmdDel`, and `delDPUPodForNAD` on the DPU)."""
    for pod in on_host:
        if DETAILS in annotations_of(pod) and pod["status"].get("phase") == "Succeeded":
            _annotate(api, pod, {DETAILS: None, STATUS: "{}"})


def crash_host(api: Client, host: str) -> None:
    """Reject the pods that have a function. They keep their annotations, which only `cmdDel` in cni/cni.go removes."""
    for pod in api.list("v1/Pod", fields=f"spec.nodeName={host}"):
        if DETAILS in annotations_of(pod):
            kubelet.reject_pod(api, pod)


def _functions(pods: Iterable[Object]) -> set[int]:
    details = filter(None, (annotations_of(pod).get(DETAILS) for pod in pods))
    return {int(json.loads(each)["default"]["vfId"]) for each in details}


def _annotate(api: Client, pod: Object, annotations: Object) -> None:
    pod.update(api.patch("v1/Pod", name_of(pod), {"metadata": {"annotations": annotations}}, namespace_of(pod)))
