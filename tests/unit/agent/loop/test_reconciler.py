"""Tests for one iteration: due steps run, failed ones back off, and the published state is accurate."""

import datetime as dt
import logging
from contextlib import suppress
from dataclasses import replace

import pytest

from dpu_agent import config
from dpu_agent.loop import lock
from dpu_agent.model.decision import DpuVerdict
from dpu_agent.model.observation import EarlyStage
from dpu_agent.model.reasons import Reason
from dpu_agent.model.snapshot import node_report
from dpu_agent.model.steps import AddPort, RestartVswitchd, SetSwitchdev, Step
from dpu_shared.host_config import PATH, HostConfig
from dpu_shared.node_report import State
from dpu_shared.steps import Disruption
from tests.unit.agent import example_machines as w
from tests.unit.agent.drift import MISHAPS
from tests.unit.agent.fakes import BUSY, REFUSED, Bench, Clock, configured, raising
from tests.unit.agent.machine_model import after

REBOOT = HostConfig(max_disruption=Disruption.REBOOT)
NOW = dt.datetime(2026, 1, 1, tzinfo=dt.UTC)
PORT = AddPort("br-ex", "c1pf0hpf")


def bench(tmp_path, world):
    made = Bench(tmp_path, world)
    configured(made.root, REBOOT)
    return made


@pytest.mark.parametrize("happens", MISHAPS, ids=lambda one: str(one.__name__))
def test_one_iteration_repairs_any_drift(tmp_path, happens):
    machine = bench(tmp_path, happens(w.healthy()))
    snapshot = machine.turn()
    assert snapshot.plan.steps == ()
    assert snapshot.failures == ()
    assert len(set(machine.part.calls)) == len(machine.part.calls)


@pytest.mark.parametrize("early", [None, EarlyStage(ended=False)], ids=["not begun", "at it"])
def test_only_first_iteration_waits_for_early_stage(tmp_path, early):
    machine = bench(tmp_path, replace(w.healthy(), early=early))
    machine.part.to_come, began = 200, machine.clock.now
    machine.reconciler.begin()
    assert machine.clock.now == began + 100, "for as long as systemd has a job for it"
    assert machine.reconciler.heartbeat == machine.clock.now, "which does not count as a hang"
    machine.part.to_come = 1
    machine.reconciler.begin()
    assert machine.clock.now == began + 100


def test_wait_for_early_stage_times_out(tmp_path):
    machine = bench(tmp_path, replace(w.healthy(), early=None))
    machine.part.to_come, began = 10**6, machine.clock.now
    machine.reconciler.begin()
    assert machine.clock.now == began + 300


def test_finished_early_stage_needs_no_systemd_query(tmp_path):
    machine = bench(tmp_path, replace(w.healthy(), early=EarlyStage()))
    machine.part.to_come = 1
    machine.clock.now += 5
    machine.reconciler.begin()
    assert machine.part.to_come == 1
    assert machine.reconciler.heartbeat == machine.clock.now, (
        "the time of the first observation and step counts from here"
    )


def test_healthy_machine_is_observed_once_and_unchanged(tmp_path):
    machine = bench(tmp_path, w.healthy())
    snapshot = machine.turn()
    assert snapshot.verdict.ready
    assert (machine.part.observations, machine.part.calls) == (1, [])
    assert snapshot.config_hash == REBOOT.config_hash()
    assert snapshot.boot_id == w.healthy().boot_id


def test_lost_port_is_restored_with_two_observations(tmp_path):
    """One observation detects the loss and one verifies the fix, so the port is restored quickly."""
    machine = bench(tmp_path, w.portless())
    assert machine.turn().verdict.ready
    assert machine.part.observations == 2


def test_progress_is_published_before_a_step_runs(tmp_path):
    machine = bench(tmp_path, w.portless())
    machine.part.before = lambda _action: seen.append(machine.reconciler.snapshot.verdict.state)
    seen = []
    machine.turn()
    assert seen == [State.PROGRESSING]


def test_failed_step_degrades_dpu_and_backs_off(tmp_path):
    machine = bench(tmp_path, w.first_boot())
    machine.part.before = raising(BUSY, SetSwitchdev)
    snapshot = machine.turn()
    assert snapshot.verdict.state is State.DEGRADED
    assert BUSY.message in snapshot.verdict.message
    assert [failure.attempts for failure in snapshot.failures] == [1, 1]
    assert machine.reconciler.next_due == machine.clock.now + 1
    before = len(machine.part.calls)
    machine.turn(0.5)
    assert len(machine.part.calls) == before
    snapshot = machine.turn(0.5)
    assert len(machine.part.calls) == before + 2
    assert [failure.attempts for failure in snapshot.failures] == [2, 2]


def test_busy_eswitch_eventually_becomes_ready(tmp_path):
    machine = bench(tmp_path, w.first_boot())
    machine.part.before = raising(BUSY, SetSwitchdev, times=10)
    snapshot = machine.turn()
    for _ in range(1000):
        if snapshot.verdict.ready:
            break
        assert machine.reconciler.next_due is not None
        snapshot = machine.turn(machine.reconciler.next_due - machine.clock.now)
    assert snapshot.verdict.ready
    assert machine.reconciler.counters.failed["SetSwitchdev"] == 10
    assert machine.reconciler.counters.done["SetSwitchdev"] == 2


def test_terminal_failure_is_not_retried_without_a_change(tmp_path):
    machine = bench(tmp_path, w.first_boot())
    machine.part.before = raising(REFUSED, SetSwitchdev)
    machine.turn()
    calls = len(machine.part.calls)
    for _ in range(19):
        machine.turn(30)
    assert len(machine.part.calls) == calls
    machine.turn(30)
    assert len(machine.part.calls) == calls + 2, "once for each function"


def test_ineffective_mode_change_fails_with_backoff(tmp_path):
    machine = bench(tmp_path, w.first_boot())
    machine.part.lies = {SetSwitchdev}
    snapshot = machine.turn()
    assert snapshot.verdict.state is State.DEGRADED
    assert "legacy" in snapshot.failures[0].message
    assert len([call for call in machine.part.calls if call == SetSwitchdev(w.F0)]) == 1


def test_interrupted_iteration_is_resumed(tmp_path):
    class KilledError(Exception):
        pass

    total = 0
    for count in range(1, 9):
        machine = bench(tmp_path / str(count), w.first_boot())

        def killed(_action, machine=machine, count=count):
            if len(machine.part.calls) == count:
                raise KilledError

        machine.part.before = killed
        with suppress(KilledError):
            machine.turn()
        again = bench(tmp_path / f"{count}-again", machine.part.world)
        snapshot = again.turn()
        assert snapshot.plan.steps == ()
        total = max(total, count if len(machine.part.calls) == count else 0)
        done = [*machine.part.calls[: count - 1], *again.part.calls]
        assert len(set(done)) == len(done)
    assert total >= 5


def test_good_configuration_is_saved(tmp_path):
    machine = bench(tmp_path, w.healthy())
    machine.turn()
    assert config.read(machine.root).last_good == REBOOT


def test_an_invalid_new_configuration_changes_nothing(tmp_path):
    machine = bench(tmp_path, w.healthy())
    machine.turn()
    (machine.root / PATH.lstrip("/")).write_text("{")
    machine.part.world = w.portless()
    snapshot = machine.turn()
    assert machine.part.calls == [PORT]
    assert (snapshot.verdict.state, snapshot.verdict.reason) == (State.READY, Reason.CONFIG_INVALID)
    assert snapshot.config_hash == REBOOT.config_hash()


def test_nothing_is_written_on_a_non_dpu(tmp_path):
    machine = bench(tmp_path, replace(w.healthy(), platform=w.SERVER))
    before = sorted(tmp_path.rglob("*"))
    assert machine.turn().verdict.state is State.BLOCKED
    assert machine.part.calls == []
    assert sorted(tmp_path.rglob("*")) == before


def test_retries_soon_while_lock_is_held(tmp_path, caplog):
    machine, clock = bench(tmp_path, w.portless()), Clock()
    with lock.held(who="dpu-agent apply", timeout=0, clock=clock, wait=clock.wait, path=machine.lock):
        machine.turn()
        machine.turn()
        assert machine.part.calls == []
        assert machine.reconciler.next_due == machine.clock.now + 1
    assert len([line for line in caplog.messages if "dpu-agent apply, process" in line]) == 1
    assert machine.turn().verdict.ready


def test_lock_file_error_blocks_changes_and_is_reported(tmp_path):
    machine = bench(tmp_path, w.portless())
    machine.lock.parent.write_text("a file where the folder should be")
    snapshot = machine.turn()
    assert machine.part.calls == []
    assert "cannot be opened" in snapshot.verdict.message


def test_repeated_failure_is_logged_less_often(tmp_path, caplog):
    machine = bench(tmp_path, w.portless())
    machine.part.before = raising(BUSY)
    for _ in range(64):
        machine.turn(60)
    records = [record for record in caplog.records if BUSY.message in record.getMessage() and "attempt" in record.msg]
    assert len(records) == 7
    assert {getattr(record, "step", "") for record in records} == {"AddPort"}


def test_different_failure_is_logged_immediately(tmp_path, caplog):
    machine = bench(tmp_path, w.portless())
    machine.part.before = raising(BUSY)
    for _ in range(2):
        machine.turn(60)
    machine.part.before = raising(REFUSED)
    caplog.clear()
    machine.turn(60)
    assert any(record.levelno == logging.ERROR and REFUSED.message in record.message for record in caplog.records)


def test_the_verdict_is_logged_when_it_changes(tmp_path, caplog):
    caplog.set_level(logging.INFO)
    machine = bench(tmp_path, w.healthy())
    for _ in range(5):
        machine.turn(30)
    assert len([line for line in caplog.messages if line.startswith("Ready: ")]) == 1


def test_no_step_starts_after_stop(tmp_path):
    machine = bench(tmp_path, w.portless())
    machine.reconciler.stopping.set()
    machine.turn()
    assert machine.part.calls == []


def test_iteration_ends_if_machine_keeps_changing(tmp_path):
    machine = bench(tmp_path, w.portless())

    def undone(world):
        # Whenever a step fixes one thing, another one breaks.
        if machine.part.calls and machine.part.calls[-1] == PORT:
            machine.part.world = w.with_netdev(w.healthy(), "c1pf0hpf", up=False)
        else:
            machine.part.world = w.portless()
        return replace(machine.part.world, configuration=world.configuration)

    machine.part.distort = undone
    machine.turn()
    assert 10 < len(machine.part.calls) < 20


def test_each_step_updates_the_heartbeat(tmp_path):
    machine = bench(tmp_path, w.first_boot())
    beats = []

    def slow(_action):
        machine.clock.now += 20
        beats.append(machine.clock.now - machine.reconciler.heartbeat)

    machine.part.before = slow
    machine.turn()
    assert len(beats) > 3
    assert max(beats) < 30


def waiting(tmp_path):
    """Return a fresh DPU whose host is in use, and whose configuration allows no disruption."""
    machine = Bench(tmp_path, w.with_running_host(w.first_boot()))
    snapshot = machine.turn()
    assert snapshot.verdict.state is State.REBOOT_REQUIRED
    assert node_report(snapshot, snapshot.verdict, NOW).waits_for is Disruption.LINK_FLAP
    assert not [call for call in machine.part.calls if isinstance(call, SetSwitchdev)]
    return machine


def test_held_steps_run_once_host_is_drained(tmp_path):
    machine = waiting(tmp_path)
    machine.drained = True
    snapshot = machine.turn(30)
    assert snapshot.verdict.ready
    assert [call for call in machine.part.calls if isinstance(call, SetSwitchdev)]
    assert node_report(snapshot, snapshot.verdict, NOW).waits_for is Disruption.NONE


def test_drain_is_requested_until_last_step_is_done(tmp_path):
    machine = waiting(tmp_path)
    machine.drained = True
    machine.part.before = lambda _action: under_way.append(machine.reconciler.snapshot.waits_for)
    under_way = []
    assert machine.turn(30).waits_for is Disruption.NONE
    assert under_way[0] is Disruption.LINK_FLAP


def test_drain_revoked_between_iterations_holds_steps(tmp_path):
    machine = waiting(tmp_path)
    machine.drained = True
    machine.part.before = raising(BUSY, SetSwitchdev)
    assert machine.turn(30).verdict.state is State.DEGRADED
    machine.drained = False
    calls = len(machine.part.calls)
    snapshot = machine.turn(600)
    assert len(machine.part.calls) == calls
    assert (snapshot.verdict.state, snapshot.waits_for) == (State.REBOOT_REQUIRED, Disruption.LINK_FLAP)


def test_drain_revoked_between_steps_stops_the_iteration(tmp_path):
    machine = waiting(tmp_path)
    machine.drained = True

    def withdrawn(action):
        machine.drained = machine.drained and not isinstance(action, SetSwitchdev)

    machine.part.before = withdrawn
    machine.turn(30)
    assert not [call for call in machine.part.calls if isinstance(call, RestartVswitchd)]


def test_no_second_drain_for_a_rejected_step(tmp_path):
    machine = waiting(tmp_path)
    machine.drained = True
    machine.part.before = raising(REFUSED, SetSwitchdev)
    assert machine.turn(30).waits_for is Disruption.NONE
    machine.drained = False
    assert machine.turn(30).waits_for is Disruption.NONE


def test_drain_for_a_step_that_is_independent_of_a_rejected_one(tmp_path):
    """The idle function's eswitch is changed first. That step is not disruptive, and it fails."""
    machine = Bench(tmp_path, w.with_ovs(w.legacy(w.healthy(), w.F1), offload_set_under=w.VSWITCHD))
    machine.part.before = raising(REFUSED, SetSwitchdev)
    snapshot = machine.turn()
    assert [step.name for step in snapshot.plan.held] == ["RestartVswitchd"]
    assert snapshot.waits_for is Disruption.OVS_RESTART


@pytest.mark.parametrize("reason", [Reason.LOOP_HANGS, Reason.DEFECT])
def test_no_drain_for_a_broken_agent(tmp_path, reason):
    snapshot = waiting(tmp_path).reconciler.snapshot
    assert node_report(snapshot, DpuVerdict(State.DEGRADED, reason, "No."), NOW).waits_for is Disruption.NONE


def test_fake_machine_matches_the_model(tmp_path):
    machine = bench(tmp_path, w.portless())
    machine.turn()
    assert machine.part.world == after(w.portless(), Step(PORT, ""))
