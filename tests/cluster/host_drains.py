"""Workloads on the tenant's hosts, and the drains and reboots of their DPUs."""

import contextlib
import datetime as dt
import subprocess
import uuid

import pytest

from dpu_operator.plan.maintenance.cases import HELD_FOR
from tests.cluster.agent_reports import report
from tools.lab.cluster.client import is_ready, name_of
from tools.lab.kubelets.runner import start_kubelets, stop_kubelets
from tools.lab.lab import DPUS
from tools.lab.stage import CONFIG
from tools.programs import binaries
from tools.programs.waiting import eventually

GATES, DRAINS = "DrainGateReady", "HostDrainProceeds"
HOSTS = tuple(f"dpu-host-{index}" for index in range(len(DPUS)))
SHOP = "shop"


@contextlib.contextmanager
def controllers_in(tenant):
    """Run kubelets and the disruption controller in the tenant, so that pods start and stop and budgets work."""
    tenant.start_controller_manager("disruption-controller")
    start_kubelets(tenant, all_nodes=True)
    yield
    stop_kubelets(tenant)
    tenant.stop_program("kube-controller-manager")


@pytest.fixture
def drains(stage, tenant_with_controllers):
    """Enable host draining, grant its permissions, and wait until each DPU has its gate."""
    tenant = stage.lab.tenant.admin
    tenant.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": SHOP}})
    stage.lab.credentials.install(maintenance=True)
    for dpu in DPUS:
        report(stage, dpu)
    switch(stage, "Enabled")
    stage.wait_condition(GATES, "True")
    stage.wait_condition(DRAINS, "True", reason="NoDrain")
    yield stage
    for dpu in DPUS:
        stage.lab.infra.admin.patch("v1/Node", dpu, {"spec": {"unschedulable": None}})
        report(stage, dpu)
    for pod in tenant.list("v1/Pod", SHOP):
        tenant.delete("v1/Pod", name_of(pod), SHOP, grace=0)
    for budget in tenant.list("policy/v1/PodDisruptionBudget", SHOP):
        tenant.delete("policy/v1/PodDisruptionBudget", name_of(budget), SHOP)
    stage.wait(lambda: not any(held(stage, host) for host in HOSTS), "no host to be held")
    switch(stage, None)
    stage.wait(lambda: GATES not in stage.conditions(), "the gates to be removed")


def switch(stage, to):
    maintenance = {"drainHosts": to} if to else None
    stage.lab.infra.admin.patch(CONFIG, "cluster", {"spec": {"maintenance": maintenance}}, "tenant-1")


def run_pod(stage, host, name="web-0", **container):
    """Run a workload pod on a host."""
    spec = {
        "nodeName": host,
        "containers": [{"name": "web", "image": "web", **container}],
        "terminationGracePeriodSeconds": 1,
    }
    meta = {"name": name, "namespace": SHOP, "labels": {"app": "web"}}
    admin = stage.lab.tenant.admin
    if admin.find("v1/ServiceAccount", "default", SHOP) is None:
        admin.create({"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": "default", "namespace": SHOP}})
    admin.create({"apiVersion": "v1", "kind": "Pod", "metadata": meta, "spec": spec})
    eventually(lambda: is_ready(admin.get("v1/Pod", name, SHOP)), f"the pod {name} to be ready")


def protect(stage):
    """Create a PodDisruptionBudget that blocks all evictions of the workload pods."""
    spec = {"minAvailable": "100%", "selector": {"matchLabels": {"app": "web"}}}
    kind, admin = "policy/v1/PodDisruptionBudget", stage.lab.tenant.admin
    meta = {"name": "web", "namespace": SHOP}
    admin.create({"apiVersion": "policy/v1", "kind": "PodDisruptionBudget", "metadata": meta, "spec": spec})
    eventually(lambda: "expectedPods" in admin.get(kind, "web", SHOP).get("status", {}), "the budget to be counted")


def pods_on(stage, host):
    return [name_of(pod) for pod in stage.lab.tenant.admin.list("v1/Pod", fields=f"spec.nodeName={host}")]


def host(stage, name):
    return stage.lab.tenant.admin.get("v1/Node", name)


def held(stage, name):
    return HELD_FOR in (host(stage, name)["metadata"].get("annotations") or {})


def cordoned(stage, name):
    return bool(host(stage, name)["spec"].get("unschedulable"))


def drain(stage, dpu):
    """Start `kubectl drain` for a DPU."""
    config = str(stage.lab.infra.admin_kubeconfig)
    command = [binaries.path("kubectl"), "--kubeconfig", config, "drain", dpu, "--ignore-daemonsets", "--timeout=120s"]
    return subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)


def dpu_returns(stage, dpu):
    """Simulate a DPU's return: it has rebooted, its agent reports Ready, and it is uncordoned."""
    admin = stage.lab.infra.admin
    admin.patch("v1/Node", dpu, {"status": {"nodeInfo": {"bootID": "the next boot"}}}, subresource="status")
    report(stage, dpu)
    admin.patch("v1/Node", dpu, {"spec": {"unschedulable": None}})


def connect(stage, name, *, since):
    """Add the fields that ovnkube, the kubelet and a controller set on a pod whose network comes from a DPU."""
    admin = stage.lab.tenant.admin
    owner = {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "web", "uid": "made-it", "controller": True}
    marks = {"annotations": {"k8s.ovn.org/dpu.connection-details": "{}"}, "ownerReferences": [owner]}
    admin.patch("v1/Pod", name, {"metadata": marks}, SHOP)
    sandbox = {
        "type": "PodReadyToStartContainers",
        "status": "True",
        "lastTransitionTime": f"{since:%Y-%m-%dT%H:%M:%SZ}",
    }
    conditions = [*admin.get("v1/Pod", name, SHOP)["status"]["conditions"], sandbox]
    admin.patch("v1/Pod", name, {"status": {"conditions": conditions}}, SHOP, subresource="status")


def power_cut(stage, dpu):
    """Simulate a DPU that has just rebooted and whose agent reports Ready."""
    admin = stage.lab.infra.admin
    admin.patch("v1/Node", dpu, {"status": {"nodeInfo": {"bootID": str(uuid.uuid4())}}}, subresource="status")
    report(stage, dpu, boot_time=dt.datetime.now(dt.UTC))
