"""Tests for the result that a boot's early stage passes to the late stage."""

from dataclasses import replace

import pytest

from dpu_agent.dpu import early, reboots
from dpu_agent.model.decision import DpuPlan, Failure, Stage
from dpu_agent.model.observation import EarlyFailure, EarlyStage, EswitchMode
from dpu_agent.model.steps import InstallRules, SetSwitchdev, Step
from dpu_agent.plan.compose import plan
from dpu_agent.plan.verdict import verdict
from dpu_shared.host_config import HostConfig, Mode
from dpu_shared.node_report import State
from dpu_shared.steps import Disruption
from tests.unit.agent.example_machines import (
    F0,
    F1,
    configured,
    early_boot,
    legacy_in_use,
    unseen,
    with_function,
    with_netdev,
    with_running_host,
)
from tests.unit.agent.machine_model import after

TEXT = "The kernel refused: Can't change eswitch mode when IPsec SA and/or policies are configured (EOPNOTSUPP)."
NOTHING = DpuPlan(HostConfig())
FAILED = Failure(Step(SetSwitchdev(F0), "It is in legacy mode."), TEXT, "Remove them.")


def test_late_stage_reads_early_result(tmp_path):
    assert early.read(tmp_path) is None, "there was no early stage"
    early.finish([FAILED, replace(FAILED, step=Step(InstallRules(), ""))], NOTHING, tmp_path)
    assert early.read(tmp_path) == EarlyStage(failures=(EarlyFailure(F0, TEXT, "Remove them."),))


@pytest.mark.parametrize("text", ["begun\n", "", "{", "[]", "{}", '{"failures": [{}]}', '{"failures": [3]}', "\x00"])
def test_invalid_result_file_means_unfinished(tmp_path, text):
    early.finish([], NOTHING, tmp_path)
    (tmp_path / early.FILE).write_text(text)
    assert early.read(tmp_path) == EarlyStage(ended=False)


def test_unwritable_result_file_is_ignored(tmp_path):
    (tmp_path / "dpu-agent").write_text("a file where the folder should be")
    early.finish([FAILED], NOTHING, tmp_path)
    assert (tmp_path / "dpu-agent").read_text() == "a file where the folder should be"
    assert early.read(tmp_path) == EarlyStage(ended=False)


def booted(stage):
    return replace(legacy_in_use(), early=stage)


def test_failed_mode_change_at_boot_requests_no_reboot():
    found = verdict(plan(booted(EarlyStage(failures=(EarlyFailure(F0, TEXT, "Remove them."),)))))
    assert (found.state, found.reason) == (State.DEGRADED, "EarlyStageFailed")
    assert f"the eswitch of {F0} could not be put into switchdev mode: {TEXT} Remove them." in found.message


def test_early_stage_timeout_is_reported():
    found = verdict(plan(booted(EarlyStage(ended=False))))
    assert (found.state, found.reason) == (State.DEGRADED, "EarlyStageFailed")
    assert "journalctl -b -u dpu-agent-boot.service" in found.message


@pytest.mark.parametrize("stage", [None, EarlyStage(), EarlyStage(failures=(EarlyFailure("0000:05:00.0", TEXT, ""),))])
def test_reboot_is_requested_if_boot_had_no_failure(stage):
    assert verdict(plan(booted(stage))).state is State.REBOOT_REQUIRED


def test_without_early_stage_approval_is_requested_instead_of_reboot():
    """An agent that runs as a pod has no early stage, so a reboot would not help."""
    world = booted(None)
    found = verdict(plan(replace(world, configuration=replace(world.configuration, at_boot=False))))
    assert (found.state, found.reason) == (State.BLOCKED, "DisruptionLimit")
    assert "Set spec.hostConfig.maxDisruption to LinkFlap" in found.message


def test_boot_failure_clears_once_step_is_done_or_allowed():
    stage = EarlyStage(ended=False, failures=(EarlyFailure(F0, TEXT, "Remove them."),))
    allowed = configured(booted(stage), max_disruption=Disruption.LINK_FLAP)
    assert "EarlyStageFailed" not in [problem.reason for problem in plan(allowed).problems]
    changed = after(after(allowed, Step(SetSwitchdev(F0), "")), Step(SetSwitchdev(F1), ""))
    assert "EarlyStageFailed" not in [problem.reason for problem in plan(changed).problems]


def test_early_stage_ignores_its_own_result_file():
    """An administrator may run it again by hand."""
    assert plan(replace(early_boot(), early=EarlyStage(ended=False)), Stage.EARLY).problems == ()


def recorded_stage(run, world):
    """Return what the late stage reads after an early stage that could do nothing."""
    early.finish([], plan(world, Stage.EARLY), run)
    return early.read(run)


def test_initramfs_network_is_reported_without_reboot_request(tmp_path):
    used = with_netdev(with_running_host(early_boot()), "enp3s0f0np0", up=True, carries_host=True)
    found = verdict(plan(booted(recorded_stage(tmp_path, used))))
    assert (found.state, found.reason) == (State.DEGRADED, "EarlyStageFailed")
    assert "the machine's own traffic needs its enp3s0f0np0" in found.message
    assert "initramfs" in found.message
    assert "Reboot the DPU" not in found.message


def test_late_driver_is_reported_without_reboot_request(tmp_path):
    slow = with_function(early_boot(), F1, driver="", mode=EswitchMode.UNKNOWN, ports=())
    found = verdict(plan(booted(recorded_stage(tmp_path, slow))))
    assert f"At boot, the agent could not configure the eswitches. Function {F1} is not bound" in found.message
    assert "Reboot the DPU" not in found.message


def test_function_that_hangs_at_boot_is_reported_without_reboot_request(tmp_path):
    hung = unseen(with_function(early_boot(), F0, mode=EswitchMode.UNKNOWN, ports=()), F0)
    found = verdict(plan(booted(recorded_stage(tmp_path, hung))))
    assert f"At boot, the agent could not configure the eswitches. The part {F0} did not respond." in found.message
    assert "Reboot the DPU" not in found.message


def test_report_only_is_not_a_boot_failure(tmp_path):
    reporting = configured(early_boot(), mode=Mode.REPORT_ONLY)
    assert recorded_stage(tmp_path, reporting) == EarlyStage()


def test_reads_result_file_of_first_release(tmp_path):
    """The early stage may still be the previous release while the late stage is the new one."""
    (tmp_path / "dpu-agent").mkdir()
    (tmp_path / early.FILE).write_text('{"failures": []}\n')
    assert early.read(tmp_path) == EarlyStage()


@pytest.mark.parametrize(
    ("stage", "expected"),
    [(None, "early stage does not run at boot"), (EarlyStage(), "reverts the eswitches to legacy mode")],
)
def test_reboot_is_requested_at_most_twice(stage, expected):
    for boots in (0, 1):
        assert verdict(plan(replace(booted(stage), reboots_asked=boots))).state is State.REBOOT_REQUIRED
    found = verdict(plan(replace(booted(stage), reboots_asked=2)))
    assert (found.state, found.reason) == (State.DEGRADED, "EarlyStageFailed")
    assert "Reboot the DPU" not in found.message
    assert "2 reboots have not helped" in found.message
    assert expected in found.message


def test_reboot_requests_are_counted_until_ready(tmp_path):
    (tmp_path / "var/lib").mkdir(parents=True)
    (tmp_path / "elsewhere").mkdir()
    # an absolute link, relative to the machine's root
    (tmp_path / "var/lib/dpu-network-operator").symlink_to("/elsewhere")
    assert reboots.count_requests(tmp_path, "one") == 0
    for boot in ("one", "one", "two"):
        reboots.record(tmp_path, boot, requested=True)
    assert (reboots.count_requests(tmp_path, "two"), reboots.count_requests(tmp_path, "three")) == (1, 2)
    reboots.record(tmp_path, "three", requested=False)
    assert reboots.count_requests(tmp_path, "four") == 0
    assert list((tmp_path / "elsewhere").iterdir()) == []


@pytest.mark.parametrize("text", ["", "{", "[]", "{}", '{"boots": 3}', "\x00"])
def test_corrupt_reboot_record_is_reset(tmp_path, text):
    file = tmp_path / reboots.FILE.lstrip("/")
    file.parent.mkdir(parents=True)
    file.write_text(text)
    assert reboots.count_requests(tmp_path, "two") == 0
    reboots.record(tmp_path, "one", requested=True)
    assert reboots.count_requests(tmp_path, "two") == 1
