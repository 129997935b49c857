"""The verdict has one state, reason and message. The most severe finding comes first, and none is omitted."""

from dataclasses import replace

import pytest

from dpu_agent.model.decision import Blocks, DpuPlan, DpuProblem, Failure, Stage
from dpu_agent.model.steps import AddPort, RestartVswitchd, SetLink, SetSwitchdev, Step
from dpu_agent.plan.compose import plan
from dpu_agent.plan.verdict import LIMIT, verdict
from dpu_shared.host_config import HostConfig, Mode
from dpu_shared.node_report import State
from dpu_shared.steps import Disruption
from tests.unit.agent.example_machines import (
    F0,
    configured,
    early_boot,
    foreign_port,
    healthy,
    legacy_in_use,
    our_port,
    portless,
    renamed,
    server_with_card,
    with_ovs,
    with_port,
)

BROKEN = DpuProblem("A", "A is broken.", "Fix A.", State.DEGRADED, Blocks.NOTHING)
STUCK = DpuProblem("B", "B is in the way.", "Move B.", State.BLOCKED, Blocks.ALL)
LATE = DpuProblem("C", "C is late.", "Wait for C.", State.PROGRESSING, Blocks.BRIDGE)
ADD = Step(AddPort("br-ex", "c1pf0hpf"), "It is lost.")
UP = Step(SetLink("c1pf0hpf"), "It is down.")
AT_BOOT = Step(SetSwitchdev(F0), "It is in legacy mode.", Disruption.LINK_FLAP, at_boot=True)
BY_HAND = Step(AddPort("br-ex", "x"), "It is in use.", Disruption.LINK_FLAP)
FAILED = Failure(ADD, "Open vSwitch said no.", "See its log.")


def made(*problems, steps=(), held=()):
    return DpuPlan(HostConfig(), problems, steps, held)


def test_a_healthy_dpu_is_ready():
    found = verdict(plan(healthy()))
    assert (found.state, found.reason, found.ready) == (State.READY, "AsConfigured", True)
    assert found.message == "The DPU is as configured."


@pytest.mark.parametrize(
    ("given", "failures", "state", "reason"),
    [
        (made(LATE), (), State.PROGRESSING, "C"),
        (made(steps=(ADD,)), (), State.PROGRESSING, "StepsPending"),
        (made(LATE, steps=(ADD,)), (), State.PROGRESSING, "C"),
        (made(steps=(ADD,), held=(AT_BOOT,)), (), State.REBOOT_REQUIRED, "RebootRequired"),
        (made(LATE, held=(AT_BOOT,)), (), State.REBOOT_REQUIRED, "RebootRequired"),
        (made(LATE, held=(BY_HAND,)), (), State.BLOCKED, "DisruptionLimit"),
        (made(held=(AT_BOOT, BY_HAND)), (), State.BLOCKED, "DisruptionLimit"),
        (made(LATE, BROKEN, held=(AT_BOOT,)), (), State.DEGRADED, "A"),
        (made(LATE, BROKEN, held=(BY_HAND,)), (), State.DEGRADED, "A"),
        (made(LATE, steps=(ADD,)), (FAILED,), State.DEGRADED, "StepFailed"),
        (made(steps=(ADD,), held=(AT_BOOT,)), (FAILED,), State.DEGRADED, "StepFailed"),
        (made(BROKEN, steps=(ADD,)), (FAILED,), State.DEGRADED, "A"),
        (made(LATE, BROKEN, STUCK, held=(AT_BOOT,)), (), State.BLOCKED, "B"),
        (made(STUCK, steps=(ADD,)), (FAILED,), State.BLOCKED, "B"),
    ],
)
def test_most_severe_finding_sets_the_state(given, failures, state, reason):
    found = verdict(given, failures)
    assert (found.state, found.reason, found.ready) == (state, reason, False)
    assert found.problems == given.problems


def test_message_lists_all_findings_worst_first():
    found = verdict(made(LATE, BROKEN, STUCK, steps=(ADD, UP), held=(AT_BOOT,)), (FAILED,))
    assert found.message == (
        "B is in the way. Move B. A is broken. Fix A. "
        "Failed to add c1pf0hpf to br-ex: Open vSwitch said no. See its log. "
        f"Deferred to the next boot: put the eswitch of {F0} into switchdev mode. It is in legacy mode. "
        "Reboot the DPU, or set spec.hostConfig.maxDisruption to LinkFlap. "
        "C is late. Wait for C. In progress: set c1pf0hpf up."
    )


def test_failure_shows_attempts():
    assert "(7 attempts): Open vSwitch" in verdict(made(steps=(ADD,)), (replace(FAILED, attempts=7),)).message
    assert "attempt" not in verdict(made(steps=(ADD,)), (FAILED,)).message


def test_a_step_that_is_no_longer_needed_has_not_failed():
    assert verdict(made(), (FAILED,)).ready
    assert verdict(made(steps=(UP,)), (FAILED,)).state is State.PROGRESSING


def test_failure_matches_step_with_changed_explanation():
    again = replace(FAILED, step=replace(ADD, why="It went away."))
    assert verdict(made(steps=(ADD,)), (again,)).reason == "StepFailed"
    assert verdict(made(held=(ADD,)), (again,)).reason == "StepFailed"


def test_held_step_explains_how_to_allow_it():
    found = verdict(made(held=(Step(RestartVswitchd(), "It needs it.", Disruption.OVS_RESTART, at_boot=True),)))
    assert found.message == (
        "Deferred to the next boot: restart ovs-vswitchd. It needs it. "
        "Reboot the DPU, or set spec.hostConfig.maxDisruption to OVSRestart."
    )
    both = verdict(made(held=(replace(ADD, disruption=Disruption.OVS_RESTART), BY_HAND)))
    assert "maxDisruption to LinkFlap, or make the change manually" in both.message
    assert "It is lost." in both.message


def test_message_explains_step_that_a_reboot_cannot_apply():
    assert "It is in use." in verdict(made(held=(AT_BOOT, BY_HAND))).message


def test_report_only_mode_reports_the_drift_as_blocked():
    world = configured(portless(), mode=Mode.REPORT_ONLY)
    found = verdict(plan(world))
    assert (found.state, found.reason) == (State.BLOCKED, "ReportOnly")
    assert "add c1pf0hpf to br-ex" in found.message
    assert "Enforce" in found.message
    assert verdict(plan(configured(healthy(), mode=Mode.REPORT_ONLY))).ready


def test_long_message_counts_omitted_findings():
    many = tuple(replace(BROKEN, message=f"Part {number} is broken {'!' * 90}.") for number in range(20))
    found = verdict(made(*many))
    assert len(found.message) <= LIMIT
    assert found.message.startswith("Part 0 is broken")
    shown = found.message.count("Fix A.")
    assert 5 < shown < 20
    assert found.message.endswith(f"And {20 - shown} more: `dpu-agent apply --dry-run` shows all.")


def test_single_long_message_is_truncated():
    found = verdict(made(replace(STUCK, message="x" * 5000 + ".")))
    assert len(found.message) <= LIMIT
    assert found.message.endswith("…")


def test_of_many_steps_the_first_are_named_and_the_rest_counted():
    steps = tuple(Step(SetLink(f"c1pf0vf{number}"), "It is down.") for number in range(9))
    message = verdict(made(steps=steps)).message
    assert "set c1pf0vf3 up; and 5 more." in message
    assert "c1pf0vf4" not in message
    assert "more" not in verdict(made(steps=steps[:4])).message


def test_a_problem_that_calls_the_dpu_ready_comes_last():
    odd = replace(LATE, reason="D", state=State.READY)
    assert verdict(made(odd, LATE)).reason == "C"


def test_fresh_dpu_in_service_requests_a_reboot():
    found = verdict(plan(legacy_in_use()))
    assert (found.state, found.reason) == (State.REBOOT_REQUIRED, "RebootRequired")
    assert "the host's driver is running on it" in found.message


def test_at_boot_the_same_dpu_progresses():
    assert verdict(plan(early_boot(), Stage.EARLY)).state is State.PROGRESSING


def test_foreign_port_on_another_bridge_needs_approval():
    world = with_port(portless(), "br-int", foreign_port())
    found = verdict(plan(world))
    assert (found.state, found.reason) == (State.BLOCKED, "DisruptionLimit")
    assert "It was added to br-int outside the agent" in found.message


def test_rename_in_use_requests_a_reboot():
    assert verdict(plan(renamed(healthy(), "c1pf0hpf", "eth3"))).reason == "RebootRequired"


@pytest.mark.parametrize(
    ("world", "state", "reason"),
    [
        (server_with_card(), State.BLOCKED, "HostWithCard"),
        (with_ovs(healthy(), vswitchd=""), State.DEGRADED, "VswitchdDown"),
        (with_ovs(healthy(), bridges=()), State.PROGRESSING, "BridgeAbsent"),
        (with_port(healthy(), "br-ex", our_port(ofport=None)), State.PROGRESSING, "PortPending"),
        (portless(), State.PROGRESSING, "StepsPending"),
    ],
)
def test_unhealthy_dpu_is_not_ready(world, state, reason):
    found = verdict(plan(world))
    assert (found.state, found.reason) == (state, reason)
