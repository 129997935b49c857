"""Applies the configuration once, retrying transient failures until a timeout."""

import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Protocol

from dpu_agent.apply import Observer
from dpu_agent.loop import lock
from dpu_agent.loop.executor import Executor, Pipeline
from dpu_agent.machine import Machine, MachineError
from dpu_agent.model.decision import DpuPlan, DpuProblem, Failure
from dpu_agent.model.observation import Observation
from dpu_agent.model.reasons import Reason
from dpu_agent.model.steps import Step
from dpu_shared.node_report import State

_MAX_PLANS = 64
"""Maximum number of consecutive successful plans. More than this means that something is reverting them."""
_NOT_RESPONDING = (Reason.ESWITCH_UNSEEN, Reason.OVS_UNAVAILABLE, Reason.VSWITCHD_DOWN)
"""Problems that are worth waiting for, because the component may be starting or just slow. A device also does not
respond while it finishes a mode change that a killed process began."""
_POLL_INTERVAL = 0.25
_RETRY_INTERVAL = 1.0
"""Seconds between attempts. NVIDIA's mlnx_bf_configure retries a busy eswitch at the same rate."""


class WaitObserver(Observer, Protocol):
    """An observer that is also notified of waits between attempts."""

    def waiting(self, why: str, seconds: float) -> None:
        """Called before waiting, with the reason and the time left until the timeout."""
        ...


@dataclass(frozen=True, slots=True)
class Result:
    """The result of `apply_once`."""

    observation: Observation
    plan: DpuPlan
    done: tuple[Step, ...] = ()
    failures: tuple[Failure, ...] = ()


def _pause(seconds: float) -> bool:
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

    Raises:
        MachineError: another agent held the lock until the timeout, or the lock file cannot be opened.

    """
    end = clock() + retry_for
    done: list[Step] = []
    attempts, successes, last_reason = 0, 0, ""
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
    executor.observe()
    while True:
        plan = pipeline.plan(executor.seen)
        failure: Failure | None = None
        with suppress(MachineError):
            executor.keep(plan)
        if plan.steps:
            outcome = executor.execute(plan, timeout=max(0.0, end - clock()))
            done.extend(outcome.done)
            failure = outcome.failure
            if failure is None and successes < _MAX_PLANS:
                attempts, successes = 0, successes + 1
                continue
            plan = pipeline.plan(executor.observe())
        attempts += 1
        failures = (replace(failure, attempts=attempts),) if failure else ()
        result = Result(observation=executor.seen, plan=plan, done=tuple(done), failures=failures)
        why = _why_wait(plan, failure)
        left = end - clock()
        if not why or left <= 0:
            return result
        if why != last_reason:
            observer.waiting(why, left)
            last_reason = why
        pause = _RETRY_INTERVAL if failure else _POLL_INTERVAL
        if wait(min(pause, left)):
            return result
        executor.observe()


def _why_wait(plan: DpuPlan, failure: Failure | None) -> str:
    """Return the message of a transient failure or problem, or an empty string if waiting would not help."""
    if failure:
        return "" if failure.terminal else f"{failure.message} Retrying."
    return next((problem.message for problem in plan.problems if _is_transient(problem)), "")


def _is_transient(problem: DpuProblem) -> bool:
    return problem.state is State.PROGRESSING or problem.reason in _NOT_RESPONDING
