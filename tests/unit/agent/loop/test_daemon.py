"""Tests for the agent's loop: events wake it, a timer is the fallback, and only SIGTERM stops it."""

import asyncio
import dataclasses
import logging
import os
import signal
import socket
import threading
import time
from contextlib import asynccontextmanager, suppress
from unittest import mock

import pytest

from dpu_agent.api.address import Address
from dpu_agent.api.listening import listening
from dpu_agent.commands import local_http
from dpu_agent.loop.daemon import Daemon, LoopTiming
from dpu_agent.loop.reconciler import DpuReconciler
from dpu_agent.loop.retries import Retries, Timing
from dpu_agent.machine import MachineError
from dpu_agent.model.observation import Rules
from dpu_agent.report.node_reporter import ReportStatus
from dpu_shared.card_report import HealthReporter
from dpu_shared.host_config import HostConfig
from dpu_shared.node_report import State
from dpu_shared.steps import Disruption
from tests.unit.agent import example_machines as w
from tests.unit.agent.fakes import BUSY, Part, Pipeline, blocking, configured, raising
from tests.unit.card_telemetry import settings
from tools.programs.waiting import until

REBOOT = HostConfig(max_disruption=Disruption.REBOOT)
TIMEOUT = 60.0
"""Seconds to wait before a test is considered to hang."""
NEVER = 3600.0
"""The default of every timer, so that only an event, or the timer that a test shortens, makes the agent act."""


class Operator:
    """A fake reporter that records the submitted reports."""

    def __init__(self):
        self.reports = []
        self.runs = 0
        self.fails = False
        self.host_drained = False
        self.wake = None

    @property
    def status(self):
        return ReportStatus(age=7.5, error="The API server is away.")

    def submit(self, report):
        self.reports.append(report)

    async def run(self, wake):
        self.runs += 1
        self.wake = wake
        if self.fails:
            raise ValueError("a mistake")
        await asyncio.Event().wait()


class Service:
    """One daemon on a fake machine, in the test's own loop."""

    def __init__(self, tmp_path, world, config=REBOOT, read_settings=lambda _: None, *, clock=time.monotonic, **pace):
        self.part = Part(world)
        self.operator = Operator()
        self.root = configured(tmp_path / "root", config)
        usual = dict.fromkeys(("period", "unhealthy", "slow_iteration", "grace", "close"), NEVER)
        usual |= {"gap": 0.0, "task_retry": 0.01}
        retries = Retries(lambda: 0.0)
        retries.timing = Timing(first=0.02)
        reconciler = DpuReconciler(
            root=self.root,
            machine=self.part.machine(),
            pipeline=Pipeline(self.part),
            retries=retries,
            clock=clock,
            drained=lambda: self.operator.host_drained,
            lock_path=tmp_path / "lock",
        )
        self.daemon = Daemon(
            reconciler=reconciler,
            machine=self.part.machine(),
            reporter=self.operator,
            read_settings=read_settings,
            clock=clock,
            pace=LoopTiming(**(usual | pace)),
        )

    @asynccontextmanager
    async def running(self):
        task = asyncio.create_task(self.daemon.run(asyncio.Event().wait))
        try:
            yield task
        finally:
            self.daemon.stop()
            with suppress(asyncio.CancelledError):
                await asyncio.wait_for(task, TIMEOUT)

    @asynccontextmanager
    async def loading(self, latest=2 * TIMEOUT):
        """Run the task `loads` next to the daemon. It finishes when the local HTTP server may be loaded."""
        address = Address(path=str(self.root / "http.sock"))
        async with listening(address) as listener:
            self.loads = asyncio.create_task(local_http.wait_until_needed(listener, self.daemon.settled, latest))
            yield address

    async def first_turn(self):
        """Wait for the report, because the counters change before the iteration has published its result."""
        await until(lambda: self.operator.reports)

    @property
    def ready(self):
        return self.daemon.verdict().ready


async def test_first_iteration_runs_immediately_and_is_reported(tmp_path):
    service = Service(tmp_path, w.portless())
    assert service.daemon.verdict().state is State.PROGRESSING
    async with service.running():
        await until(lambda: service.operator.reports)
    report = service.operator.reports[0]
    assert report.state is State.READY
    assert report.config_hash == REBOOT.config_hash()
    assert report.boot_id == w.healthy().boot_id
    assert set(report.host_pf_macs) == set(w.MACS.values())
    assert report.time is not None


async def test_hung_telemetry_delays_no_repair_and_is_reported_when_it_returns(tmp_path):
    service, release = Service(tmp_path, w.healthy()), threading.Event()
    service.part.health = lambda: release.wait(TIMEOUT) and (HealthReporter("fw", healthy=False),)
    async with service.running():
        await until(lambda: service.operator.reports)
        service.part.world = w.portless()
        service.part.emit("ovsdb")
        await until(lambda: service.part.calls)
        assert not service.operator.reports[-1].card.functions
        release.set()
        await until(lambda: service.operator.reports[-1].card.functions)
    assert not service.operator.reports[-1].card.functions[0].health[0].healthy
    assert service.operator.reports[-1].state is State.READY


@pytest.mark.parametrize(("world", "state"), [(w.healthy(), State.READY), (w.legacy_in_use(), State.REBOOT_REQUIRED)])
async def test_slow_or_wrong_settings_do_not_affect_the_state(tmp_path, world, state):
    release = threading.Event()
    service = Service(tmp_path, world, HostConfig(), lambda _: release.wait(TIMEOUT) and settings(now={"SRIOV_EN": 0}))
    async with service.running():
        await until(lambda: service.daemon.telemetry().reading_settings)
        assert service.operator.reports[-1].state is state
        release.set()
        await until(lambda: service.operator.reports[-1].card.settings)
    assert (service.operator.reports[-1].state, service.operator.reports[-1].warning) == (state, "")


async def test_settings_wait_for_the_bridge_unless_requested(tmp_path):
    service = Service(tmp_path, w.early_boot(), read_settings=lambda _: settings())
    async with service.running():
        await until(lambda: service.operator.reports and service.daemon.counters.turns)
        found = service.daemon.telemetry()
        assert (found.reading_settings, found.card.settings) == (False, None)
        service.daemon.refresh_telemetry()
        await until(lambda: service.daemon.telemetry().card.settings)


async def test_warning_is_reported(tmp_path):
    for rules, warning in ((Rules.EDITED, "UdevRulesEdited"), (Rules.PRESENT, "")):
        service = Service(tmp_path, dataclasses.replace(w.healthy(), rules=rules))
        async with service.running():
            await until(lambda service=service: service.operator.reports)
        assert (service.operator.reports[0].state, service.operator.reports[0].warning) == (State.READY, warning)


@pytest.mark.parametrize("source", ["devlink", "ovsdb", "udev"])
async def test_each_event_source_restores_a_lost_port(tmp_path, source):
    service = Service(tmp_path, w.healthy())
    async with service.running():
        await service.first_turn()
        service.part.world = w.portless()
        await asyncio.to_thread(service.part.emit, source)
        await until(lambda: service.part.calls)
    assert service.daemon.counters.events[source] == 1


async def test_drained_host_triggers_held_steps(tmp_path):
    service = Service(tmp_path, w.legacy_in_use(), HostConfig())
    async with service.running():
        await service.first_turn()
        await until(lambda: service.operator.reports)
        assert service.operator.reports[-1].waits_for is Disruption.LINK_FLAP
        service.operator.host_drained = True
        assert service.operator.wake is not None
        await asyncio.to_thread(service.operator.wake, "node")
        await until(lambda: service.ready)
        await until(lambda: service.operator.reports[-1].state is State.READY)
    assert service.operator.reports[-1].waits_for is Disruption.NONE


@pytest.mark.exhaustive
async def test_fifty_lost_ports_are_all_restored(tmp_path):
    service = Service(tmp_path, w.healthy())
    async with service.running():
        await service.first_turn()
        for number in range(50):

            def back(wanted=number + 1):
                return len(service.part.calls) == wanted and service.ready

            service.part.world = w.portless()
            service.part.emit("ovsdb")
            await until(back)


async def test_timer_triggers_iteration_without_events(tmp_path):
    service = Service(tmp_path, w.healthy(), period=0.05)
    async with service.running():
        await service.first_turn()
        service.part.world = w.portless()
        await until(lambda: service.part.calls)


def without_vswitchd():
    world = w.healthy()
    assert world.ovs is not None
    return dataclasses.replace(world, ovs=dataclasses.replace(world.ovs, vswitchd=""))


async def test_polls_more_often_while_unhealthy(tmp_path):
    service = Service(tmp_path, without_vswitchd(), unhealthy=0.05)
    async with service.running():
        await service.first_turn()
        assert service.daemon.verdict().state is State.DEGRADED
        service.part.world = w.healthy()
        await until(lambda: service.ready)
        turns = service.daemon.counters.turns
        await asyncio.sleep(0.3)
    assert service.daemon.counters.turns == turns, "and no longer when all is well"


async def test_event_burst_is_coalesced(tmp_path):
    service = Service(tmp_path, w.healthy(), gap=0.05)
    async with service.running():
        await service.first_turn()
        for _ in range(1000):
            service.part.emit("udev")
        await until(lambda: service.daemon.counters.events["udev"] == 1000)
        await asyncio.sleep(0.2)
    assert service.daemon.counters.turns <= 4


async def test_event_storm_is_rate_limited(tmp_path):
    service = Service(tmp_path, w.healthy(), burst=20, rate=0.5, grace=0)
    storm, began = threading.Event(), time.monotonic()

    def blow():
        while not storm.wait(0.001):
            service.part.emit("udev")

    async with service.running():
        await service.first_turn()
        blower = asyncio.create_task(asyncio.to_thread(blow))
        await until(lambda: service.daemon.counters.turns >= 20)
        await asyncio.sleep(0.5)
        storm.set()
        await blower
    refilled = 0.5 * (time.monotonic() - began)
    assert service.daemon.counters.turns <= 23 + refilled


async def test_failed_step_is_retried_when_due(tmp_path):
    service = Service(tmp_path, w.portless())
    service.part.before = raising(BUSY, times=1)
    async with service.running():
        await until(lambda: service.ready)
    assert len(service.part.calls) == 2
    assert service.operator.reports[0].state is State.DEGRADED


async def test_sigterm_exits_cleanly_without_changes(tmp_path):
    service = Service(tmp_path, w.healthy())
    async with service.running() as task:
        await service.first_turn()
        os.kill(os.getpid(), signal.SIGTERM)
        assert await asyncio.wait_for(task, TIMEOUT) is True
    assert service.part.calls == []
    assert all(watch.closed for watches in service.part.watches.values() for watch in watches)
    assert service.part.closed


async def test_sigterm_exits_while_a_step_hangs(tmp_path):
    service, released = Service(tmp_path, w.portless(), grace=0.01), threading.Event()
    service.part.before = blocking(released)
    try:
        async with service.running() as task:
            await until(lambda: service.part.calls)
            os.kill(os.getpid(), signal.SIGTERM)
            assert await asyncio.wait_for(task, TIMEOUT) is False
    finally:
        released.set()
        await until(lambda: not service.daemon._worker.busy)


async def test_slow_iteration_reports_its_progress(tmp_path):
    service, released = Service(tmp_path, w.portless(), slow_iteration=0.01), threading.Event()
    step_started = threading.Event()
    service.part.before = lambda _: (step_started.set(), released.wait(TIMEOUT))
    call = service.daemon._worker.call

    async def call_and_wait_for_the_step(work):
        """Block the event loop, so that the timer cannot fire before there is a plan to report."""
        task = asyncio.ensure_future(call(work))
        asyncio.get_running_loop().call_soon(step_started.wait, TIMEOUT)
        return await task

    service.daemon._worker.call = call_and_wait_for_the_step
    async with service.running():
        try:
            await until(lambda: service.operator.reports)
        finally:
            released.set()
    assert service.operator.reports[0].state is State.PROGRESSING


async def test_hanging_step_is_reported(tmp_path):
    clock, released = mock.Mock(return_value=1000.0), threading.Event()
    service = Service(tmp_path, w.portless(), clock=clock, hang=0.09)
    service.part.before = step = mock.Mock(side_effect=blocking(released))
    try:
        async with service.running():
            await until(lambda: step.called)
            assert service.daemon.verdict().state is State.PROGRESSING
            clock.return_value += 1
            await until(lambda: [one for one in service.operator.reports if one.state is State.DEGRADED])
            verdict = service.daemon.verdict()
            assert (verdict.state, verdict.reason) == (State.DEGRADED, "LoopHangs")
            with mock.patch.object(service.daemon, "age", wraps=service.daemon.age) as age:
                await until(lambda: age.call_count >= 3, "further checks of the watchdog")
            released.set()
            await until(lambda: service.operator.reports[-1].state is State.READY)
    finally:
        released.set()
    stuck_reports = [report for report in service.operator.reports if "no progress" in report.message]
    assert len(stuck_reports) == 1


async def test_watch_error_is_logged_once_and_retried(tmp_path, caplog):
    service = Service(tmp_path, w.healthy(), period=0.02, watch_retry=0.0)
    service.part.unwatchable["udev"] = MachineError("udev is not running.", "Start it.")
    async with service.running():
        await until(lambda: service.daemon.counters.turns > 3)
        assert service.daemon.watching == {
            "devlink": True,
            "links": True,
            "ovsdb": True,
            "udev": False,
            "vswitchd": True,
        }
        service.part.unwatchable.clear()
        await until(lambda: service.daemon.watching["udev"])
    assert len([line for line in caplog.messages if "udev is not running" in line]) == 1


async def test_dead_watch_is_restarted(tmp_path):
    service = Service(tmp_path, w.healthy(), period=0.05, watch_retry=0.0)
    async with service.running():
        await service.first_turn()
        service.part.watches["ovsdb"][0].alive = False
        await until(lambda: len(service.part.watches["ovsdb"]) == 2)
        assert service.part.watches["ovsdb"][0].closed
        await until(lambda: service.daemon.watching["ovsdb"])


async def test_vswitchd_exit_wakes_loop_and_new_process_is_watched(tmp_path, caplog):
    service = Service(tmp_path, w.healthy(), unhealthy=0.02)
    gone = MachineError("ovs-vswitchd is not running.", "Start it.")
    async with service.running():
        await service.first_turn()
        (first,) = service.part.watches["sysfs"]
        service.part.unwatchable["sysfs"] = gone
        service.part.world = w.with_ovs(service.part.world, vswitchd="")
        first.alive = False
        first.wake("vswitchd")
        await until(lambda: service.daemon.verdict().reason == "VswitchdDown")
        assert service.daemon.watching == {
            "devlink": True,
            "links": True,
            "ovsdb": True,
            "udev": True,
            "vswitchd": False,
        }
        service.part.unwatchable.clear()
        service.part.world = w.with_ovs(service.part.world, vswitchd=w.VSWITCHD)
        await until(lambda: service.daemon.watching["vswitchd"])
    assert first.closed
    assert not [line for line in caplog.messages if "vents of vswitchd" in line], "the verdict reports it"


async def test_watch_retry_delay_does_not_apply_to_vswitchd(tmp_path):
    service = Service(tmp_path, w.healthy(), period=0.02, watch_retry=NEVER)
    gone = MachineError("It does not run.", "Start it.")
    service.part.unwatchable.update(udev=gone, sysfs=gone)
    async with service.running():
        await until(lambda: service.daemon.counters.turns > 1)
        service.part.unwatchable.clear()
        await until(lambda: service.daemon.watching["vswitchd"])
        assert not service.daemon.watching["udev"]


async def test_http_api_loads_when_loop_is_idle(tmp_path):
    service, released = Service(tmp_path, w.portless()), threading.Event()
    service.part.before = blocking(released)
    async with service.running(), service.loading():
        await until(lambda: service.part.calls)
        assert not service.loads.done()
        released.set()
        await asyncio.wait_for(service.loads, TIMEOUT)
        assert service.ready


async def test_http_api_does_not_wait_for_a_waiting_loop(tmp_path):
    service = Service(tmp_path, w.unseen(w.healthy(), "ovsdb"))
    async with service.running(), service.loading(0.01):
        await asyncio.wait_for(service.loads, TIMEOUT)
        assert not service.ready


async def test_http_api_responds_while_loop_is_busy(tmp_path):
    service = Service(tmp_path, w.unseen(w.healthy(), "ovsdb"))
    async with service.running(), service.loading() as address:
        await service.first_turn()
        assert not service.loads.done()
        with socket.socket(socket.AF_UNIX) as client:
            client.connect(address.path)
            await asyncio.wait_for(service.loads, TIMEOUT)


async def test_internal_error_is_reported_and_loop_continues(tmp_path, caplog):
    service, broken = Service(tmp_path, w.healthy(), period=0.05), threading.Event()

    def distort(world):
        if broken.is_set():
            raise KeyError("ours")
        return world

    service.part.distort = distort
    async with service.running():
        await service.first_turn()
        broken.set()
        await until(lambda: service.daemon.counters.defects > 2)
        assert service.daemon.verdict().reason == "Defect"
        assert service.operator.reports[-1].state is State.DEGRADED
        broken.clear()
        await until(lambda: service.ready)
    assert len([record for record in caplog.records if record.exc_info]) == 1


async def test_reporter_is_restarted(tmp_path, caplog):
    service = Service(tmp_path, w.healthy())
    service.operator.fails = True
    async with service.running():
        await until(lambda: service.operator.runs > 2)
        await service.first_turn()
    assert service.ready
    assert any("the Node reporter" in line for line in caplog.messages)


async def test_shutdown_is_logged(tmp_path, caplog):
    caplog.set_level(logging.INFO)
    service = Service(tmp_path, w.healthy())
    async with service.running():
        await service.first_turn()
    assert caplog.messages[-1] == "Stopping; the machine's configuration stays in place."
    assert (service.daemon.report_error, service.daemon.report_age) == ("The API server is away.", 7.5)
