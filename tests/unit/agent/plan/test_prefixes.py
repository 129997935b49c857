"""After a power failure at any step, planning again leads to a healthy DPU and repeats no step."""

from dataclasses import replace

import pytest
from hypothesis import given

from dpu_agent.model.decision import Stage
from dpu_agent.model.observation import Bridge, Ovs
from dpu_agent.model.reasons import Reason
from dpu_agent.model.steps import AddPort, SetLink
from dpu_agent.plan.compose import plan
from dpu_agent.plan.verdict import verdict
from tests.unit.agent import example_machines as w
from tests.unit.agent.drift import MISHAPS, drifted
from tests.unit.agent.machine_model import after, check
from tests.unit.agent.plan.convergence import converged, executed, unlimited
from tests.unit.exhaustive_cases import exhaustive_except


def leads_home(world):
    check(world)
    found = plan(world)
    for count in range(len(found.steps) + 1):
        midway, before = executed(world, found, count)
        end, afterwards = converged(midway)
        done = [*before, *afterwards]
        assert len(set(done)) == len(done), "a step was done twice"
        reached = verdict(plan(end))
        broken = {problem.reason for problem in plan(end).problems}
        assert reached.as_configured or broken == {Reason.FOREIGN_PORT_BROKEN}, reached.message


@pytest.mark.parametrize("happens", MISHAPS, ids=lambda one: str(one.__name__))
@pytest.mark.parametrize(
    "world", exhaustive_except([w.healthy(), w.first_boot()], w.healthy()), ids=["healthy", "first_boot"]
)
def test_every_prefix_of_a_plan_converges(happens, world):
    leads_home(unlimited(happens(world)))


@pytest.mark.exhaustive
@given(drifted())
def test_every_prefix_of_every_plan_converges(world):
    leads_home(unlimited(world))


@given(drifted())
def test_reboot_applies_deferred_steps(world):
    """What is held with `at_boot` is done by the early stage of the next boot, or by its mere start of Open vSwitch."""
    found = plan(world)
    if found.problems or not found.held or not all(step.at_boot for step in found.held):
        return
    booted = early_after_reboot(world)
    early = plan(booted, Stage.EARLY)
    assert early.held == ()
    for step in early.steps:
        booted = after(booted, step)
    assert plan(booted, Stage.EARLY).steps == ()


def early_after_reboot(world):
    """Return the state before NetworkManager and Open vSwitch start: all links are down, and there is no database."""
    netdevs = tuple(replace(one, up=False, carries_host=False) for one in world.netdevs if one.function)
    return replace(world, boot_id="another", netdevs=netdevs, ovs=None)


def test_a_fresh_dpu_is_ready_after_the_two_stages_of_one_boot():
    world = w.early_boot()
    for step in plan(world, Stage.EARLY).steps:
        world = after(world, step)
    assert verdict(plan(world, Stage.EARLY)).ready
    br_ex = Bridge("br-ex", ports=(w.internal("br-ex"), w.uplink_on("enp3s0f0np0")))
    world = replace(world, ovs=Ovs((br_ex,), hw_offload="true", vswitchd=w.VSWITCHD))
    end, done = converged(w.with_netdev(world, "enp3s0f0np0", up=True, operstate="up"))
    assert verdict(plan(end)).as_configured
    assert done == [SetLink("c1pf0hpf"), AddPort("br-ex", "c1pf0hpf")]
