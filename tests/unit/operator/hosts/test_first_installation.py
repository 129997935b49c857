"""A DPU that waits to change its card's mode is configured during the hand-over, while its host is empty."""

import pytest

from dpu_operator.plan.maintenance.cases import EMPTIED_FOR
from dpu_shared.node_report import State
from dpu_shared.steps import Disruption
from tests.unit.operator.hosts.hand_over_world import DPU, HOST, mac_of, pod


@pytest.fixture
def world(world):
    for number, host in enumerate(world.hosts):
        world.report(
            f"dpu-{number}", State.REBOOT_REQUIRED, waits_for=Disruption.LINK_FLAP, host_pf_macs=(mac_of(number),)
        )
        world.tenant.put(pod(f"web-{number}", node=host))
    return world


def test_each_change_is_applied_on_an_empty_host(world, command):
    out = command.confirmed("hand-over", *world.hosts[:2], code=0).out
    assert "Warning: dpu-host-0 and 1 other host: The DPU of dpu-host-0 has a change" in out
    assert world.disrupted == {"dpu-0": [], "dpu-1": []}
    assert EMPTIED_FOR not in world.annotations()
    world.assert_served()


def test_host_keeps_its_own_network_until_the_change_is_applied(world, command):
    world.operator_runs = False
    assert command.waits("hand-over").startswith(f"Waiting for the operator to permit the change on {DPU}.")
    world.operator_runs, world.agents = True, lambda: None
    assert command.waits("hand-over").startswith(f"Waiting for the agent on {DPU} to apply the change.")
    assert world.reboots == []


@pytest.mark.exhaustive
@pytest.mark.parametrize("writes", range(1, 6))
def test_interrupted_hand_over_resumes(world, command, writes):
    command.interrupt_after(writes)
    command.hand_over(code=130)
    world.settle()
    command.hand_over()
    assert world.disrupted == {DPU: []}


@pytest.mark.exhaustive
def test_host_that_was_uncordoned_meanwhile_is_drained_again(world, command):
    command.interrupt_after(3)
    command.hand_over(code=130)
    assert world.annotations()[EMPTIED_FOR] == DPU
    world.spec(HOST, unschedulable=None)
    world.tenant.put(pod("late"))
    command.hand_over()
    assert world.disrupted == {DPU: []}
