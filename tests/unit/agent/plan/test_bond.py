"""A bond that loses a member keeps the host's port, and the loss is reported."""

from dataclasses import replace

import pytest

from dpu_agent.model.decision import Failure
from dpu_agent.model.observation import EswitchMode, Lacp
from dpu_agent.model.steps import AddPort, ReattachBond
from dpu_agent.model.telemetry import CardReadings
from dpu_agent.plan.card import card_report
from dpu_agent.plan.compose import plan
from dpu_agent.plan.known_uplink import learn_uplink
from dpu_agent.plan.verdict import verdict
from dpu_shared.host_config import Mode
from dpu_shared.node_report import State
from tests.unit.agent import example_machines as w
from tests.unit.agent.machine_model import after

BONDS = {"bond": w.on_bond(w.healthy()), "VLAN of a bond": w.on_vlan(w.on_bond(w.healthy()), "bond0")}
BOND = BONDS["bond"]


def left(world, port):
    world = w.with_netdev(world, port, upper=())
    return replace(world, functions=tuple(replace(one, lag="disabled") for one in world.functions))


def members(world):
    return {member.name: member.state for member in card_report(world, CardReadings(), None).members}


@pytest.mark.parametrize("port", ["p0", "p1"])
@pytest.mark.parametrize("uplink", BONDS)
def test_host_keeps_its_port_when_a_member_leaves(uplink, port):
    world = left(BONDS[uplink], port)
    found = plan(world)
    assert (found.steps, found.uplink_port, verdict(found).serves) == ((), 0, True)
    assert learn_uplink(world).functions == (w.F0, w.F1)
    assert f"({port}: not in the bond)" in w.problem_of(found, "BondDegraded").message
    assert members(world) == {"p0": "up", "p1": "up", port: "not in the bond"}
    assert w.actions(plan(w.without_port(world, "br-ex", "c1pf0hpf"))) == [AddPort("br-ex", "c1pf0hpf")]


def test_only_the_first_port_is_needed_for_offload():
    first, second = (verdict(plan(left(BOND, port))) for port in ("p0", "p1"))
    assert (second.state, second.reason) == (State.READY, "BondDegraded")
    assert (first.state, first.reason) == (State.DEGRADED, "LagNotOffloaded")
    assert "first port is not in the bond" in first.message


def test_second_function_is_no_substitute_for_a_missing_first():
    netdevs = tuple(one for one in BOND.netdevs if one.function != w.F0)
    found = plan(w.lost(replace(BOND, functions=BOND.functions[1:], netdevs=netdevs), {"c1pf0hpf"}))
    assert (found.steps, verdict(found).serves) == ((), False)
    assert "first function, which is missing" in w.problem_of(found, "HostPfAbsent").message


def test_member_without_a_driver_is_reported_and_host_is_served():
    world = w.with_function(BOND, w.F1, driver="", mode=EswitchMode.UNKNOWN, ports=(), lag="")
    world = replace(world, netdevs=tuple(one for one in world.netdevs if one.function != w.F1))
    assert verdict(plan(world)).ready
    assert members(world) == {"p0": "up", w.F1: "not in the bond"}


@pytest.mark.parametrize("lacp", [Lacp.NO_PARTNER, Lacp.OTHER_PARTNER])
def test_member_that_lacp_rejects_is_a_warning(lacp):
    world = w.with_netdev(BOND, "p1", lacp=lacp)
    found = verdict(plan(world))
    assert (found.state, found.reason) == (State.READY, "BondDegraded")
    assert "one LACP group" in found.message
    assert members(world) == {"p0": "up", "p1": str(lacp)}


def test_lost_carrier_is_not_blamed_on_lacp():
    world = w.with_netdev(BOND, "p1", lacp=Lacp.NO_PARTNER, operstate="down")
    assert (plan(world).problems, members(world)["p1"]) == ((), "no carrier")


def test_port_with_another_use_is_not_missed():
    world = w.with_netdev(left(BOND, "p1"), "p1", upper=("p1.7",))
    assert (plan(world).problems, members(world)) == ((), {"p0": "up"})


def test_single_port_has_no_members():
    assert members(w.healthy()) == {}


def with_block(*names, block=40):
    world = BOND
    for name in names:
        world = w.with_netdev(world, name, ingress_block=block)
    return world


DETACHED = with_block("p0", "p1")


@pytest.mark.parametrize("world", [DETACHED, with_block("p1")])
def test_lost_qdisc_is_repaired_by_default(world):
    (step,) = plan(world).steps
    assert step.action == ReattachBond("bond0", 40)
    assert not verdict(plan(world)).cuts_host_off
    assert verdict(plan(after(world, step))).as_configured


def test_failed_qdisc_repair_cuts_the_host_off():
    found = plan(DETACHED)
    assert verdict(found, [Failure(found.steps[0], "It failed.", "Reboot.")]).cuts_host_off


def test_lost_qdisc_cuts_the_host_off_in_report_only():
    config = replace(BOND.configuration.current, mode=Mode.REPORT_ONLY)
    found = plan(replace(DETACHED, configuration=replace(BOND.configuration, current=config)))
    assert not found.steps
    assert verdict(found).cuts_host_off


INTACT = {
    "shared block": with_block("bond0", "p0", "p1"),
    "only the bond has it": with_block("bond0"),
    "not a member": with_block("oob_net0"),
    "another program's block": with_block("p0", "p1", block=9),
    "offload is off": w.with_ovs(DETACHED, hw_offload="false"),
    "offload was just enabled": w.with_ovs(DETACHED, offload_set_under=BOND.ovs.vswitchd),
}


@pytest.mark.parametrize("case", INTACT)
def test_intact_bond_is_not_reattached(case):
    found = plan(INTACT[case])
    assert "ReattachBond" not in [step.name for step in found.steps]
    assert found.host_connected
