"""SystemPodsPlaced follows both clusters, and docs/system-pods.md repairs a site that is in service."""

import os
import subprocess

from tests.unit.docpages import blocks, page
from tools.lab import operator_run, system_pods
from tools.lab.cluster.client import is_ready, name_of
from tools.lab.kubelets.simulated_nodes import DPU_TAINT
from tools.lab.lab import DPUS
from tools.programs import binaries

PLACED = "SystemPodsPlaced"
SPACES = ("openshift-dns", "openshift-ingress")


def run_pod(admin, namespace, name, **spec):
    operator_run.namespace(admin, namespace)
    admin.apply({"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": "default", "namespace": namespace}})
    spec |= {"nodeName": DPUS[0], "containers": [{"name": "main", "image": system_pods.IMAGE}]}
    admin.create({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name, "namespace": namespace}, "spec": spec})


def follow_the_page(stage):
    script = "".join(text for _, text in blocks(page("system-pods.md")))
    script = script.replace("kubectl", binaries.path("kubectl"))
    environment = os.environ | {"KUBECONFIG": str(stage.lab.infra.direct_kubeconfig)}
    subprocess.run(["bash", "-euc", script], env=environment, check=True)


def test_page_empties_dpus_in_service(stage):
    admin = stage.lab.infra.admin
    ours = set(map(name_of, admin.list("v1/Pod", "tenant-1")))
    try:
        run_pod(admin, "openshift-dns", "node-resolver", hostNetwork=True)
        run_pod(admin, "openshift-dns", "dns")
        run_pod(admin, "openshift-ingress", "router", hostNetwork=True)
        both = ": openshift-dns/dns on dpu-0 and openshift-ingress/router on dpu-0."
        stage.wait_condition(PLACED, "False", reason="PodsOnDpus", contains=both)
        stage.wait(lambda: is_ready(admin.get("v1/Pod", "router", "openshift-ingress")), "the router to start")
        assert not is_ready(admin.get("v1/Pod", "dns", "openshift-dns"))
        admin.patch("v1/Node", DPUS[0], {"spec": {"taints": None}})
        stage.wait_condition(PLACED, "False", reason="DpuTaintMissing")
        assert stage.conditions()["Available"]["status"] == "True"

        follow_the_page(stage)
        assert set(map(name_of, admin.list("v1/Pod", "tenant-1"))) == ours
        assert admin.find("v1/Pod", "node-resolver", "openshift-dns")
    finally:
        admin.patch("v1/Node", DPUS[0], {"spec": {"taints": [DPU_TAINT]}})
        for namespace in SPACES:
            for pod in admin.list("v1/Pod", namespace):
                admin.delete("v1/Pod", name_of(pod), namespace, grace=0)


def test_infra_needs_nodes_besides_its_dpus(stage):
    admin = stage.lab.infra.admin
    try:
        system_pods.set_topology(admin, "HighlyAvailable")
        stage.wait_condition(PLACED, "False", reason="TooFewNodes", contains="The infra cluster has no node")
        system_pods.add_infra_workers(admin)
        stage.wait_condition(PLACED, "True")
    finally:
        admin.delete(system_pods.INFRASTRUCTURE, "cluster")
        for name in ("worker-0", "worker-1"):
            admin.delete("v1/Node", name)


def test_one_worker_is_enough_only_for_single_replicas(stage):
    admin = stage.lab.tenant.admin
    try:
        system_pods.set_control_plane_schedulable(admin, schedulable=False)
        stage.wait_condition(PLACED, "False", reason="TooFewNodes", contains="The tenant cluster has only worker-0")
        system_pods.set_topology(admin, "SingleReplica")
        stage.wait_condition(PLACED, "True")
    finally:
        system_pods.set_control_plane_schedulable(admin, schedulable=True)
        system_pods.set_topology(admin, "HighlyAvailable")
