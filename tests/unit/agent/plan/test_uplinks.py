"""Tests for what counts as in use, and for the supported uplinks: a plain port, a bond, or a VLAN."""

from collections.abc import Callable
from dataclasses import replace

import pytest

from dpu_agent.model.decision import Blocks, Stage
from dpu_agent.model.observation import EswitchMode, Observation
from dpu_agent.model.steps import AddPort, NameUplink, RestartVswitchd, SetLink, SetSwitchdev
from dpu_agent.plan.compose import plan
from dpu_shared.node_report import State
from dpu_shared.steps import Disruption
from tests.unit.agent.example_machines import (
    F0,
    F1,
    actions,
    auxiliary,
    configured,
    early_boot,
    first_boot,
    foreign_port,
    healthy,
    held,
    host_pf_port,
    legacy,
    netdev,
    on_bond,
    on_vlan,
    our_port,
    problem_of,
    reasons,
    with_bridge,
    with_function,
    with_netdev,
    with_port,
    without_port,
)
from tests.unit.agent.machine_model import after

SWITCHDEVS = [SetSwitchdev(F0), SetSwitchdev(F1)]
Change = Callable[[Observation], Observation]


@pytest.mark.parametrize("uplink", [on_bond, on_vlan], ids=["a bond", "a VLAN"])
def test_mode_change_is_held_under_a_bond_or_vlan(uplink):
    """The node's address is on br-ex, and no attribute of a link leads from there to the card."""
    found = plan(uplink(with_function(first_boot(), F1, host_pf_pages=1)))
    assert not [step for step in found.steps if isinstance(step.action, SetSwitchdev)]
    assert held(found)[:2] == SWITCHDEVS
    assert found.held[0].disruption is Disruption.LINK_FLAP


@pytest.mark.parametrize(
    ("change", "text"),
    [
        ({"upper": ("virbr0",)}, "its p1 carries virbr0"),
        ({"upper": ("macvlan0", "p1.7")}, "its p1 carries macvlan0 and p1.7"),
        ({"lent": True}, "carries a link in another network namespace"),
    ],
    ids=["virtual machines' bridge", "links of this machine", "a pod's macvlan"],
)
def test_port_with_upper_devices_is_in_use(change, text):
    idle = legacy(healthy(), F1)
    assert [step.disruption for step in plan(idle).steps] == [Disruption.NONE]
    (step,) = plan(with_netdev(idle, "p1", **change)).held
    assert (step.action, step.disruption) == (SetSwitchdev(F1), Disruption.LINK_FLAP)
    assert text in step.why


def test_at_boot_both_functions_change_before_there_is_a_bond():
    assert actions(plan(early_boot(), Stage.EARLY)) == SWITCHDEVS


@pytest.mark.parametrize("uplink", [on_bond, on_vlan], ids=["a bond", "a VLAN"])
def test_bond_or_vlan_uplink_is_supported(uplink):
    world = uplink(healthy())
    assert (plan(world).problems, plan(world).steps, plan(world).held) == ((), (), ())
    lost = without_port(world, "br-ex", "c1pf0hpf")
    assert actions(plan(lost)) == [AddPort("br-ex", "c1pf0hpf")]


def test_bond_uses_host_pf_of_first_function():
    world = without_port(on_bond(healthy()), "br-ex", "c1pf0hpf")
    found = plan(with_port(world, "br-ex", our_port("c1pf1hpf")))
    assert [step.name for step in found.steps] == ["RemovePort", "AddPort"]
    assert found.steps[-1].action == AddPort("br-ex", "c1pf0hpf")


def test_host_pf_gets_the_mtu_of_the_bond():
    world = with_netdev(on_bond(healthy()), "bond0", mtu=9000)
    assert actions(plan(world)) == [SetLink("c1pf0hpf", up=True, mtu=9000)]


def test_bond_waits_for_both_functions():
    world = on_bond(healthy())
    behind = with_function(world, F1, mode=EswitchMode.LEGACY, ports=world.functions[1].ports[:1])
    found = plan(replace(behind, netdevs=tuple(one for one in behind.netdevs if one.name != "c1pf1hpf")))
    assert "HostPfPending" in reasons(found)
    assert held(found) == [SetSwitchdev(F1)]


def test_link_cycle_does_not_hang_planning():
    world = on_bond(healthy())
    other = netdev("bond1", 42, kind="bond", upper=("bond0",))
    world = replace(world, netdevs=(*world.netdevs, other))
    assert plan(with_netdev(world, "bond0", upper=("bond1",))).steps == ()


def test_bridge_uplink_is_set_unless_correct():
    for text in ("", "p1"):
        world = with_bridge(healthy(), "br-ex", uplink=text)
        (step,) = plan(world).steps
        assert (step.action, step.disruption) == (NameUplink("br-ex", "p0"), Disruption.NONE)
        assert plan(after(world, step)).steps == ()
    assert actions(plan(with_bridge(on_bond(healthy()), "br-ex", uplink="p0"))) == [NameUplink("br-ex", "bond0")]


def test_second_host_pf_is_reported_if_foreign_and_removed_if_ours():
    world = with_port(healthy(), "br-ex", foreign_port("c1pf1hpf", 9))
    problem = problem_of(plan(world), "SeveralHostPfs")
    assert "c1pf1hpf" in problem.message
    assert problem.hint == "Remove it with `ovs-vsctl del-port br-ex c1pf1hpf`."
    assert "SeveralHostPfs" not in reasons(plan(with_port(healthy(), "br-ex", our_port("c1pf1hpf", 9))))
    assert host_pf_port(1) in world.functions[1].ports


def test_bridge_builder_is_never_disrupted():
    world = configured(replace(first_boot()), max_disruption=Disruption.LINK_FLAP)
    usual = plan(world)
    assert {SetSwitchdev, RestartVswitchd} <= {type(step.action) for step in usual.steps}
    found = plan(replace(world, network_setup="ovs-configuration.service"))
    assert {step.disruption for step in found.steps} == {Disruption.NONE}
    problem = problem_of(found, "NetworkPending")
    assert (problem.state, problem.blocks) == (State.PROGRESSING, Blocks.NOTHING)
    idle = replace(healthy(), network_setup="ovs-configuration.service")
    assert reasons(plan(idle)) == [], "there is nothing that could disturb it"


def test_infiniband_port_does_not_block_the_other():
    """The kernel's `mlx5_eswitch_check` rejects only the function whose port is not Ethernet."""
    half = with_function(early_boot(), F1, mode=EswitchMode.UNSUPPORTED, ports=(), infiniband=True)
    assert actions(plan(half, Stage.EARLY)) == [SetSwitchdev(F0)]
    assert plan(half, Stage.EARLY).problems == ()
    whole = with_function(half, F0, mode=EswitchMode.UNSUPPORTED, ports=(), infiniband=True)
    problem = problem_of(plan(whole, Stage.EARLY), "NotEswitchManager")
    assert "InfiniBand" in problem.message
    assert "LINK_TYPE_P1=ETH" in problem.hint


def test_port_under_the_bridge_is_reported():
    unplugged = without_port(legacy(healthy(), F1), "br-ex", "p0")
    second = with_port(unplugged, "br-ex", foreign_port("p1", 7))
    worlds = (first_boot(), on_bond(healthy()), on_vlan(healthy()), second, unplugged)
    assert [plan(each).uplink_port for each in worlds] == [0, 0, 0, 1, None]


@pytest.mark.parametrize("layout", [lambda world: world, auxiliary], ids=["on the function", "auxiliary"])
def test_port_number_does_not_depend_on_the_pci_address(layout):
    """Both ports of a BlueField-4 are function 0."""
    world, address = healthy(), "0001:03:00.0"
    netdevs = tuple(replace(one, function=address) if one.function == F1 else one for one in world.netdevs)
    world = replace(
        world, functions=(world.functions[0], replace(world.functions[1], address=address)), netdevs=netdevs
    )
    second = with_port(without_port(world, "br-ex", "p0"), "br-ex", foreign_port("p1", 7))
    assert [plan(layout(each)).uplink_port for each in (world, second)] == [0, 1]
