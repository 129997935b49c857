"""Hosts set up by an earlier release can be handed over and taken back, and that release's failures are reproduced."""

import pytest

from dpu_operator.hosts.plan import tenant_objects
from dpu_operator.hosts.plan.names import SRIOV_CONFIG_REF
from dpu_operator.model.objects import ref_of
from tests.unit.operator.hosts.hand_over_world import DPU, HOST
from tests.unit.operator.hosts.unprepared_clusters import policy
from tools.lab.cluster import daemon_rules, mco_rules
from tools.lab.cluster.client import is_ready
from tools.lab.hosts import neighbours, workers

pytestmark = pytest.mark.exhaustive

TAINT = {"key": "dpu.openshift.io/host", "effect": "NoSchedule"}


def apply_with_mask(world):
    """Apply the MachineConfig that masked Open vSwitch."""
    config = tenant_objects.no_open_vswitch()
    config["spec"]["config"]["systemd"]["units"] = [
        {"name": "openvswitch.service", "enabled": False, "mask": True},
        {"name": "ovs-configuration.service", "enabled": False},
        {"name": "wait-for-br-ex-up.service", "enabled": False},
    ]
    world.tenant.apply_now(ref_of(config), config)
    world.settle()


def reboot_by_label(world, value):
    world.label(HOST, **{workers.POOL_LABEL: value})
    world.settle()


@pytest.fixture
def masked(world):
    """A host that has rebooted with the mask, and does not have the network label yet."""
    apply_with_mask(world)
    world.spec(HOST, taints=[TAINT])
    reboot_by_label(world, "")
    assert daemon_rules.masks_of(world.node()) == {"openvswitch.service"}
    return world


@pytest.fixture
def served_with_mask(masked):
    """An administrator has removed the chassis ID by hand, so the Node has the DPU's."""
    masked.annotate(HOST, {workers.CHASSIS_ID: None})
    masked.label(HOST, **{workers.NETWORK_LABEL: ""})
    masked.settle()
    masked.assert_served()
    assert masked.annotations()[workers.CHASSIS_ID] == workers.system_id(DPU)
    return masked


def test_mask_degrades_a_host_that_leaves_the_pool(served_with_mask):
    reboot_by_label(served_with_mask, None)
    assert "is masked" in served_with_mask.annotations()[mco_rules.REASON]


def test_device_plugin_gate_leaves_a_host_without_functions(world):
    world.tenant.patch_now(SRIOV_CONFIG_REF, {"spec": {"featureGates": None}})
    reboot_by_label(world, "")
    world.label(HOST, **{workers.NETWORK_LABEL: ""})
    world.settle()
    assert world.node()["status"]["allocatable"]["openshift.io/mgmtvf"] == "0"
    assert not is_ready(world.node())


def test_webhook_rejects_a_dpu_that_keeps_its_own_id(masked, command):
    masked.operator_runs = False
    masked.infra_api.patch("v1/ConfigMap", "ovnkube-node-env", {"data": {DPU: f"TENANT_K8S_NODE={HOST}\n"}}, "tenant-1")
    masked.prepare()
    assert "cannot be changed once set" in command.waits("hand-over")


def test_stuck_hand_over_needs_prepare_and_then_finishes(masked, command):
    masked.tenant.patch_now(SRIOV_CONFIG_REF, {"spec": {"featureGates": None}})
    assert "Run `dpu-operator hosts prepare` first" in command.hand_over(code=3).err
    command.confirmed("prepare", code=0)
    command.hand_over()
    masked.settle()
    masked.assert_served()
    assert not daemon_rules.masks_of(masked.node())


def test_prepare_unmasks_a_served_host(served_with_mask, command):
    assert f"  reboots {HOST}\n" in command.confirmed("prepare", code=0).out
    served_with_mask.settle()
    served_with_mask.assert_served()
    assert not daemon_rules.masks_of(served_with_mask.node())


def test_take_back_with_the_mask_is_rejected_before_prepare(served_with_mask, command):
    assert "An earlier release masked openvswitch.service" in command.take_back(code=3).err
    assert served_with_mask.tenant.writes == []


@pytest.mark.parametrize(
    "degraded",
    [False, True],
    ids=["served", "degraded by an earlier take-back"],
)
def test_take_back_removes_the_mask_and_the_dpus_id(served_with_mask, command, degraded):
    world = served_with_mask
    if degraded:
        reboot_by_label(world, None)
    command.confirmed("prepare", code=0)
    out = command.take_back().out
    world.assert_own_network()
    assert world.reboots == ["dpu-host", "dpu-host", "worker"]
    assert f"The chassis ID of {HOST} has changed. Only if other nodes do not reach" in out
    assert f"chassis-del {workers.system_id(DPU)}`" in out


def test_degraded_host_can_be_handed_over_again(served_with_mask, command):
    reboot_by_label(served_with_mask, None)
    command.confirmed("prepare", code=0)
    command.hand_over()
    served_with_mask.assert_served()


def test_take_back_after_unmasking_by_hand(served_with_mask, command):
    served_with_mask.annotate(HOST, {daemon_rules.MASKS: None})
    reboot_by_label(served_with_mask, None)
    command.take_back()
    served_with_mask.assert_own_network()


def test_take_back_of_a_stuck_hand_over_keeps_the_hosts_id(masked, command):
    command.confirmed("prepare", code=0)
    assert "chassis-del" not in command.take_back().out
    masked.assert_own_network()


@pytest.fixture
def labelled_by_hand(bare):
    """Policies that select by the network label, and a host with that label and its own Open vSwitch."""
    for name, functions, resource in (("dpu-management", "0-0", "mgmtvf"), ("dpu-pods", "1-7", "podvf")):
        nic = {"vendor": "15b3", "pfNames": [f"{workers.PORT}#{functions}"]}
        bare.tenant.put(policy(name, {workers.NETWORK_LABEL: ""}, nic, resource=resource))
    bare.label(HOST, **{workers.NETWORK_LABEL: ""})
    bare.settle()
    assert neighbours.has_switch(bare.api, bare.node())
    assert not is_ready(bare.node())
    return bare


def test_hand_labelled_host_can_be_handed_over(labelled_by_hand, command):
    assert "Run `dpu-operator hosts prepare` first" in command.hand_over(code=3).err
    command.confirmed("prepare", code=0)
    command.hand_over()
    labelled_by_hand.assert_served()


def test_hand_labelled_host_is_taken_back_without_reboot(labelled_by_hand, command):
    command.take_back()
    labelled_by_hand.assert_own_network()
    assert labelled_by_hand.reboots == []
    command.confirmed("prepare", code=0)
    command.hand_over()
    labelled_by_hand.assert_served()
