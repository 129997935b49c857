"""Which OVNKubeConfig gets a pool, and which pools get a MachineConfig."""

import dataclasses

import pytest

from dpu_operator.model.clusters import Visibility
from dpu_operator.model.kinds import DAEMON_SET, MACHINE_CONFIG, NODE
from dpu_operator.model.objects import DPU_LABEL, Ref
from dpu_operator.plan.delivery import by_kind
from dpu_operator.plan.delivery.conflict import conflict
from tests.unit.operator.example_world import World, healthy

FORBIDDEN = {"conditions": [{"type": "TenantCredentialsValid", "status": "False", "reason": "SecretForbidden"}]}
STARTED = {"topology": "interconnect"}


def unlabel(world):
    world.edit(Ref(NODE, None, "dpu-1"), lambda node: node["metadata"]["labels"].pop(DPU_LABEL))
    return world


def writes_delivery(world):
    return by_kind.ref_of(world.infra()) in {step.ref for step in world.plan().steps}


@pytest.mark.parametrize("delivery", [MACHINE_CONFIG, DAEMON_SET], ids=lambda kind: kind.kind)
def test_pool_with_other_nodes_gets_no_first_delivery(delivery):
    world = World(infra_changes={"delivery": delivery})
    assert writes_delivery(world)
    assert not writes_delivery(unlabel(world))
    applied = world.condition("MachineConfigApplied")
    assert (applied.status, applied.reason) == ("False", "PoolHasOtherNodes")
    assert f"without the label {DPU_LABEL}: dpu-1." in applied.message


def test_first_machine_config_waits_for_the_list_of_nodes():
    assert not writes_delivery(World(infra_changes={"nodes": (), "nodes_visibility": Visibility.UNSEEN}))


def test_existing_machine_config_is_maintained_beside_other_nodes():
    world = unlabel(healthy())
    world.config["spec"]["hostConfig"]["bridge"] = "br-other"
    assert writes_delivery(world)
    world.server.remove(by_kind.ref_of(world.infra()))
    assert writes_delivery(world), "it is recreated after an accidental deletion"


def resource(namespace, created, status):
    metadata = {"name": "cluster", "namespace": namespace, "uid": namespace, "creationTimestamp": created}
    return {"metadata": metadata, "spec": {"poolName": "dpu"}, "status": status}


def winners(older, younger):
    """Return the namespaces of the resources that see no conflict."""
    first, second = resource("older", "2026-01", older), resource("younger", "2026-02", younger)
    infra = World().infra()
    return [
        own["metadata"]["namespace"]
        for own, other in ((first, second), (second, first))
        if conflict(dataclasses.replace(infra, config=own, others=(other,))) is None
    ]


@pytest.mark.parametrize(
    ("older", "younger", "expected"),
    [
        pytest.param({}, {}, ["older"], id="both new"),
        pytest.param(FORBIDDEN, {}, ["older", "younger"], id="older has no permissions, and can't act"),
        pytest.param(FORBIDDEN, STARTED, ["younger"], id="younger has started"),
        pytest.param({}, STARTED, ["younger"], id="older gets permissions later"),
        pytest.param(FORBIDDEN | STARTED, {}, ["older"], id="older loses its permissions"),
    ],
)
def test_resource_without_permissions_claims_no_pool(older, younger, expected):
    assert winners(older, younger) == expected


def test_machine_config_owner_keeps_the_pool():
    world = World()
    world.converge()
    older = resource("older", "2020-01", {})
    assert conflict(dataclasses.replace(world.infra(), others=(older,))) is None
    assert conflict(dataclasses.replace(world.infra(), config=older, others=(world.config,))) == world.config
