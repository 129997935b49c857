"""Decides when `status --wait` stops waiting for a tenant that is not done."""

from dataclasses import dataclass

from dpu_operator.commands.status.plan.verdict import Outcome

LIMITS = {Outcome.BLOCKED: 4.0, Outcome.INTERRUPTED: 120.0, Outcome.UNKNOWN: 900.0}
"""For how many seconds an outcome has to last to end the wait.

Even a blocker has to be confirmed: the status trails a fix that was made just before the command, and the two clusters
are not read at the same instant.
"""
RECOVERY = 60.0
"""Seconds after an interruption in which a blocker may be its consequence, like a Lease that was not renewed."""


@dataclass(frozen=True, slots=True)
class Streak:
    """Since when a tenant has had its present outcome. Times are seconds of any monotonic clock."""

    outcome: Outcome
    since: float
    interrupted_at: float | None = None

    def after(self, outcome: Outcome, now: float) -> "Streak":
        """Return the streak with one more observation."""
        since = self.since if outcome is self.outcome else now
        interrupted_at = now if Outcome.INTERRUPTED in (outcome, self.outcome) else self.interrupted_at
        return Streak(outcome, since, interrupted_at)

    def ends_wait(self, now: float) -> bool:
        is_recovering = self.interrupted_at is not None and now < self.interrupted_at + RECOVERY
        if self.outcome is Outcome.BLOCKED and is_recovering:
            return False
        return self.outcome in LIMITS and now >= self.since + LIMITS[self.outcome]
