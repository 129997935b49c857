"""The logic shared by `dpu-agent run` and `dpu-agent apply`: observe, take the lock, and execute a plan."""

from collections.abc import Callable
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Protocol

from dpu_agent import config
from dpu_agent.apply import Observer, execute
from dpu_agent.loop import lock
from dpu_agent.machine import Machine, WaitBudget
from dpu_agent.model.decision import Blocks, DpuPlan, DpuVerdict, Failure, Outcome
from dpu_agent.model.observation import Configuration, Observation
from dpu_agent.model.steps import SetSwitchdev, Step
from dpu_agent.plan.known_uplink import learn_uplink


class Pipeline(Protocol):
    """The functions `observe.observe`, `compose.plan` and `verdict.verdict`."""

    def observe(self, machine: Machine, configuration: Configuration) -> Observation: ...
    def plan(self, observation: Observation) -> DpuPlan: ...
    def verdict(self, plan: DpuPlan, failures: tuple[Failure, ...]) -> DpuVerdict: ...


@dataclass
class Executor:
    """Observes one machine and executes plans on it."""

    who: str
    """The running command, such as `dpu-agent run`. Another agent shows it while waiting for the lock."""
    root: Path
    """Where the machine's file system is mounted."""
    machine: Machine
    pipeline: Pipeline
    observer: Observer
    clock: Callable[[], float]
    """Returns monotonic seconds."""
    wait: Callable[[float], bool]
    """Sleeps for the given seconds, and returns True if the agent is stopping and must start no further step."""
    lock_path: Path
    """The lock file that all agents on the machine share."""
    drained: Callable[[], bool] = lambda: False
    """Returns whether the operator has drained the DPU's host. Called for every observation."""
    seen: Observation = field(default_factory=Observation, init=False)
    """The latest observation. The one that verified a plan's last step can be reused for the next plan."""
    budget: WaitBudget | None = field(default=None, init=False)

    def limit_waits(self, budget: WaitBudget | None) -> None:
        """Bound the time that unused functions may take, in queries, mode changes and their verification."""
        self.budget = budget
        self.machine.devlink.limit_waits(budget)

    def is_limited(self, step: Step) -> bool:
        """Return whether the step changes a function that the budget covers."""
        action = step.action
        return self.budget is not None and isinstance(action, SetSwitchdev) and self.budget.covers(action.function)

    def prioritize(self, steps: tuple[Step, ...]) -> tuple[Step, ...]:
        """Return the steps to run now. Those for unused functions come last, and only while their budget lasts."""
        if self.budget is None:
            return steps
        limited = tuple(step for step in steps if self.is_limited(step))
        actions = {step.action for step in limited}
        urgent = tuple(step for step in steps if step not in limited and not step.blocked_by(actions))
        return urgent or (() if self.budget.exhausted else limited)

    def wait_within_budget(self, seconds: float) -> bool:
        """Like `wait`, but charge the budget, and also return True once it is spent."""
        if self.budget is None:
            return self.wait(seconds)
        seconds = min(seconds, self.budget.seconds)
        self.budget.spend(seconds)
        return self.wait(seconds) or self.budget.exhausted

    def observe(self) -> Observation:
        """Observe the machine and remember the result."""
        found = self.pipeline.observe(self.machine, config.read(self.root))
        self.seen = replace(found, host_drained=self.drained())
        return self.seen

    def keep(self, plan: DpuPlan) -> None:
        """Store the observed configuration as the last good one, and the uplink, unless a problem blocks all changes.

        Raises:
            MachineError: they cannot be written. Callers should continue to configure the machine.

        """
        found = self.seen.configuration
        if any(problem.blocks is Blocks.ALL for problem in plan.problems):
            return
        if found.current is not None and found.current != found.last_good:
            config.keep(self.root, found.current)
        uplink = learn_uplink(self.seen)
        if uplink is not None and uplink != found.known_uplink:
            config.keep_uplink(self.root, uplink)

    def execute(self, plan: DpuPlan, steps: tuple[Step, ...], *, timeout: float) -> Outcome:
        """Run and verify some of the plan's steps while holding the lock; see `apply.execute`.

        Raises:
            lock.LockHeldError: another agent still holds the lock after `timeout` seconds.
            MachineError: the lock file cannot be opened.

        """
        clock = self.clock
        wait = self.wait
        with lock.held(who=self.who, timeout=timeout, clock=clock, wait=wait, path=self.lock_path):
            return execute(
                replace(plan, steps=steps),
                self.machine,
                self.observe,
                replan=self.pipeline.plan,
                clock=clock,
                wait=self.wait_within_budget if all(map(self.is_limited, steps)) else wait,
                observer=self.observer,
                postponed={step.action for step in plan.steps} - {step.action for step in steps},
            )
