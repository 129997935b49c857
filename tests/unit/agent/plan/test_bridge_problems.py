"""Tests for problems with Open vSwitch, the bridge and the host PF's port: when each is reported, and when not."""

from dataclasses import replace

import pytest

from dpu_agent.model.decision import Blocks
from dpu_agent.model.observation import Bridge, EswitchMode, Rules
from dpu_agent.model.steps import AddPort, SetOffload
from dpu_agent.plan.compose import plan
from dpu_shared.node_report import State
from tests.unit.agent.example_machines import (
    F0,
    F1,
    actions,
    configured,
    first_boot,
    foreign_port,
    healthy,
    internal,
    legacy,
    our_port,
    portless,
    ports_of,
    problem_of,
    reasons,
    renamed,
    unseen,
    uplink_on,
    with_bridge,
    with_function,
    with_netdev,
    with_ovs,
    with_port,
    without_host_pf,
)


def test_unavailable_ovsdb_blocks_only_bridge_steps():
    world = replace(healthy(), ovs=None, rules=Rules.ABSENT)
    found = plan(world)
    problem = problem_of(found, "OvsUnavailable")
    assert (problem.state, problem.blocks) == (State.DEGRADED, Blocks.BRIDGE)
    assert [step.name for step in found.steps] == ["InstallRules"]


def test_ovsdb_error_is_reported_once():
    world = unseen(replace(healthy(), ovs=None), "ovsdb")
    assert problem_of(plan(world), "OvsUnavailable").message == "The part ovsdb did not respond."


def test_dead_vswitchd_is_reported_and_stale_state_ignored():
    world = with_port(with_ovs(healthy(), vswitchd="", hw_offload=""), "br-ex", our_port(ofport=-1, error="old."))
    found = plan(world)
    problem = problem_of(found, "VswitchdDown")
    assert (problem.state, problem.blocks) == (State.DEGRADED, Blocks.BRIDGE)
    assert actions(found) == [SetOffload(enabled=True)]
    foreign = with_port(world, "br-ex", foreign_port(ofport=-1, error="old"))
    assert reasons(plan(foreign)) == ["VswitchdDown"]
    pending = with_port(world, "br-ex", our_port(ofport=None))
    assert reasons(plan(pending)) == ["VswitchdDown"]


def test_uplink_is_not_reported_missing_if_pci_bus_is_unreadable():
    world = replace(healthy(), functions=())
    assert "UplinkAbsent" in reasons(plan(world))
    assert reasons(plan(unseen(world, "sysfs"))) == ["Unseen"]
    assert plan(unseen(world, "sysfs")).steps == ()
    bare = unseen(with_bridge(healthy(), "br-ex", ports=()), "sysfs")
    assert reasons(plan(bare)) == ["UplinkAbsent", "Unseen"]


def test_the_uplink_may_be_either_port_of_the_card():
    world = with_bridge(healthy(), "br-ex", ports=(internal("br-ex"), uplink_on("p1")))
    found = plan(world)
    assert found.problems == ()
    assert AddPort("br-ex", "c1pf1hpf") in actions(found)


def test_port_is_kept_while_host_pf_is_absent():
    world = without_host_pf(with_port(healthy(), "br-ex", our_port(ofport=-1, error="No such device")), F0)
    assert reasons(plan(world)) == ["HostPfAbsent"]
    assert plan(world).steps == ()


def test_host_pf_of_other_port_is_not_required():
    assert plan(without_host_pf(healthy(), F1)).problems == ()


def test_missing_host_pf_is_reported_without_a_bridge():
    bridgeless = configured(healthy(), bridge="br-wan")
    assert reasons(plan(bridgeless)) == ["BridgeAbsent"]
    assert reasons(plan(without_host_pf(bridgeless, F0))) == ["BridgeAbsent"]
    assert reasons(plan(without_host_pf(without_host_pf(bridgeless, F0), F1))) == ["BridgeAbsent", "HostPfAbsent"]
    assert reasons(plan(legacy(without_host_pf(bridgeless, F0), F1))) == ["BridgeAbsent"]


def test_host_pf_is_not_reported_missing_if_devlink_fails():
    world = unseen(without_host_pf(portless(), F0), F0)
    assert reasons(plan(world)) == ["EswitchUnseen"]
    unknown = with_function(world, F0, mode=EswitchMode.UNKNOWN)
    assert reasons(plan(replace(unknown, unseen=()))) == ["EswitchUnseen"]


def test_host_pf_is_pending_before_switchdev_mode():
    found = plan(first_boot())
    problem = problem_of(found, "HostPfPending")
    assert (problem.state, problem.blocks) == (State.PROGRESSING, Blocks.BRIDGE)
    assert F0 in problem.message


def test_host_pf_is_not_awaited_in_wrong_card_mode():
    assert reasons(plan(with_function(first_boot(), F0, mode=EswitchMode.UNSUPPORTED))) == ["NotEswitchManager"]


def unruly(rules=Rules.PRESENT):
    """The host PF's representor as systemd names it, down, and on no bridge."""
    world = renamed(portless(), "c1pf0hpf", "enp3s0f0nc1pf0")
    return replace(with_netdev(world, "enp3s0f0nc1pf0", up=False, unmanaged=False), rules=rules)


@pytest.mark.parametrize("rules", [Rules.PRESENT, Rules.ABSENT])
def test_host_pf_is_added_under_its_final_name(rules):
    found = plan(unruly(rules))
    problem = problem_of(found, "HostPfPending")
    assert (problem.state, problem.blocks) == (State.PROGRESSING, Blocks.BRIDGE)
    assert [step.name for step in found.steps][-1] == "TriggerUdev"


def test_representor_pending_in_udev_needs_no_step():
    world = with_netdev(unruly(), "enp3s0f0nc1pf0", awaits_udev=True)
    found = plan(world)
    assert (found.steps, found.held) == ((), ())
    assert reasons(found) == ["UdevPending", "HostPfPending"]
    problem = problem_of(found, "UdevPending")
    assert (problem.state, problem.blocks) == (State.PROGRESSING, Blocks.NOTHING)
    assert "enp3s0f0nc1pf0" in problem.message


def test_representor_outside_our_rules_does_not_wait_for_udev():
    world = with_netdev(healthy(), "c1pf0hpf", unmanaged=False, awaits_udev=True)
    assert reasons(plan(world)) == ["UdevPending"]
    assert reasons(plan(replace(world, rules=Rules.EDITED))) == ["UdevRulesEdited"]


def test_visible_host_pf_is_managed_despite_devlink_failure():
    world = unseen(with_function(unruly(), F0, ports=()), F0)
    assert reasons(plan(world)) == ["HostPfPending", "EswitchUnseen"]


@pytest.mark.parametrize("rules", [Rules.EDITED, Rules.UNKNOWN])
def test_host_pf_that_keeps_its_name_is_added(rules):
    assert actions(plan(unruly(rules)))[-1] == AddPort("br-ex", "enp3s0f0nc1pf0")


def test_host_pf_that_is_up_is_added_and_renamed_at_next_boot():
    found = plan(with_netdev(unruly(), "enp3s0f0nc1pf0", up=True))
    assert actions(found) == [AddPort("br-ex", "enp3s0f0nc1pf0")]
    assert [step.name for step in found.held] == ["TriggerUdev"]


@pytest.mark.parametrize("port", [our_port(ofport=None), foreign_port(ofport=None)])
def test_waits_for_vswitchd_to_open_the_port(port):
    found = plan(with_port(healthy(), "br-ex", port))
    problem = problem_of(found, "PortPending")
    assert (problem.state, problem.blocks) == (State.PROGRESSING, Blocks.BRIDGE)
    assert found.steps == ()
    assert "latest database change" not in problem.message
    behind = plan(with_ovs(with_port(healthy(), "br-ex", port), pending=True))
    assert "latest database change" in problem_of(behind, "PortPending").message


def test_unrelated_pending_ovsdb_change_is_ignored():
    assert plan(with_ovs(healthy(), pending=True)).problems == ()


def test_unopened_port_on_another_bridge_is_moved():
    world = portless()
    world = with_port(world, "br-int", our_port(ofport=None))
    assert "PortPending" not in reasons(plan(world))
    assert [step.name for step in plan(world).steps] == ["MovePort"]


def test_the_bridge_is_found_by_its_name_among_others():
    ovs = healthy().ovs
    assert ovs is not None
    world = with_ovs(healthy(), bridges=(Bridge("br-a"), *ovs.bridges))
    assert plan(world).problems == ()
    assert ports_of(world, "br-a") == ()
