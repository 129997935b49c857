"""Bring the machine to its configuration once, with patience for what mends itself, and then end."""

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

_MOST_PLANS = 64
"""Plans in a row that succeed, each followed by another; then something undoes them."""
_SILENT = (Reason.ESWITCH_UNSEEN, Reason.OVS_UNAVAILABLE, Reason.VSWITCHD_DOWN)
"""Who does not answer may be starting: a device whose driver does, or whose mode another process (killed by now) is changing, and
Open vSwitch, also where it is only slow."""
_LOOK_AGAIN = 0.25
_TRY_AGAIN = 1.0
"""Seconds; a busy eswitch is asked as often as NVIDIA's own tool does (mlnx_bf_configure)."""


class WaitObserver(Observer, Protocol):
    """An observer that is also told of waits between attempts."""

    def waits(self, why: str, seconds: float) -> None:
        """It waits before the next attempt, and goes on for so many seconds at most."""
        ...


@dataclass(frozen=True, slots=True)
class Result:
    """What came of `apply_once`."""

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
    """Look, plan and execute until nothing is left to do, or what is left does not work.

    Args:
        root: where the machine's file system is.
        machine: its parts.
        pipeline: how to observe and plan.
        retry_for: seconds that failures which may pass, and problems which waiting mends, are given.
        observer: is told how it goes.
        clock: monotonic seconds.
        wait: pauses for so many seconds; True ends it.
        lock_path: of the lock that the agents of one machine share.

    Raises:
        MachineError: another agent holds the lock all that time, or there can be no lock.

    """
    end = clock() + retry_for
    done: list[Step] = []
    attempts, successes, said = 0, 0, ""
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
    executor.look()
    while True:
        plan = pipeline.plan(executor.seen)
        failure: Failure | None = None
        with suppress(MachineError):
            executor.keep(plan)
        if plan.steps:
            outcome = executor.execute(plan, patience=max(0.0, end - clock()))
            done.extend(outcome.done)
            failure = outcome.failure
            if failure is None and successes < _MOST_PLANS:
                attempts, successes = 0, successes + 1
                continue
            plan = pipeline.plan(executor.look())
        attempts += 1
        failures = (replace(failure, attempts=attempts),) if failure else ()
        result = Result(observation=executor.seen, plan=plan, done=tuple(done), failures=failures)
        why = _why_wait(plan, failure)
        left = end - clock()
        if not why or left <= 0:
            return result
        if why != said:
            observer.waits(why, left)
            said = why
        pause = _TRY_AGAIN if failure else _LOOK_AGAIN
        if wait(min(pause, left)):
            return result
        executor.look()


def _why_wait(plan: DpuPlan, failure: Failure | None) -> str:
    """What waiting may mend, in a sentence; empty: nothing."""
    if failure:
        return "" if failure.terminal else f"{failure.message} It is tried again."
    return next((problem.message for problem in plan.problems if _passes(problem)), "")


def _passes(problem: DpuProblem) -> bool:
    return problem.state is State.PROGRESSING or problem.reason in _SILENT
