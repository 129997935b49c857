"""Tests for a tenant upgrade in the whole plan: its steps, conditions and wake-up times."""

import copy
import dataclasses
import datetime as dt

from dpu_operator.model.clusters import TenantKey, Visibility
from dpu_operator.model.kinds import DAEMON_SET
from dpu_operator.model.planned import Apply, Truth
from dpu_operator.plan.tenant.topology import VERSION_ANNOTATION
from tests.unit.operator.example_world import IMAGE, NOW, OPERAND, POOL, config_map, healthy
from tests.unit.operator.plan.pods.ovnkube_pods import pod
from tests.unit.operator.plan.tenant.identities import webhook

OLD, NEW = "4.20.3", "4.21.0"


def set_release(world, release, *keys):
    for key in keys or (TenantKey.NODE_DAEMON_SET, TenantKey.DPU_HOST_DAEMON_SET):
        world.edit_tenant(key, lambda obj: obj["metadata"]["annotations"].update({VERSION_ANNOTATION: release}))


def control_plane(world, release, *, done=True):
    status = {"updatedReplicas": 2 if done else 1, "availableReplicas": 2}
    meta = {"name": "ovnkube-control-plane", "annotations": {VERSION_ANNOTATION: release}}
    world.tenant_object(TenantKey.CONTROL_PLANE, {"metadata": meta, "spec": {"replicas": 2}, "status": status})


def upgraded():
    """Return a world whose tenant and DPUs run the newer release, with the image set in the resource."""
    world = healthy()
    world.config["spec"]["ovnKubeImage"] = IMAGE
    set_release(world, NEW)
    control_plane(world, NEW)
    for _ in ("the new release", "the end of its rollout"):
        world.converge()
        world.daemon_set_controller()
    assert world.live(OPERAND)["metadata"]["annotations"][VERSION_ANNOTATION] == NEW
    assert world.plan().steps == ()
    return world


def test_downgrade_rolls_no_pod_before_the_control_plane():
    world = upgraded()
    before = copy.deepcopy(world.live(OPERAND))
    set_release(world, OLD, TenantKey.DPU_HOST_DAEMON_SET)
    world.edit_tenant(
        TenantKey.OVNKUBE_CONFIG,
        lambda obj: obj["data"].update({"ovnkube.conf": obj["data"]["ovnkube.conf"].replace("1400", "1300")}),
    )
    plan = world.converge()
    assert world.live(OPERAND) == before
    assert plan.steps == ()
    assert "1300" in world.live(config_map("ovnkube-config"))["data"]["ovnkube.conf"], "the copy is updated"
    assert "1300" not in world.live(config_map("ovnkube-config-dpu"))["data"]["ovnkube.conf"]
    condition = {c.type: c for c in plan.conditions}
    assert condition["VersionAligned"].reason == "WaitingForControlPlane"
    assert condition["OvnKubeReady"].status is Truth.TRUE
    assert condition["Degraded"].status is Truth.FALSE
    assert plan.facts["tenantVersion"] == OLD
    control_plane(world, OLD)
    (moved,) = (s for s in world.plan().steps if isinstance(s, Apply) and s.ref.kind == DAEMON_SET)
    assert moved.object["metadata"]["annotations"][VERSION_ANNOTATION] == OLD
    world.converge()
    assert "1300" in world.live(config_map("ovnkube-config-dpu"))["data"]["ovnkube.conf"]


def test_max_unavailable_follows_pool_without_restarts():
    world = healthy()
    template = copy.deepcopy(world.live(OPERAND)["spec"]["template"])
    assert world.live(OPERAND)["spec"]["updateStrategy"]["rollingUpdate"]["maxUnavailable"] == 1
    world.edit(POOL, lambda pool: pool["spec"].update(maxUnavailable="67%"))
    world.converge()
    assert world.live(OPERAND)["spec"]["updateStrategy"]["rollingUpdate"]["maxUnavailable"] == 2
    assert world.live(OPERAND)["spec"]["template"] == template
    world.edit(POOL, lambda pool: pool["spec"].update(maxUnavailable="lots"))
    world.converge()
    assert world.live(OPERAND)["spec"]["updateStrategy"]["rollingUpdate"]["maxUnavailable"] == 1
    world.daemon_set_controller()
    assert "maxUnavailable ('lots') is not valid" in world.condition("OvnKubeReady").message


def test_late_dpu_stops_the_rollout_at_its_deadline():
    world = healthy()
    world.daemon_set_controller(updated=1, ready=2)
    world.infra_changes |= {"pods": (pod("dpu-1", age=540),), "pods_visibility": Visibility.PRESENT}
    assert world.condition("OvnKubeReady").reason == "RollingOut"
    assert world.plan().counts.unwell == {}
    assert world.plan().wake_at == NOW + dt.timedelta(seconds=60)
    world.infra_changes["pods"] = tuple(pod(f"dpu-{i}", age=600, ready=i != 1) for i in range(3))
    world.edit(
        OPERAND, lambda obj: obj["metadata"]["annotations"].update({"deprecated.daemonset.template.generation": ""})
    )
    assert world.condition("OvnKubeReady").reason == "RolloutStopped"
    assert world.plan().counts.unwell == {"dpu-1": "OvnKubeNotReady"}
    assert world.condition("Available").status is Truth.TRUE
    assert world.condition("Degraded").reason == "RolloutStopped"


def rolling(world, allowed=3):
    """Set the pool's maxUnavailable, and start a rollout of revision 8 that has reached one of three DPUs."""
    world.edit(POOL, lambda pool: pool["spec"].update(maxUnavailable=allowed))
    world.converge()
    generation = {"deprecated.daemonset.template.generation": "8"}
    world.edit(OPERAND, lambda obj: obj["metadata"]["annotations"].update(generation))
    world.daemon_set_controller(updated=1, ready=2)
    world.infra_changes["pods_visibility"] = Visibility.PRESENT


def test_failure_unrelated_to_a_rollout_changes_nothing():
    world = healthy()
    rolling(world)
    world.infra_changes["pods"] = (pod("dpu-1", age=9000, revision="7"), pod("dpu-2", age=90, ready=True, revision="8"))
    assert world.plan().steps == (), "the new revision may fix it"
    world.daemon_set_controller(updated=3, ready=2)
    world.infra_changes["pods"] = (pod("dpu-1", age=9000, revision="8"), pod("dpu-2", age=90, ready=True, revision="8"))
    assert world.plan().steps == ()
    assert world.condition("OvnKubeReady").reason == "SomePodsNotReady"


def test_leases_of_unready_dpus_are_read_in_any_release():
    world = healthy()
    world.infra_changes |= {
        "pods": (pod("dpu-1", age=5), pod("dpu-2", age=5, ready=True)),
        "pods_visibility": Visibility.PRESENT,
    }
    assert world.plan().wanted_leases == ("dpu-host-1",)
    world.infra_changes["pods"] = ()
    assert world.plan().wanted_leases == ()


def test_old_image_keeps_the_settings_of_its_release():
    world = healthy()
    before = copy.deepcopy(world.live(OPERAND))
    set_release(world, "5.0.0")
    plan = world.converge()
    assert {c.type: c.reason for c in plan.conditions}["VersionAligned"] in ("VersionDiffers", "AskingRegistries")
    assert world.live(OPERAND)["spec"] == before["spec"], "no restart for settings of a release that does not run"


def test_wait_for_host_mentions_the_4_20_webhook():
    world = healthy()
    world.tenant = dataclasses.replace(world.tenant, nodes=copy.deepcopy(world.tenant.nodes))
    for node in world.tenant.nodes:
        node["metadata"].get("annotations", {}).pop("k8s.ovn.org/primary-dpu-host-addr", None)
    world.daemon_set_controller(ready=2)
    world.infra_changes |= {"pods": (pod("dpu-1", age=60),), "pods_visibility": Visibility.PRESENT}
    assert world.condition("OvnKubeReady").reason == "WaitingForHost"
    assert "webhook" not in world.condition("OvnKubeReady").message
    world.tenant_object(TenantKey.IDENTITY_WEBHOOK, webhook())
    world.converge()
    world.daemon_set_controller(ready=2)
    world.converge()  # the end of the rollout
    world.daemon_set_controller(ready=2)
    assert world.condition("OvnKubeReady").reason == "WaitingForHost"
    assert "the webhook of release 4.20.3 may reject" in world.condition("OvnKubeReady").message
