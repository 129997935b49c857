"""Without a machine-config-operator, the agent is delivered as a DaemonSet and reported by the same conditions."""

import base64
import functools

import pytest

from dpu_agent import cli as agent_cli
from dpu_operator.commands.render import folder
from dpu_operator.model.clusters import Seen, TenantKey, Visibility
from dpu_operator.model.kinds import DAEMON_SET, MACHINE_CONFIG
from dpu_operator.model.planned import Truth
from dpu_operator.plan.delivery import pool_state
from dpu_operator.plan.delivery.pool_state import BUILT_IN_POOLS
from dpu_operator.plan.removal import removal
from dpu_shared import host_config
from dpu_shared.host_config import HostConfig
from tests.unit.operator.example_world import AGENT, GOOD, NOW, OPERAND, World, example_config, foreign
from tests.unit.operator.plan.delivery.daemonset_world import PODS, plain, running

GONE = Seen(Visibility.ABSENT)


def container(obj):
    (only,) = obj["spec"]["template"]["spec"]["containers"]
    return only


def environment(obj):
    return {each["name"]: each["value"] for each in container(obj)["env"]}


def test_kubelet_kubeconfig_reaches_the_agent():
    world = running()
    assert container(world.live(PODS))["args"] == ["run"]
    world.config["spec"]["kubeletKubeConfig"] = "/data/kubelet.conf"
    world.converge()
    arguments = container(world.live(PODS))["args"]
    assert agent_cli._parser().parse_args(arguments).kubelet_kubeconfig == "/data/kubelet.conf"


def test_converges_without_a_machine_config():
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


def test_config_matches_the_machine_config_file():
    (machine_config,) = [obj for obj in World().plan().desired if obj["kind"] == "MachineConfig"]
    files = {file["path"]: file["contents"]["source"] for file in machine_config["spec"]["config"]["storage"]["files"]}
    text = base64.b64decode(files[host_config.PATH].partition(",")[2]).decode()
    assert environment(running().live(PODS)) == {host_config.VARIABLE: text}


def test_agent_runs_only_on_the_pools_nodes():
    made = running().live(PODS)
    assert made["spec"]["template"]["spec"]["nodeSelector"] == {
        "kubernetes.io/os": "linux", "node-role.kubernetes.io/dpu": "",
    }  # fmt: skip
    assert container(made)["image"] == AGENT


def test_changed_configuration_is_a_new_revision():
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
def test_applied_needs_a_current_ready_agent_on_each_dpu(counts, status, reason):
    world = running()
    world.daemon_set_controller(PODS, **counts)
    condition = world.condition("MachineConfigApplied")
    assert (condition.type, condition.status, condition.reason) == ("MachineConfigApplied", status, reason)
    if reason == "NoMachines":
        assert "kubectl label node <DPU> node-role.kubernetes.io/dpu=" in condition.message


def test_missing_image_leaves_the_running_agent():
    world = running()
    world.infra_changes["images"] = {}
    plan = world.plan()
    assert plan.steps == ()
    condition = world.condition("MachineConfigApplied")
    assert (condition.status, condition.reason) == (Truth.FALSE, "InvalidMachineConfig")
    assert "RELATED_IMAGE_AGENT" in condition.message


def test_only_first_delivery_waits_for_the_tenant():
    for world, there in ((plain(), False), (running(), True)):
        world.tenant_object(TenantKey.NODE_DAEMON_SET, GONE)
        world.tenant_object(TenantKey.DPU_HOST_DAEMON_SET, GONE)
        world.converge()
        assert (PODS in world.server.objects) is there
        assert (world.condition("MachineConfigApplied").reason == "WaitingForTenant") is not there


def test_foreign_daemon_set_is_left_alone():
    world = plain()
    world.server.put(foreign("DaemonSet", "dpu-agent", spec={}))
    before = world.live(PODS)
    world.converge()
    assert world.live(PODS) == before
    assert OPERAND not in world.server.objects, "its pods would wait for an agent that is not ours"
    assert world.condition("MachineConfigApplied").reason == "ForeignObject"


@pytest.mark.parametrize("role", [*BUILT_IN_POOLS, "control-plane"])
def test_non_dpu_nodes_get_no_privileged_pod(role):
    world = plain()
    world.config["spec"]["poolName"] = role
    world.infra_changes["pool"] = Seen(Visibility.PRESENT, pool_state.of_role(role))
    world.converge()
    assert PODS not in world.server.objects
    assert world.condition("MachineConfigApplied").reason == "PoolInvalid"


def test_deletion_does_not_wait():
    world = running()
    world.config["metadata"]["deletionTimestamp"] = "2026-05-20T12:00:00Z"
    plan, waits_for = removal(world.infra())
    assert (plan.steps, waits_for) == ((), "")
    assert world.live(PODS)["metadata"]["ownerReferences"][0]["kind"] == "OVNKubeConfig"


def test_folder_is_read_for_either_delivery():
    read = functools.partial(folder.infra_cluster, example_config(), {}, images={}, now=NOW)
    assert read().pool == GONE
    plain_world = read(delivery=DAEMON_SET)
    assert plain_world.pool.object == pool_state.of_role("dpu")


def test_config_hash_survives_the_environment():
    text = environment(running().live(PODS))[host_config.VARIABLE]
    assert HostConfig.from_json(text).config_hash() == HostConfig().config_hash()
