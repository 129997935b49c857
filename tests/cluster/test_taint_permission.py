"""What the permission for `spec.maintenance.taintHosts` allows, and what the operator reports without it."""

import datetime as dt

import pytest

from dpu_operator.model.objects import TAINTED_BY, UNSERVED_TAINT
from dpu_operator.plan.maintenance import taints
from tests.cluster import health
from tests.cluster.dry_run_writes import denial, node
from tools.lab.cluster.client import Client
from tools.lab.stage import CONFIG
from tools.lab.tenant.credentials import HOSTS
from tools.programs.waiting import eventually

OURS = [{"key": UNSERVED_TAINT, "value": taints.RECOVERING, "effect": effect} for effect in ("NoSchedule", "NoExecute")]
DENIED = {
    "another taint": node(spec={"taints": [{"key": "other", "effect": "NoExecute"}]}),
    "a cordon": node(spec={"unschedulable": True}),
    "a label": node(labels={"node-role.kubernetes.io/master": ""}),
    "another annotation": node(annotations={"machineconfiguration.openshift.io/desiredConfig": "rendered-master-0a"}),
    "a finalizer": node(finalizers=["example.com/keep"]),
    "a control plane node": node("master-0", spec={"taints": OURS}),
}


def enable(stage):
    stage.lab.infra.admin.patch(CONFIG, "cluster", {"spec": {"maintenance": {"taintHosts": "Enabled"}}}, "tenant-1")


def taint_of_an_earlier_run(stage):
    admin, earlier = stage.lab.tenant.admin, dt.datetime.now(dt.UTC) - dt.timedelta(hours=1)
    patch = taints.patch_body(
        admin.get("v1/Node", HOSTS[0]), {"NoSchedule": earlier}, "tenant-1/cluster", is_recovering=True
    )
    admin.patch("v1/Node", HOSTS[0], patch)


def is_tainted(stage):
    return UNSERVED_TAINT in str(stage.lab.tenant.admin.get("v1/Node", HOSTS[0])["spec"])


def test_account_may_set_only_the_taint(stage):
    stage.lab.credentials.install(taints=True)
    account = Client(stage.lab.credentials.access())
    try:
        eventually(lambda: "The DPU operator may" in denial(account, DENIED["a cordon"]), "the policy to apply")
        assert denial(account, node(spec={"taints": OURS}, annotations={TAINTED_BY: "tenant-1/cluster"})) == ""
        assert [name for name, write in DENIED.items() if "The DPU operator may" not in denial(account, write)] == []
        stage.lab.credentials.install(taints=True, maintenance=True)
        eventually(lambda: denial(account, DENIED["a cordon"]) == "", "the policy to allow drains")
    finally:
        account.close()
        stage.lab.credentials.install()


def test_taint_is_removed_with_an_event_once_the_host_is_served(stage):
    stage.lab.credentials.install(taints=True)
    try:
        enable(stage)
        stage.wait_condition("HostTaintsApplied", "True", reason="NoTaint")
        taint_of_an_earlier_run(stage)
        stage.wait(lambda: not is_tainted(stage), "the taint to be removed")
        events = lambda: stage.lab.tenant.admin.list("v1/Event", "default", fields="reason=HostUntainted")  # noqa: E731
        stage.wait(events, "an Event in the tenant")
    finally:
        stage.lab.credentials.install()


@pytest.mark.long
def test_deletion_waits_until_the_taint_can_be_removed(stage):
    enable(stage)
    stage.wait_condition("HostTaintsApplied", "False", reason="TaintNotPermitted", contains="is forbidden")
    taint_of_an_earlier_run(stage)
    stage.wait_condition("HostTaintsApplied", "False", reason="TaintRefused")
    stage.lab.infra.admin.delete(CONFIG, "cluster", "tenant-1")
    stage.wait_condition("Progressing", "True", contains="Hosts may still have the taint", timeout=120)
    stage.lab.credentials.install(taints=True)
    try:
        stage.wait(lambda: health.gone(stage), "the resource to be gone", timeout=60)
        assert not is_tainted(stage)
    finally:
        stage.lab.credentials.install()
