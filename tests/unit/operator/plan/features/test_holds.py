"""What the operator reports and holds back while a feature breaks hosts."""

import dataclasses

import pytest

from dpu_operator.model.clusters import TenantKey
from dpu_operator.plan.delivery.machineconfig import ref_of
from tests.unit.operator.example_world import GOOD, IMAGE, OPERAND, config_map, healthy
from tests.unit.operator.plan.features.tenant_networks import with_network


def change_pods_and_machines(world):
    world.config["spec"]["ovnKubeImage"] = IMAGE
    world.config["spec"]["hostConfig"]["bridge"] = "br-other"


def written(world):
    return {step.ref for step in world.plan().steps}


def test_primary_network_degrades_the_resource():
    world = with_network(healthy())
    assert world.report() == GOOD | {"TenantObjectsSynced": "False", "Degraded": "True"}
    degraded = world.condition("Degraded")
    assert degraded.reason == "FeatureBreaksHosts"
    assert "(shop/blue) breaks hosts" in degraded.message
    assert not written(world)


def test_restarts_are_held_until_the_primary_network_is_gone():
    world = with_network(healthy())
    change_pods_and_machines(world)
    assert not written(world)
    applied = world.condition("MachineConfigApplied")
    assert (applied.status, applied.reason) == ("False", "FeatureBreaksHosts")
    with_network(world, primary=False)
    assert written(world) == {OPERAND, config_map("ovnkube-config-dpu"), ref_of(world.infra())}


def test_nothing_is_held_without_running_pods():
    world = with_network(healthy())
    change_pods_and_machines(world)
    world.server.remove(OPERAND)
    assert {OPERAND, ref_of(world.infra())} <= written(world)


def test_ipsec_is_reported_and_holds_nothing():
    world = healthy()
    world.edit_tenant(
        TenantKey.OPERATOR_NETWORK,
        lambda network: network["spec"]["defaultNetwork"]["ovnKubernetesConfig"].update(ipsecConfig={"mode": "Full"}),
    )
    assert world.condition("TenantObjectsSynced").reason == "FeatureBreaksHosts"
    change_pods_and_machines(world)
    assert {OPERAND, ref_of(world.infra())} <= written(world)


@pytest.mark.parametrize("forbidden", [True, False])
def test_unreadable_networks_are_only_noted(forbidden):
    world = healthy()
    world.tenant = dataclasses.replace(world.tenant, networks_forbidden=forbidden)
    assert world.report() == GOOD
    assert ("could not be checked" in world.condition("TenantObjectsSynced").message) is forbidden
