"""The checks of the hosts in `spec.hosts` that have not started, and when the operator repeats them.

Checks cost requests for each host, and a forecast for all. So a host is checked when it is selected, and again just
before it starts. In between, only hosts that do not pass or are paused are checked, at growing intervals.
"""

import datetime as dt
from collections.abc import Collection, Sequence
from dataclasses import dataclass

from dpu_operator.hosts import permissions
from dpu_operator.hosts.observer import Observer
from dpu_operator.hosts.plan import drift
from dpu_operator.hosts.plan.managed_objects import ManagedObjects
from dpu_operator.hosts.plan.observation import Observation
from dpu_operator.hosts.plan.schedule import Direction, Move
from dpu_operator.hosts.plan.spec_diff import SpecDiff
from dpu_operator.hosts.plan.status_report import PassResult
from dpu_operator.hosts.transition import check_all
from dpu_operator.kube.client import Cluster
from dpu_operator.kube.user_errors import ClusterUnreachableError, user_errors
from dpu_operator.model.checks import CheckLine, CheckResult
from dpu_operator.model.fields import is_ready
from dpu_operator.model.prose import listed
from dpu_shared.errors import UserError

# Seconds until checks that have not passed are repeated.
FIRST_RECHECK = 1.0
LONGEST_RECHECK = 120.0

UNCHECKED = "checks"
"""The name of the one line that a host gets if its checks could not run."""


@dataclass(slots=True)
class _RecheckTimer:
    """A new timer has expired. Each restart doubles its interval."""

    started_at: dt.datetime | None = None
    interval: float = 0.0

    def remaining(self, now: dt.datetime) -> float:
        if self.started_at is None:
            return 0.0
        return self.interval - (now - self.started_at).total_seconds()

    def restart(self, now: dt.datetime) -> None:
        self.started_at = now
        self.interval = min(2 * self.interval, LONGEST_RECHECK) if self.interval else FIRST_RECHECK


class HostChecks:
    """Keeps the results of the checks from one pass to the next."""

    def __init__(self, clusters: Observer) -> None:
        self._clusters = clusters
        self._inputs: object = None
        self._timer = _RecheckTimer()
        self.results: dict[str, list[CheckLine]] = {}
        """The checks that have not passed, for each host that was checked."""
        self.due_in: float | None = None
        """The seconds until `refresh` may have work again even without a change, or None."""

    async def refresh(self, seen: Observation, diff: SpecDiff, needed: ManagedObjects) -> None:
        """Run the checks that are due, for all such hosts together."""
        is_paused = diff.settings.paused
        moves = checked_moves(diff, seen, held=is_paused)
        drift_messages = {line.message for lines in needed.drift.values() for line in lines}
        down = {move.host for move in moves if not is_ready(seen.nodes.get(move.host, {}))}
        inputs = (diff.settings, needed.writes, drift_messages, down)
        if inputs != self._inputs:
            self._inputs = inputs
            self._timer = _RecheckTimer()  # the change may be the repair, so do not make the administrator wait

        self.results = {move.host: self.results[move.host] for move in moves if move.host in self.results}
        known = PassResult(checks=self.results)
        repeated = {move.host for move in moves if is_paused or known.apply(move).held}

        has_expired = self._timer.remaining(seen.now) <= 0
        current = self.results.keys() - repeated if has_expired else self.results.keys()
        due = [move for move in moves if move.host not in current]
        if due:
            self.results |= await run_checks(self._clusters, self._clusters.tenant, diff, due)
            if has_expired:
                self._timer.restart(seen.now)

        # The next pass finds out whether the hosts that were due have to be checked again.
        self.due_in = max(self._timer.remaining(seen.now), FIRST_RECHECK) if repeated or due else None

    def record(self, host: str, lines: Sequence[CheckLine]) -> None:
        """Replace a host's results with those from just before its start."""
        self.results[host] = _not_passed(lines)


def checked_moves(diff: SpecDiff, seen: Observation, *, held: bool) -> list[Move]:
    """Return the hosts to check: those that only wait for a slot, and with `held` all others that can be checked."""

    def can_be_checked(move: Move) -> bool:
        return move.host in (seen.dpus if move.direction is Direction.HAND_OVER else seen.nodes)

    return [move for move in diff.moves if move.waits or (held and move.held and can_be_checked(move))]


async def run_checks(
    clusters: Observer, account: Cluster, diff: SpecDiff, moves: Collection[Move]
) -> dict[str, list[CheckLine]]:
    """Return the checks that these hosts do not pass. `account` is the operator's client for the tenant."""
    seen = await clusters.observe([move.host for move in moves])
    results: dict[str, list[CheckLine]] = {}
    for direction in Direction:
        names = [move.host for move in moves if move.direction is direction and move.host in seen.pods]
        if not names:
            continue
        try:
            results |= await _check_direction(clusters, account, diff, seen.for_direction(direction), names)
        except UserError as error:  # it must not hold back the other direction
            result = CheckResult.PENDING if isinstance(error, ClusterUnreachableError) else CheckResult.FAILED
            unchecked = CheckLine(UNCHECKED, result, f"The checks can't run. {error.message}")
            results |= {name: [unchecked] for name in names}
    return results


async def _check_direction(
    clusters: Observer, account: Cluster, diff: SpecDiff, seen: Observation, names: Sequence[str]
) -> dict[str, list[CheckLine]]:
    direction = Direction.HAND_OVER if seen.infra else Direction.TAKE_BACK
    verifies = direction is Direction.HAND_OVER and bool(diff.settings.verify)
    with user_errors(account.access, "review the operator's access", which="tenant"):
        missing = await permissions.missing(account, verify=verifies)
    denied = []
    if missing:
        message = f"The operator's account in the tenant may not {listed(missing)}."
        denied = [CheckLine("consent", CheckResult.FAILED, f"{message} {drift.apply_manifests(seen.side)}")]
    moving = [move.host for move in diff.moves if move.direction is direction and move.waits]
    checked = await check_all(clusters, seen, names, diff.settings, moving)
    return {each.name: denied + _not_passed(each.checks) for each in checked}


def _not_passed(lines: Sequence[CheckLine]) -> list[CheckLine]:
    return [line for line in lines if line.result is not CheckResult.OK]
