"""A stand-in for ovnkube in its three modes, and for its identity webhook.

The paths are those of ovn-kubernetes' go-controller/pkg. Each function returns why that ovnkube exits, or None after it
has written its annotations.
"""

import json

from tools.lab.cluster.client import Client, Object, annotations_of, name_of
from tools.lab.hosts.workers import (
    CHASSIS_ID,
    DPU_HOST_ADDR,
    ENCAP_IPS,
    GATEWAY,
    MGMT_PORT,
    PORT,
    address_of,
    own_annotations,
    system_id,
)
from tools.lab.kubelets import faults
from tools.lab.kubelets.kubelet import Failure

_CONTAINER = "ovnkube-controller"


def start_full(api: Client, node: Object, *, has_switch: bool) -> Failure | None:
    """Start ovnkube on a node with its own network. It writes the system-id of its Open vSwitch (node/gateway.go)."""
    if not has_switch:
        return Failure("unix:/var/run/openvswitch/db.sock: database connection failed", _CONTAINER)
    annotations = own_annotations(node)
    if GATEWAY in node["metadata"]["annotations"]:
        del annotations[GATEWAY]  # a test may have put the host's address on another port
    return _annotate(api, node, annotations)


def start_on_host(api: Client, node: Object, *, has_switch: bool, has_function: bool) -> Failure | None:
    """Start ovnkube in dpu-host mode. A bridge on the host would hold the port's address (node/gateway_init.go)."""
    if not has_function:
        return Failure("the node has no virtual function for the management port")
    if has_switch:
        return Failure(f"failed to find IPv4 address on interface {PORT}", _CONTAINER)
    address = json.dumps({"ipv4": f"{address_of(node)}/24"}, separators=(",", ":"))
    return _annotate(api, node, {MGMT_PORT: '{"PfId":0,"FuncId":0}', DPU_HOST_ADDR: address})


def start_on_dpu(api: Client, node: Object, dpu: Object, variables: dict[str, str]) -> Failure | None:
    """Start ovnkube in DPU mode, as the start script does with the DPU's variables.

    It exits until the host has written its two annotations (node/default_node_network_controller.go).
    """
    if crash := annotations_of(dpu).get(faults.OVNKUBE_CRASHES):
        return Failure(crash, _CONTAINER)
    for name in (MGMT_PORT, DPU_HOST_ADDR):
        if name not in node["metadata"]["annotations"]:
            return Failure(f'{name} annotation not found for node "{name_of(node)}"', _CONTAINER)
    chassis_id = variables.get("CHASSIS_ID") or system_id(name_of(dpu))
    return _annotate(api, node, {CHASSIS_ID: chassis_id, ENCAP_IPS: json.dumps([address_of(dpu)])})


def _annotate(api: Client, node: Object, annotations: dict[str, str]) -> Failure | None:
    """Write annotations as the webhook allows it (`commonNodeAnnotationChecks` in ovnwebhook/nodeadmission.go)."""
    existing = node["metadata"]["annotations"]
    if CHASSIS_ID in annotations and existing.get(CHASSIS_ID, annotations[CHASSIS_ID]) != annotations[CHASSIS_ID]:
        return Failure(
            'admission webhook "node.network-node-identity.openshift.io" denied the request: '
            f"{CHASSIS_ID} cannot be changed once set",
            _CONTAINER,
        )
    if not annotations.items() <= existing.items():
        # With the version, a write that was decided on an outdated Node is rejected and decided again.
        metadata = {"annotations": annotations, "resourceVersion": node["metadata"]["resourceVersion"]}
        node.update(api.patch("v1/Node", name_of(node), {"metadata": metadata}))
    return None
