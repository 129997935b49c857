"""The MTU that the DPUs need, and the hold of a raised MTU."""

import pytest

from dpu_operator.model.clusters import TenantKey
from dpu_operator.plan.partial.replan import full_plan
from dpu_operator.plan.pods import underlay
from dpu_shared import node_report
from dpu_shared.node_report import NodeReport, State
from tests.unit.operator.example_world import NOW, OPERAND, TREE, config_map, healthy
from tests.unit.operator.plan.health import faults
from tests.unit.operator.plan.health.faults import own_network


def set_tenant(world, mtu, transport=""):
    text = healthy().tenant.object(TenantKey.OVNKUBE_CONFIG)["data"]["ovnkube.conf"]
    lines = f'mtu="{mtu}"' + (f"\ntransport={transport}" if transport else "")
    data = {"ovnkube.conf": text.replace('mtu="1400"', lines)}
    world.edit_tenant(TenantKey.OVNKUBE_CONFIG, lambda obj: obj["data"].update(data))


def report(world, *mtus, annotation=node_report.BRIDGE_MTU):
    for ref, mtu in zip(world.nodes(), mtus, strict=True):
        values = {annotation: str(mtu), node_report.TIME: NOW.strftime("%Y-%m-%dT%H:%M:%SZ")}
        world.edit(ref, lambda node, values=values: node["metadata"]["annotations"].update(values))


def raised(*mtus, **options):
    world = healthy()
    report(world, *mtus, **options)
    set_tenant(world, 8900)
    return world


def rolls(world):
    return OPERAND in [step.ref for step in world.plan().steps]


@pytest.mark.parametrize(
    ("transport", "bridge", "remedy"),
    [("", 1558, None), ("", 1557, "1499"), ("no-overlay", 1500, None), ("no-overlay", 1499, "1499")],
)
def test_only_an_overlay_needs_room_for_geneve(transport, bridge, remedy):
    world = healthy()
    set_tenant(world, 1500, transport)
    problem = underlay.mtu_problem(NodeReport(State.READY, bridge_mtu=bridge), underlay.tenant_mtu(world.tenant))
    assert (problem and problem[1].split()[-1]) == remedy


@pytest.mark.parametrize("annotation", [node_report.BRIDGE_MTU, node_report.UPLINK_MTU])
def test_raised_mtu_is_held_and_names_the_small_dpus(annotation):
    world = raised(1500, 9000, 8957, annotation=annotation)
    assert [step.ref for step in world.plan().steps] == [config_map("ovnkube-config")], "only the copy follows"
    assert not world.converge().steps
    ready = world.condition("OvnKubeReady")
    assert (ready.status, ready.reason) == ("False", "MtuTooSmall")
    assert "dpu-0 and dpu-2 cannot" in ready.message
    assert "at least 8958" in ready.message
    status = world.report()
    assert (status["Available"], status["Degraded"], status["TenantObjectsSynced"]) == ("True", "True", "True")


def test_rollout_starts_when_the_last_dpu_fits():
    world = raised(9000, 9000, 1500)
    world.converge()
    report(world, 9000, 9000, 8958)
    assert rolls(world)
    world.converge()
    assert underlay.running_mtu(world.infra()).pods == 8900


def test_hold_ends_when_the_tenant_goes_back():
    world = raised(1500, 1500, 1500)
    world.converge()
    set_tenant(world, 1400)
    assert not rolls(world)
    assert world.condition("OvnKubeReady").status == "True"


def test_reboot_does_not_end_the_hold():
    world = raised(9000, 9000, 1500)
    world.edit(world.nodes()[2], lambda node: node["status"]["nodeInfo"].update(bootID="next"))
    assert not rolls(world)


def test_lowered_mtu_is_not_held():
    world = healthy()
    report(world, 1300, 1300, 1300)
    set_tenant(world, 1350)
    assert rolls(world)


def test_unreported_mtu_holds_nothing():
    world = healthy()
    set_tenant(world, 8900)
    assert rolls(world)


def test_missing_daemon_set_is_created_despite_a_small_dpu():
    world = raised(9000, 9000, 1500)
    world.server.remove(OPERAND)
    assert rolls(world)


@pytest.mark.parametrize(("mtu", "partial"), [(1400, True), (8900, False)])
def test_every_plan_is_full_during_the_hold(mtu, partial):
    world = healthy()
    report(world, 1500, 1500, 1500)
    set_tenant(world, mtu)
    world.converge()
    assert (full_plan(world.infra(), world.tenant, tree=TREE)[1] is not None) is partial


@pytest.mark.parametrize(("mtu", "reason"), [(8900, "MtuTooSmall"), ("large", "TenantSettingsMalformed")])
def test_host_that_awaits_its_hand_over_hides_no_held_settings(mtu, reason):
    seen = faults.world()
    own_network(seen)
    report(seen, 1500, 1500, 1500)
    seen.converge()
    assert (seen.condition("OvnKubeReady").reason, seen.report()["Degraded"]) == ("WaitingForHandOver", "False")
    set_tenant(seen, mtu)
    seen.converge()
    status = seen.report()
    assert (seen.condition("OvnKubeReady").reason, status["Degraded"], status["Available"]) == (reason, "True", "True")
