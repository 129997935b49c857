"""Reset a stage between tests: undo all faults, then either make it healthy or remove all OVNKubeConfigs."""

import base64
import json
import re
import urllib.error
import urllib.request

from tools import yamlfiles
from tools.lab import operator_run
from tools.lab.cluster import mco, mco_rules
from tools.lab.cluster.client import ApiError, name_of
from tools.lab.lab import DPUS, POOL
from tools.lab.stage import CONFIG, INFRA_OVNKUBE, PODS_SECRET, SECRET, config
from tools.lab.tenant.credentials import PODS
from tools.lab.tenant.tenant import NAMESPACE

WANTED = {
    "MachineConfigApplied": "True",
    "OvnKubeReady": "True",
    "TenantClusterApiServerUnreachable": "False",
    "TenantObjectsSynced": "True",
    "TenantCredentialsValid": "True",
    "NodesMapped": "True",
    "HostsConfigured": "Unknown",
    "VersionAligned": "True",
    "SystemPodsPlaced": "True",
    "Available": "True",
    "Progressing": "False",
    "Degraded": "False",
}
"""The conditions of a healthy OVNKubeConfig whose DPUs run no agent."""
MACHINE_CONFIG = mco.CONFIG
OURS = f"99-{POOL}-dpu-network-operator"
OTHER = "98-"
"""The name prefix of MachineConfigs that tests create to trigger a rollout."""
MADE_KINDS = (
    "v1/ConfigMap", "v1/Secret", "v1/ServiceAccount", "apps/v1/DaemonSet",
    "rbac.authorization.k8s.io/v1/Role", "rbac.authorization.k8s.io/v1/RoleBinding",
)  # fmt: skip
COLLECTED_WITHIN = 60
"""Timeout in seconds.

The garbage collector needs up to 30 s to discover a new CRD, which delays only the first test.
"""
SKIP_WAIT = {"metadata": {"annotations": {"dpu.openshift.io/skip-pool-wait": "true"}}}

HOST = "HOST_NEXTHOP=192.0.2.1\nHOST_SUBNET=192.0.2.0/24\n"
"""The host network variables of each lab DPU, which precede the tenant node's name."""


def repair(stage):
    """Undo a test's changes to the lab, nodes, pool and kubeconfigs. The OVNKubeConfig is not touched."""
    admin, lab = stage.lab.infra.admin, stage.lab
    lab.repair()
    others = [name_of(item) for item in admin.list(MACHINE_CONFIG) if name_of(item).startswith(OTHER)]
    for name in others:
        admin.delete(MACHINE_CONFIG, name)
    if lab.contents.loaded and lab.contents.loaded.folder != lab.tenant_folder:
        lab.refill_tenant(lab.tenant_folder)
    mco.create_default_pools(admin)
    for index, node in enumerate(DPUS):
        notes = admin.get("v1/Node", node)["metadata"].get("annotations") or {}
        wanted = {key: None for key in notes if key.startswith("dpu.openshift.io/")}
        wanted["dpu.openshift.io/tenant-node"] = f"dpu-host-{index}"
        labels = {"node-role.kubernetes.io/dpu-worker": "", "network.operator.openshift.io/dpu": ""}
        admin.patch("v1/Node", node, {"metadata": {"annotations": wanted, "labels": labels}})
    admin.apply(yamlfiles.everything(INFRA_OVNKUBE)[0])
    admin.delete("v1/ConfigMap", "env-overrides", "tenant-1")
    put_kubeconfig(stage, good_kubeconfig(stage))
    put_kubeconfig(stage, lab.credentials.kept_kubeconfig(PODS), name=PODS_SECRET)
    if others:
        stage.wait(
            lambda: not set(others) & set(rendered_from(stage)), "the pool to drop the MachineConfigs that a test added"
        )
    lab.wait_pool()


def set_rolling(stage):
    """Add a MachineConfig to the pool, which triggers a rollout on every machine."""
    file = {"path": "/etc/lab-rollout", "mode": 420, "contents": {"source": "data:,"}}
    stage.lab.infra.admin.create(
        {
            "apiVersion": f"{mco_rules.PREFIX}/v1",
            "kind": "MachineConfig",
            "metadata": {"name": f"{OTHER}lab-rollout", "labels": {mco_rules.ROLE: POOL}},
            "spec": {"config": {"ignition": {"version": "3.2.0"}, "storage": {"files": [file]}}},
        }
    )


def good_kubeconfig(stage):
    """Return a valid operator kubeconfig, which stays the same as long as its account exists."""
    return stage.lab.credentials.kept_kubeconfig()


def put_kubeconfig(stage, text, namespace="tenant-1", name=SECRET):
    """Write a kubeconfig to the operator's Secret or to the named one, unless it already has that content."""
    admin = stage.lab.infra.admin
    secret = admin.find("v1/Secret", name, namespace) or {}
    if (secret.get("data") or {}).get("config") != base64.b64encode(text.encode()).decode():
        operator_run.kubeconfig_secret(admin, namespace, text, name)


def new_generation(stage, item):
    """Make a spec change that has no effect unless a host is down. The next status then proves a new reconcile."""
    most = item["spec"].get("maintenance", {}).get("maxUnavailable", 1)
    patch = {"spec": {"maintenance": {"maxUnavailable": most + 1}}}
    stage.lab.infra.admin.patch(CONFIG, name_of(item), patch, item["metadata"]["namespace"])


def start_and_wait(stage, timeout=60):
    """Start the operator if needed, and wait until tenant-1/cluster is healthy."""
    admin = stage.lab.infra.admin
    if not stage.process.alive():
        stage.process.start()
    known = admin.find(CONFIG, "cluster", "tenant-1")
    if known and known["metadata"].get("deletionTimestamp"):
        delete_resource(stage)
        known = None
    if known is None:
        admin.create(config())
    else:
        stage.wait(lambda: _restored(admin), "the spec of tenant-1/cluster to be restored")
    wait_healthy(stage, timeout)
    # No condition shows that a copy has yet to follow what `repair` restored in the tenant.
    source = stage.lab.tenant.admin.get("v1/ConfigMap", "ovnkube-config", NAMESPACE)["data"]
    stage.wait(lambda: admin.get("v1/ConfigMap", "ovnkube-config", "tenant-1")["data"] == source, "a current copy")


def _restored(admin):
    """Restore the resource's original spec. Return False on a write conflict with the operator."""
    known = admin.get(CONFIG, "cluster", "tenant-1")
    try:
        admin.replace(config() | {"metadata": known["metadata"]})  # the API server fills in the defaults again
    except ApiError as error:
        if error.status != 409:
            raise
        return False
    return True


def wait_healthy(stage, timeout=60):
    """Wait until all conditions have their expected status at the same time."""

    def is_healthy():
        found = {kind: each["status"] for kind, each in stage.conditions().items()}
        # Check the mapping too: a previous test may have changed it without affecting any condition.
        node_env = stage.lab.infra.admin.find("v1/ConfigMap", "ovnkube-node-env", "tenant-1") or {}
        mapped = {node: f"{HOST}TENANT_K8S_NODE=dpu-host-{index}\n" for index, node in enumerate(DPUS)}
        # Only some of the tenant's Nodes have a chassis ID.
        data = {node: re.sub(r"^CHASSIS_ID=.*\n", "", text) for node, text in node_env.get("data", {}).items()}
        return data == mapped and all(found.get(kind) == status for kind, status in WANTED.items())

    try:
        stage.wait(is_healthy, "tenant-1/cluster to be healthy", timeout)
    except Exception as error:
        error.add_note(json.dumps(list(stage.conditions().values()), indent=1))
        raise


def clean(stage):
    """Delete all OVNKubeConfigs and our MachineConfig, and wait for the pool. All faults must be undone first."""
    admin = stage.lab.infra.admin
    for item in admin.list(CONFIG):
        _release(stage, str(item["metadata"]["namespace"]), name_of(item))
    stage.wait(lambda: not admin.list(CONFIG), "all OVNKubeConfigs to be gone")
    if admin.delete(MACHINE_CONFIG, OURS) or OURS in rendered_from(stage):
        stage.wait(lambda: OURS not in rendered_from(stage), "the pool to drop our MachineConfig")
    stage.wait(lambda: not created_objects(stage), "all created objects to be garbage-collected", COLLECTED_WITHIN)
    stage.lab.wait_pool()


def delete_resource(stage, namespace="tenant-1"):
    """Delete one OVNKubeConfig and wait for its objects to go, without waiting for its pool."""
    _release(stage, namespace, "cluster")
    stage.wait(lambda: gone(stage, namespace), f"{namespace}/cluster to be gone")
    stage.wait(
        lambda: not created_objects(stage, namespace), "the created objects to be garbage-collected", COLLECTED_WITHIN
    )


def gone(stage, namespace="tenant-1"):
    """Return whether the OVNKubeConfig no longer exists."""
    return stage.lab.infra.admin.find(CONFIG, "cluster", namespace) is None


def _release(stage, namespace, name):
    """Delete a resource without waiting for the pool. If the operator is stopped, remove the finalizer instead."""
    admin = stage.lab.infra.admin
    if admin.find(CONFIG, name, namespace) is None:
        return
    patch = SKIP_WAIT if stage.process.alive() else {"metadata": {"finalizers": None}}
    admin.patch(CONFIG, name, patch | {"spec": {"deletionProtection": None}}, namespace)
    admin.delete(CONFIG, name, namespace)


def rendered_from(stage):
    """Return the names of the source MachineConfigs of the pool's rendered configuration."""
    pool = stage.lab.infra.admin.get(mco.POOL, POOL)
    return [str(each["name"]) for each in (pool["spec"].get("configuration") or {}).get("source") or []]


def created_objects(stage, namespace=None):
    """Return the kind and name of each namespaced object that the operator has created."""
    admin = stage.lab.infra.admin
    ours = "app.kubernetes.io/managed-by=dpu-network-operator"
    return [
        (kind, name_of(item))
        for kind in MADE_KINDS
        for item in admin.list(kind, namespace, labels=ours)
        if item["metadata"]["namespace"] != stage.account.namespace
    ]


def http_get(url):
    """GET a URL and return the status and body. The status is 0 if the connection fails."""
    try:
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(url, timeout=5) as response:
            return response.status, response.read().decode()
    except urllib.error.HTTPError as error:
        return error.code, error.read().decode()
    except OSError:
        return 0, ""
