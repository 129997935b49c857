"""Checks our MachineConfig with Ignition's own validator. It exits 0 on warnings, so any output is a failure."""

import copy
import itertools
import json
import subprocess

import pytest

from dpu_operator.observe.systemd_tree import load_tree
from dpu_operator.plan.delivery import machineconfig as mc
from dpu_shared.host_config import HostConfig, Mode, Offload
from dpu_shared.steps import Disruption
from tests.unit.operator.plan.delivery.healthy_infra import IMAGE, config
from tests.unit.operator.plan.plan_inputs import infra_with
from tools.programs import debs

PROGRAM = "ignition-validate"


@pytest.fixture(scope="module")
def validate():
    """Return a function that validates a MachineConfig's Ignition config and returns the output ('' if valid)."""
    program = debs.files_of(PROGRAM, ("ignition",)).program(PROGRAM)

    def run_validator(machine_config):
        text = json.dumps(machine_config["spec"]["config"])
        found = subprocess.run([program, "-"], input=text, capture_output=True, text=True, timeout=60, check=False)
        return found.stdout + found.stderr + (f"exit status {found.returncode}" if found.returncode else "")

    return run_validator


def shipped(host):
    """Return the MachineConfig that is built from the shipped file tree."""
    return mc.machine_config(infra_with(config()), tree=load_tree({}), host_config=host, agent_image=IMAGE)


def test_ignition_accepts_every_host_configuration(validate):
    for bridge, offload, limit, mode in itertools.product(("br-ex", "br-dpu.1"), Offload, Disruption, Mode):
        host = HostConfig(bridge, hardware_offload=offload, max_disruption=limit, mode=mode)
        assert validate(shipped(host)) == "", host


def test_ignition_finds_mistakes_that_the_mco_ignores(validate):
    made = shipped(HostConfig())
    for old, new in (("enabled", "enable"), ("contents", "content")):
        corrupted = copy.deepcopy(made)
        (unit,) = (
            each for each in corrupted["spec"]["config"]["systemd"]["units"] if each["name"] == "dpu-agent.service"
        )
        unit[new] = unit.pop(old)
        assert validate(corrupted) != ""
