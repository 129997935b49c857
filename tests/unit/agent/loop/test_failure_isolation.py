"""A step that keeps failing blocks only the steps that depend on it, in the service and in `dpu-agent apply`."""

import tempfile
from dataclasses import replace
from pathlib import Path
from unittest.mock import Mock

import pytest
from hypothesis import given
from hypothesis import strategies as st

from dpu_agent.loop.once import apply_once
from dpu_agent.model.observation import EswitchMode
from dpu_agent.model.steps import AddPort, SetOffload, SetSwitchdev
from dpu_agent.plan.compose import plan
from tests.unit.agent import example_machines as w
from tests.unit.agent.drift import MISHAPS, drifted
from tests.unit.agent.fakes import BUSY, REFUSED, Bench, Pipeline, configured
from tests.unit.agent.plan.convergence import converged, unlimited
from tests.unit.exhaustive_cases import exhaustive_except

MAY_BLOCK = {
    "InstallRules": {"SetSwitchdev", "TriggerUdev", "SetOffload", "RestartVswitchd"},
    "SetOffload": {"RestartVswitchd"},
}
"""What may remain planned behind a failed step. Mode changes are handled in `check_isolation`."""


def machine(folder, world, broken, error=BUSY, *, seconds=0):
    """Return a machine on which the `broken` actions always fail, after `seconds`."""
    bench = Bench(Path(folder), world)
    configured(bench.root, world.configuration.current)

    def fail(action):
        if action in broken:
            bench.clock.now += seconds
            raise error

    bench.part.before = fail
    return bench


def serve(bench):
    bench.turn()
    bench.turn(1)


def apply(bench, retry_for=3):
    return apply_once(
        root=bench.root,
        machine=bench.part.machine(),
        pipeline=Pipeline(bench.part),
        retry_for=retry_for,
        observer=Mock(),
        clock=bench.clock,
        wait=bench.clock.wait,
        lock_path=bench.lock,
    )


def second_port_as_uplink():
    return w.with_port(w.without_port(w.first_boot(), "br-ex", "enp3s0f0np0"), "br-ex", w.uplink_on("enp3s0f1np1"))


def check_isolation(world, run, error, uplink=w.F0):
    """Break each step of the way to a healthy DPU in turn, and check what is left undone."""
    world = unlimited(world)
    for broken in converged(world)[1]:
        with tempfile.TemporaryDirectory() as folder:
            bench = machine(folder, world, {broken}, error)
            run(bench)
        allowed = MAY_BLOCK.get(type(broken).__name__, set())
        if broken == SetSwitchdev(uplink):
            allowed = {"SetOffload", "RestartVswitchd"}
        left = {step.name for step in plan(bench.part.world).steps if step.action != broken}
        assert left <= allowed, broken


@pytest.mark.exhaustive
@given(drifted(), st.sampled_from([serve, apply]), st.sampled_from([BUSY, REFUSED]))
def test_any_failed_step_blocks_only_its_dependents(world, run, error):
    check_isolation(world, run, error)


@pytest.mark.parametrize("run", [serve, apply])
@pytest.mark.parametrize(
    ("world", "uplink"),
    exhaustive_except([(w.first_boot(), w.F0), (second_port_as_uplink(), w.F1)], (w.first_boot(), w.F0)),
)
def test_each_step_of_a_first_boot_fails_in_isolation(world, uplink, run):
    check_isolation(world, run, BUSY, uplink)


@pytest.mark.parametrize("happens", MISHAPS, ids=lambda one: str(one.__name__))
def test_each_repair_works_while_the_second_function_fails(happens, tmp_path):
    world = unlimited(w.legacy(happens(w.healthy()), w.F1))
    bench = machine(tmp_path, world, {SetSwitchdev(w.F1)})
    serve(bench)
    assert w.actions(plan(bench.part.world)) == [SetSwitchdev(w.F1)]


@pytest.mark.parametrize("run", [serve, apply])
def test_dependent_step_is_not_attempted(run, tmp_path):
    bench = machine(tmp_path, unlimited(w.first_boot()), {SetSwitchdev(w.F0)})
    run(bench)
    assert SetOffload(enabled=True) not in bench.part.calls
    assert SetSwitchdev(w.F1) in bench.part.calls


def test_dependent_step_is_reported_as_waiting(tmp_path):
    message = machine(tmp_path, unlimited(w.first_boot()), {SetSwitchdev(w.F0)}).turn().verdict.message
    assert "Waiting for the failed step: set hw-offload=true in Open vSwitch; restart ovs-vswitchd." in message
    assert "In progress" not in message


def test_slow_failures_are_tried_once_per_iteration(tmp_path):
    broken = [SetSwitchdev(w.F0), SetSwitchdev(w.F1)]
    bench = machine(tmp_path, unlimited(w.first_boot()), broken, seconds=10)
    bench.turn()
    assert bench.part.calls[1:] == broken


def test_repair_runs_before_a_retry(tmp_path):
    bench = machine(tmp_path, w.legacy(w.healthy(), w.F1), {SetSwitchdev(w.F1)})
    bench.turn()
    bench.part.world = w.without_port(bench.part.world, "br-ex", "c1pf0hpf")
    bench.turn(60)
    assert bench.part.calls[1:] == [AddPort("br-ex", "c1pf0hpf"), SetSwitchdev(w.F1)]


def test_port_is_repaired_while_the_second_function_has_no_driver():
    world = w.with_function(w.legacy(w.portless(), w.F1), w.F1, driver="", mode=EswitchMode.UNKNOWN, ports=())
    assert w.actions(plan(world)) == [AddPort("br-ex", "c1pf0hpf")]


def test_unreadable_function_stops_the_other_only_if_it_might_be_held():
    world = w.with_function(w.legacy_in_use(), w.F0, mode=EswitchMode.UNKNOWN)
    assert SetSwitchdev(w.F1) not in [*w.actions(plan(world)), *w.held(plan(world))]
    assert SetSwitchdev(w.F1) in w.actions(plan(unlimited(world)))
    assert SetSwitchdev(w.F1) in w.actions(plan(w.with_function(world, w.F0, host_pf_pages=0)))


def test_apply_does_not_wait_for_a_held_mode_change(tmp_path):
    bench = machine(tmp_path, w.legacy_in_use(), set())
    started = bench.clock.now
    assert "HostPfPending" in w.reasons(apply(bench, retry_for=60).plan)
    assert bench.clock.now == started


def test_port_is_repaired_and_macs_are_kept_while_a_function_hangs(tmp_path):
    bench = machine(tmp_path, w.healthy(), set())
    macs = bench.turn().plan.host_pf_macs
    bench.part.world = w.portless()
    bench.part.distort = lambda world: w.unseen(w.with_function(world, w.F1, mode=EswitchMode.UNKNOWN, ports=()), w.F1)
    assert bench.turn().plan.host_pf_macs == macs
    assert bench.part.calls == [AddPort("br-ex", "c1pf0hpf")]


def test_mode_change_is_held_while_netdevs_cannot_be_read():
    found = plan(w.unseen(replace(w.first_boot(), netdevs=()), "sysfs"))
    assert {SetSwitchdev(w.F0), SetSwitchdev(w.F1)} <= set(w.held(found))
