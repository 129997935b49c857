"""Chooses the nodes for a verification, and renders its namespace, Services and pods."""

import enum
import json
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass

from dpu_operator.commands.hosts.plan.names import ATTACHMENT_REF, PODS, PREFIX
from dpu_operator.commands.hosts.plan.state import hosts_using_dpus
from dpu_operator.commands.hosts.plan.virtual_functions import NETWORK
from dpu_operator.commands.hosts.verify.probe import PORT
from dpu_operator.kinds import Obj
from dpu_operator.model.clusters import TenantCluster, TenantKey
from dpu_operator.model.fields import creation_time, dig, full_name, is_ready, list_at, name_of, text_at
from dpu_operator.model.objects import HOST_LABEL
from dpu_operator.plan.nodes.host_label import PROGRESS, Progress, ordinary_workers
from dpu_operator.plan.ovnkube.image_search import ovnkube_image
from dpu_operator.plan.pods.symptoms import CHASSIS_ID
from dpu_shared.errors import UserError

LABEL = "dpu.openshift.io/verify"
"""On the temporary namespace. On a pod, its value is the pod's name, by which a Service selects it."""
NAMESPACE_PREFIX = "dpu-verify-"
LIFETIME = 3600
"""Seconds after which the kubelet stops a pod, and a later run deletes the namespace, if the command was killed."""
START_SECONDS = 120
"""The default for how long a pod may take to start."""
RETRY_SECONDS = 10
"""How long the probe repeats a check that fails."""
HOST_SERVER, WORKER_SERVER, PEER_SERVER = "host-server", "worker-server", "other-host-server"
HOST_CLIENT, WORKER_CLIENT = "host-client", "worker-client"
_EXISTING_SERVICES = 3
_RESULT_FILE = "/dev/termination-log"
"""The kubelet copies this file into the pod's status, so the results need no access to the pod's log."""


class Check(enum.StrEnum):
    """The checks, in the order in which they are shown."""

    PODS = "pods"
    WORKER = "worker"
    OTHER_HOST = "other host"
    CLUSTER_IP = "ClusterIP"
    DNS = "DNS"
    NODE_PORT = "NodePort"
    EXISTING = "existing"
    MTU = "MTU"
    OFFLOAD = "offload"


@dataclass(frozen=True, slots=True)
class Layout:
    """The tenant nodes that take part, and what the pods and the messages need to know about them."""

    host: str
    host_address: str
    chassis_id: str
    worker: str
    worker_address: str
    other_host: str
    """Empty if no other host is served by its DPU."""
    served: frozenset[str]
    """The nodes whose pods need a virtual function."""
    image: str


def choose(tenant: TenantCluster, host: str) -> Layout:
    """Choose the peers of a host: the first ordinary worker and the first other host that are in service.

    Raises:
        UserError: the host does not exist, or the tenant has no ordinary worker or no ovnkube image.

    """
    nodes = {name_of(node): node for node in tenant.nodes}
    if host not in nodes:
        raise UserError(f"The tenant has no node {host}.", "Use a name from `kubectl get nodes` in the tenant.")
    served = frozenset(hosts_using_dpus(tenant))
    worker = _first_in_service(nodes, ordinary_workers(tenant, {host}))
    if not worker:
        raise UserError(
            "The tenant has no Ready, schedulable worker without a DPU to send traffic to.",
            "Add or repair one. The tenant's own pods, such as DNS, need it too.",
        )
    image = ovnkube_image(tenant.object(TenantKey.NODE_DAEMON_SET))
    if not image:
        raise UserError(
            "The tenant's DaemonSet ovnkube-node, whose image the pods use, can't be read.",
            "Use the kubeconfig of the tenant's administrator, and check spec.tenantNamespace.",
        )
    return Layout(
        host=host,
        host_address=_address(nodes[host]),
        chassis_id=text_at(nodes[host], "metadata", "annotations", CHASSIS_ID),
        worker=worker,
        worker_address=_address(nodes[worker]),
        other_host=_first_in_service(nodes, served - {host}),
        served=served,
        image=image,
    )


def _address(node: Obj) -> str:
    addresses = (each for each in list_at(node, "status", "addresses") if each.get("type") == "InternalIP")
    return text_at(next(addresses, None), "address")


def existing_node_ports(services: Iterable[Obj]) -> dict[str, int]:
    """Return a TCP NodePort of each of the oldest Services that every node must serve, by `namespace/name`.

    A new Service is not enough: ovnkube can lose the NodePorts of existing Services, and still set up new ones.
    """
    found = {}
    for each in sorted(services, key=creation_time):
        ports = [port for port in list_at(each, "spec", "ports") if port.get("nodePort") and port["protocol"] == "TCP"]
        is_ours = text_at(each, "metadata", "namespace").startswith(NAMESPACE_PREFIX)
        if ports and not is_ours and text_at(each, "spec", "externalTrafficPolicy") != "Local":
            found[full_name(each)] = ports[0]["nodePort"]
    return dict(list(found.items())[:_EXISTING_SERVICES])


def _first_in_service(nodes: Mapping[str, Obj], names: Collection[str]) -> str:
    def is_in_service(node: Obj) -> bool:
        moving = text_at(node, "metadata", "annotations", PROGRESS) in (Progress.HANDING_OVER, Progress.TAKING_BACK)
        return is_ready(node) and not moving and not dig(node, "spec", "unschedulable")

    return min((name for name in names if is_in_service(nodes[name])), default="")


def namespace(name: str) -> Obj:
    labels = {LABEL: "", "pod-security.kubernetes.io/enforce": "restricted"}
    # An empty selector overrides OpenShift's default node selector for projects, which might exclude the host.
    metadata = {"name": name, "labels": labels, "annotations": {"openshift.io/node-selector": ""}}
    return {"apiVersion": "v1", "kind": "Namespace", "metadata": metadata}


def service(pod: str, kind: str) -> Obj:
    """Return a Service of this type, with the name of the pod behind it."""
    spec = {"type": kind, "selector": {LABEL: pod}, "ports": [{"port": PORT}]}
    return {"apiVersion": "v1", "kind": "Service", "metadata": {"name": pod}, "spec": spec}


def servers(layout: Layout, probe: str, *, cluster_ip: str) -> list[Obj]:
    """Return the server pods. `probe` is the probe's source, and `cluster_ip` that of the worker's Service."""
    wanted = [(HOST_SERVER, layout.host, cluster_ip), (WORKER_SERVER, layout.worker, "")]
    wanted += [(PEER_SERVER, layout.other_host, "")] if layout.other_host else []
    return [_pod(layout, name, node, [probe, "serve", name, peer]) for name, node, peer in wanted]


def clients(
    layout: Layout,
    probe: str,
    *,
    space: str,
    addresses: Mapping[str, str],
    cluster_ip: str,
    node_port: int,
    existing: Mapping[str, int],
) -> list[Obj]:
    """Return the client pods. `addresses` are those of the running servers, by name. `existing` has older NodePorts."""

    def check(kind: str, address: str, expect: str = "", port: int = PORT) -> Obj:
        return {"kind": kind, "address": address, "port": port, "expect": expect}

    from_host = {
        Check.WORKER: check("tcp", addresses[WORKER_SERVER], WORKER_SERVER),
        Check.CLUSTER_IP: check("tcp", cluster_ip, WORKER_SERVER),
        Check.DNS: check("dns", f"{WORKER_SERVER}.{space}.svc", cluster_ip),
        Check.MTU: check("mtu", addresses[WORKER_SERVER]),
    }
    if PEER_SERVER in addresses:
        from_host[Check.OTHER_HOST] = check("tcp", addresses[PEER_SERVER], PEER_SERVER)
    # A pod on another node reaches the host's address through the physical network, like a client outside the cluster.
    from_worker = {Check.NODE_PORT: check("tcp", layout.host_address, HOST_SERVER, node_port)}
    addresses_of_nodes = {"address": layout.host_address, "reference": layout.worker_address}
    from_worker[Check.EXISTING] = {"kind": "ports", "ports": dict(existing), **addresses_of_nodes}
    return [
        _pod(layout, name, node, [probe, "check", json.dumps(checks), str(RETRY_SECONDS), _RESULT_FILE])
        for name, node, checks in ((HOST_CLIENT, layout.host, from_host), (WORKER_CLIENT, layout.worker, from_worker))
    ]


def _pod(layout: Layout, name: str, node: str, arguments: list[str]) -> Obj:
    """Return a pod that bypasses the scheduler, so that it also runs on a cordoned host."""
    on_host = node in layout.served
    resources = {"cpu": "100m", "memory": "64Mi"} | ({PREFIX + PODS: "1"} if on_host else {})
    container = {
        "name": "probe",
        "image": layout.image,
        "command": ["python3", "-c", *arguments],
        "resources": {"requests": resources, "limits": resources | {"cpu": "1"}},
        "terminationMessagePolicy": "FallbackToLogsOnError",
        "securityContext": {"allowPrivilegeEscalation": False, "capabilities": {"drop": ["ALL"]}},
        "workingDir": "/",
    }
    spec = {
        "nodeName": node,
        "containers": [container],
        "restartPolicy": "Never",
        "activeDeadlineSeconds": LIFETIME,
        "terminationGracePeriodSeconds": 1,
        "automountServiceAccountToken": False,
        "tolerations": [{"key": HOST_LABEL, "operator": "Exists"}],
        "securityContext": {"runAsNonRoot": True, "runAsUser": 65534, "seccompProfile": {"type": "RuntimeDefault"}},
    }
    annotations = {NETWORK: f"{ATTACHMENT_REF.namespace}/{ATTACHMENT_REF.name}"} if on_host else {}
    metadata = {"name": name, "labels": {LABEL: name}, "annotations": annotations}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}
