"""Deleting an OVNKubeConfig removes its MachineConfig and waits for the machines. Deleting a pool disrupts nothing."""

import pytest

from dpu_operator.model.objects import FINALIZER
from dpu_operator.plan.conditions.removing import LEFT_ON_DPUS
from tests.cluster import health
from tools.lab.cluster import mco, mco_rules
from tools.lab.cluster.client import annotations_of, name_of
from tools.lab.lab import DPUS, POOL
from tools.lab.stage import CONFIG, config

pytestmark = pytest.mark.core

APPLIED = "MachineConfigApplied"


def delete(stage):
    """Delete tenant-1/cluster."""
    stage.lab.infra.admin.delete(CONFIG, "cluster", "tenant-1")


def wait_gone(stage, timeout=30):
    """Wait until the resource and all of its objects are gone."""
    stage.wait(lambda: health.gone(stage), "tenant-1/cluster to be gone", timeout)
    stage.wait(
        lambda: not health.created_objects(stage, "tenant-1"),
        "the created objects to be garbage-collected",
        health.COLLECTED_WITHIN,
    )
    assert stage.lab.infra.admin.find(health.MACHINE_CONFIG, health.OURS) is None


@pytest.fixture
def poolless(stage):
    """Delete the pool and wait until its rendered MachineConfigs are gone."""
    admin = stage.lab.infra.admin
    admin.delete(mco.POOL, POOL)

    def rendered():
        return [n for each in admin.list(health.MACHINE_CONFIG) if (n := name_of(each)).startswith("rendered-dpu-")]

    stage.wait(lambda: not rendered(), "the rendered objects to be garbage-collected")
    stage.wait_condition(APPLIED, "False", reason="PoolNotFound")
    yield stage
    mco.create_default_pools(admin)


def test_deleted_pool_is_reported_and_pods_stay(poolless):
    stage, admin = poolless, poolless.lab.infra.admin
    found = stage.conditions()
    # The rest of the message depends on the cluster's other pools.
    assert found[APPLIED]["message"].startswith("MachineConfigPool dpu does not exist. ")
    assert found["OvnKubeReady"]["status"] == "True"
    assert admin.find(health.MACHINE_CONFIG, health.OURS)
    stage.wait_condition("Degraded", "True")
    mco.create_default_pools(admin)
    health.wait_healthy(stage)


def test_removal_waits_for_the_machines(stage):
    admin = stage.lab.infra.admin
    stage.lab.mco.stall(POOL)
    delete(stage)
    stage.wait(lambda: admin.find(health.MACHINE_CONFIG, health.OURS) is None, "the MachineConfig to be deleted")

    def waits():
        found = stage.conditions()[APPLIED]
        return found["reason"] == "Removing" and ": dpu-0" in found["message"]

    stage.wait(waits, "the removal to report what it waits for")
    conditions = stage.conditions()
    assert "3 of 3 machines of pool dpu still run the MachineConfig" in conditions[APPLIED]["message"]
    assert conditions["Progressing"]["message"] == f"{conditions[APPLIED]['message']} {LEFT_ON_DPUS}"
    # Everything else stays until the last machine is done.
    assert admin.find("apps/v1/DaemonSet", "ovnkube-node", "tenant-1")
    assert stage.resource()["metadata"]["finalizers"] == [FINALIZER]
    stage.lab.mco.resume()
    wait_gone(stage)
    for node in DPUS:
        current = annotations_of(admin.get("v1/Node", node))[mco_rules.CURRENT]
        used = admin.get(health.MACHINE_CONFIG, current)["spec"]["config"]["storage"]["files"]
        assert [each["path"] for each in used] == ["/etc/lab-worker"]


@pytest.mark.exhaustive
def test_namespace_deletion_removes_machine_config(stage):
    """The operator loses its permissions in the namespace before the resource, whose finalizer blocks the deletion."""
    admin = stage.lab.infra.admin
    admin.delete("v1/Namespace", "tenant-1")
    try:
        stage.wait(lambda: admin.find("v1/Namespace", "tenant-1") is None, "the namespace to be gone", 60)
        assert admin.find(health.MACHINE_CONFIG, health.OURS) is None
        assert health.OURS not in health.rendered_from(stage)
    finally:
        stage.tenant_namespace(kubeconfig=health.good_kubeconfig(stage))


@pytest.mark.exhaustive
def test_removal_completes_without_the_tenant(stage):
    stage.lab.tenant.network().set("cut")
    stage.wait_condition("TenantClusterApiServerUnreachable", "True")
    delete(stage)
    wait_gone(stage)


def test_paused_pool_blocks_removal_until_skipped(stage):
    admin = stage.lab.infra.admin
    stage.lab.mco.pause(POOL)
    delete(stage)

    def waits():
        return "the pool is paused" in stage.conditions()[APPLIED]["message"]

    stage.wait(waits, "the removal to report that it waits")
    skip_command = "oc annotate ovnkubeconfig cluster -n tenant-1 dpu.openshift.io/skip-pool-wait=true"
    assert skip_command in stage.conditions()[APPLIED]["message"]
    assert not health.gone(stage)
    admin.patch(CONFIG, "cluster", health.SKIP_WAIT, "tenant-1")
    wait_gone(stage)


@pytest.mark.exhaustive
def test_removal_completes_without_the_pool(poolless):
    delete(poolless)
    wait_gone(poolless)


@pytest.mark.exhaustive
def test_removal_resumes_after_restart(idle):
    stage, admin = idle, idle.lab.infra.admin
    health.start_and_wait(stage)
    stage.lab.mco.stall(POOL)
    delete(stage)
    stage.wait(lambda: admin.find(health.MACHINE_CONFIG, health.OURS) is None, "the MachineConfig to be deleted")
    stage.process.kill()
    assert not health.gone(stage)
    stage.lab.mco.resume()
    stage.process.start()
    wait_gone(stage, 60)


@pytest.mark.exhaustive
def test_deletion_while_stopped_is_handled_on_start(idle):
    health.start_and_wait(idle)
    idle.process.terminate()
    delete(idle)
    assert not health.gone(idle)
    idle.process.start()
    wait_gone(idle, 60)
    idle.lab.infra.admin.create(config())
    health.wait_healthy(idle)
