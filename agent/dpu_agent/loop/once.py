"""Applies the configuration once, retrying transient failures until a timeout.

Each pass plans from the latest observation, and then acts on the first row that applies:

| State                                                     | Action                                               |
| --------------------------------------------------------- | ---------------------------------------------------- |
| steps remain that have not failed, nor need one that has  | execute them, and plan again at once                 |
| a transient failure or problem remains, and there is time | wait, and make the transient failures eligible again |
| the same, but at boot and only for an unused function     | the same, within `UNUSED_SECONDS`                    |
| anything else                                             | return the result                                    |
"""

import gc
import time
from collections import Counter
from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import NamedTuple, Protocol

from dpu_agent import config
from dpu_agent.apply import Observer
from dpu_agent.loop import lock
from dpu_agent.loop.executor import Executor, Pipeline
from dpu_agent.machine import Machine, MachineError, WaitBudget
from dpu_agent.model.decision import DpuPlan, DpuProblem, Failure, Outcome
from dpu_agent.model.observation import EswitchMode, Observation
from dpu_agent.model.reasons import Reason
from dpu_agent.model.steps import Action, Step
from dpu_agent.plan.known_uplink import known_uplink, unused_functions
from dpu_shared.node_report import State

_MAX_PLANS = 64
"""Maximum number of successful plans. More than this means that something is reverting them."""
_NOT_RESPONDING = (
    Reason.ESWITCH_UNSEEN,
    Reason.OVS_UNAVAILABLE,
    Reason.VSWITCHD_DOWN,
    Reason.VSWITCHD_UNRESPONSIVE,
    Reason.UPLINK_DOWN,
)
"""Problems that are worth waiting for, because the component may be starting or just slow. A device also does not
respond while it finishes a mode change that a killed process began, and a link takes seconds to come back after one."""
_POLL_INTERVAL = 0.25
_RETRY_INTERVAL = 1.0
"""Seconds between attempts. NVIDIA's mlnx_bf_configure retries a busy eswitch at the same rate."""
UNUSED_SECONDS = 3.0
"""At boot, the total time for the functions that do not carry the uplink. The service continues with them."""


class WaitObserver(Observer, Protocol):
    """An observer that is also notified of waits between attempts."""

    def waiting(self, why: str, seconds: float) -> None:
        """Called before waiting, with the reason and the time left until the timeout."""
        ...


class Result(NamedTuple):
    """The result of `apply_once`."""

    observation: Observation
    plan: DpuPlan
    done: tuple[Step, ...] = ()
    failures: tuple[Failure, ...] = ()
    uplink: tuple[str, ...] = ()
    """See `EarlyStage.uplink`."""
    postponed: bool = False
    """Whether all that remains is an unused function that ran out of time. Its mode change may still succeed."""


def _pause(seconds: float) -> bool:
    gc.enable()  # see `cli.command`; each pyroute2 socket leaves reference cycles, which add up during a long wait
    time.sleep(seconds)
    return False


def apply_once(
    *,
    root: Path,
    machine: Machine,
    pipeline: Pipeline,
    retry_for: float,
    observer: WaitObserver,
    clock: Callable[[], float],
    wait: Callable[[float], bool] = _pause,
    lock_path: Path = lock.PATH,
    at_boot: bool = False,
) -> Result:
    """Observe, plan and execute until nothing is left to do or the remaining steps keep failing.

    Args:
        root: where the machine's file system is mounted.
        machine: the machine to configure.
        pipeline: how to observe and plan.
        retry_for: seconds to keep retrying transient failures and problems.
        observer: is notified of progress.
        clock: returns monotonic seconds.
        wait: sleeps for the given seconds, and returns True to stop.
        lock_path: the lock file that all agents on the machine share.
        at_boot: whether the network waits for this, in which case unused functions get only `UNUSED_SECONDS`.

    Raises:
        MachineError: another agent held the lock until the timeout, or the lock file cannot be opened.

    """
    end = clock() + retry_for
    progress = _Progress()
    last_reason = ""
    executor = Executor(
        who="dpu-agent apply",
        root=root,
        machine=machine,
        pipeline=pipeline,
        clock=clock,
        wait=wait,
        observer=observer,
        lock_path=lock_path,
    )
    boot = _Boot(executor, enabled=at_boot)
    executor.observe()
    while True:
        boot.update()
        plan = pipeline.plan(executor.seen)
        with suppress(MachineError):
            executor.keep(plan)
        steps = executor.prioritize(progress.eligible_steps(plan))
        if steps:
            outcome = executor.execute(plan, steps, timeout=max(0.0, end - clock()))
            progress.record(outcome)
            if outcome.failure:
                executor.observe()  # the failed step may have had a partial effect
                continue
            if not progress.is_being_reverted:
                continue
            plan = pipeline.plan(executor.observe())

        needed = boot.without_unused(plan, progress.failures)
        result = Result(
            executor.seen, plan, tuple(progress.done), progress.failures, boot.uplink, boot.is_postponed(*needed)
        )
        delay = _next_delay(executor, result, needed, left=end - clock(), sleep=wait)
        if not delay.why or delay.left <= 0:
            return result
        if delay.why != last_reason:
            observer.waiting(delay.why, delay.left)
            last_reason = delay.why
        is_stopping = delay.sleep(min(delay.interval, delay.left))
        if is_stopping:
            return result
        progress.forget_transient_failures()
        executor.observe()


class _Progress:
    """The steps that have succeeded or failed so far."""

    def __init__(self) -> None:
        self.done: list[Step] = []
        self._failed: dict[Action, Failure] = {}
        self._attempts: Counter[Action] = Counter()
        self._successful_plans = 0

    @property
    def failures(self) -> tuple[Failure, ...]:
        return tuple(self._failed.values())

    @property
    def is_being_reverted(self) -> bool:
        return self._successful_plans > _MAX_PLANS

    def eligible_steps(self, plan: DpuPlan) -> tuple[Step, ...]:
        untried = (step for step in plan.steps if step.action not in self._failed)
        return tuple(step for step in untried if not step.blocked_by(self._failed))

    def record(self, outcome: Outcome) -> None:
        self.done.extend(outcome.done)
        if outcome.failure:
            action = outcome.failure.step.action
            self._attempts[action] += 1
            self._failed[action] = replace(outcome.failure, attempts=self._attempts[action])
        else:
            self._successful_plans += 1

    def forget_transient_failures(self) -> None:
        self._failed = {action: failure for action, failure in self._failed.items() if failure.terminal}


class _Delay(NamedTuple):
    """The wait before the next attempt. `why` is empty if nothing is worth waiting for."""

    why: str
    interval: float
    left: float
    """Seconds until the timeout."""
    sleep: Callable[[float], bool]


def _next_delay(
    executor: Executor,
    result: Result,
    needed: tuple[DpuPlan, tuple[Failure, ...]],
    *,
    left: float,
    sleep: Callable[[float], bool],
) -> _Delay:
    """Choose what to wait for. What the host's network needs comes first, because only that gets the full timeout."""
    why, interval = _why_wait(*needed)
    if why or not executor.budget:
        return _Delay(why, interval, left, sleep)
    why, interval = _why_wait(result.plan, result.failures)
    # Leave time for the attempt itself, so that the result has the function's error and not a timeout.
    left_in_budget = executor.budget.seconds - interval
    return _Delay(why, interval, min(left, left_in_budget), executor.wait_within_budget)


class _Boot:
    """Separates what the host's network needs at boot from what concerns only unused functions."""

    def __init__(self, executor: Executor, *, enabled: bool) -> None:
        self._executor = executor
        self._enabled = enabled
        self._switched: set[str] = set()
        """Functions of the uplink that were seen in switchdev mode. Before Linux 6.0, devlink has one lock for all
        devices, so they stop responding when an unused function hangs."""
        # The first observation can block too, so the record is trusted until that has checked it.
        known = config.read_uplink(executor.root) if enabled else None
        self.uplink = known.functions if known else ()
        self._budget = WaitBudget(UNUSED_SECONDS, lambda function: function not in self.uplink)
        executor.limit_waits(self._budget if self.uplink else None)

    def update(self) -> None:
        """Check the record against the latest observation."""
        seen = self._executor.seen
        known = known_uplink(seen) if self._enabled and unused_functions(seen) else None
        self.uplink = known.functions if known else ()
        self._switched.update(one.address for one in seen.functions if one.mode is EswitchMode.SWITCHDEV)
        self._executor.limit_waits(self._budget if self.uplink else None)

    def without_unused(self, plan: DpuPlan, failures: tuple[Failure, ...]) -> tuple[DpuPlan, tuple[Failure, ...]]:
        """Return the part of a plan and its failures that the host's network has to wait for."""
        if not self.uplink:
            return plan, failures
        needed = {"", *self.uplink} - self._switched
        rest = replace(
            plan,
            problems=tuple(each for each in plan.problems if each.function in needed),
            steps=tuple(step for step in plan.steps if not self._executor.is_limited(step)),
        )
        return rest, tuple(each for each in failures if not self._executor.is_limited(each.step))

    def is_postponed(self, needed: DpuPlan, failures: tuple[Failure, ...]) -> bool:
        """See `Result.postponed`. The arguments are the result of `without_unused`."""
        return bool(self.uplink) and self._budget.exhausted and not (needed.problems or needed.steps or failures)


def _why_wait(plan: DpuPlan, failures: tuple[Failure, ...]) -> tuple[str, float]:
    """Return what is worth waiting for, or an empty string if nothing is, and the seconds until the next attempt."""
    for failure in failures:
        if not failure.terminal:
            return f"{failure.message} Retrying.", _RETRY_INTERVAL
    return next((problem.message for problem in plan.problems if _is_transient(problem)), ""), _POLL_INTERVAL


def _is_transient(problem: DpuProblem) -> bool:
    if problem.reason is Reason.HOST_PF_PENDING:
        return False  # only a step resolves it, and by now that step is held back or has failed
    return problem.state is State.PROGRESSING or problem.reason in _NOT_RESPONDING
