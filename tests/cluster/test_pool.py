"""MachineConfigApplied follows the pool and its machines."""

import pytest

from dpu_operator.model.objects import TENANT_NODE_ANNOTATION
from dpu_operator.plan.delivery.machineconfig import AGENT_IMAGE_FILE
from dpu_shared import host_config
from tests.cluster import health
from tests.cluster.agent_reports import report
from tools.lab.cluster import mco, mco_rules
from tools.lab.cluster.client import annotations_of
from tools.lab.lab import DPUS, POOL
from tools.lab.stage import AGENT_IMAGE, CONFIG

pytestmark = pytest.mark.core

APPLIED = "MachineConfigApplied"


def pool_spec(stage, **spec):
    """Patch the pool's spec."""
    stage.lab.infra.admin.patch(mco.POOL, POOL, {"spec": spec})


def wait_for_reason(stage, reason, expected):
    """Wait until MachineConfigApplied has this reason and its message contains this text."""

    def matches():
        found = stage.conditions()[APPLIED]
        return found["reason"] == reason and expected in found["message"]

    stage.wait(matches, f"{APPLIED} to be {reason}: {expected}")


def test_stalled_update_lists_pending_machines(stage):
    stage.lab.mco.stall(POOL)
    health.set_rolling(stage)
    found = stage.wait_condition(APPLIED, "False", reason="Updating")
    assert "0 of 3 machines of pool dpu run rendered-dpu-" in found["message"]
    assert "not yet dpu-0, dpu-1, dpu-2" in found["message"]
    assert stage.wait_condition("Progressing", "True")["reason"] == "Updating"
    assert stage.conditions()["Degraded"]["status"] == "False"
    admin = stage.lab.infra.admin

    def works():
        return annotations_of(admin.get("v1/Node", "dpu-0")).get(mco_rules.STATE) == "Working"

    # A machine that is still working on an update does not count as updated. The change to NodesMapped proves that the
    # operator has reconciled since.
    stage.wait(works, "the first machine to start updating")
    admin.patch("v1/Node", "dpu-2", {"metadata": {"annotations": {TENANT_NODE_ANNOTATION: None}}})
    stage.wait_condition("NodesMapped", "False")
    assert "0 of 3 machines of pool dpu run" in stage.conditions()[APPLIED]["message"]
    stage.lab.mco.resume()
    assert "All 3 machines" in stage.wait_condition(APPLIED, "True")["message"]
    stage.wait_condition("Progressing", "False")


def set_mode(stage, *, new):
    """Switch to a new host configuration, or back to the old one."""
    mode = host_config.Mode.REPORT_ONLY if new else host_config.Mode.ENFORCE
    stage.lab.infra.admin.patch(CONFIG, "cluster", {"spec": {"hostConfig": {"mode": str(mode)}}}, "tenant-1")


def set_agent(stage, *, new):
    """Restart the operator with a new agent image, or with the old one."""
    image = AGENT_IMAGE.replace("a9", "b8") if new else AGENT_IMAGE
    stage.process.env = {**stage.process.env, "RELATED_IMAGE_AGENT": image}
    stage.process.restart()


@pytest.mark.parametrize(
    ("change", "file"),
    [
        pytest.param(set_mode, host_config.PATH, id="configuration"),
        pytest.param(set_agent, AGENT_IMAGE_FILE, id="agent", marks=pytest.mark.exhaustive),
    ],
)
def test_conditions_track_rollout_and_rollback(stage, change, file):
    def reported():
        for node in DPUS:
            report(stage, node)
        stage.wait_condition("HostsConfigured", "True")

    reported()
    for new in (True, False):
        stage.lab.mco.hold_render()
        stage.lab.mco.stall(DPUS[1])
        change(stage, new=new)
        wait_for_reason(stage, "WaitingForRender", f"of pool dpu does not have the expected file {file}.")
        stage.wait_condition("Progressing", "True")
        stage.lab.mco.hold_render(held=False)
        wait_for_reason(stage, "Updating", "1 of 3 machines of pool dpu run")
        # After a machine reboots, its agent's earlier report is stale.
        stage.wait_condition("HostsConfigured", "False", reason="StaleReport")
        stage.lab.mco.resume()
        wait_for_reason(stage, "Applied", "All 3 machines of pool dpu run")
        reported()
        stage.wait_condition("Progressing", "False")


def test_paused_pool_suggests_resume_command(stage):
    stage.lab.mco.pause(POOL)
    health.set_rolling(stage)
    found = stage.wait_condition(APPLIED, "False", reason="PoolPaused")
    assert """oc patch machineconfigpool dpu --type merge -p '{"spec":{"paused":false}}'""" in found["message"]
    assert stage.wait_condition("Degraded", "True")["reason"] == "PoolPaused"
    stage.lab.mco.pause(POOL, paused=False)
    stage.wait_condition(APPLIED, "True")
    stage.wait_condition("Degraded", "False")


@pytest.fixture
def sriov(stage):
    """Sets the annotation with which sriov-network-operator marks a pool."""

    def note(state):
        patch = {"metadata": {"annotations": {"sriovnetwork.openshift.io/state": state}}}
        stage.lab.infra.admin.patch(mco.POOL, POOL, patch)

    yield note
    note(None)


def test_pool_paused_by_sriov_operator_says_to_wait(stage, sriov):
    sriov("Draining_MCP_Paused")
    stage.lab.mco.pause(POOL)
    health.set_rolling(stage)
    wait_for_reason(stage, "PoolPaused", "the pool is paused by sriov-network-operator. Wait until")
    sriov("Idle")
    wait_for_reason(stage, "PoolPaused", "resume it: `oc patch machineconfigpool dpu")
    sriov("Draining_MCP_Paused")
    wait_for_reason(stage, "PoolPaused", "the pool is paused by sriov-network-operator. Wait until")
    stage.lab.mco.pause(POOL, paused=False)
    stage.wait_condition(APPLIED, "True")


@pytest.fixture
def policy(stage):
    """Sets the effective node disruption policies for files, as the machine-config-operator would."""
    admin, kind = stage.lab.infra.admin, "operator.openshift.io/v1/MachineConfiguration"
    item = {"apiVersion": "operator.openshift.io/v1", "kind": "MachineConfiguration", "metadata": {"name": "cluster"}}

    def covered(*paths):
        files = [{"path": path, "actions": [{"type": "None"}]} for path in paths]
        status = {"nodeDisruptionPolicyStatus": {"clusterPolicies": {"files": files}}}
        admin.patch(kind, "cluster", {"status": status}, subresource="status")

    admin.apply({**item, "spec": {"managementState": "Managed"}})
    yield covered
    admin.delete(kind, "cluster")


def test_update_reports_whether_dpus_reboot(stage, policy):
    stage.lab.mco.stall(POOL)
    health.set_rolling(stage)
    reboots = "Each DPU is drained and rebooted, because no NodeDisruptionPolicy covers file /etc/lab-rollout."
    wait_for_reason(stage, "Updating", reboots)
    policy("/etc")
    wait_for_reason(
        stage, "Updating", "No DPU is drained or rebooted, according to the cluster's NodeDisruptionPolicy."
    )
    policy("/etc/other")
    wait_for_reason(stage, "Updating", reboots)
    stage.lab.mco.resume()
    stage.wait_condition(APPLIED, "True")


def test_degraded_node_reports_daemon_message(stage):
    stage.lab.mco.degrade("dpu-1", "unexpected on-disk state: mode mismatch")
    found = stage.wait_condition(APPLIED, "False", reason="NodeDegraded")
    assert "Node dpu-1 is Degraded: unexpected on-disk state: mode mismatch." in found["message"]
    assert stage.wait_condition("Degraded", "True")["reason"] == "NodeDegraded"
    stage.lab.mco.resume()
    stage.wait_condition(APPLIED, "True")
    stage.wait_condition("Degraded", "False")


def test_render_failure_reports_renderer_message(stage):
    stage.lab.mco.render_fail(POOL, "could not merge 98-other")
    health.set_rolling(stage)
    found = stage.wait_condition(APPLIED, "False", reason="RenderFailed")
    assert "could not merge 98-other" in found["message"]
    stage.wait_condition("Degraded", "True")
    stage.lab.mco.resume()
    stage.wait_condition(APPLIED, "True")


def test_cordoned_node_still_counts_as_applied(stage):
    admin = stage.lab.infra.admin
    mark = stage.conditions()[APPLIED]["lastTransitionTime"]
    admin.patch("v1/Node", "dpu-1", {"spec": {"unschedulable": True}})
    stage.wait(
        lambda: admin.get(mco.POOL, POOL)["status"]["readyMachineCount"] == 2, "the pool to stop counting the machine"
    )
    # The change to NodesMapped proves that the operator has reconciled since.
    admin.patch("v1/Node", "dpu-2", {"metadata": {"annotations": {TENANT_NODE_ANNOTATION: None}}})
    stage.wait_condition("NodesMapped", "False")
    now = stage.conditions()[APPLIED]
    admin.patch("v1/Node", "dpu-1", {"spec": {"unschedulable": None}})
    assert (now["status"], now["lastTransitionTime"]) == ("True", mark)


def test_empty_pool_is_not_applied_or_ready(stage):
    pool_spec(stage, nodeSelector={"matchLabels": {"node-role.kubernetes.io/dpu-worker": None, "none": "such"}})
    assert "has no machines" in stage.wait_condition(APPLIED, "False", reason="NoMachines")["message"]
    assert "matches no node" in stage.wait_condition("OvnKubeReady", "False", reason="NoMachines")["message"]
    stage.wait_condition("NodesMapped", "False", reason="NoMachines")
    stage.wait_condition("HostsConfigured", "False", reason="NoMachines")
    stage.wait_condition("Available", "False")
    stage.wait_condition("Degraded", "True", reason="HostWithoutDpu")
    pool_spec(stage, nodeSelector={"matchLabels": {"node-role.kubernetes.io/dpu-worker": "", "none": None}})
    health.wait_healthy(stage)


def test_pool_must_select_our_machine_config(stage):
    workers = {"matchExpressions": [{"key": mco_rules.ROLE, "operator": "In", "values": ["worker"]}]}
    pool_spec(stage, machineConfigSelector=workers)
    found = stage.wait_condition(APPLIED, "False", reason="PoolDoesNotSelect")
    assert (
        "Set its machineConfigSelector to machineconfiguration.openshift.io/role In [worker, dpu]." in found["message"]
    )
    stage.wait_condition("Degraded", "True")
    both = {"matchExpressions": [{"key": mco_rules.ROLE, "operator": "In", "values": ["worker", "dpu"]}]}
    pool_spec(stage, machineConfigSelector=both)
    health.wait_healthy(stage)


def test_pool_without_node_selector_is_rejected(stage):
    # An empty selector matches every node in Kubernetes, but none in a pool.
    admin = stage.lab.infra.admin
    before = admin.get("apps/v1/DaemonSet", "ovnkube-node", "tenant-1")["metadata"]["generation"]
    pool_spec(stage, nodeSelector=None)
    found = stage.wait_condition(APPLIED, "False", reason="PoolInvalid")
    assert "has no nodeSelector" in found["message"]
    assert admin.get("apps/v1/DaemonSet", "ovnkube-node", "tenant-1")["metadata"]["generation"] == before
    pool_spec(stage, nodeSelector={"matchLabels": {"node-role.kubernetes.io/dpu-worker": ""}})
    health.wait_healthy(stage)
