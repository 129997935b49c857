"""Sets up a tenant whose hosts are ordinary workers with a BlueField-2, as they are before any hand-over."""

import json
import uuid
from collections.abc import Iterable
from pathlib import Path

from tools import yamlfiles
from tools.lab.cluster import mco, openshift
from tools.lab.cluster.client import Client, Object, name_of, namespace_of
from tools.lab.tenant.tenant import NAMESPACE

SRIOV = "openshift-sriov-network-operator"
NETWORK_LABEL = "network.operator.openshift.io/dpu-host"
POOL_LABEL = "node-role.kubernetes.io/dpu-host"
CHASSIS_ID, GATEWAY, ENCAP_IPS, MGMT_PORT, DPU_HOST_ADDR = (
    f"k8s.ovn.org/{name}"
    for name in ("node-chassis-id", "l3-gateway-config", "node-encap-ips", "node-mgmt-port", "primary-dpu-host-addr")
)
PORT = "ens1f0np0"
ATTACHMENT = "k8s.cni.cncf.io/v1/NetworkAttachmentDefinition"

_TYPES = Path(__file__).with_name("types")
_POOLS = tuple(file for file in openshift.INFRA_FILES if "_machineconfigs." in file or "_machineconfigpools-" in file)
_KUBELET_CONFIGS = "payload-manifests/crds/0000_80_machine-config_01_kubeletconfigs.crd.yaml"
_DEFINITION = "apiextensions.k8s.io/v1/CustomResourceDefinition"


def install(admin: Client, hosts: Iterable[str]) -> None:
    """Install the types of Multus and of the SR-IOV and machine-config operators, and turn the hosts into workers."""
    definitions = _definitions()
    definitions.install(admin)
    definitions.wait(admin)
    for namespace in (SRIOV, mco.NAMESPACE):
        admin.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": namespace}})
    # With a real Deployment controller, ovnkube-control-plane needs its account to keep its replicas.
    account = {"name": "ovn-kubernetes-control-plane", "namespace": NAMESPACE}
    for item in (*worker_pool(), {"apiVersion": "v1", "kind": "ServiceAccount", "metadata": account}):
        admin.apply(item)
    for host in hosts:
        node = admin.get("v1/Node", host)
        admin.apply(card_state(node))
        admin.patch("v1/Node", host, as_worker(node))


def remove(admin: Client) -> None:
    """Delete the types, and with them all of their objects. Multus' type stays, because every tenant has it."""
    for item in _definitions().items:
        if item not in multus_types():
            admin.delete(_DEFINITION, name_of(item))
    for item in admin.list(ATTACHMENT):
        admin.delete(ATTACHMENT, name_of(item), namespace_of(item))


def multus_types() -> tuple[Object, ...]:
    """Return the CRD of NetworkAttachmentDefinitions, which the operator watches."""
    return tuple(yamlfiles.everything(_TYPES / "multus.yaml"))


def worker_pool() -> list[Object]:
    """Return the pool `worker` and its MachineConfig."""
    config = yamlfiles.everything(Path(__file__).with_name("worker-config.yaml"))
    return [*config, mco.pool("worker", {"matchLabels": {"node-role.kubernetes.io/worker": ""}}, ["worker"])]


def as_worker(node: Object) -> Object:
    """Return the patch that leaves a Node as its own ovnkube would."""
    annotations = own_annotations(node) | dict.fromkeys((MGMT_PORT, DPU_HOST_ADDR))
    return {"metadata": {"labels": dict.fromkeys((NETWORK_LABEL, POOL_LABEL)), "annotations": annotations}}


def as_joined(node: Object, config: str, labels: Iterable[str] = ()) -> Object:
    """Return a host's Node as it registers after its first boot with this rendered configuration and these labels.

    No ovnkube has run on it, and no controller has labelled it. The machine-config-daemon has written the annotations
    that the machine-config-server put on its disk (`loadNodeAnnotations` in MCO's pkg/daemon/node.go).
    """
    own = {key: value for key, value in node["metadata"]["labels"].items() if "dpu" not in key}
    metadata = {"name": name_of(node), "labels": own | dict.fromkeys(labels, ""), "annotations": mco.done(config)}
    ready = {"type": "Ready", "status": "False", "reason": "KubeletNotReady", "message": "no CNI configuration file"}
    allocatable = {key: value for key, value in node["status"].get("allocatable", {}).items() if "/" not in key}
    status = node["status"] | {"conditions": [ready], "allocatable": allocatable, "capacity": allocatable}
    return {"apiVersion": "v1", "kind": "Node", "metadata": metadata, "spec": {}, "status": status}


def own_annotations(node: Object) -> dict[str, str]:
    """Return what a worker's own ovnkube writes to its Node."""
    address = address_of(node)
    gateway = {
        "mode": "shared",
        "mac-address": mac_of(node),
        "ip-addresses": [f"{address}/24"],
        "next-hops": ["192.0.2.1"],
    }
    return {
        CHASSIS_ID: system_id(name_of(node)),
        GATEWAY: json.dumps({"default": gateway | {"vlan-id": "0"}}),
        ENCAP_IPS: json.dumps([address]),
    }


def card_state(node: Object, **fields: object) -> Object:
    """Return the SriovNetworkNodeState of a host whose address is on the first port of its BlueField-2.

    `fields` replace those of that port.
    """
    port = {
        "name": PORT, "vendor": "15b3", "deviceID": "a2d6", "pciAddress": "0000:03:00.0", "totalvfs": 8,
        "mac": mac_of(node),
        "linkType": "ETH", "linkAdminState": "up", "linkSpeed": "25000 Mb/s",
    }  # fmt: skip
    return {
        "apiVersion": "sriovnetwork.openshift.io/v1",
        "kind": "SriovNetworkNodeState",
        "metadata": {"name": name_of(node), "namespace": SRIOV},
        "status": {"interfaces": [port | fields], "syncStatus": "Succeeded"},
    }


def daemon_set_pod(api: Client, namespace: str, app: str, node: str) -> Object:
    """Return a DaemonSet's pod on a node, and create it if it is missing, as its controller would."""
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


def system_id(machine: str) -> str:
    """Return the ID that a machine's Open vSwitch keeps on its disk."""
    return str(uuid.uuid5(uuid.NAMESPACE_DNS, machine))


def address_of(node: Object) -> str:
    """Return a Node's internal address."""
    return str(next(each["address"] for each in node["status"]["addresses"] if each["type"] == "InternalIP"))


def mac_of(node: Object) -> str:
    """Return the MAC address of a host's port."""
    return f"52:54:00:aa:00:{int(address_of(node).rpartition('.')[2]):02x}"


def _definitions() -> openshift.Definitions:
    own = tuple(yamlfiles.everything(_TYPES))
    return openshift.Definitions((*own, *openshift.Definitions.read((*_POOLS, _KUBELET_CONFIGS)).items))
