"""Replays each observation in `recordings`. Its README explains how to add one."""

import re
from dataclasses import replace
from pathlib import Path

import pytest

from dpu_agent import cli
from dpu_agent.model.decision import Blocks
from dpu_agent.model.reasons import Reason
from dpu_agent.output import replay
from dpu_agent.plan.compose import plan
from dpu_agent.plan.defaults import with_defaults
from dpu_shared.host_config import Mode
from dpu_shared.steps import Disruption
from tests.unit.agent import example_machines as w
from tests.unit.agent.plan.convergence import converged

RECORDINGS = sorted(Path(__file__).with_name("recordings").glob("*.json"))
each_recording = pytest.mark.parametrize("file", RECORDINGS, ids=lambda file: file.stem)


def load(file):
    return with_defaults(replay.from_json(file.read_text()))


def check_problems(file):
    """Assert that the agent finds exactly the problems that the file's name lists."""
    expected = re.findall(r"\.([A-Z]\w+)", file.stem)
    found = {problem.reason for problem in plan(load(file)).problems}
    assert found - {Reason.CONFIG_MISSING} == set(expected)


def test_folder_has_recordings():
    assert RECORDINGS


@each_recording
def test_problems_are_those_in_the_name(file):
    check_problems(file)


@each_recording
def test_command_prints_a_plan(file, capsys):
    cli.main(["plan", "--from", str(file)])
    printed = capsys.readouterr()
    assert (bool(printed.out), printed.err) == (True, "")


@each_recording
def test_steps_connect_the_host_unless_a_problem_blocks_them(file):
    world = load(file)
    if plan(world).config is not None:
        config = replace(plan(world).config, max_disruption=Disruption.REBOOT, mode=Mode.ENFORCE)
        world = replace(world, configuration=replace(world.configuration, current=config))
    end = plan(converged(world)[0])
    is_explained = any(each.reason is not Reason.CONFIG_MISSING or each.blocks is Blocks.ALL for each in end.problems)
    assert end.host_connected or is_explained


def test_unexpected_problem_fails_until_the_name_lists_it(tmp_path):
    file = tmp_path / "card.json"
    file.write_text(replay.to_json(replace(w.healthy(), other_managers=("NVIDIA DPF's agent",))))
    with pytest.raises(AssertionError):
        check_problems(file)
    check_problems(file.rename(tmp_path / "card.OtherManager.json"))
