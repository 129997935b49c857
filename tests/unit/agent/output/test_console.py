"""Tests for the human-readable output and its JSON equivalent."""

import io
import json
import time
from dataclasses import replace

import pytest

from dpu_agent.commands.apply import Progress
from dpu_agent.model.decision import Failure, Stage
from dpu_agent.model.observation import EswitchMode, Flows, Unseen
from dpu_agent.model.steps import RestartVswitchd, SetLink, SetSwitchdev, Step
from dpu_agent.model.telemetry import Telemetry
from dpu_agent.output.console import observation_text, plan_text, status_text
from dpu_agent.output.documents import held_because, plan_document, status_document
from dpu_agent.plan.compose import plan
from dpu_agent.plan.verdict import verdict
from dpu_shared.host_config import HostConfig, Mode
from dpu_shared.steps import Disruption
from tests.unit.agent import example_machines as w
from tests.unit.card_telemetry import UPDATE, card, settings
from tests.unit.docpages import blocks, page
from tools.programs.waiting import eventually


def planned(world):
    return plan_text(plan_document(plan(world), world, stage=Stage.LATE))


def stated(world, *failures, age=None):
    found = plan(world)
    return status_text(status_document(found, world, verdict(found, failures), failures, age=age))


def test_a_healthy_machine_has_one_line():
    assert planned(w.healthy()) == "Nothing to do: the observed state matches the configuration.\n"


def test_steps_are_listed_in_order_with_reason_and_disruption():
    world = w.first_boot()
    lines = planned(world).splitlines()
    steps = plan(world).steps
    places = [next(i for i, line in enumerate(lines) if line.startswith(f"  {n}. ")) for n in range(1, len(steps) + 1)]
    assert places == sorted(places)
    for place, step in zip(places, steps, strict=True):
        assert step.action.what in lines[place]
        assert lines[place].endswith(")")
        assert lines[place + 1].strip() == f"why: {step.why}"


def test_problems_come_first_with_hints():
    world = replace(w.healthy(), platform=w.SERVER, other_managers=("/opt/dpf/dpuagent",))
    text = planned(world)
    problems = plan(world).problems
    assert len(problems) > 1
    assert text.startswith(f"{len(problems)} problems:\n")
    for problem in problems:
        assert f"- {problem.reason}: {problem.message}\n    {problem.hint}\n" in text


def test_observation_errors_come_last_without_duplicates():
    unseen = (Unseen("udev", "udev is not running.", "Start it."),)
    world = replace(w.healthy(), unseen=unseen)
    found = plan(world)
    document = plan_document(replace(found, problems=()), world, stage=Stage.LATE)
    assert plan_text(document).splitlines()[:3] == ["Not observed:", "  - udev: udev is not running.", "    Start it."]
    assert planned(world).count("udev is not running.") == 1


@pytest.mark.parametrize(
    ("step", "config", "message"),
    [
        (Step(SetLink("x"), ""), HostConfig(mode=Mode.REPORT_ONLY), "The mode is ReportOnly, so nothing is changed."),
        (
            Step(RestartVswitchd(), "", Disruption.OVS_RESTART, at_boot=True),
            HostConfig(),
            "It needs maxDisruption OVSRestart, but the configuration allows None. A reboot also applies it.",
        ),
        (
            Step(SetSwitchdev("x"), "", Disruption.LINK_FLAP),
            HostConfig(max_disruption=Disruption.OVS_RESTART),
            "It needs maxDisruption LinkFlap, but the configuration allows OVSRestart.",
        ),
        (Step(SetSwitchdev("x"), ""), HostConfig(), "It depends on a step that is held back."),
    ],
)
def test_held_step_shows_why(step, config, message):
    assert held_because(step, config) == message


def test_status_shows_state_and_source():
    assert stated(w.healthy(), age=1.5).splitlines() == [
        "Ready (AsConfigured)",
        "  The DPU is as configured.",
        "",
        "Reported by the running agent; its loop last made progress 1.5 s ago.",
        f"Host PF MAC addresses: {', '.join(plan(w.healthy()).host_pf_macs)}",
    ]
    assert "No agent is running" in stated(w.healthy())


@pytest.mark.parametrize(
    ("flows", "shown"),
    [
        (Flows(214, 118), "Hardware offload: active on 118 of the uplink's 214 flows"),
        (Flows(214, 0), "Hardware offload: none of 214 flows"),
        (Flows(0, 0), "Hardware offload: unknown, because the uplink has no flows"),
    ],
)
def test_status_shows_hardware_offload(flows, shown):
    found = plan(w.healthy())
    document = status_document(found, w.healthy(), verdict(found), (), telemetry=Telemetry(flows=flows, flows_age=12.3))
    assert f"{shown} (read 12 s ago)" in status_text(document).splitlines()
    del document["hardwareOffload"]
    assert "Hardware offload" not in status_text(document), "an older agent does not report it"


def status_lines(telemetry):
    found = plan(w.healthy())
    return status_text(status_document(found, w.healthy(), verdict(found), (), telemetry=telemetry)).splitlines()


def test_status_shows_a_healthy_card():
    assert status_lines(Telemetry(card(), 3.2, Flows(40, 36), 1))[-6:] == [
        "Hardware offload: active on 36 of the uplink's 40 flows (read 1 s ago)",
        "",
        "Card (read 3 s ago):",
        "  uplink p0: up, 25 Gbit/s",
        "  0000:03:00.0 firmware: running 24.41.1000, stored 24.41.1000",
        "  0000:03:00.0 health: fw healthy, fw_fatal healthy",
    ]


def test_status_shows_each_problem_of_the_card():
    faulty = card(link="no carrier", fatal=True, stored=UPDATE, flows=(4, 0))
    lines = status_lines(Telemetry(faulty, 0, Flows(4, 0), 0, (Unseen("0000:03:00.1", "It is silent.", "Wait."),)))
    assert "hw-tc-offload" in lines[-8]
    assert lines[-5:] == [
        "  uplink p0: no carrier",
        "  0000:03:00.0 firmware: running 24.41.1000, stored 24.43.2026 (active after a reset of the card)",
        "  0000:03:00.0 health: fw healthy, fw_fatal in ERROR (1 error, 0 recovered)",
        "  For the cause of the error, see `devlink health show` and `journalctl -k -g mlx5_core`.",
        "  not read: It is silent.",
    ]


@pytest.mark.parametrize("offloaded", [0, 1])
def test_status_names_a_direction_without_offload(offloaded):
    text = "\n".join(status_lines(Telemetry(card(outbound=(9, offloaded)), 0, Flows(40, 18), 0)))
    assert ("No outbound flow of the host is offloaded." in text) == (not offloaded)


def test_status_marks_the_members_of_a_bond():
    assert "  bond member p1: no carrier" in status_lines(Telemetry(card(p1="no carrier"), 0))


@pytest.mark.parametrize("reading", [False, True])
def test_status_shows_the_settings_as_documented(reading):
    now = {"INTERNAL_CPU_OFFLOAD_ENGINE": 0, "SRIOV_EN": 1, "NUM_OF_VFS": 16}
    found = settings(current=now, next_boot=now | {"NUM_OF_VFS": 0}, rshim_disabled=True)
    lines = status_lines(Telemetry(replace(card(), settings=found), settings_age=12, reading_settings=reading))
    (shown,) = (text for language, text in blocks(page("firmware.md")) if language == "text")
    assert shown.strip() in "\n".join(lines)
    assert ("reading them now" in lines[-1]) == reading


def test_status_of_an_older_agent_has_no_card():
    found = plan(w.healthy())
    document = status_document(found, w.healthy(), verdict(found), (), telemetry=Telemetry(card(), 0, Flows(4, 0), 0))
    for key in ("card", "cardAgeSeconds", "hardwareOffloadAgeSeconds"):
        del document[key]
    assert status_text(document).endswith("Hardware offload: none of 4 flows\n")


def test_failed_step_is_shown_once_with_attempts():
    world = w.portless()
    (step,) = plan(world).steps
    text = stated(world, Failure(step, "It is busy.", "Wait.", attempts=3), age=0.0)
    assert f"- to {step.action.what} (3 attempts; will retry)\n    It is busy.\n    Wait.\n" in text
    assert text.count(step.action.what) == 1


def test_terminal_failure_shows_that_it_is_not_retried():
    world = w.portless()
    (step,) = plan(world).steps
    assert "(1 attempt; will retry when the machine changes)" in stated(
        world, Failure(step, "No.", "Retry.", terminal=True)
    )


def test_control_characters_are_escaped():
    world = replace(w.healthy(), platform=w.SERVER, other_managers=("\x1b[2Jcleared\x07",))
    for text in (planned(world), stated(world), observation_text(replace(world, boot_id="\x1b[31m"))):
        assert "\x1b" not in text
        assert "\x07" not in text


def test_documents_are_json_with_schema_version():
    world = w.with_function(w.first_boot(), w.F0, mode=EswitchMode.NONE)
    found = plan(world)
    document = json.loads(json.dumps(plan_document(found, world, stage=Stage.EARLY)))
    assert (document["schemaVersion"], document["kind"], document["stage"]) == (1, "Plan", "early")
    assert [step["name"] for step in document["steps"]] == [step.name for step in found.steps]
    status = json.loads(json.dumps(status_document(found, world, verdict(found), ())))
    assert (status["schemaVersion"], status["kind"], status["source"]) == (1, "Status", "observation")


def test_observation_is_summarized():
    text = observation_text(w.healthy())
    for word in (w.F0, w.F1, "switchdev", "c1pf0hpf", "br-ex", "hw-offload true"):
        assert word in text


class Terminal(io.StringIO):
    def isatty(self):
        return True


def test_long_step_prints_updates_on_a_terminal():
    out, step = Terminal(), Step(SetSwitchdev(w.F0), "It is in legacy mode.")
    progress = Progress(out, every=0.01)
    progress.started(step)
    eventually(lambda: out.getvalue().count("still running") >= 3)
    progress.done(step)
    shown = out.getvalue()
    assert shown.startswith(f"- {step.action.what} …\n")
    assert "done after" in shown
    time.sleep(0.1)
    assert out.getvalue().count("still running") <= shown.count("still running") + 1


def test_step_prints_two_lines_without_a_terminal():
    out, step = io.StringIO(), Step(SetSwitchdev(w.F0), "It is in legacy mode.")
    progress = Progress(out, every=0.0)
    assert progress.quiet
    progress.started(step)
    progress.failed(Failure(step, "It is busy.", "Wait."))
    assert out.getvalue() == f"- {step.action.what} …\n  failed: It is busy. Wait.\n"
    assert not progress.quiet
