"""Tests for which uplinks the card can offload, and that every other one is reported."""

from dataclasses import replace

import pytest

from dpu_agent.model.decision import Blocks
from dpu_agent.model.observation import EswitchMode, Flows, Rules
from dpu_agent.model.reasons import Reason
from dpu_agent.plan.compose import plan
from dpu_agent.plan.offload_problems import unverified_uplink
from dpu_agent.plan.verdict import verdict
from dpu_shared.host_config import Offload
from dpu_shared.node_report import State
from tests.unit.agent.example_machines import (
    F1,
    configured,
    healthy,
    netdev,
    on_bond,
    on_vlan,
    problem_of,
    reasons,
    uplink_on,
    with_function,
    with_netdev,
    with_port,
    without_port,
)


def not_offloaded(world):
    problem = problem_of(plan(world), "LagNotOffloaded")
    assert (problem.state, problem.blocks) == (State.DEGRADED, Blocks.NOTHING)
    return problem


def mixed(lag="disabled"):
    """A bond of one port of the card and the DPU's management port."""
    world = with_netdev(with_netdev(on_bond(healthy()), "p1", upper=()), "oob_net0", upper=("bond0",))
    return with_function(with_function(world, "0000:03:00.0", lag=lag), F1, lag="")


def bond_of_vlans():
    """Two ports, a VLAN of each, and a bond of these."""
    world = on_bond(healthy())
    vlans = tuple(netdev(f"p{n}.7", 50 + n, kind="vlan", upper=("bond0",)) for n in (0, 1))
    for n in (0, 1):
        world = with_netdev(world, f"p{n}", upper=(f"p{n}.7",))
    functions = tuple(replace(function, lag="") for function in world.functions)
    return replace(world, netdevs=(*world.netdevs, *vlans), functions=functions)


def alone():
    """A bond that has one port so far."""
    return with_function(with_netdev(on_bond(healthy(), offloaded="disabled"), "p1", upper=()), F1, lag="")


@pytest.mark.parametrize(
    "world", [healthy(), on_bond(healthy()), on_vlan(healthy()), on_bond(healthy(), offloaded="")],
    ids=["a port", "a bond", "a VLAN of a port", "a driver that reports no state"],
)  # fmt: skip
def test_offloaded_uplink_has_no_problem(world):
    assert reasons(plan(world)) == []
    assert unverified_uplink(world) == ""


@pytest.mark.parametrize("lag", ["switchdev", "disabled", ""])
def test_vlan_on_bond_is_reported(lag):
    problem = not_offloaded(on_vlan(on_bond(healthy(), offloaded=lag), "bond0"))
    assert "bond0.100 is a VLAN on the bond bond0" in problem.message
    assert "Put bond0 itself on the bridge" in problem.hint


def test_vlan_on_vlan_is_reported():
    world = on_vlan(on_vlan(healthy()), "p0.100")
    assert "a VLAN on the VLAN p0.100" in not_offloaded(world).message


@pytest.mark.parametrize("lag", ["disabled", ""])
def test_foreign_bond_member_is_named(lag):
    problem = not_offloaded(mixed(lag))
    assert "oob_net0 is not a port of the card" in problem.message
    assert "Remove oob_net0 from the bond" in problem.hint


def test_bond_of_vlans_is_reported():
    assert "p0.7 and p1.7 are not ports of the card" in not_offloaded(bond_of_vlans()).message


@pytest.mark.parametrize(
    ("state", "expected"),
    [
        ("disabled", "has not enabled link aggregation"),
        ("roce", "LAG state is roce"),
        ("multiport_eswitch", "esw_multiport"),
    ],
)
def test_unoffloaded_bond_is_reported_with_driver_state(state, expected):
    problem = not_offloaded(on_bond(healthy(), offloaded=state))
    assert expected in f"{problem.message} {problem.hint}"


@pytest.mark.parametrize("mode", ["802.3ad", "balance-xor"])
def test_no_mode_is_suggested_if_bond_mode_is_supported(mode):
    hint = not_offloaded(on_bond(healthy(), offloaded="disabled", mode=mode)).hint
    assert "mode" not in hint
    assert "LAG_RESOURCE_ALLOCATION=1" in hint
    assert "power-cycle the host" in hint


@pytest.mark.parametrize("mode", ["active-backup", "balance-rr", ""])
def test_mode_is_suggested_if_bond_mode_is_unsuitable(mode):
    hint = not_offloaded(on_bond(healthy(), offloaded="disabled", mode=mode)).hint
    assert "Set the bond mode to balance-xor or 802.3ad" in hint
    assert ("only while the host is off" in hint) is (mode != "balance-rr")


def test_offloaded_uplink_flows_clear_a_vlan():
    world = on_vlan(on_bond(healthy()), "bond0")
    assert unverified_uplink(world) == "bond0.100"
    assert reasons(plan(replace(world, flows=Flows(10, 2, on_wire=1)))) == []
    assert reasons(plan(replace(world, flows=Flows(10, 2, on_wire=0)))) == ["LagNotOffloaded"]


def test_driver_state_overrides_flows_for_a_bond():
    for world in (mixed(), on_bond(healthy(), offloaded="disabled")):
        assert unverified_uplink(world) == ""
        assert "LagNotOffloaded" in reasons(plan(replace(world, flows=Flows(10, 2, on_wire=1))))


def test_bond_of_the_first_port_alone_is_offloaded():
    assert reasons(plan(alone())) == ["BondDegraded"]


def test_no_problem_if_offload_is_disabled():
    world = configured(on_vlan(on_bond(healthy()), "bond0"), hardware_offload=Offload.DISABLED)
    assert "LagNotOffloaded" not in reasons(plan(world))


def test_switchdev_mode_is_reported_before_offload():
    world = with_function(on_vlan(on_bond(healthy()), "bond0"), F1, mode=EswitchMode.LEGACY)
    assert "LagNotOffloaded" not in reasons(plan(world))


def test_bond_outside_the_bridge_is_ignored():
    world = with_port(without_port(mixed(), "br-ex", "bond0"), "br-ex", uplink_on("p1"))
    assert "LagNotOffloaded" not in reasons(plan(world))


def test_slow_dpu_still_serves_its_host():
    """Otherwise its ovnkube would not start, and the host would have no network at all."""
    slow = on_bond(healthy(), offloaded="disabled")
    found = verdict(plan(slow))
    assert (found.state, found.reason, found.serves) == (State.DEGRADED, Reason.LAG_NOT_OFFLOADED, True)
    assert verdict(plan(replace(slow, rules=Rules.EDITED))).serves
    assert verdict(plan(healthy())).serves
