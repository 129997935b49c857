"""The service: a reconcile loop woken by events and a timer, plus the local HTTP API and the Node report.

Everything that touches the machine runs in a worker thread. The event loop never blocks, so HTTP and SIGTERM keep
working even if a call into the machine hangs.
"""

import asyncio
import contextlib
import datetime as dt
import logging
import signal
import time
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING

from dpu_agent.loop.reconciler import DpuReconciler
from dpu_agent.loop.telemetry import FRESH, PERIOD, CardMonitor
from dpu_agent.loop.worker import CallThread
from dpu_agent.machine import Machine, Wake, Watch
from dpu_agent.model.decision import DpuVerdict
from dpu_agent.model.reasons import Reason
from dpu_agent.model.snapshot import HEARTBEAT_LIMIT, STARTING, Agent, Counters, Snapshot, node_report, stuck_verdict
from dpu_agent.model.telemetry import Telemetry
from dpu_shared.card_report import Settings
from dpu_shared.errors import UserError
from dpu_shared.node_report import State

if TYPE_CHECKING:
    from dpu_agent.report.node_reporter import NodeReporter

_log = logging.getLogger(__name__)
_PROCESS_WATCHES = frozenset({"vswitchd"})
"""Watches of a process. They stop when it exits, and are cheap enough to restart in every iteration."""


@dataclass(frozen=True, slots=True)
class LoopTiming:
    """Timing of the reconcile loop and of shutdown, in seconds."""

    period: float = 30.0
    """The resync interval, which catches changes that have no event, such as a reverted eswitch mode."""
    unhealthy: float = 5.0
    """The interval while the DPU may recover by itself. For example, no event signals that ovs-vswitchd is back."""
    gap: float = 0.02
    """The minimum time between event-driven iterations. The first event after a quiet period is handled at once."""
    burst: int = 100
    """How many iterations may run that fast before `rate` applies."""
    rate: float = 5.0
    """The sustained limit on event-driven iterations per second."""
    slow_iteration: float = 2.0
    """If an iteration takes longer than this, its intermediate state is reported."""
    watch_retry: float = 5.0
    """The minimum time between attempts to watch an event source. Attempts are made at the start of an iteration."""
    task_retry: float = 5.0
    grace: float = 3.0
    """How long a running step may take to finish at shutdown."""
    close: float = 1.0
    """How long closing the watches and the database connection may take after that."""
    hang: float = HEARTBEAT_LIMIT


class Daemon(Agent):
    """The agent that `dpu-agent run` starts.

    Args:
        reconciler: runs each iteration.
        machine: the source of the events that wake the loop.
        reporter: writes the report to the Node.
        read_settings: see `CardMonitor`.
        clock: returns monotonic seconds.
        pace: the loop's timing.

    """

    def __init__(
        self,
        *,
        reconciler: DpuReconciler,
        machine: Machine,
        reporter: "NodeReporter",
        read_settings: Callable[[str], Settings | None] = lambda _: None,
        clock: Callable[[], float] = time.monotonic,
        pace: LoopTiming | None = None,
    ) -> None:
        self.settled = asyncio.Event()
        """Set once the loop has nothing left to do for now. The HTTP API waits for this before it loads."""
        self._clock = clock
        self._pace = pace or LoopTiming()
        self._defect: DpuVerdict | None = None
        self._reconciler = reconciler
        self._machine = machine
        self._reporter = reporter
        self._monitor = CardMonitor(
            machine, read_settings=read_settings, on_reading=lambda: self._call_soon(self._report_card), clock=clock
        )
        self._worker = CallThread("machine")  # one thread, because some libraries are tied to their thread
        self._loop: asyncio.AbstractEventLoop | None = None
        self._woken = asyncio.Event()
        self._stopping = asyncio.Event()
        self._starters: dict[str, Callable[[Wake], Watch]] = {
            "devlink": machine.devlink.watch,
            "links": machine.links.watch,
            "ovsdb": machine.ovsdb.watch,
            "udev": machine.udev.watch,
            "vswitchd": machine.sysfs.watch,
        }
        self._watches: dict[str, Watch | None] = dict.fromkeys(self._starters)
        self._watch_errors: dict[str, str] = {}
        self._next_watch = 0.0
        self._hang_reported = False

    # State for the HTTP API and metrics.

    @property
    def snapshot(self) -> Snapshot | None:
        return self._reconciler.snapshot

    @property
    def counters(self) -> Counters:
        return self._reconciler.counters

    @property
    def watching(self) -> dict[str, bool]:
        return {name: watch is not None and watch.alive for name, watch in self._watches.items()}

    @property
    def report_error(self) -> str:
        return self._reporter.status.error

    @property
    def report_age(self) -> float | None:
        return self._reporter.status.age

    def telemetry(self) -> Telemetry:
        return self._monitor.latest(self.snapshot.observation) if self.snapshot else Telemetry()

    def refresh_telemetry(self) -> None:
        if self.snapshot:
            self._monitor.refresh_settings(self.snapshot.observation, on_demand=True)
            self._monitor.refresh(self.snapshot.observation, max_age=FRESH, wait=1.0)

    def age(self) -> float:
        return max(0.0, self._clock() - self._reconciler.heartbeat)

    def verdict(self) -> DpuVerdict:
        if (age := self.age()) > self._pace.hang:
            return stuck_verdict(age)
        if self._defect:
            return self._defect
        return self.snapshot.verdict if self.snapshot else STARTING

    # Control.

    def wake(self, source: str) -> None:
        """Trigger an iteration. Safe to call from any thread."""
        self._call_soon(partial(self._wake, source))

    def stop(self) -> None:
        """Shut down without starting another step. The machine's configuration stays in place."""
        self._reconciler.stopping.set()
        self._stopping.set()
        self._woken.set()

    async def run(self, serve: Callable[[], Awaitable[None]]) -> bool:
        """Run the loop and `serve` until SIGTERM or SIGINT. Return False if a call into the machine is still stuck."""
        self._loop = asyncio.get_running_loop()
        for number in (signal.SIGTERM, signal.SIGINT):
            self._loop.add_signal_handler(number, self.stop)
        work = (
            self._run_loop(),
            self._watchdog(),
            self._supervise("the HTTP API", serve),
            self._supervise("the Node reporter", partial(self._reporter.run, self.wake)),
        )
        tasks = [asyncio.create_task(each) for each in work]
        await self._stopping.wait()
        _log.info("Stopping; the machine's configuration stays in place.")
        for task in tasks[1:]:
            task.cancel()
        await asyncio.wait(tasks, timeout=self._pace.grace)
        idle = not self._worker.busy
        if idle:
            with contextlib.suppress(TimeoutError):
                await asyncio.wait_for(self._worker.call(self._close), self._pace.close)
        else:
            _log.warning("A call into the machine is still running; exiting without waiting for it.")
        tasks[0].cancel()
        return idle and not self._worker.busy

    def _call_soon(self, callback: Callable[[], None]) -> None:
        loop = self._loop
        if loop is not None:
            with contextlib.suppress(RuntimeError):  # the loop may be closed by now
                loop.call_soon_threadsafe(callback)

    def _wake(self, source: str) -> None:
        self.counters.events[source] += 1
        self._woken.set()

    async def _run_loop(self) -> None:
        allowed = float(self._pace.burst)
        ended = self._clock()
        while not self._stopping.is_set():
            self._woken.clear()
            await self._iterate()
            before = ended
            ended = self._clock()
            allowed = min(self._pace.burst, allowed + (ended - before) * self._pace.rate) - 1
            await self._wait_for_work(ended)
            # Restore a lost port at once, but do not let an event storm use up the DPU's CPU.
            gap = self._pace.gap if allowed > 0 else 1 / self._pace.rate
            missing = ended + gap - self._clock()
            if missing > 0 and not self._stopping.is_set():
                await asyncio.sleep(missing)

    async def _iterate(self) -> None:
        work = asyncio.ensure_future(self._worker.call(self._work))
        await asyncio.wait({work}, timeout=self._pace.slow_iteration)
        if not work.done():
            self._report()
        try:
            await work
            self._defect = None
        except Exception as error:  # noqa: BLE001 - see below
            # A bug must not leave the DPU unmanaged: the next iteration may see a different state and succeed.
            if self._defect is None:
                _log.exception("An iteration failed with an internal error.")
            self.counters.defects += 1
            self._defect = DpuVerdict(
                state=State.DEGRADED,
                reason=Reason.DEFECT,
                message=f"The agent hit an internal error ({type(error).__name__}: {error}). "
                "Report this bug with the agent's log, and use another release until it is fixed.",
            )
        self._hang_reported = False
        self._report()
        if self.snapshot:
            self._monitor.refresh(self.snapshot.observation, max_age=PERIOD)
            # The host's network comes first. A new DPU connects its host only in the hand-over, whose checks need this.
            if self.verdict().serves or self.verdict().state in (State.REBOOT_REQUIRED, State.BLOCKED):
                self._monitor.refresh_settings(self.snapshot.observation)

    async def _wait_for_work(self, ended: float) -> None:
        """Wait for an event, the resync timer, or the next retry."""
        verdict = self.verdict()
        transient_warning = verdict.ready and not verdict.as_configured and verdict.reason.passes
        may_recover = transient_warning or verdict.state in (State.PROGRESSING, State.DEGRADED)
        if not may_recover:
            self.settled.set()
        due = [ended + (min(self._pace.unhealthy, self._pace.period) if may_recover else self._pace.period)]
        if self._reconciler.next_due is not None:
            due.append(self._reconciler.next_due)
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(max(0.0, min(due) - self._clock())):
                await self._woken.wait()

    def _work(self) -> None:
        self._reconciler.begin()
        self._start_watches()
        self._reconciler.reconcile()

    def _start_watches(self) -> None:
        """Start any missing watches. This must precede the observation, so that no change is missed in between."""
        for name, watch in self._watches.items():
            if watch is None or watch.alive:
                continue
            if name not in _PROCESS_WATCHES:
                _log.warning("The %s watch has stopped and will be restarted; periodic checks continue.", name)
            watch.close()
            self._watches[name] = None
        early = self._clock() < self._next_watch
        for name in [name for name, watch in self._watches.items() if watch is None]:
            if early and name not in _PROCESS_WATCHES:
                continue
            try:
                self._watches[name] = self._starters[name](self.wake)
            except UserError as error:
                self._on_watch_error(name, error)
            else:
                if self._watch_errors.pop(name, None):
                    _log.info("Receiving %s events again.", name)

    def _on_watch_error(self, name: str, error: UserError) -> None:
        if name in _PROCESS_WATCHES:
            return  # the plan reports that the process is not running
        self._next_watch = self._clock() + self._pace.watch_retry
        if self._watch_errors.get(name) != str(error):
            self._watch_errors[name] = str(error)
            _log.warning("Cannot watch %s events; relying on periodic checks: %s", name, error)

    def _close(self) -> None:
        for watch in self._watches.values():
            if watch is not None:
                watch.close()
        self._machine.ovsdb.close()

    async def _watchdog(self) -> None:
        """Report a stuck loop once, since the loop cannot report that itself."""
        while True:
            await asyncio.sleep(self._pace.hang / 9)
            if self.age() > self._pace.hang and not self._hang_reported:
                self._hang_reported = True
                _log.error("%s", self.verdict().message)
                self._report()

    def _report(self) -> None:
        if self.snapshot:
            now = dt.datetime.now(dt.UTC)
            self._reporter.submit(node_report(self.snapshot, self.verdict(), now, self.telemetry().card))

    def _report_card(self) -> None:
        """Report a new reading. A running iteration does so when it ends, and a stuck one must not look recent."""
        if not self._worker.busy:
            self._report()

    async def _supervise(self, what: str, work: Callable[[], Awaitable[None]]) -> None:
        while True:
            try:
                await work()
            except Exception:  # noqa: BLE001 - a bug in a background task must not stop the agent
                _log.exception("An internal error stopped %s; restarting it.", what)
            await asyncio.sleep(self._pace.task_retry)
