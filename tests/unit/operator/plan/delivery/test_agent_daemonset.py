"""A cluster without a machine-config-operator: the agent comes as a DaemonSet, and is judged by the same conditions."""

import base64
import functools

import pytest

from dpu_operator import plan as planning
from dpu_operator.commands.render import folder
from dpu_operator.kinds import DAEMON_SET, MACHINE_CONFIG
from dpu_operator.model.clusters import Seen, TenantKey, Visibility
from dpu_operator.model.objects import Ref
from dpu_operator.model.planned import Truth
from dpu_operator.plan.delivery import pool_state
from dpu_operator.plan.delivery.pool_state import BUILT_IN_POOLS
from dpu_shared import host_config
from dpu_shared.host_config import HostConfig
from tests.unit.operator.worlds import AGENT, GOOD, NAMESPACE, NOW, OPERAND, World, example_config, foreign

PODS = Ref(DAEMON_SET, NAMESPACE, "dpu-agent")
GONE = Seen(Visibility.ABSENT)


def plain():
    """Nothing of the machine-config-operator is looked at."""
    return World(infra_changes={"delivery": DAEMON_SET, "pool": Seen(Visibility.PRESENT, pool_state.of_role("dpu"))})


def running():
    """Everything is done, and every condition is good."""
    world = plain()
    world.converge()
    world.daemon_set_controller()
    world.daemon_set_controller(PODS)
    world.agents()
    return world


def container(obj):
    (only,) = obj["spec"]["template"]["spec"]["containers"]
    return only


def environment(obj):
    return {each["name"]: each["value"] for each in container(obj)["env"]}


def test_it_converges_to_good_conditions_without_any_machine_config():
    world = running()
    plan = world.plan()
    assert plan.steps == ()
    assert {c.type: str(c.status) for c in plan.conditions} == GOOD
    assert [obj["metadata"]["name"] for obj in plan.desired if obj["kind"] == "DaemonSet"] == [
        "ovnkube-node",
        "dpu-agent",
    ]
    assert MACHINE_CONFIG not in {ref.kind for ref in world.server.objects}
    applied = world.condition("MachineConfigApplied")
    assert applied.reason == "AppliedByDaemonSet"
    assert "All 3 pods of dpu-agent have the current revision and are ready." in applied.message


def test_the_agent_gets_the_same_text_as_by_a_machine_config():
    (machine_config,) = [obj for obj in World().plan().desired if obj["kind"] == "MachineConfig"]
    files = {file["path"]: file["contents"]["source"] for file in machine_config["spec"]["config"]["storage"]["files"]}
    text = base64.b64decode(files[host_config.PATH].partition(",")[2]).decode()
    assert environment(running().live(PODS)) == {host_config.VARIABLE: text}


def test_it_runs_on_the_nodes_that_the_resource_names_and_on_no_other():
    made = running().live(PODS)
    assert made["spec"]["template"]["spec"]["nodeSelector"] == {
        "kubernetes.io/os": "linux", "node-role.kubernetes.io/dpu": "",
    }  # fmt: skip
    assert container(made)["image"] == AGENT


def test_another_configuration_is_another_revision():
    world = running()
    world.config["spec"]["hostConfig"]["maxDisruption"] = "LinkFlap"
    assert world.condition("MachineConfigApplied").reason == "Outdated"
    assert [step.ref for step in world.plan().steps] == [PODS]
    world.converge()
    world.daemon_set_controller(PODS, updated=1)
    condition = world.condition("MachineConfigApplied")
    assert (condition.status, condition.reason) == (Truth.FALSE, "RollingOut")
    assert world.condition("HostsConfigured").reason == "StaleReport"


@pytest.mark.parametrize(
    ("counts", "status", "reason"),
    [
        ({}, Truth.TRUE, "AppliedByDaemonSet"),
        ({"ready": 2}, Truth.FALSE, "SomePodsNotReady"),
        ({"ready": 0}, Truth.FALSE, "NoPodReady"),
        ({"updated": 2}, Truth.FALSE, "RollingOut"),
        ({"wanted": 0, "updated": 0, "ready": 0}, Truth.FALSE, "NoMachines"),
    ],
)
def test_applied_means_a_present_and_ready_agent_on_each_dpu_and_never_on_none(counts, status, reason):
    world = running()
    world.daemon_set_controller(PODS, **counts)
    condition = world.condition("MachineConfigApplied")
    assert (condition.type, condition.status, condition.reason) == ("MachineConfigApplied", status, reason)
    if reason == "NoMachines":
        assert "kubectl label node <DPU> node-role.kubernetes.io/dpu=" in condition.message


def test_an_agent_that_nobody_names_leaves_the_one_that_runs():
    world = running()
    world.infra_changes["images"] = {}
    plan = world.plan()
    assert plan.steps == ()
    condition = world.condition("MachineConfigApplied")
    assert (condition.status, condition.reason) == (Truth.FALSE, "InvalidMachineConfig")
    assert "RELATED_IMAGE_AGENT" in condition.message


def test_the_first_agents_wait_for_a_tenant_that_can_work_and_those_that_run_do_not():
    for world, there in ((plain(), False), (running(), True)):
        world.tenant_object(TenantKey.NODE_DAEMON_SET, GONE)
        world.tenant_object(TenantKey.DPU_HOST_DAEMON_SET, GONE)
        world.converge()
        assert (PODS in world.server.objects) is there
        assert (world.condition("MachineConfigApplied").reason == "WaitingForTenant") is not there


def test_somebody_elses_daemon_set_of_that_name_stays():
    world = plain()
    world.server.put(foreign("DaemonSet", "dpu-agent", spec={}))
    before = world.live(PODS)
    world.converge()
    assert world.live(PODS) == before
    assert OPERAND not in world.server.objects, "its pods would wait for an agent that is not ours"
    assert world.condition("MachineConfigApplied").reason == "ForeignObject"


@pytest.mark.parametrize("role", [*BUILT_IN_POOLS, "control-plane"])
def test_no_privileged_pod_gets_to_nodes_that_are_no_dpus(role):
    world = plain()
    world.config["spec"]["poolName"] = role
    world.infra_changes["pool"] = Seen(Visibility.PRESENT, pool_state.of_role(role))
    world.converge()
    assert PODS not in world.server.objects
    assert world.condition("MachineConfigApplied").reason == "PoolInvalid"


def test_nothing_holds_the_resource_when_it_is_deleted():
    world = running()
    world.config["metadata"]["deletionTimestamp"] = "2026-05-20T12:00:00Z"
    plan, waits_for = planning.removal(world.infra())
    assert (plan.steps, waits_for) == ((), "")
    assert world.live(PODS)["metadata"]["ownerReferences"][0]["kind"] == "OVNKubeConfig"


def test_a_folder_of_objects_is_read_for_either_way():
    read = functools.partial(folder.infra_cluster, example_config(), {}, images={}, now=NOW)
    assert read().pool == GONE
    plain_world = read(delivery=DAEMON_SET)
    assert plain_world.pool.object == pool_state.of_role("dpu")


def test_the_hash_in_a_report_is_that_of_the_pods_text():
    text = environment(running().live(PODS))[host_config.VARIABLE]
    assert HostConfig.from_json(text).config_hash() == HostConfig().config_hash()
