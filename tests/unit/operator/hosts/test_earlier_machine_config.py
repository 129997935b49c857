"""A host that runs with the MachineConfig of release 0.2.0."""

import pytest

from dpu_operator.model.objects import ref_of
from tests.unit.operator.hosts.hand_over_world import HOST
from tests.unit.operator.hosts.released_objects import machine_config_of_0_2_0


@pytest.fixture
def outdated(served):
    config = machine_config_of_0_2_0()
    served.tenant.apply_now(ref_of(config), config)
    served.settle()
    served.assert_served()
    served.reboots.clear()
    return served


def test_only_a_hand_over_needs_prepare(outdated, command):
    command.take_back()
    outdated.assert_own_network()
    assert outdated.reboots == ["worker"]
    assert "Run `dpu-operator hosts prepare` first" in command.hand_over(code=3).err


def test_prepare_reboots_the_host_once(outdated, command):
    assert f"  reboots {HOST}\n" in command.confirmed("prepare", code=0).out
    outdated.settle()
    outdated.assert_served()
    assert outdated.reboots == ["dpu-host"]
