"""Tests for problems that no step can fix. Each is reported if, and only if, it is present."""

from dataclasses import replace

import pytest

from dpu_agent.model.decision import Blocks, Stage
from dpu_agent.model.observation import Configuration, EswitchMode, Platform, Rules, Unseen
from dpu_agent.model.reasons import Reason
from dpu_agent.plan.compose import plan
from dpu_agent.plan.preconditions import problems
from dpu_shared.host_config import HostConfig
from dpu_shared.node_report import State
from tests.unit.agent.example_machines import (
    BLUEFIELD,
    F0,
    F1,
    actions,
    early_boot,
    first_boot,
    healthy,
    is_well_formed,
    one_port,
    problem_of,
    reasons,
    server_with_card,
    unseen,
    with_function,
    with_ovs,
)


def without(world, *addresses):
    return replace(world, functions=tuple(one for one in world.functions if one.address not in addresses))


def test_a_healthy_dpu_has_no_problem():
    assert plan(healthy()).problems == ()
    assert plan(early_boot(), Stage.EARLY).problems == ()


def test_each_reason_has_its_line():
    assert all(reason.meaning.endswith(".") and reason.remedy.endswith(".") for reason in Reason)
    assert len({reason.meaning for reason in Reason}) == len(Reason)


# The machine.


def test_dpu_checks_are_skipped_on_a_non_dpu():
    world = replace(server_with_card(), functions=(), ovs=None, rules=Rules.ABSENT)
    assert reasons(plan(world)) == ["NotADpu"]


def test_unreadable_platform_is_not_reported_as_non_dpu():
    world = unseen(replace(healthy(), platform=Platform("aarch64"), functions=()), "sysfs")
    problem = problem_of(plan(world), "PlatformUnseen")
    assert (problem.state, problem.blocks) == (State.DEGRADED, Blocks.ALL)
    assert problem.message == "Could not determine whether this machine is a DPU: the part sysfs did not respond."
    assert "NotADpu" not in reasons(plan(world))
    named = replace(world, unseen=(Unseen("sysfs", "DMI can't be read.", "See why."),))
    assert problem_of(plan(named), "PlatformUnseen").message.endswith(": DMI can't be read.")


def test_message_omits_missing_product_name():
    bare = replace(server_with_card(), functions=(), platform=Platform("x86_64"))
    assert problem_of(plan(bare), "NotADpu").message.endswith("PCI bus.")


def test_other_manager_blocks_all_steps():
    world = replace(first_boot(), other_managers=("NVIDIA DPF's agent (/opt/dpf/dpuagent)",))
    problem = problem_of(plan(world), "OtherManager")
    assert (problem.state, problem.blocks) == (State.BLOCKED, Blocks.ALL)
    assert "/opt/dpf/dpuagent" in problem.message
    assert actions(plan(world)) == []
    assert reasons(plan(world, Stage.EARLY)) == ["OtherManager"]


# The configuration.


def test_without_a_configuration_nothing_is_done():
    world = replace(first_boot(), configuration=Configuration())
    found = plan(world)
    problem = problem_of(found, "ConfigMissing")
    assert (problem.state, problem.blocks) == (State.BLOCKED, Blocks.ALL)
    assert (found.config, found.steps, found.held) == (None, (), ())


@pytest.mark.parametrize(("message", "reason"), [("", "ConfigMissing"), ("It is not valid JSON.", "ConfigInvalid")])
def test_last_good_configuration_remains_in_effect(message, reason):
    good = HostConfig(bridge="br-ex")
    world = replace(first_boot(), configuration=Configuration(problem=message, last_good=good))
    found = plan(world)
    problem = problem_of(found, reason)
    assert (problem.state, problem.blocks) == (State.DEGRADED, Blocks.NOTHING)
    assert "last good" in problem.message
    assert found.config == good
    assert found.steps == plan(first_boot()).steps


def test_current_configuration_overrides_last_good():
    world = replace(healthy(), configuration=Configuration(current=HostConfig(), last_good=HostConfig(bridge="br-old")))
    assert plan(world).config == HostConfig()
    assert plan(world).problems == ()


# The card's functions.


def test_single_port_card_is_complete():
    assert reasons(plan(one_port())) == []
    unnamed = replace(one_port(), platform=replace(BLUEFIELD, product_name="BlueField-2 SmartNIC Main Card"))
    assert reasons(plan(unnamed)) == []


def test_two_single_port_cards_are_complete():
    other = replace(healthy().functions[0], address="0000:05:00.0", ports=())
    world = replace(healthy(), functions=(*without(healthy(), F1).functions, other))
    assert "FunctionMissing" not in reasons(plan(world))


def test_missing_functions_are_reported_unless_bus_is_unreadable():
    bare = replace(healthy(), functions=())
    assert "no functions were found" in problem_of(plan(bare), "FunctionMissing").message
    assert "FunctionMissing" not in reasons(plan(unseen(bare, "sysfs")))


@pytest.mark.parametrize(("driver", "message"), [("", "is not bound"), ("vfio-pci", "bound to vfio-pci")])
def test_unbound_function_blocks_the_other(driver, message):
    found = plan(with_function(first_boot(), F1, driver=driver, mode=EswitchMode.UNKNOWN))
    problem = problem_of(found, "FunctionWithoutDriver")
    assert (problem.state, problem.blocks) == (State.BLOCKED, Blocks.ALL)
    assert F1 in problem.message
    assert message in problem.message
    assert reasons(found).count("EswitchUnseen") == 0
    assert found.steps == ()


def test_early_stage_waits_for_missing_driver_but_not_wrong_one():
    states = [
        problem_of(plan(with_function(early_boot(), F1, driver=driver, mode=EswitchMode.UNKNOWN), Stage.EARLY),
        "FunctionWithoutDriver").state
        for driver in ("", "vfio-pci")
    ]  # fmt: skip
    assert states == [State.PROGRESSING, State.BLOCKED]


@pytest.mark.parametrize("stage", list(Stage))
def test_function_without_eswitch_means_wrong_card_mode(stage):
    world = with_function(first_boot(), F0, mode=EswitchMode.UNSUPPORTED)
    found = plan(with_function(world, F1, mode=EswitchMode.UNSUPPORTED), stage)
    problem, other = (each for each in found.problems if each.reason == "NotEswitchManager")
    assert (problem.state, problem.blocks) == (State.BLOCKED, Blocks.ALL)
    assert "INTERNAL_CPU_MODEL" in problem.hint
    assert F0 in problem.hint
    assert F1 in other.hint
    assert (found.steps, found.held) == ((), ())


# udev, and other parts that could not be read.


def test_observation_errors_are_reported_on_a_non_dpu():
    world = unseen(unseen(replace(server_with_card(), ovs=None), "ovsdb"), "devlink")
    assert reasons(plan(world)) == ["HostWithCard", "OvsUnavailable", "EswitchUnseen"]


def test_all_problems_are_found_together():
    world = replace(
        unseen(replace(healthy(), ovs=None, rules=Rules.EDITED), "ovsdb"),
        configuration=Configuration(problem="It is not valid JSON."),
        other_managers=("NVIDIA DPF's agent",),
        functions=(replace(healthy().functions[1], mode=EswitchMode.UNSUPPORTED),),
    )
    found = plan(world)
    assert reasons(found) == [
        "ConfigInvalid",
        "OtherManager",
        "FunctionMissing",
        "NotEswitchManager",
        "UdevRulesEdited",
        "OvsUnavailable",
    ]
    assert all(is_well_formed(problem.message, problem.hint) for problem in found.problems)
    assert (found.steps, found.held) == ((), ())


def test_early_stage_skips_open_vswitch_checks():
    world = unseen(early_boot(), "ovsdb")
    assert reasons(plan(world, Stage.EARLY)) == []
    assert reasons(plan(world)) == ["OvsUnavailable"]
    bridgeless = with_ovs(healthy(), bridges=(), vswitchd="")
    assert reasons(plan(bridgeless, Stage.EARLY)) == []


def test_problems_can_be_computed_without_a_plan():
    world = first_boot()
    assert problems(world, world.configuration.current, Stage.LATE) == plan(world).problems


def test_unbound_driver_is_not_blamed_on_the_bridge():
    world = with_function(healthy(), F0, driver="", mode=EswitchMode.UNKNOWN, ports=())
    world = replace(world, netdevs=tuple(one for one in world.netdevs if one.function != F0))
    assert reasons(plan(world)) == ["FunctionWithoutDriver"]
