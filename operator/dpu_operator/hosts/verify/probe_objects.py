"""Chooses the nodes for a verification, and renders its namespace, Services and pods."""

import enum
import json
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, field

from dpu_operator.hosts.plan.host_state import hosts_using_dpus
from dpu_operator.hosts.plan.names import ATTACHMENT_REF, PODS, PREFIX
from dpu_operator.hosts.plan.virtual_functions import NETWORK
from dpu_operator.hosts.verify.probe import PORT
from dpu_operator.model.clusters import TenantCluster, TenantKey
from dpu_operator.model.fields import creation_time, full_name, is_cordoned, is_ready, list_at, name_of, text_at
from dpu_operator.model.kinds import Obj
from dpu_operator.model.objects import FIELD_MANAGER, HOST_LABEL
from dpu_operator.plan.nodes.host_label import PROGRESS, HostProgress, ordinary_workers
from dpu_operator.plan.ovnkube.image_search import ovnkube_image
from dpu_operator.plan.pods.symptoms import CHASSIS_ID
from dpu_shared.errors import UserError

LABEL = "dpu.openshift.io/verify"
"""On the temporary namespace. On a pod, its value is the pod's name, by which a Service selects it."""
NAMESPACE_PREFIX = "dpu-verify-"
NAME = "dpu-verify"
"""Of the ServiceAccount and the NetworkPolicy."""
CONTAINER = "probe"
LIFETIME = 3600
"""Seconds after which the kubelet stops a pod, and a later run deletes the namespace, if the command was killed."""
START_SECONDS = 120
"""The default for how long a pod may take to start."""
RETRY_SECONDS = 10
"""How long the probe repeats a check that fails."""
HOST_SERVER = "host-server"
WORKER_SERVER = "worker-server"
PEER_SERVER = "other-host-server"
HOST_CLIENT = "host-client"
WORKER_CLIENT = "worker-client"
_EXISTING_SERVICES = 3
_NOBODY = 65534
_COMMON_LABELS = {"app": NAME, "app.kubernetes.io/name": NAME, "app.kubernetes.io/managed-by": FIELD_MANAGER}
_NO_MESH_LABELS = {
    "sidecar.istio.io/inject": "false",
    "istio.io/dataplane-mode": "none",
    "kuma.io/sidecar-injection": "disabled",
}
_NO_MESH_ANNOTATIONS = {"linkerd.io/inject": "disabled", "consul.hashicorp.com/connect-inject": "false"}
"""A service mesh's proxy would accept the connections that are meant to test the network."""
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
class Participants:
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
    labels: Mapping[str, str] = field(default_factory=dict)
    """The administrator's labels for every object."""
    taints: Mapping[str, list[str]] = field(default_factory=dict)
    """The keys of each host's NoExecute taints. Other taints only matter to the scheduler."""
    account: str = NAME


def choose(tenant: TenantCluster, host: str) -> Participants:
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
    return Participants(
        host=host,
        host_address=_address(nodes[host]),
        chassis_id=text_at(nodes[host], "metadata", "annotations", CHASSIS_ID),
        worker=worker,
        worker_address=_address(nodes[worker]),
        other_host=_first_in_service(nodes, served - {host}),
        served=served,
        image=image,
        taints={name: _evicting_taints(nodes[name]) for name in served | {host}},
    )


def _evicting_taints(node: Obj) -> list[str]:
    return [each["key"] for each in list_at(node, "spec", "taints") if each.get("effect") == "NoExecute"]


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
        moving = text_at(node, "metadata", "annotations", PROGRESS) in (
            HostProgress.HANDING_OVER,
            HostProgress.TAKING_BACK,
        )
        return is_ready(node) and not moving and not is_cordoned(node)

    return min((name for name in names if is_in_service(nodes[name])), default="")


def _metadata(layout: Participants, name: str, labels: Mapping[str, str] | None = None) -> Obj:
    return {"name": name, "labels": {**_COMMON_LABELS, **(labels or {}), **layout.labels, LABEL: name}}


def namespace(labels: Mapping[str, str], name: str) -> Obj:
    """Return the temporary namespace, with the administrator's `labels`."""
    restricted = {"pod-security.kubernetes.io/enforce": "restricted"}
    metadata: Obj = {"name": name, "labels": {**_COMMON_LABELS, **restricted, **labels, LABEL: ""}}
    # An empty selector overrides the cluster's default node selector, which might exclude the host.
    metadata["annotations"] = {"openshift.io/node-selector": "", "scheduler.alpha.kubernetes.io/node-selector": ""}
    return {"apiVersion": "v1", "kind": "Namespace", "metadata": metadata}


def service_account(layout: Participants) -> Obj:
    """Return the pods' account. The default one may be created late, and some policies forbid its use."""
    metadata = _metadata(layout, NAME)
    return {"apiVersion": "v1", "kind": "ServiceAccount", "metadata": metadata, "automountServiceAccountToken": False}


def network_policy(layout: Participants) -> Obj:
    """Return a policy that allows the probe's traffic, in case the tenant denies traffic in new namespaces.

    It names no peers: a NodePort translates the source address, and existing NodePorts lead to any pod and port.
    """
    spec = {
        "podSelector": {"matchExpressions": [{"key": LABEL, "operator": "Exists"}]},
        "policyTypes": ["Ingress", "Egress"],
        "ingress": [{"ports": [{"protocol": protocol, "port": PORT} for protocol in ("TCP", "UDP")]}],
        "egress": [{}],
    }
    metadata = _metadata(layout, NAME)
    return {"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "metadata": metadata, "spec": spec}


def service(layout: Participants, pod: str, kind: str) -> Obj:
    """Return a Service of this type, with the name of the pod behind it. It does not wait for readiness probes."""
    spec = {"type": kind, "selector": {LABEL: pod}, "ports": [{"port": PORT}], "publishNotReadyAddresses": True}
    return {"apiVersion": "v1", "kind": "Service", "metadata": _metadata(layout, pod), "spec": spec}


def servers(layout: Participants, probe: str, *, cluster_ip: str) -> list[Obj]:
    """Return the server pods. `probe` is the probe's source, and `cluster_ip` that of the worker's Service."""
    wanted = [(HOST_SERVER, layout.host, cluster_ip), (WORKER_SERVER, layout.worker, "")]
    wanted += [(PEER_SERVER, layout.other_host, "")] if layout.other_host else []
    return [_pod(layout, name, node, [probe, "serve", name, peer]) for name, node, peer in wanted]


def clients(
    layout: Participants,
    probe: str,
    *,
    space: str,
    addresses: Mapping[str, str],
    cluster_ip: str,
    node_port: int | None,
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
    from_worker = {Check.NODE_PORT: check("tcp", layout.host_address, HOST_SERVER, node_port)} if node_port else {}
    addresses_of_nodes = {"address": layout.host_address, "reference": layout.worker_address}
    from_worker[Check.EXISTING] = {"kind": "ports", "ports": dict(existing), **addresses_of_nodes}
    return [
        _pod(layout, name, node, [probe, "check", json.dumps(checks), str(RETRY_SECONDS), _RESULT_FILE])
        for name, node, checks in ((HOST_CLIENT, layout.host, from_host), (WORKER_CLIENT, layout.worker, from_worker))
    ]


def _pod(layout: Participants, name: str, node: str, arguments: list[str]) -> Obj:
    """Return a pod that bypasses the scheduler, so that it also runs on a cordoned host."""
    on_host = node in layout.served
    resources = {"cpu": "100m", "memory": "64Mi", "ephemeral-storage": "16Mi"}
    resources |= {PREFIX + PODS: "1"} if on_host else {}
    user = {"runAsNonRoot": True, "runAsUser": _NOBODY, "runAsGroup": _NOBODY}
    restrictions = {"privileged": False, "allowPrivilegeEscalation": False, "readOnlyRootFilesystem": True}
    always_passes = {"exec": {"command": ["true"]}, "timeoutSeconds": 10}
    tolerations = [{"key": key, "operator": "Exists", "effect": "NoExecute"} for key in layout.taints.get(node, ())]
    container = {
        "name": CONTAINER,
        "image": layout.image,
        "command": ["python3", "-c", *arguments],
        "resources": {"requests": resources, "limits": resources},
        # Only for admission policies that require both probes, and that they differ.
        "readinessProbe": always_passes | {"periodSeconds": 30},
        "livenessProbe": always_passes | {"periodSeconds": 60},
        "terminationMessagePolicy": "FallbackToLogsOnError",
        "securityContext": {**user, **restrictions, "capabilities": {"drop": ["ALL"]}},
        "workingDir": "/",
    }
    spec = {
        "nodeName": node,
        "containers": [container],
        "restartPolicy": "Never",
        "activeDeadlineSeconds": LIFETIME,
        "terminationGracePeriodSeconds": 1,
        "automountServiceAccountToken": False,
        "serviceAccountName": layout.account,
        "tolerations": [{"key": HOST_LABEL, "operator": "Exists"}, *tolerations],
        "securityContext": {
            **user,
            "fsGroup": _NOBODY,
            "supplementalGroups": [_NOBODY],
            "seccompProfile": {"type": "RuntimeDefault"},
        },
    }
    annotations = {NETWORK: f"{ATTACHMENT_REF.namespace}/{ATTACHMENT_REF.name}"} if on_host else {}
    metadata = _metadata(layout, name, _NO_MESH_LABELS) | {"annotations": _NO_MESH_ANNOTATIONS | annotations}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}
