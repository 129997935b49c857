"""Tests for when a step is retried. The code is pure, and the tests supply the time."""

from dataclasses import replace

import pytest

from dpu_agent.loop.retries import Retries, Timing
from dpu_agent.model.decision import Blocks, DpuPlan, DpuProblem, Failure
from dpu_agent.model.observation import Observation
from dpu_agent.model.steps import AddPort, PurgeFlows, SetSwitchdev, Step
from dpu_shared.node_report import State
from tests.unit.agent import example_machines as w

SWITCH = Step(SetSwitchdev(w.F0), "It is in legacy mode.")
PORT = Step(AddPort("br-ex", "c1pf0hpf"), "It is the host PF's representor.")
WORLD = w.healthy()
CHANGED = replace(WORLD, boot_id="another")


def retries(jitter=0.0):
    return Retries(lambda: jitter)


def failed(step=SWITCH, *, terminal=False):
    return Failure(step, "It is busy.", "Wait.", terminal=terminal)


def first_due(memory, start, world=WORLD, *, limit=2000.0):
    """Return how many seconds after `start` the step is due, to a tenth of a second."""
    waited = 0.0
    while not memory.due([SWITCH], start + waited, world):
        waited = round(waited + 0.1, 1)
        assert waited < limit
    return waited


def test_backoff_is_constant_then_doubles_up_to_a_minute():
    memory, now, pauses = Retries(lambda: 0.999999), 0.0, []
    for attempt in range(1, 18):
        assert memory.failed(failed(), now).attempts == attempt
        pause = first_due(memory, now)
        pauses.append(pause)
        now += pause
    assert pauses == pytest.approx([*[1] * 10, 2, 4, 8, 16, 32, 60, 60], abs=0.11)


def test_jitter_shortens_a_pause_by_half_at_most():
    timing = Timing()
    assert timing.backoff(14, 0.0) == 8
    assert timing.backoff(14, 0.5) == 12
    assert timing.backoff(10_000, 0.0) == 30
    assert timing.backoff(10, 0.0) == 1


def test_terminal_failure_is_retried_after_ten_minutes():
    memory = retries()
    memory.failed(failed(terminal=True), 0.0)
    assert first_due(memory, 0.0) == 600


def test_terminal_failure_is_retried_after_a_change():
    memory = retries()
    memory.failed(failed(terminal=True), 0.0)
    assert memory.due([SWITCH], 2.0, WORLD) == ()
    assert memory.due([SWITCH], 3.0, CHANGED) == (SWITCH,)


def test_flapping_does_not_cause_a_retry_storm():
    memory, now, attempts = retries(), 0.0, 0
    while now < 600:
        if memory.due([SWITCH], now, replace(WORLD, boot_id=f"flap {now}")):
            memory.failed(failed(terminal=True), now)
            attempts += 1
        now += 0.1
    assert attempts < 30


def test_change_brings_transient_retry_forward():
    memory, now = retries(), 0.0
    for _ in range(20):
        memory.failed(failed(), now)
    assert memory.due([SWITCH], 1.0, WORLD) == ()
    assert memory.due([SWITCH], 4.9, CHANGED) == ()
    assert memory.due([SWITCH], 5.0, CHANGED) == (SWITCH,)


def test_only_dependents_of_a_failed_step_wait():
    memory = retries()
    memory.failed(failed(), 0.0)
    dependent = replace(PORT, needs=(SWITCH.action,))
    assert memory.due([SWITCH, PORT], 0.5, WORLD) == (PORT,)
    assert memory.due([SWITCH, dependent], 0.5, WORLD) == ()
    assert memory.due([SWITCH, dependent], 1.0, WORLD) == (SWITCH,)


def test_a_step_that_is_no_longer_needed_is_forgotten():
    memory = retries()
    memory.failed(failed(), 0.0)
    memory.failed(failed(), 1.0)
    memory.settle(DpuPlan(None), 2.0)
    assert memory.failed(failed(), 3.0).attempts == 1


def test_failure_of_a_blocked_step_is_kept():
    memory = retries()
    memory.failed(failed(), 0.0)
    hidden = DpuPlan(None, problems=(DpuProblem("OvsUnavailable", "", "", State.DEGRADED, Blocks.BRIDGE),))
    memory.settle(hidden, 2.0)
    assert memory.failures(hidden) == ()
    assert memory.failed(failed(), 3.0).attempts == 2


def test_success_resets_backoff():
    memory = retries()
    memory.failed(failed(), 0.0)
    memory.done(SWITCH, 5.0)
    assert memory.due([SWITCH], 5.0, WORLD) == (SWITCH,)
    assert memory.failed(failed(), 6.0).attempts == 1


def test_repeatedly_reverted_eswitch_is_rate_limited():
    memory, now, attempts = retries(), 0.0, 0
    while now < 3600:
        if memory.due([SWITCH], now, replace(WORLD, boot_id=str(now))):
            memory.done(SWITCH, now)
            attempts += 1
        now += 1
    assert attempts <= 18
    (failure,) = memory.failures(DpuPlan(None, steps=(SWITCH,)))
    assert "something keeps reverting it" in failure.message


def test_rarely_reverted_eswitch_is_always_restored():
    memory = retries()
    for now in (0.0, 400.0, 800.0, 1200.0):
        assert memory.due([SWITCH], now, WORLD)
        memory.done(SWITCH, now)


def test_lost_port_is_restored_fifty_times_without_delay():
    memory = retries()
    for number in range(50):
        assert memory.due([PORT], number * 0.2, WORLD) == (PORT,)
        memory.done(PORT, number * 0.2)


def test_next_due_is_the_earliest_retry():
    memory = retries()
    both = DpuPlan(None, steps=(SWITCH, PORT))
    assert memory.next_due(both) is None
    memory.failed(failed(), 10.0)
    memory.failed(failed(PORT, terminal=True), 10.0)
    assert memory.next_due(both) == 11.0
    assert memory.next_due(DpuPlan(None, steps=(PORT,))) == 610.0


def test_failing_purge_soon_becomes_rare():
    retries, step, tried = Retries(lambda: 0.0), Step(PurgeFlows(), ""), []
    for now in range(700):
        if retries.due([step], now, Observation(dead_flows=now + 1)):
            retries.failed(Failure(step, "It had no effect.", ""), now)
            tried.append(now)
    assert tried == [0, 1, 2, 602]
