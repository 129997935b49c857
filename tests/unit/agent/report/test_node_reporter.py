"""Tests for how often the report is written. Time is simulated, so nothing here waits."""

import asyncio
import dataclasses
import datetime as dt
import itertools
import subprocess
import sys
import threading
import time
import types
from bisect import bisect_right
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from dpu_agent.report.kubelet import KubeletError
from dpu_agent.report.node_patch import NodePatcher, PatchError
from dpu_agent.report.node_reporter import DRAINED_TTL, MESSAGE_LIMIT, NodeReporter, WriteIntervals, WriteSchedule
from dpu_agent.report.tenant_api import TenantApi, TenantApiWatch
from dpu_shared.node_report import HOST_DRAINED, TENANT_API, NodeReport, State
from tests.unit.card_telemetry import card
from tools.programs.waiting import until

PACING = WriteIntervals()
HOUR = 3600.0


def simulate(*, until, changes, respond):
    """Run a WriteSchedule as the reporter does. Return the writes (time, version) and the times of failed attempts.

    The run stops at `until`. `changes` are the times at which the report changes; the first creates it. `respond` maps
    a time to the arguments of `failed`, or to None for a success.
    """
    pace, now, writes, failures = WriteSchedule(PACING), 0.0, [], []
    on_node = 0
    coming = sorted(changes)
    while now <= until:
        version = bisect_right(coming, now)
        if not version:
            now = coming[0]
            continue
        due = pace.due(changed=version != on_node)
        following = coming[version] if version < len(coming) else until + 1
        if due > now:
            now = min(due, following)
            continue
        refusal = respond(now)
        if refusal is None:
            pace.wrote(now)
            writes.append((now, version))
            on_node = version
        else:
            pace.failed(now, **refusal)
            failures.append(now)
    return writes, failures


def test_unchanged_report_is_written_once_a_minute():
    writes, _ = simulate(until=HOUR, changes=[0.0], respond=lambda _: None)
    assert [at for at, _ in writes] == [60.0 * index for index in range(61)]


def test_a_change_is_written_at_once_and_counts_as_the_heartbeat():
    writes, _ = simulate(until=200, changes=[0.0, 30.0], respond=lambda _: None)
    assert writes == [(0.0, 1), (30.0, 2), (90.0, 2), (150.0, 2)]


def test_frequent_changes_are_rate_limited_and_last_is_written():
    changes = [index / 10 for index in range(1, 300)]
    writes, _ = simulate(until=100, changes=changes, respond=lambda _: None)
    times = [at for at, _ in writes]
    assert min(after - before for before, after in itertools.pairwise(times)) >= PACING.spacing
    assert len(times) <= 9
    assert writes[-1][1] == len(changes)


def test_long_outage_backs_off_and_recovers_quickly():
    away = lambda now: {} if now < 5 * HOUR else None  # noqa: E731
    writes, failures = simulate(until=5 * HOUR + 300, changes=[float(at) for at in range(0, 18_000, 7)], respond=away)
    assert len(failures) < 5 * HOUR / 30 + 10
    assert 5 * HOUR <= writes[0][0] <= 5 * HOUR + PACING.longest_delay
    assert writes[0][1] == 2572  # intermediate versions are skipped
    assert [version for _, version in writes[1:]] == [2572] * (len(writes) - 1)


def test_the_first_attempts_follow_within_seconds():
    _, failures = simulate(until=20, changes=[0.0], respond=lambda _: {})
    assert len(failures) >= 4
    assert failures[1] <= PACING.first_delay


def test_missing_kubeconfig_is_polled_every_few_seconds():
    _, failures = simulate(until=HOUR, changes=[0.0], respond=lambda _: {"local": True})
    gaps = [after - before for before, after in itertools.pairwise(failures)]
    assert PACING.local_delay / 2 <= max(gaps) <= PACING.local_delay


@pytest.mark.parametrize(("retry_after", "least", "most"), [(0, 0.5, 1), (30, 30, 37.5), (1e9, 600, 750)])
def test_retry_after_is_honored_up_to_a_limit(retry_after, least, most):
    pace = WriteSchedule(PACING)
    pace.failed(100.0, retry_after=retry_after)
    assert 100 + least <= pace.due(changed=True) <= 100 + most


def test_retries_are_jittered():
    delays = set()
    for _ in range(50):
        pace = WriteSchedule(PACING)
        for _ in range(8):
            pace.failed(0.0)
        delays.add(round(pace.due(changed=True)))
    assert len(delays) > 10


@given(
    changes=st.lists(st.floats(0, 900), min_size=1, max_size=40),
    outages=st.lists(st.tuples(st.floats(0, 1200), st.floats(0, 300)), max_size=5),
)
def test_writes_are_spaced_and_newest_report_is_delivered(changes, outages):
    def respond(now):
        return {} if any(begin <= now < begin + length for begin, length in outages) else None

    until = 1600.0
    writes, failures = simulate(until=until, changes=changes, respond=respond)
    for (before, old), (after, new) in itertools.pairwise(writes):
        unsure = any(before < at < after for at in failures)
        assert after - before >= (PACING.spacing if unsure or old != new else PACING.heartbeat) - 1e-6
    assert writes[-1][1] == sum(change <= writes[-1][0] for change in changes) == len(changes)
    assert until - writes[-1][0] <= PACING.heartbeat


READY = NodeReport(State.READY, "All is as configured.", "c0ffee", "boot-2", version="0.1.0")


@pytest.fixture
def operator_annotations():
    """Other annotations on the Node."""
    return {}


@pytest.fixture
def sent(monkeypatch, operator_annotations):
    """Records the annotations that would have been sent, without an API server."""
    notes = []

    def send(self, credentials, annotations):
        notes.append(dict(annotations))
        return annotations | operator_annotations

    monkeypatch.setattr(NodePatcher, "send", send)
    monkeypatch.setattr("dpu_agent.report.kubelet.read", lambda root, kubeconfig: None)
    # A writer that outlived its task would add to the notes later.
    monkeypatch.setattr("dpu_agent.report.node_reporter.STOP_TIMEOUT", 60)
    return notes


async def ended(task):
    task.cancel()
    with pytest.raises(asyncio.CancelledError):
        await task


async def written(reporter, sent):
    """Run the reporter until it has written once."""
    task = asyncio.create_task(reporter.run())
    await until(lambda: sent)
    await ended(task)


async def test_timestamp_uses_the_clock_at_write_time(sent, monkeypatch):
    """A BlueField boots with its clock in the past. The report is built before the clock is set, and sent after."""
    began = time.monotonic()
    reporter = NodeReporter(Path("/"))
    reporter.submit(dataclasses.replace(READY, time=None))

    class Set(dt.datetime):
        @classmethod
        def now(cls, tz=None):
            return cls(2031, 5, 6, 7, 8, 9, tzinfo=tz)

    monkeypatch.setattr(
        "dpu_agent.report.node_reporter.dt", types.SimpleNamespace(datetime=Set, UTC=dt.UTC, timedelta=dt.timedelta)
    )
    await written(reporter, sent)
    age = Set.now(dt.UTC) - dt.datetime.fromisoformat(sent[0]["dpu.openshift.io/agent-time"])
    assert 0 <= age.total_seconds() <= time.monotonic() - began + 1  # the timestamp has whole seconds


async def test_heartbeat_has_time_of_newest_observation(sent, monkeypatch):
    """An agent whose loop hangs must not look alive on the Node just because another of its threads still runs."""
    clock = [1000.0]
    clocks = types.SimpleNamespace(
        monotonic=lambda: clock[0], clock_gettime=time.clock_gettime, CLOCK_BOOTTIME=time.CLOCK_BOOTTIME
    )
    monkeypatch.setattr("dpu_agent.report.node_reporter.time", clocks)
    reporter = NodeReporter(Path("/"))
    reporter.submit(READY)
    clock[0] += 3600
    await written(reporter, sent)
    at = dt.datetime.fromisoformat(sent[0]["dpu.openshift.io/agent-time"])
    age = (dt.datetime.now(dt.UTC) - at).total_seconds()
    assert 3599 <= age <= 3700


async def test_changed_counts_wait_for_the_next_write(sent):
    reporter = NodeReporter(Path("/"), pacing=WriteIntervals(spacing=0.0, heartbeat=3600))
    reporter.submit(dataclasses.replace(READY, card=card()))
    task = asyncio.create_task(reporter.run())
    await until(lambda: reporter.status.age is not None)
    for total in range(100, 200):
        reporter.submit(dataclasses.replace(READY, card=card(flows=(total, 1))))
        await asyncio.sleep(0.001)  # lets the writer's thread run
    faulty = card(fatal=True, flows=(7, 1))
    reporter.submit(dataclasses.replace(READY, card=faulty))
    await until(lambda: len(sent) > 1)
    await ended(task)
    assert [each["dpu.openshift.io/agent-card"] for each in sent] == [card().to_json(), faulty.to_json()]


async def test_boot_time_is_stable_until_clock_is_set(sent, monkeypatch):
    now, boot = [dt.datetime(2026, 5, 20, 12, 0, tzinfo=dt.UTC)], []

    class Clock(dt.datetime):
        @classmethod
        def now(cls, tz=None):
            return now[0]

    clocks = types.SimpleNamespace(monotonic=time.monotonic, clock_gettime=lambda _: 600.0, CLOCK_BOOTTIME=7)
    monkeypatch.setattr("dpu_agent.report.node_reporter.time", clocks)
    monkeypatch.setattr(
        "dpu_agent.report.node_reporter.dt", types.SimpleNamespace(datetime=Clock, UTC=dt.UTC, timedelta=dt.timedelta)
    )
    reporter = NodeReporter(Path("/"), pacing=WriteIntervals(spacing=0.0, heartbeat=0.0))
    for drift in (0, 2, 3600):
        now[0] += dt.timedelta(seconds=drift)
        sent.clear()
        reporter.submit(READY)
        await written(reporter, sent)
        boot.append(sent[0]["dpu.openshift.io/agent-boot-time"])
    assert boot == ["2026-05-20T11:50:00Z", "2026-05-20T11:50:00Z", "2026-05-20T12:50:02Z"]


async def test_a_long_message_is_cut(sent):
    reporter = NodeReporter(Path("/"))
    reporter.submit(dataclasses.replace(READY, message="a" * 10 * MESSAGE_LIMIT))
    await written(reporter, sent)
    message = sent[0]["dpu.openshift.io/agent-message"]
    assert len(message) == MESSAGE_LIMIT
    assert message.endswith("a…")


async def test_report_submitted_before_start_is_written(sent):
    reporter = NodeReporter(Path("/"), pacing=WriteIntervals(spacing=0.0))
    reporter.submit(READY)
    task = asyncio.create_task(reporter.run())
    await until(lambda: len(sent) == 1)
    reporter.submit(READY)
    reporter.submit(dataclasses.replace(READY, state=State.DEGRADED))
    await until(lambda: len(sent) == 2)
    await ended(task)
    assert [each["dpu.openshift.io/agent-state"] for each in sent] == ["Ready", "Degraded"]


async def test_internal_error_is_logged_and_retried(sent, monkeypatch, caplog):
    failing = [ZeroDivisionError()]

    def read(root, kubeconfig):
        if failing:
            raise failing.pop()

    monkeypatch.setattr("dpu_agent.report.kubelet.read", read)
    reporter = NodeReporter(Path("/"), pacing=WriteIntervals(first_delay=0.01))
    reporter.submit(READY)
    await written(reporter, sent)
    assert "Please report this bug" in caplog.text


async def test_each_error_and_the_recovery_are_logged_once(sent, monkeypatch, caplog):
    caplog.set_level("INFO")
    outcomes = [KubeletError("It does not exist yet.", "Wait.")] * 5 + [PatchError("No.", "Wait.")] * 5

    def read(root, kubeconfig):
        if outcomes:
            raise outcomes.pop(0)

    monkeypatch.setattr("dpu_agent.report.kubelet.read", read)
    reporter = NodeReporter(Path("/"), pacing=WriteIntervals(first_delay=0.001, longest_delay=0.001, local_delay=0.001))
    reporter.submit(READY)
    task = asyncio.create_task(reporter.run())
    await until(lambda: sent)
    await until(lambda: reporter.status.failures == 0)
    assert reporter.status.error == ""
    await ended(task)
    assert [record.message for record in caplog.records if record.name == "dpu_agent.report.node_reporter"] == [
        "Could not write the report to the Node: It does not exist yet. Wait.",
        "Could not write the report to the Node: No. Wait.",
        "The report was written to the Node again: Ready.",
    ]


async def test_status_has_age_and_last_error(sent, monkeypatch):
    reporter = NodeReporter(Path("/"), pacing=WriteIntervals(spacing=0.0, first_delay=100.0))
    assert (reporter.status.age, reporter.status.error) == (None, "")
    reporter.submit(READY)
    task = asyncio.create_task(reporter.run())
    await until(lambda: reporter.status.age is not None)

    def fail(root, kubeconfig):
        raise KubeletError("It is gone.", "Look.")

    monkeypatch.setattr("dpu_agent.report.kubelet.read", fail)
    reporter.submit(dataclasses.replace(READY, state=State.BLOCKED))
    await until(lambda: reporter.status.failures == 1)
    status = reporter.status
    await ended(task)
    assert status.error == "It is gone. Look."
    assert status.age is not None
    assert status.age >= 0


async def test_drained_state_survives_only_short_outages(sent, operator_annotations, monkeypatch):
    """A step during a drain may take the DPU's own network down, and only the next step brings it back."""
    clock = [1000.0]
    clocks = types.SimpleNamespace(
        monotonic=lambda: clock[0], clock_gettime=time.clock_gettime, CLOCK_BOOTTIME=time.CLOCK_BOOTTIME
    )
    monkeypatch.setattr("dpu_agent.report.node_reporter.time", clocks)
    operator_annotations[HOST_DRAINED] = READY.boot_id
    reporter = NodeReporter(Path("/"))
    assert not reporter.host_drained
    reporter.submit(READY)
    task = asyncio.create_task(reporter.run())
    await until(lambda: reporter.host_drained)
    await ended(task)
    clock[0] += DRAINED_TTL - 1
    assert reporter.host_drained
    clock[0] += 1
    assert not reporter.host_drained


async def test_hanging_write_blocks_neither_submit_nor_shutdown(sent, monkeypatch):
    """This happens if a DNS lookup never returns."""
    begun, over = threading.Event(), threading.Event()

    def hang(self, credentials, annotations):
        begun.set()
        over.wait(600)
        return annotations

    monkeypatch.setattr("dpu_agent.report.node_reporter.STOP_TIMEOUT", 0.1)
    monkeypatch.setattr(NodePatcher, "send", hang)
    reporter = NodeReporter(Path("/"))
    reporter.submit(READY)
    task = asyncio.create_task(reporter.run())
    await until(begun.is_set)
    for index in range(1000):
        reporter.submit(dataclasses.replace(READY, message=str(index)))
        assert reporter.status.failures == 0
    await ended(task)
    assert not over.is_set()
    over.set()


async def test_reporter_cannot_run_twice(sent):
    reporter = NodeReporter(Path("/"))
    task = asyncio.create_task(reporter.run())
    await asyncio.sleep(0)
    with pytest.raises(RuntimeError, match="already running"):
        await reporter.run()
    await ended(task)
    reporter.submit(READY)
    await written(reporter, sent)


def test_nothing_but_the_newest_report_is_kept():
    reporter = NodeReporter(Path("/"))
    for index in range(1000):
        reporter.submit(dataclasses.replace(READY, message=str(index)))
    assert reporter._newest is not None
    assert reporter._newest[0].message == "999"
    holders = [name for name, value in vars(reporter).items() if isinstance(value, list | dict | set)]
    assert holders == []


def test_reporting_imports_no_machine_or_kubernetes_library():
    code = "import sys, dpu_agent.report.node_reporter; print(*sorted(sys.modules))"
    done = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, timeout=60, check=True)
    loaded = set(done.stdout.split())
    assert loaded & {"pyroute2", "ovs", "pyudev", "kubernetes", "fastapi", "uvicorn", "pydantic"} == set()


async def test_lost_tenant_is_reported_before_the_heartbeat(sent, tmp_path):
    tenant = TenantApiWatch(tmp_path)
    reporter = NodeReporter(tmp_path, tenant=tenant, pacing=WriteIntervals(spacing=0, heartbeat=HOUR, poll=0.01))
    reporter.submit(READY)
    task = asyncio.create_task(reporter.run())
    await until(lambda: sent)
    tenant.newest = TenantApi("It timed out.")
    await until(lambda: len(sent) == 2)
    tenant.newest = TenantApi()
    await until(lambda: len(sent) == 3)
    await ended(task)
    assert [each[TENANT_API] for each in sent] == ["", "It timed out.", "ok"]
