"""Backoff for steps that fail or keep being reverted. The caller supplies time and randomness."""

from collections import deque
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace

from dpu_agent.model.decision import Blocks, DpuPlan, Failure
from dpu_agent.model.observation import Observation
from dpu_agent.model.steps import (
    Action,
    AddPort,
    MovePort,
    PurgeFlows,
    ReattachBond,
    RecreatePort,
    RemovePort,
    RestartVswitchd,
    SetSwitchdev,
    Step,
)


@dataclass(frozen=True, slots=True)
class Timing:
    """Delays between attempts at one step, in seconds."""

    first: float = 1.0
    soon: int = 10
    """How many attempts use the `first` delay before it starts doubling. At boot, devices are busy only briefly."""
    longest: float = 60.0
    terminal: float = 600.0
    """The delay after a terminal failure, if the machine has not changed since."""
    changed: float = 5.0
    """The maximum delay if the machine has changed since the last attempt."""

    def backoff(self, attempts: int, jitter: float) -> float:
        """Return the delay before the next attempt.

        Args:
            attempts: the number of consecutive failures, at least 1.
            jitter: a number in [0, 1). It scales the delay to 50-100%, so DPUs that failed together do not retry
                together.

        """
        whole = min(self.longest, self.first * 2.0 ** min(max(0, attempts - self.soon), 30))
        return whole * (1 + jitter) / 2 if attempts > self.soon else whole


_COSTLY = (3, 600.0)
"""(count, seconds): the rate limit for disrupting an eswitch or ovs-vswitchd when something keeps reverting it."""
_PORT = (120, 60.0)
"""Restoring a bridge port is cheap, so its limit is higher."""
_OTHER = (20, 60.0)
_QUICK_PURGES = 3
"""After this many failures, a step that purges the flows is rarely retried: it takes all traffic off the hardware."""


def _limit(action: Action) -> tuple[int, float]:
    if isinstance(action, SetSwitchdev | RestartVswitchd):
        return _COSTLY
    return _PORT if isinstance(action, AddPort | MovePort | RecreatePort | RemovePort) else _OTHER


@dataclass(frozen=True, slots=True)
class _Waiting:
    """A failed step and the time of its next attempt."""

    failure: Failure
    since: float
    pause: float
    """The backoff for this number of attempts. `due` is later than that if the failure is terminal."""
    due: float
    observation: Observation | None = None
    """The machine's state after the attempt."""
    firm: bool = False
    """If true, a change to the machine does not bring the next attempt forward."""


class Retries:
    """Tracks failed and repeated steps. All times are monotonic seconds supplied by the caller.

    Args:
        random: returns a number in [0, 1).

    """

    def __init__(self, random: Callable[[], float]) -> None:
        self.timing = Timing()
        self._random = random
        self._waiting: dict[Action, _Waiting] = {}
        self._done: dict[Action, deque[float]] = {}

    def failed(self, failure: Failure, now: float) -> Failure:
        """Record a failed attempt, and return the failure with its number of consecutive attempts."""
        before = self._waiting.get(failure.step.action)
        attempts = before.failure.attempts + 1 if before else 1
        failure = replace(failure, attempts=attempts)
        # A terminal failure skips the quick retries, even if the machine keeps changing.
        pause = self.timing.backoff(attempts + (self.timing.soon - 1 if failure.terminal else 0), self._random())
        firm = isinstance(failure.step.action, PurgeFlows | ReattachBond) and attempts >= _QUICK_PURGES
        due = now + (self.timing.terminal if failure.terminal or firm else pause)
        self._waiting[failure.step.action] = _Waiting(failure, since=now, pause=pause, due=due, firm=firm)
        return failure

    def done(self, step: Step, now: float) -> None:
        """Record a step that was completed and verified."""
        self._waiting.pop(step.action, None)
        self._done.setdefault(step.action, deque(maxlen=_limit(step.action)[0])).append(now)

    def due(self, steps: Sequence[Step], now: float, observation: Observation) -> tuple[Step, ...]:
        """Return the steps to run next: those that have not failed, or if there are none, those due for a retry.

        Retries come last so that a step that is slow to fail delays no repair. A step that depends on a failed one is
        left out until that has succeeded.
        """
        fresh: list[Step] = []
        again: list[Step] = []
        for step in steps:
            waiting = self._waiting.get(step.action)
            if waiting and waiting.observation is None:
                waiting = self._waiting[step.action] = replace(waiting, observation=observation)
            if step.blocked_by(self._waiting):
                continue
            if waiting:
                if now >= self._due(waiting, observation):
                    again.append(step)
            elif self._undone_too_often(step, now):
                self._hold(step, now)
            else:
                fresh.append(step)
        return tuple(fresh or again)

    def settle(self, plan: DpuPlan, now: float) -> None:
        """Forget the failures of steps that are no longer needed.

        If a problem blocks planning, a step's absence from the plan proves nothing, so its failure is kept.
        """
        blind = any(problem.blocks is not Blocks.NOTHING for problem in plan.problems)
        needed = {step.action for step in (*plan.steps, *plan.held)}
        for action, waiting in list(self._waiting.items()):
            forgotten = now > waiting.due + self.timing.terminal
            if action not in needed and (not blind or forgotten):
                del self._waiting[action]
        for action, times in list(self._done.items()):
            if now - times[-1] > _limit(action)[1]:
                del self._done[action]

    def failures(self, plan: DpuPlan) -> tuple[Failure, ...]:
        """Return the latest failure of each of the plan's steps, in plan order."""
        found = (self._waiting.get(step.action) for step in plan.steps)
        return tuple(waiting.failure for waiting in found if waiting)

    def recorded(self, step: Step) -> Failure | None:
        """Return the step's latest failure, if it has failed and is still needed."""
        waiting = self._waiting.get(step.action)
        return waiting.failure if waiting else None

    def is_retry_pointless(self, step: Step) -> bool:
        """Return whether retrying the step is pointless until the machine changes."""
        waiting = self._waiting.get(step.action)
        return waiting is not None and (waiting.firm or waiting.failure.terminal)

    def next_due(self, plan: DpuPlan) -> float | None:
        """Return the earliest retry time among the plan's steps, or None if none is backing off."""
        failed = [step for step in plan.steps if step.action in self._waiting and not step.blocked_by(self._waiting)]
        return min((self._waiting[step.action].due for step in failed), default=None)

    def _due(self, waiting: _Waiting, observation: Observation) -> float:
        if waiting.firm or waiting.observation == observation:
            return waiting.due
        # Retry sooner after the machine changes, but keep a delay so that flapping cannot cause a retry storm.
        pause = waiting.pause if waiting.failure.terminal else min(waiting.pause, self.timing.changed)
        return min(waiting.due, waiting.since + pause)

    def _undone_too_often(self, step: Step, now: float) -> bool:
        times = self._done.get(step.action)
        limit, window = _limit(step.action)
        return times is not None and len(times) == limit and now - times[0] < window

    def _hold(self, step: Step, now: float) -> None:
        limit, window = _limit(step.action)
        failure = Failure(
            step,
            f"The agent had to {step.action.what} {limit} times within {window / 60:.0f} min, "
            "because something keeps reverting it.",
            "Find out what else manages this part of the machine and stop it.",
        )
        free = self._done[step.action][0] + window
        self._waiting[step.action] = _Waiting(failure, since=now, pause=free - now, due=free, firm=True)
