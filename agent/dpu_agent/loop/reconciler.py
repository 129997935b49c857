"""One iteration of the reconcile loop: observe, plan, run the steps that are due, and publish the status.

The calls block, and are all made from one thread.
"""

import logging
import threading
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path

from dpu_agent import config
from dpu_agent.dpu import reboots
from dpu_agent.loop import lock
from dpu_agent.loop.executor import Executor, Pipeline
from dpu_agent.loop.retries import Retries
from dpu_agent.machine import Machine, MachineError, WaitBudget
from dpu_agent.model.decision import DpuPlan, DpuVerdict, Failure
from dpu_agent.model.reasons import Reason
from dpu_agent.model.snapshot import Counters, Snapshot
from dpu_agent.model.steps import Action, Step
from dpu_agent.output import logs
from dpu_shared.steps import Disruption

_log = logging.getLogger(__name__)
_MAX_PLANS = 16
"""Maximum number of plans in one iteration. Remaining work continues in the next one."""
_LOCK_TIMEOUT = 2.0
_LOCK_RETRY = 1.0
_EARLY_TIMEOUT = 300.0
"""Seconds to wait for the early stage. This exceeds the timeout of `dpu-agent-boot.service`."""
_EARLY_RETRY = 0.5
_UNUSED_SECONDS = 0.75
"""How long an unused function that failed at boot may block an iteration, until the host is connected. At worst that
happens twice, before and after the bridge appears; with `once.UNUSED_SECONDS` it stays below 5 s."""


class DpuReconciler:
    """Reconciles the machine with its configuration. It is also the `apply.Observer` of its own executor.

    Args:
        root: where the machine's file system is mounted.
        machine: the machine to configure.
        pipeline: how to observe, plan and compute the verdict.
        retries: the backoff state of failed steps.
        clock: returns monotonic seconds.
        wait: sleeps for the given seconds, and returns True if the agent is stopping. Defaults to `stopping.wait`.
        lock_path: the lock file that all agents on the machine share.
        drained: returns whether the operator has drained the DPU's host. Called for every observation.

    """

    def __init__(
        self,
        *,
        root: Path,
        machine: Machine,
        pipeline: Pipeline,
        retries: Retries,
        clock: Callable[[], float],
        wait: Callable[[float], bool] | None = None,
        lock_path: Path = lock.PATH,
        drained: Callable[[], bool] = lambda: False,
    ) -> None:
        self.counters = Counters()
        self.heartbeat = clock()
        """When an iteration or a step last finished."""
        self.snapshot: Snapshot | None = None
        """The latest state, readable from any thread. None before the first observation."""
        self.next_due: float | None = None
        """When a failed step may be retried."""
        self.stopping = threading.Event()
        """Once set, no further step is started."""
        self._retries = retries
        self._clock = clock
        self._wait = wait or self.stopping.wait
        self._executor = Executor(
            who="dpu-agent run",
            root=root,
            machine=machine,
            pipeline=pipeline,
            clock=clock,
            wait=self._wait,
            observer=self,
            lock_path=lock_path,
            drained=drained,
        )
        self._last_logged = ""
        self._save_error = ""
        self._lock_held_since: float | None = None
        self._begun = False
        self._was_connected = False
        self._noted: bool | None = None
        self._just_failed: set[Action] = set()
        """The steps that failed in this iteration. Slow failures would otherwise take turns and never let it end."""

    def begin(self) -> None:
        """Wait for this boot's early stage to finish, because it changes the state that the first iteration sees.

        The service starts in parallel with the early stage, so that its own startup is complete by then.
        """
        end = self._clock() + _EARLY_TIMEOUT
        while not self._begun:
            early = self._executor.machine.sysfs.early()
            over = (early is not None and early.ended) or not self._executor.machine.services.early_stage_pending()
            self._begun = over or self._wait(_EARLY_RETRY) or self._clock() >= end
            self._beat()

    def reconcile(self) -> None:
        """Bring the machine as close to its configuration as currently possible, and update `snapshot`."""
        started = self._clock()
        self._just_failed.clear()
        self._executor.limit_waits(None if self._was_connected else self._boot_budget())
        self._executor.observe()
        for _ in range(_MAX_PLANS):
            plan = self._executor.pipeline.plan(self._executor.seen)
            self._keep(plan)
            now = self._clock()
            self._retries.settle(plan, now)
            due = self._retries.due(plan.steps, now, self._executor.seen)
            due = self._executor.prioritize(tuple(step for step in due if step.action not in self._just_failed))
            snapshot = self._snapshot(plan)
            if not due or self.stopping.is_set():
                break
            # A step can take seconds, so publish the work in progress first.
            self.snapshot = snapshot
            if not self._execute(plan, due):
                self.next_due = self._beat() + _LOCK_RETRY
                return
        else:
            _log.warning("The machine keeps changing while it is being configured; continuing in the next iteration.")
        self._was_connected |= plan.host_connected
        self.next_due = self._retries.next_due(plan)
        self._log_verdict(snapshot.verdict)
        self._record_reboot_request(snapshot)
        self._beat()
        self.counters.turns += 1
        self.counters.seconds += self.heartbeat - started
        self.snapshot = snapshot

    def started(self, step: Step) -> None:
        """Log the start of a step."""
        _log.info("Starting to %s: %s", step.action.what, step.why, extra=logs.about(step.name))

    def done(self, step: Step) -> None:
        """Record a completed and verified step."""
        self._retries.done(step, self._beat())
        self.counters.done[step.name] += 1
        _log.info("Done: %s.", step.action.what, extra=logs.about(step.name))

    def failed(self, failure: Failure) -> None:
        """Record a failed step, and log it with decreasing frequency."""
        self._just_failed.add(failure.step.action)
        earlier = self._retries.recorded(failure.step)
        noted = self._retries.failed(failure, self._beat())
        self.counters.failed[noted.step.name] += 1
        # Log attempts 1, 2, 4, 8, …, and whenever the error changes.
        if earlier is None or earlier.message != noted.message or noted.attempts & (noted.attempts - 1) == 0:
            level = logging.ERROR if noted.terminal else logging.WARNING
            text = "%s %s (attempt %d)"
            _log.log(level, text, noted.message, noted.hint, noted.attempts, extra=logs.about(noted.step.name))

    def _boot_budget(self) -> WaitBudget | None:
        """Return a budget for the unused functions that the early stage has found faulty, if there are any."""
        early = self._executor.machine.sysfs.early()
        if early is None or not early.uplink:
            return None
        known = config.read_uplink(self._executor.root)  # the uplink may have moved since the early stage
        faulty = {each.function for each in early.failures} - {*early.uplink, *(known.functions if known else ())}
        return WaitBudget(_UNUSED_SECONDS, faulty.__contains__) if faulty else None

    def _execute(self, plan: DpuPlan, steps: tuple[Step, ...]) -> bool:
        """Execute these steps of the plan. Return False if another process holds the lock."""
        try:
            self._executor.execute(plan, steps, timeout=_LOCK_TIMEOUT)
        except lock.LockHeldError as error:
            if self._lock_held_since is None:
                self._lock_held_since = self._clock()
                _log.warning("%s", error)
            return False
        except MachineError as error:
            # The agent changes nothing without the lock. Report the error as a failure of the first step.
            self.failed(Failure(steps[0], error.message, error.hint))
        self._lock_held_since = None
        return True

    def _keep(self, plan: DpuPlan) -> None:
        try:
            self._executor.keep(plan)
        except MachineError as error:
            if str(error) != self._save_error:
                self._save_error = str(error)
                _log.warning("%s", error)
        else:
            self._save_error = ""

    def _record_reboot_request(self, snapshot: Snapshot) -> None:
        """Record that a reboot was requested, and clear the record once the DPU is as configured."""
        requested = snapshot.verdict.reason is Reason.REBOOT_REQUIRED
        boot_id = snapshot.observation.boot_id
        if boot_id and (requested or snapshot.verdict.as_configured) and self._noted != requested:
            reboots.record(self._executor.root, boot_id, requested=requested)
            self._noted = requested

    def _snapshot(self, plan: DpuPlan) -> Snapshot:
        failures = self._retries.failures(plan)
        if self.snapshot and any(problem.reason is Reason.ESWITCH_UNSEEN for problem in plan.problems):
            # Only devlink has the MAC addresses. The operator finds the host by them, so a hang must not drop them.
            plan = replace(plan, host_pf_macs=tuple(sorted({*plan.host_pf_macs, *self.snapshot.plan.host_pf_macs})))
        return Snapshot(
            observation=self._executor.seen,
            plan=plan,
            verdict=self._executor.pipeline.verdict(plan, failures),
            failures=failures,
            heartbeat=self._clock(),
            waits_for=self._waits_for(plan),
        )

    def _waits_for(self, plan: DpuPlan) -> Disruption:
        """Return the disruption to drain the host for. Ignore steps that a terminal failure rules out."""
        hopeless = {step.action for step in plan.if_drained if self._retries.is_retry_pointless(step)}
        reached = [step for step in plan.if_drained if step.action not in hopeless and not step.blocked_by(hopeless)]
        limit = plan.config.max_disruption if plan.config else Disruption.REBOOT
        above = [step.disruption for step in reached if step.disruption.exceeds(limit)]
        return max(above, key=list(Disruption).index, default=Disruption.NONE)

    def _log_verdict(self, verdict: DpuVerdict) -> None:
        message = f"{verdict.state}: {verdict.message}"
        if message != self._last_logged:
            self._last_logged = message
            _log.info("%s", message)

    def _beat(self) -> float:
        self.heartbeat = self._clock()
        return self.heartbeat
