"""Plans and executes steps on the machine model until none is left."""

from dataclasses import replace

import pytest

from dpu_agent.plan.compose import plan
from dpu_shared.steps import Disruption
from tests.unit.agent.machine_model import after

ROUNDS = 6
"""The maximum number of plans. Steps that depend on switchdev mode or a new name need a further plan."""


def unlimited(world):
    config = world.configuration.current
    assert config is not None
    return replace(
        world,
        configuration=replace(world.configuration, current=replace(config, max_disruption=Disruption.REBOOT)),
    )


def executed(world, found, count):
    """Run the first `count` steps as `apply` does: stop early if a fresh plan diverges from this one."""
    done = []
    for number, step in enumerate(found.steps[:count]):
        world = after(world, step)
        done.append(step.action)
        if [one.action for one in plan(world).steps] != [one.action for one in found.steps[number + 1 :]]:
            break
    return world, done


def converged(world):
    done = []
    for _ in range(ROUNDS):
        found = plan(world)
        assert found.held == ()
        if not found.steps:
            return world, done
        world, steps = executed(world, found, len(found.steps))
        done += steps
    pytest.fail(f"It goes round in circles: {done}")
