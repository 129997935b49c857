"""Stand-ins for the pods that every OpenShift cluster has: DNS, the routers, and monitoring's pairs.

They have only what decides where they run and when they may be evicted. The real scheduler and the real eviction API
do the rest.
"""

from collections.abc import Iterator

from tools.lab.cluster.client import Client, Object, is_ready, name_of, namespace_of
from tools.lab.kubelets import simulated_nodes

IMAGE = "dpu-lab.invalid/system-pod"
INFRASTRUCTURE = "config.openshift.io/v1/Infrastructure"
_LABEL = "dpu-lab.invalid/system-pod"
_DPU_LABEL = "network.operator.openshift.io/dpu"
_DNS = "openshift-dns"
_INGRESS = "openshift-ingress"
_MONITORING = "openshift-monitoring"
_REPLICAS = 2
"""Of a highly available cluster (cluster-ingress-operator, pkg/operator/controller/ingress/replicas.go)."""


def install(admin: Client) -> None:
    """Create the workloads and their budgets. The cluster needs a scheduler and the controllers for Deployments."""
    for namespace in (_DNS, _INGRESS, _MONITORING):
        admin.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": namespace}})
        account = {"name": "default", "namespace": namespace}
        admin.apply({"apiVersion": "v1", "kind": "ServiceAccount", "metadata": account})
    for item in (*_dns(), *_routers(), *_monitoring()):
        admin.apply(item)


def set_topology(admin: Client, topology: str) -> None:
    """Record whether the cluster's own pods are `HighlyAvailable` or `SingleReplica`, as the installer does."""
    version, _, kind = INFRASTRUCTURE.rpartition("/")
    if admin.find(INFRASTRUCTURE, "cluster") is None:
        admin.create({"apiVersion": version, "kind": kind, "metadata": {"name": "cluster"}, "spec": {}})
    admin.patch(INFRASTRUCTURE, "cluster", {"status": {"infrastructureTopology": topology}}, None, "status")


def set_control_plane_schedulable(admin: Client, *, schedulable: bool) -> None:
    """Set or remove the control plane's taint (machine-config-operator, pkg/controller/node/node_controller.go)."""
    role = "node-role.kubernetes.io/master"
    taints = None if schedulable else [{"key": role, "effect": "NoSchedule"}]
    for node in admin.list("v1/Node", labels=role):
        admin.patch("v1/Node", name_of(node), {"spec": {"taints": taints}})


def add_infra_workers(admin: Client) -> None:
    """Add `worker-0` and `worker-1`. They have no memory for the operator's pod, which needs a node that runs it."""
    for index in range(_REPLICAS):
        node = simulated_nodes.node(f"worker-{index}", f"198.51.100.{21 + index}", {})
        node["status"]["allocatable"]["memory"] = "1Mi"
        admin.create(node)


def start_dns_pods(admin: Client) -> None:
    """Put a DNS pod on each node, in a cluster that runs no DaemonSet controller."""
    daemon_set = admin.get("apps/v1/DaemonSet", "dns-default", _DNS)
    template = daemon_set["spec"]["template"]
    owner = {"apiVersion": "apps/v1", "kind": "DaemonSet", "name": "dns-default", "controller": True}
    owner["uid"] = daemon_set["metadata"]["uid"]
    for node in map(name_of, admin.list("v1/Node")):
        metadata = template["metadata"] | {"name": f"dns-default-{node}", "namespace": _DNS, "ownerReferences": [owner]}
        spec = template["spec"] | {"nodeName": node}
        admin.create({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec})


def are_scheduled(admin: Client) -> bool:
    """Return whether both pods of each pair have a node."""
    scheduled = admin.list("v1/Pod", labels=f"{_LABEL},{_LABEL}!=dns-default", fields="spec.nodeName!=")
    return len(scheduled) == _REPLICAS * len(admin.list("apps/v1/Deployment", labels=_LABEL))


def problems(admin: Client) -> list[str]:
    """Return the pods that would make their cluster operator degraded, or stop an upgrade.

    One DNS pod is enough for that (`computeCurrentVersions` in cluster-dns-operator,
    pkg/operator/controller/status/controller.go). A router starts on a DPU, but reaches no pod from there.
    """
    dpus = set(map(name_of, admin.list("v1/Node", labels=_DPU_LABEL)))
    found = []
    for pod in admin.list("v1/Pod", labels=_LABEL):
        node = pod["spec"].get("nodeName")
        if node in dpus or not is_ready(pod):
            found.append(f"{namespace_of(pod)}/{name_of(pod)} does not work on {node or 'any node'}")
    return found


def _dns() -> Iterator[Object]:
    # `tolerationsForDNS` in cluster-dns-operator, pkg/operator/controller/controller_dns_daemonset.go.
    tolerations = [{"key": "node-role.kubernetes.io/master", "operator": "Exists"}]
    yield _workload("DaemonSet", _DNS, "dns-default", {"tolerations": tolerations})


def _routers() -> Iterator[Object]:
    # cluster-ingress-operator, pkg/operator/controller/ingress: deployment.go and poddisruptionbudget.go. On bare
    # metal, routers use the node's network, so their ports keep them apart.
    pod = {
        "hostNetwork": True,
        "nodeSelector": {"node-role.kubernetes.io/worker": ""},
        "containers": [{"name": "main", "image": IMAGE, "ports": [{"containerPort": 443, "hostPort": 443}]}],
    }
    yield _workload("Deployment", _INGRESS, "router-default", pod, replicas=_REPLICAS)
    yield _budget(_INGRESS, "router-default", maxUnavailable=1)


def _monitoring() -> Iterator[Object]:
    # cluster-monitoring-operator, assets/prometheus-k8s and assets/alertmanager: prometheus.yaml, alertmanager.yaml
    # and pod-disruption-budget.yaml. Both become StatefulSets, for which the lab's tenant has no controller.
    for name, limit in (("prometheus-k8s", "minAvailable"), ("alertmanager-main", "maxUnavailable")):
        apart = {"labelSelector": _selector(name), "topologyKey": "kubernetes.io/hostname"}
        affinity = {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [apart]}}
        yield _workload("Deployment", _MONITORING, name, {"affinity": affinity}, replicas=_REPLICAS)
        yield _budget(_MONITORING, name, unhealthyPodEvictionPolicy="AlwaysAllow", **{limit: 1})


def _workload(kind: str, namespace: str, name: str, pod: Object, **spec: object) -> Object:
    labels = {_LABEL: name}
    template = {"metadata": {"labels": labels}, "spec": {"containers": [{"name": "main", "image": IMAGE}]} | pod}
    return {
        "apiVersion": "apps/v1",
        "kind": kind,
        "metadata": {"name": name, "namespace": namespace, "labels": labels},
        "spec": {"selector": _selector(name), "template": template, **spec},
    }


def _budget(namespace: str, name: str, **spec: object) -> Object:
    return {
        "apiVersion": "policy/v1",
        "kind": "PodDisruptionBudget",
        "metadata": {"name": name, "namespace": namespace},
        "spec": {"selector": _selector(name), **spec},
    }


def _selector(name: str) -> Object:
    return {"matchLabels": {_LABEL: name}}
