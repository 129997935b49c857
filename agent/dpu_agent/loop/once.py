"""Applies the configuration once, retrying transient failures until a timeout."""

import gc
import time
from collections import Counter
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
from dpu_agent.model.steps import Action, Step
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
    failed: dict[Action, Failure] = {}
    attempts: Counter[Action] = Counter()
    successes, last_reason = 0, ""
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
        with suppress(MachineError):
            executor.keep(plan)
        steps = tuple(step for step in plan.steps if step.action not in failed and not step.blocked_by(failed))
        if steps:
            outcome = executor.execute(plan, steps, timeout=max(0.0, end - clock()))
            done.extend(outcome.done)
            if outcome.failure:
                action = outcome.failure.step.action
                attempts[action] += 1
                failed[action] = replace(outcome.failure, attempts=attempts[action])
                executor.observe()
                continue
            successes += 1
            if successes <= _MAX_PLANS:
                continue
            plan = pipeline.plan(executor.observe())
        result = Result(observation=executor.seen, plan=plan, done=tuple(done), failures=tuple(failed.values()))
        transient = [failure for failure in result.failures if not failure.terminal]
        why = f"{transient[0].message} Retrying." if transient else _why_wait(plan)
        left = end - clock()
        if not why or left <= 0:
            return result
        if why != last_reason:
            observer.waiting(why, left)
            last_reason = why
        if wait(min(_RETRY_INTERVAL if transient else _POLL_INTERVAL, left)):
            return result
        failed = {action: failure for action, failure in failed.items() if failure.terminal}
        executor.observe()


def _why_wait(plan: DpuPlan) -> str:
    """Return the message of a transient problem, or an empty string if waiting would not help."""
    return next((problem.message for problem in plan.problems if _is_transient(problem)), "")


def _is_transient(problem: DpuProblem) -> bool:
    if problem.reason is Reason.HOST_PF_PENDING:
        return False  # only a step resolves it, and by now that step is held back or has failed
    return problem.state is State.PROGRESSING or problem.reason in _NOT_RESPONDING
