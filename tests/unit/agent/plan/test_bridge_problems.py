"""Problems of Open vSwitch, the bridge, and the host PF's port on it: each both ways."""

from dataclasses import replace

import pytest

from dpu_agent.model.decision import Blocks
from dpu_agent.model.observation import Bridge, EswitchMode, Rules
from dpu_agent.model.steps import AddPort, SetOffload
from dpu_agent.plan.compose import plan
from dpu_shared.node_report import State
from tests.unit.agent.worlds import (
    F0,
    F1,
    actions,
    configured,
    first_boot,
    healthy,
    internal,
    legacy,
    our_port,
    portless,
    ports_of,
    problem_of,
    reasons,
    renamed,
    somebodys_port,
    unseen,
    uplink_on,
    with_bridge,
    with_function,
    with_netdev,
    with_ovs,
    with_port,
    without_host_pf,
)


def test_a_database_that_does_not_answer_keeps_us_from_the_bridge_only():
    world = replace(healthy(), ovs=None, rules=Rules.ABSENT)
    found = plan(world)
    problem = problem_of(found, "OvsUnavailable")
    assert (problem.state, problem.blocks) == (State.DEGRADED, Blocks.BRIDGE)
    assert [step.name for step in found.steps] == ["InstallRules"]


def test_why_the_database_does_not_answer_is_said_once():
    world = unseen(replace(healthy(), ovs=None), "ovsdb")
    assert problem_of(plan(world), "OvsUnavailable").message == "The part ovsdb did not answer."


def test_a_dead_vswitchd_is_reported_and_its_old_answers_are_not_believed():
    world = with_port(with_ovs(healthy(), vswitchd="", hw_offload=""), "br-ex", our_port(ofport=-1, error="old."))
    found = plan(world)
    problem = problem_of(found, "VswitchdDown")
    assert (problem.state, problem.blocks) == (State.DEGRADED, Blocks.BRIDGE)
    assert actions(found) == [SetOffload(enabled=True)]
    foreign = with_port(world, "br-ex", somebodys_port(ofport=-1, error="old"))
    assert reasons(plan(foreign)) == ["VswitchdDown"]
    pending = with_port(world, "br-ex", our_port(ofport=None))
    assert reasons(plan(pending)) == ["VswitchdDown"]


def test_an_uplink_is_not_missed_where_the_pci_bus_was_not_seen():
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


def test_our_port_waits_for_a_host_pf_that_went_away():
    world = without_host_pf(with_port(healthy(), "br-ex", our_port(ofport=-1, error="No such device")), F0)
    assert reasons(plan(world)) == ["HostPfAbsent"]
    assert plan(world).steps == ()


def test_the_host_pf_of_the_other_port_is_not_missed():
    assert plan(without_host_pf(healthy(), F1)).problems == ()


def test_without_a_bridge_a_card_that_shows_no_host_pf_at_all_is_told_of():
    bridgeless = configured(healthy(), bridge="br-wan")
    assert reasons(plan(bridgeless)) == ["BridgeAbsent"]
    assert reasons(plan(without_host_pf(bridgeless, F0))) == ["BridgeAbsent"]
    assert reasons(plan(without_host_pf(without_host_pf(bridgeless, F0), F1))) == ["BridgeAbsent", "HostPfAbsent"]
    assert reasons(plan(legacy(without_host_pf(bridgeless, F0), F1))) == ["BridgeAbsent"]


def test_a_host_pf_is_not_missed_where_devlink_could_not_be_asked():
    world = unseen(without_host_pf(portless(), F0), F0)
    assert reasons(plan(world)) == ["EswitchUnseen"]
    unknown = with_function(world, F0, mode=EswitchMode.UNKNOWN)
    assert reasons(plan(replace(unknown, unseen=()))) == ["EswitchUnseen"]


def test_before_switchdev_mode_the_host_pf_is_announced_and_not_missed():
    found = plan(first_boot())
    problem = problem_of(found, "HostPfPending")
    assert (problem.state, problem.blocks) == (State.PROGRESSING, Blocks.BRIDGE)
    assert F0 in problem.message


def test_a_card_in_the_wrong_mode_has_no_host_pf_to_wait_for():
    assert reasons(plan(with_function(first_boot(), F0, mode=EswitchMode.UNSUPPORTED))) == ["NotEswitchManager"]


def unruly(rules=Rules.PRESENT):
    """The host PF's representor as systemd names it, down, and on no bridge."""
    world = renamed(portless(), "c1pf0hpf", "enp3s0f0nc1pf0")
    return replace(with_netdev(world, "enp3s0f0nc1pf0", up=False, unmanaged=False), rules=rules)


@pytest.mark.parametrize("rules", [Rules.PRESENT, Rules.ABSENT])
def test_a_host_pf_is_added_under_the_name_that_it_keeps(rules):
    found = plan(unruly(rules))
    problem = problem_of(found, "HostPfPending")
    assert (problem.state, problem.blocks) == (State.PROGRESSING, Blocks.BRIDGE)
    assert [step.name for step in found.steps][-1] == "TriggerUdev"


def test_a_representor_that_udev_is_about_to_name_needs_no_step_and_is_waited_for():
    world = with_netdev(unruly(), "enp3s0f0nc1pf0", awaits_udev=True)
    found = plan(world)
    assert (found.steps, found.held) == ((), ())
    assert reasons(found) == ["UdevPending", "HostPfPending"]
    problem = problem_of(found, "UdevPending")
    assert (problem.state, problem.blocks) == (State.PROGRESSING, Blocks.NOTHING)
    assert "enp3s0f0nc1pf0" in problem.message


def test_a_representor_that_our_rules_say_nothing_of_waits_for_no_udev():
    world = with_netdev(healthy(), "c1pf0hpf", unmanaged=False, awaits_udev=True)
    assert reasons(plan(world)) == ["UdevPending"]
    assert reasons(plan(replace(world, rules=Rules.EDITED))) == ["UdevRulesEdited"]


def test_a_host_pf_that_is_seen_in_spite_of_a_silent_devlink_is_looked_after():
    world = unseen(with_function(unruly(), F0, ports=()), F0)
    assert reasons(plan(world)) == ["HostPfPending", "EswitchUnseen"]


@pytest.mark.parametrize("rules", [Rules.EDITED, Rules.UNKNOWN])
def test_a_host_pf_that_nobody_renames_is_added_as_it_is(rules):
    assert actions(plan(unruly(rules)))[-1] == AddPort("br-ex", "enp3s0f0nc1pf0")


def test_a_host_pf_that_is_up_is_added_as_it_is_and_renamed_at_the_next_boot():
    found = plan(with_netdev(unruly(), "enp3s0f0nc1pf0", up=True))
    assert actions(found) == [AddPort("br-ex", "enp3s0f0nc1pf0")]
    assert [step.name for step in found.held] == ["TriggerUdev"]


@pytest.mark.parametrize("port", [our_port(ofport=None), somebodys_port(ofport=None)])
def test_a_port_that_vswitchd_has_not_opened_yet_is_waited_for(port):
    found = plan(with_port(healthy(), "br-ex", port))
    problem = problem_of(found, "PortPending")
    assert (problem.state, problem.blocks) == (State.PROGRESSING, Blocks.BRIDGE)
    assert found.steps == ()
    assert "latest database change" not in problem.message
    behind = plan(with_ovs(with_port(healthy(), "br-ex", port), pending=True))
    assert "latest database change" in problem_of(behind, "PortPending").message


def test_a_pending_change_of_somebody_else_is_not_our_business():
    assert plan(with_ovs(healthy(), pending=True)).problems == ()


def test_a_port_that_is_not_opened_on_another_bridge_is_moved_all_the_same():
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
