"""Conditions, `status`, `explain`, `check -f` and the `gather` report all give the same root cause and fix.

This covers each fault that the lab can inject and common mistakes in following the documentation.
"""

import json
from collections.abc import Callable

import pytest
import yaml

from dpu_shared.node_report import State
from tests.cluster import health, root_cause
from tests.cluster.agent_reports import report
from tests.cluster.tokens import dpus_revoked
from tools.lab import breakage
from tools.lab.kubelets import faults
from tools.lab.lab import DPUS
from tools.lab.stage import CONFIG, PODS_SECRET, SECRET, TENANT_ROLE, config
from tools.lab.tenant.credentials import PODS

pytestmark = pytest.mark.long

Undo = Callable[[], object]
DPU = DPUS[0]


def lab(harm, *args):
    """Inject a `dpu-lab break` fault. The `stage` fixture undoes it before the next test."""

    def do(stage):
        harm(stage.lab, *args, breakage.Options(message="could not merge 98-other"))

    return do


def another_ca(stage):
    breakage.break_ca(stage.lab)


def pool(how):
    """Give the pool an update that it cannot complete."""

    def do(stage):
        breakage.break_pool(stage.lab, how, breakage.Options(message="could not merge 98-other"))
        if how != "degrade":
            health.set_rolling(stage)

    return do


def note(**notes):
    def do(stage):
        marks = {f"dpu.openshift.io/{key.replace('_', '-')}": value for key, value in notes.items()}
        stage.lab.infra.admin.patch("v1/Node", DPU, {"metadata": {"annotations": marks}})

    return do


def secret_elsewhere(stage):
    health.put_kubeconfig(stage, health.good_kubeconfig(stage), "default")
    stage.lab.infra.admin.delete("v1/Secret", SECRET, "tenant-1")


def infras_own(stage):
    health.put_kubeconfig(stage, stage.lab.infra.admin_kubeconfig.read_text())


def no_binding(stage):
    admin = stage.lab.infra.admin
    binding = "rbac.authorization.k8s.io/v1/RoleBinding"
    known = admin.get(binding, TENANT_ROLE, "tenant-1")
    admin.delete(binding, TENANT_ROLE, "tenant-1")
    stage.process.restart()  # existing watches would keep working
    kept = {**known, "metadata": {"name": TENANT_ROLE, "namespace": "tenant-1"}}
    return lambda: admin.apply(kept)


def dpus_with_another_ca(stage):
    kubeconfig = json.loads(stage.lab.credentials.kept_kubeconfig(PODS))
    infra_cluster = yaml.safe_load(stage.lab.infra.admin_kubeconfig.read_text())["clusters"][0]["cluster"]
    kubeconfig["clusters"][0]["cluster"]["certificate-authority-data"] = infra_cluster["certificate-authority-data"]
    health.put_kubeconfig(stage, json.dumps(kubeconfig), name=PODS_SECRET)


def cordoned_before_an_update(stage):
    admin = stage.lab.infra.admin
    admin.patch("v1/Node", DPUS[2], {"spec": {"unschedulable": True}})
    health.set_rolling(stage)
    return lambda: admin.patch("v1/Node", DPUS[2], {"spec": {"unschedulable": None}})


FAULTS = {
    "the DPUs' kubeconfig has another CA": (dpus_with_another_ca, (PODS_SECRET, "does not trust", "current CA")),
    "a cordoned DPU stalls the pool": (cordoned_before_an_update, ("dpu-2 is cordoned", "raise maxUnavailable")),
    "the tenant refuses connections": (
        lab(breakage.break_api, "tenant", "cut"),
        ("connection refused", "check that server"),
    ),
    "the tenant is silent": (lab(breakage.break_api, "tenant", "freeze"), ("has not responded", "check that server")),
    "the tenant has another CA": (
        another_ca,
        ("certificate", "put a kubeconfig with the CA"),
    ),
    "the operator's account is revoked": (
        lab(breakage.break_credential, "revoke"),
        ("is rejected by the tenant's API server", "dpu-operator add-tenant"),
    ),
    "the credential expires": (lab(breakage.break_credential, "expire"), ("expire", "dpu-operator add-tenant")),
    "an update is in progress": (pool("stall"), ("machines of pool dpu run", "updates them one after the other")),
    "the pool is paused": (pool("pause"), ("the pool is paused", "oc patch machineconfigpool dpu")),
    "the pool can't be rendered": (pool("render-fail"), ("could not merge 98-other", "Fix the MachineConfig")),
    "a machine is degraded": (pool("degrade"), ("could not merge 98-other", "machine-config-daemon")),
    "the pods don't get ready": (
        lambda stage: faults.hold(stage.lab.infra.admin, "tenant-1", "ovnkube-node"),
        ("ovn-controller is not ready yet",),
    ),
    "a host's name is mistyped": (note(tenant_node="dpu-hots-0"), ("dpu-hots-0", "Correct the name")),
    "an agent needs a reboot": (
        lambda stage: report(stage, DPU, State.REBOOT_REQUIRED, "The eswitch waits."),
        ("The eswitch waits", "Reboot it when its host can tolerate a network outage"),
    ),
    "the Secret is in another namespace": (
        secret_elsewhere,
        (
            "There is no Secret tenant-kubeconfig in namespace tenant-1",
            "kubectl create secret generic tenant-kubeconfig",
        ),
    ),
    "the kubeconfig points to infra": (infras_own, ("to the infra cluster itself", "Put the kubeconfig of the tenant")),
    "the RoleBinding is missing": (no_binding, ("may not read", "namespace tenant-1", TENANT_ROLE)),
    "the DPUs' account is revoked": (dpus_revoked, ("The DPUs' credential in Secret", "dpu-operator add-tenant")),
}


@pytest.fixture
def healthy_stage(stage):
    """A healthy stage in which all agents report Ready."""
    for dpu in DPUS:
        report(stage, dpu)
    stage.wait_condition("HostsConfigured", "True")
    return stage


def test_healthy_tenant_has_no_cause(healthy_stage):
    root_cause.wait_for_cause(healthy_stage, DPU, root_cause.NOTHING)


@pytest.mark.parametrize("fault", FAULTS)
def test_fault_has_same_cause_and_fix_everywhere(healthy_stage, fault):
    stage = healthy_stage
    harm, expected = FAULTS[fault]
    undo = harm(stage)
    try:
        root_cause.wait_for_cause(stage, DPU, *expected)
    finally:
        if undo:
            undo()


def test_host_without_dpu_is_named_everywhere(healthy_stage):
    label = {"metadata": {"labels": {"node-role.kubernetes.io/dpu-worker": None}}}
    healthy_stage.lab.infra.admin.patch("v1/Node", DPUS[2], label)
    root_cause.wait_for_cause(
        healthy_stage,
        "dpu-host-2",
        "No DPU serves the tenant's node dpu-host-2",
        "take-back --tenant-kubeconfig ADMIN dpu-host-2",
    )


def test_mistyped_pool_lists_existing_pools(stage):
    infra = stage.lab.infra.admin
    stage.tenant_namespace("tenant-2", kubeconfig=health.good_kubeconfig(stage))
    infra.create(config("tenant-2", poolName="dpus"))
    try:
        root_cause.wait_for_cause(
            stage, "dpu-9", "MachineConfigPool dpus does not exist", "The cluster has dpu", namespace="tenant-2"
        )
    finally:
        infra.delete(CONFIG, "cluster", "tenant-2")


def test_commands_report_missing_operator(stage):
    stage.process.terminate()
    _, *others = root_cause.reported_causes(stage, DPU)
    assert [place for place, text in others if "No operator is running in this cluster" not in text] == []


def test_commands_agree_on_infra_outage(stage):
    infra = stage.lab.infra
    infra.network().set("cut")
    try:
        errors = root_cause.errors(stage, DPU)
    finally:
        infra.network().set("pass")
    assert len(set(errors.values())) == 1, errors
    assert f"{infra.url.partition('//')[2]} " in errors["explain"]
    assert "connection refused" in errors["explain"]
