"""kwok, which simulates nodes without machines and pods without containers.

The scheduler, the DaemonSet controller and the API server are real; only the kubelet is simulated.
"""

import json
from collections.abc import Sequence
from pathlib import Path

from tools.lab.cluster.client import ApiError, Client, Object, name_of
from tools.lab.cluster.controlplane import ControlPlane
from tools.programs import binaries
from tools.programs.processes import Process, start
from tools.programs.waiting import eventually

HOLD = "dpu-lab.invalid/hold"
FAIL = "dpu-lab.invalid/fail"
REAL_READY_TIME = "dpu-lab.invalid/punctual"
NOT_READY = "dpu-lab.invalid/not-ready"
SIMULATED_AGENT = "simulated"
"""The agent version of a report that kwok renews once a minute, as an agent would."""
_LEASE = "coordination.k8s.io/v1/Lease"
STAGES = Path(__file__).with_name("manifests") / "kwok-stages.yaml"
OWNER_IS = "object.metadata.?ownerReferences.orValue([]).exists(o, o.name == '{}')"


def start_kwok(cluster: ControlPlane, *, all_nodes: bool = False) -> Process:
    """Start kwok for a cluster. It manages the nodes built by `node`, or all nodes if `all_nodes` is set."""
    config = cluster.folder / "kwok.yaml"
    options = {
        "kind": "KwokConfiguration",
        "apiVersion": "config.kwok.x-k8s.io/v1alpha1",
        "options": {
            "cidr": "10.0.0.1/24",
            "enableDebuggingHandlers": True,
            "manageAllNodes": all_nodes,
            "manageNodesWithAnnotationSelector": "" if all_nodes else "kwok.x-k8s.io/node=fake",
            "nodeLeaseDurationSeconds": cluster.node_lease,
            "nodeLeaseParallelism": 4,
            "nodePlayStageParallelism": cluster.kwok_workers,
            "podPlayStageParallelism": cluster.kwok_workers,
        },
    }
    config.write_text("\n---\n".join((*map(json.dumps, (options, *_outputs(cluster.folder))), STAGES.read_text())))
    # Without --node-ip, host-network pods never get an address and loop in their init containers.
    return start(
        "kwok",
        [
            binaries.path("kwok"),
            f"--kubeconfig={cluster.folder / 'kwok.kubeconfig'}",
            "-c",
            str(config),
            "--node-ip=127.0.0.1",
            f"--node-port={cluster.ports.kwok}",
            f"--server-address=127.0.0.1:{cluster.ports.kwok}",
        ],
        cluster.folder,
        detach=cluster.detach,
    )


def stop_kwok(cluster: ControlPlane) -> None:
    """Stop kwok and release its nodes. Another kwok would ignore their pods while the Leases are held."""
    cluster.stop_program("kwok")
    for lease in cluster.admin.list(_LEASE, "kube-node-lease"):
        cluster.admin.delete(_LEASE, name_of(lease), "kube-node-lease")


def pod_log(cluster: ControlPlane) -> Path:
    """Return the file served as every container's log, in the CRI format `<time> stdout F <line>`."""
    return cluster.folder / "pods.log"


def pod_shell(cluster: ControlPlane) -> Path:
    """Return the BASH_ENV file for `kubectl exec` commands, which run on this machine."""
    return cluster.folder / "pods.env"


def _outputs(folder: Path) -> list[Object]:
    """Return kwok's configuration for `kubectl logs` and `kubectl exec`."""
    api, meta = "kwok.x-k8s.io/v1alpha1", {"name": "dpu-lab"}
    shell = [{"name": "BASH_ENV", "value": str(folder / "pods.env")}]
    local = {"workDir": str(folder), "envs": shell}
    return [
        {
            "apiVersion": api,
            "kind": "ClusterLogs",
            "metadata": meta,
            "spec": {"logs": [{"logsFile": str(folder / "pods.log")}]},
        },
        {"apiVersion": api, "kind": "ClusterExec", "metadata": meta, "spec": {"execs": [{"local": local}]}},
    ]


def node(name: str, address: str, labels: dict[str, str], arch: str = "arm64") -> Object:
    """Return a kwok-managed Node as a kubelet would register it."""
    resources = {"cpu": "8", "memory": "15870Mi", "pods": "250"}
    return {
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": {
            "name": name,
            "annotations": {"kwok.x-k8s.io/node": "fake"},
            "labels": {
                "kubernetes.io/arch": arch,
                "kubernetes.io/os": "linux",
                "kubernetes.io/hostname": name,
                "node-role.kubernetes.io/worker": "",
            }
            | labels,
        },
        "status": {
            "addresses": [{"type": "InternalIP", "address": address}, {"type": "Hostname", "address": name}],
            "capacity": resources,
            "allocatable": resources,
            "nodeInfo": {
                "architecture": arch,
                "operatingSystem": "linux",
                "kubeletVersion": "v1.33.5",
                "kubeProxyVersion": "v1.33.5",
                "containerRuntimeVersion": "cri-o://1.33.5",
                "kernelVersion": "5.14.0-570.el9_6.aarch64",
                "machineID": "",
                "systemUUID": "",
                "bootID": f"boot-{name}",
                "osImage": "Red Hat Enterprise Linux CoreOS 4.20.3",
            },
        },
    }


def dpu_node(name: str, address: str) -> Object:
    """Return a DPU's Node: a worker of the infra cluster, labelled for the pool `dpu`."""
    return node(
        name,
        address,
        {"node-role.kubernetes.io/dpu-worker": "", "network.operator.openshift.io/dpu": ""},
    )


def add_nodes(admin: Client, nodes: Sequence[Object]) -> None:
    """Create nodes; do not wait."""
    for item in nodes:
        try:
            admin.create(item)
        except ApiError as error:
            if error.status != 409:
                raise


def wait_nodes_ready(admin: Client, names: Sequence[str], timeout: float = 30) -> None:
    """Wait until all the named nodes are Ready."""
    wanted = set(names)
    eventually(
        lambda: wanted <= {name_of(item) for item in admin.list("v1/Node") if is_ready(item)},
        f"the nodes {', '.join(names)} to be Ready",
        timeout=timeout,
    )


def is_ready(item: Object) -> bool:
    """Return whether a Node or Pod has the condition Ready=True."""
    conditions = item.get("status", {}).get("conditions") or []
    return any(each["type"] == "Ready" and each["status"] == "True" for each in conditions)


def set_node_ready(admin: Client, name: str, *, ready: bool) -> None:
    """Make a node Ready or NotReady, and wait for the change."""
    admin.patch("v1/Node", name, {"metadata": {"annotations": {NOT_READY: None if ready else "true"}}})
    eventually(
        lambda: is_ready(admin.get("v1/Node", name)) == ready, f"the Ready condition of the node {name} to change"
    )


def hold(admin: Client, namespace: str, owner: str) -> None:
    """Keep the current and future pods of a DaemonSet or ReplicaSet from becoming ready."""
    _mark_new_pods(admin, namespace, owner, HOLD, "true")
    _mark_pods(admin, namespace, owner, HOLD, "true")


def release(admin: Client, namespace: str, owner: str) -> None:
    """Undo `hold`."""
    _leave_new_pods_alone(admin, namespace, owner, HOLD)
    _mark_pods(admin, namespace, owner, HOLD, None)


def held(admin: Client) -> list[tuple[str, str]]:
    """Return the namespace and owner of each active `hold`."""
    return _marking(admin, HOLD)


def fail(admin: Client, namespace: str, owner: str, message: str) -> None:
    """Make the last container of each new pod crash-loop. It writes `message` to its termination log."""
    _mark_new_pods(admin, namespace, owner, FAIL, message)


def recover(admin: Client, namespace: str, owner: str) -> None:
    """Undo `fail`, for both existing and new pods."""
    _leave_new_pods_alone(admin, namespace, owner, FAIL)
    _mark_pods(admin, namespace, owner, FAIL, None)


def failing(admin: Client) -> list[tuple[str, str]]:
    """Return the namespace and owner of each active `fail`."""
    return _marking(admin, FAIL)


def report_real_ready_time(admin: Client, namespace: str, owner: str) -> None:
    """Make new pods report their real ready time, so that a rollout waits for the DaemonSet's minReadySeconds."""
    _mark_new_pods(admin, namespace, owner, REAL_READY_TIME, "true")


def report_instant_ready_time(admin: Client, namespace: str, owner: str) -> None:
    """Undo `report_real_ready_time`. Pods that are already ready do not change."""
    _leave_new_pods_alone(admin, namespace, owner, REAL_READY_TIME)
    _mark_pods(admin, namespace, owner, REAL_READY_TIME, None)


def real_ready_time_owners(admin: Client) -> list[tuple[str, str]]:
    """Return the namespace and owner of each active `report_real_ready_time`."""
    return _marking(admin, REAL_READY_TIME)


def _policy_name(mark: str, namespace: str, owner: str) -> str:
    return f"{mark.replace('.invalid/', '-')}-{namespace}-{owner}"


def _mark_new_pods(admin: Client, namespace: str, owner: str, mark: str, value: str) -> None:
    """Annotate new pods through an admission policy, because a pod can become Ready before a patch would arrive."""
    name = _policy_name(mark, namespace, owner)
    note = f"{json.dumps(mark)}: {json.dumps(value)}"
    annotate = f"Object{{metadata: Object.metadata{{annotations: {{{note}}}}}}}"
    version = _policy_version(admin)
    policy = {
        "apiVersion": version,
        "kind": "MutatingAdmissionPolicy",
        "metadata": {"name": name, "annotations": {f"{mark}-namespace": namespace, f"{mark}-owner": owner}},
        "spec": {
            "reinvocationPolicy": "Never",
            "failurePolicy": "Fail",
            "matchConstraints": {
                "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": namespace}},
                "resourceRules": [
                    {"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["pods"]}
                ],
            },
            "matchConditions": [{"name": "owner", "expression": OWNER_IS.format(owner)}],
            "mutations": [{"patchType": "ApplyConfiguration", "applyConfiguration": {"expression": annotate}}],
        },
    }
    binding = {
        "apiVersion": version,
        "kind": "MutatingAdmissionPolicyBinding",
        "metadata": {"name": name},
        "spec": {"policyName": name},
    }
    admin.apply(policy)
    admin.apply(binding)
    eventually(
        lambda: _would_mark(admin, namespace, owner, mark) == value, f"new pods of {namespace}/{owner} to get {mark}"
    )


def _leave_new_pods_alone(admin: Client, namespace: str, owner: str, mark: str) -> None:
    name, version = _policy_name(mark, namespace, owner), _policy_version(admin)
    admin.delete(f"{version}/MutatingAdmissionPolicyBinding", name)
    admin.delete(f"{version}/MutatingAdmissionPolicy", name)
    eventually(
        lambda: _would_mark(admin, namespace, owner, mark) is None, f"new pods of {namespace}/{owner} to be released"
    )


def _marking(admin: Client, mark: str) -> list[tuple[str, str]]:
    try:
        policies = admin.list(f"{_policy_version(admin)}/MutatingAdmissionPolicy")
    except ApiError:
        return []  # a prebuilt API server that is too old for mutating admission policies
    notes = [item["metadata"].get("annotations") or {} for item in policies]
    return [(note[f"{mark}-namespace"], note[f"{mark}-owner"]) for note in notes if f"{mark}-owner" in note]


def _mark_pods(admin: Client, namespace: str, owner: str, mark: str, value: str | None) -> None:
    """Set or remove the annotation on existing pods, ignoring pods that are deleted meanwhile."""
    for pod in _pods(admin, namespace, owner):
        if (pod["metadata"].get("annotations") or {}).get(mark) == value:
            continue
        try:
            admin.patch("v1/Pod", name_of(pod), {"metadata": {"annotations": {mark: value}}}, namespace)
        except ApiError as error:
            if error.status != 404:
                raise


def _pods(admin: Client, namespace: str, owner: str) -> list[Object]:
    return [
        pod
        for pod in admin.list("v1/Pod", namespace)
        if any(reference["name"] == owner for reference in pod["metadata"].get("ownerReferences") or [])
    ]


def _policy_version(admin: Client) -> str:
    group = admin.request("GET", "/apis/admissionregistration.k8s.io")
    for version in ("v1", "v1beta1"):
        if any(each["version"] == version for each in group["versions"]):
            try:
                admin.resource(f"admissionregistration.k8s.io/{version}/MutatingAdmissionPolicy")
            except ApiError:
                continue
            return f"admissionregistration.k8s.io/{version}"
    raise ApiError(404, "NotFound", "the server has no MutatingAdmissionPolicy; holding pods needs Kubernetes 1.34")


def _would_mark(admin: Client, namespace: str, owner: str, mark: str) -> str | None:
    """Return the annotation that a new pod would get, using a dry run."""
    pod = {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {
            "generateName": "dpu-lab-probe-",
            "ownerReferences": [
                {"apiVersion": "v1", "kind": "ConfigMap", "name": owner, "uid": "00000000-0000-0000-0000-000000000000"}
            ],
        },
        "spec": {"containers": [{"name": "probe", "image": "probe"}]},
    }
    response = admin.request("POST", admin.resource("v1/Pod").path(namespace), pod, query="dryRun=All")
    found: str | None = (response["metadata"].get("annotations") or {}).get(mark)
    return found
