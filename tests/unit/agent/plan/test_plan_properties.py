"""Properties of every plan, for any observation, including inconsistent ones.

`pytest -m hypothesis --hypothesis-profile=many tests/unit` is the long run.
"""

import random
from dataclasses import fields, replace

import pytest
from hypothesis import HealthCheck, Phase, given, settings
from hypothesis import strategies as st

from dpu_agent.model.decision import Blocks, Stage
from dpu_agent.model.observation import EswitchMode, Observation, Rules
from dpu_agent.model.reasons import Reason
from dpu_agent.model.steps import InstallRules, SetSwitchdev, TriggerUdev
from dpu_agent.output.replay import from_json, to_json
from dpu_agent.plan.compose import plan
from dpu_agent.plan.offline_host import is_host_offline
from dpu_agent.plan.verdict import LIMIT, verdict
from dpu_shared.host_config import Mode
from dpu_shared.node_report import State
from tests.unit.agent.drift import drifted, garbage, half_garbage

BRIDGE_STEPS = {"SetLink", "AddPort", "MovePort", "RecreatePort", "RemovePort"}
OVS_STEPS = BRIDGE_STEPS - {"SetLink"} | {"SetOffload", "RestartVswitchd"}


def holds(world):
    """Assert the invariants that every plan must satisfy."""
    for stage in Stage:
        found = plan(world, stage)
        assert found == plan(world, stage)
        _obeys_the_configuration(found, world)
        _drains_for_a_reason(found)
        _obeys_the_problems(found)
        _fits_the_world(world, found, stage)
        _has_valid_verdict(found)


def _obeys_the_configuration(found, world):
    needed = (*found.steps, *found.held)
    assert len({step.action for step in needed}) == len(needed), "one thing twice"
    if found.config is None:
        assert needed == ()
        return
    if not (world.host_drained or is_host_offline(world)):
        assert not [step for step in found.steps if step.disruption.exceeds(found.config.max_disruption)]
    if found.config.mode is Mode.REPORT_ONLY:
        assert found.steps == ()
    eswitches = {isinstance(step.action, SetSwitchdev) for step in found.steps}
    held = {isinstance(step.action, SetSwitchdev) for step in found.held}
    assert not (True in eswitches and True in held), "one eswitch ahead of the other"


def _drains_for_a_reason(found):
    if found.if_drained:
        assert set(found.if_drained) == {*found.steps, *found.held}
        assert found.config is not None
        assert found.config.mode is Mode.ENFORCE
        assert any(step.disruption.exceeds(found.config.max_disruption) for step in found.if_drained)


def _obeys_the_problems(found):
    blocked = {problem.blocks for problem in found.problems}
    names = {step.name for step in (*found.steps, *found.held)}
    if Blocks.ALL in blocked:
        assert names == set()
    if Blocks.BRIDGE in blocked:
        assert not names & BRIDGE_STEPS
    assert all(problem.reason in set(Reason) for problem in found.problems)
    assert all(problem.state is not State.READY and problem.message for problem in found.problems)
    assert all(problem.reason.passes for problem in found.problems if problem.state is State.PROGRESSING)


def _fits_the_world(world, found, stage):
    needed = [step.action for step in (*found.steps, *found.held)]
    names = {step.name for step in (*found.steps, *found.held)}
    if world.ovs is None or stage is Stage.EARLY:
        assert not names & OVS_STEPS
    modes = {function.address: function.mode for function in world.functions}
    for action in needed:
        if isinstance(action, SetSwitchdev):
            assert modes[action.function] in (EswitchMode.LEGACY, EswitchMode.NONE)
        if isinstance(action, InstallRules):
            assert world.rules is Rules.ABSENT
        if isinstance(action, TriggerUdev):
            assert action.netdev in {one.name for one in world.netdevs}
    assert found.host_pf_macs == tuple(sorted(set(found.host_pf_macs)))


def _has_valid_verdict(found):
    result = verdict(found)
    assert result.as_configured is not bool(found.problems or found.steps or found.held)
    assert result.as_configured or found.host_connected or not result.serves
    assert result.reason in set(Reason)
    assert 0 < len(result.message) <= LIMIT


@given(garbage)
def test_invariants_hold_for_random_observations(world):
    holds(world)


@given(half_garbage())
def test_invariants_hold_for_partly_random_dpus(world):
    holds(world)


@given(drifted())
def test_invariants_hold_after_drift(world):
    holds(world)


@pytest.mark.exhaustive
@pytest.mark.filterwarnings("ignore:Generating overly large repr")  # the warning would hide the failure
# Failures are not shrunk, because that takes longer than the test's timeout.
@settings(suppress_health_check=[HealthCheck.too_slow], phases=[Phase.generate])
@given(st.lists(half_garbage(), min_size=4, max_size=4), st.integers(0, 1 << 32))
def test_mixed_machines_never_exceed_max_disruption(heap, seed):
    chosen = random.Random(seed)
    for _ in range(100):
        mixed = Observation(**{each.name: getattr(chosen.choice(heap), each.name) for each in fields(Observation)})
        found = plan(mixed)
        _obeys_the_configuration(found, mixed)
        _has_valid_verdict(found)


@given(drifted())
def test_observation_order_does_not_matter(world):
    shaken = random.Random(len(world.netdevs))
    functions, netdevs = list(world.functions), list(world.netdevs)
    shaken.shuffle(functions)
    shaken.shuffle(netdevs)
    assert plan(replace(world, functions=tuple(functions), netdevs=tuple(netdevs))) == plan(world)


@pytest.mark.exhaustive
@given(half_garbage())
def test_replayed_observation_gives_the_same_plan(world):
    again = from_json(to_json(world))  # addresses in one spelling
    assert from_json(to_json(again)) == again
    assert plan(again) == plan(world)
