"""One pass of the operator over the hosts of `spec.hosts`.

A pass observes both clusters, advances the hosts under way, admits and prepares the others, repeats the checks that
are due, and starts at most one host. It decides from that observation alone: what it keeps until the next pass only
saves requests, or becomes a message. With nothing to do, a pass reads only watches.
"""

import asyncio
import datetime as dt
import logging
from collections.abc import Collection, Sequence
from dataclasses import replace
from functools import partial

from dpu_operator.apply.drain_worker import cordoned_nodes
from dpu_operator.hosts import command_loop, permissions, preparation
from dpu_operator.hosts.observer import Observer
from dpu_operator.hosts.plan import drift, managed_objects, schedule
from dpu_operator.hosts.plan.changes import NeededChange
from dpu_operator.hosts.plan.observation import Observation
from dpu_operator.hosts.plan.schedule import Direction, Move
from dpu_operator.hosts.plan.spec_diff import SpecDiff, diff_spec
from dpu_operator.hosts.plan.status_report import PassResult
from dpu_operator.hosts.plan.steps import Wait
from dpu_operator.hosts.transition import Transition, check_all
from dpu_operator.kube.client import ApiError, Cluster
from dpu_operator.kube.concurrency import map_concurrently
from dpu_operator.kube.user_errors import ClusterUnreachableError, user_errors
from dpu_operator.model.budget import Budget
from dpu_operator.model.checks import CheckLine, CheckResult
from dpu_operator.model.fields import annotations_of, is_ready, name_of
from dpu_operator.model.prose import listed
from dpu_operator.plan.health.service import recounted
from dpu_operator.plan.nodes.host_label import ATTEMPT, FAILED_CHECKS, FAILURE, MOVED_BY, SINCE, is_in_transition
from dpu_shared.errors import UserError

logger = logging.getLogger(__name__)

# Seconds until checks that have not passed are repeated. They cost requests for each host, and a forecast.
FIRST_RECHECK = 1.0
LONGEST_RECHECK = 120.0

UNCHECKED = "checks"
"""The name of the one line that a host gets if its checks could not run."""
PROOF = dt.timedelta(hours=1)
"""How long a finished host shows that several may follow at once."""
SLOW_INTERVAL = 15.0
"""The most seconds between two passes if hosts only wait for their pool, or have failed and keep trying."""
_NEVER = dt.datetime.min.replace(tzinfo=dt.UTC)
_CLOCK_STEP = 60.0
"""The most seconds of a wait for a slot that count towards a host's timeout."""


class PassRunner:
    """Maintains the hosts of the OVNKubeConfig `owner`. `slots` is the lock under which drains cordon hosts."""

    def __init__(self, clusters: Observer, owner: str, slots: asyncio.Lock) -> None:
        self._clusters = clusters
        self._owner = owner
        self._slots = slots
        self._detailed: list[Move] = []
        """The hosts that the next pass reads in detail, and can therefore change."""
        self._transitions: dict[tuple[str, Direction], Transition] = {}
        self._checked: dict[str, list[CheckLine]] = {}
        self._check_inputs: object = None
        self._recheck_after = FIRST_RECHECK
        self._checked_at = _NEVER
        self.next_pass_in: float | None = None
        """The seconds until another pass is due even without a change, if it is."""

    @property
    def is_busy(self) -> bool:
        """Whether hosts are making progress, which takes one observation after the other."""
        return any(move.under_way and not move.failure for move in self._detailed)

    async def run_pass(self) -> PassResult:
        """Carry out one pass.

        Raises:
            UserError: the tenant can't be read.

        """
        seen = await self._clusters.observe([move.host for move in self._detailed])
        found, needed = await asyncio.to_thread(plan, seen)
        moves = [move for move in found.moves if not _awaits_next_attempt(move, seen, found)]
        await self._keep_transitions([move for move in moves if move.host in seen.pods], seen, found)
        under_way = [move for move in moves if move.under_way]
        # No error below may keep these hosts from their next step.
        self._detailed = under_way
        errors = await map_concurrently(partial(self._advance, seen=seen, moves=moves), under_way)
        failed = {move.host: error for move, error in zip(under_way, errors, strict=True) if error}
        unwritten = await self._write(needed)
        waits = {}
        if all(move.host in seen.pods for move in under_way):
            await self._check(seen, found, needed)
            waits = await self._start_one(seen, found, PassResult(checks=self._checked, errors=failed))
        # No watch of this loop shows when an unavailable host's DPU recovers.
        if self._detailed or waits:
            is_read = all(move.host in seen.pods for move in self._detailed)
            self.next_pass_in = min(self.next_pass_in or SLOW_INTERVAL, SLOW_INTERVAL) if is_read else 0.0
        elif not self._checked:
            await self._clusters.rest()
        messages = {name: " ".join(each.lines) for (name, _), each in self._transitions.items() if each.lines}
        checks = {**needed.drift, **self._checked}
        blocked = frozenset(each.name for each in self._transitions.values() if each.needs_administrator)
        return PassResult(
            checks, messages | waits, failed, unwritten=unwritten, settings=found.settings, blocked=blocked
        )

    async def aclose(self) -> None:
        await map_concurrently(Transition.aclose, self._transitions.values())
        await self._clusters.aclose()

    async def _keep_transitions(self, moves: Sequence[Move], seen: Observation, found: SpecDiff) -> None:
        """Plan the next step of each of these hosts, and forget the others."""
        before = self._transitions
        self._transitions = {}
        for move in moves:
            key = (move.host, move.direction)
            view = _view(seen, move.direction)
            if transition := before.pop(key, None):
                transition.settings = found.settings
                transition.failure = None
                transition.plan(view)
            self._transitions[key] = transition or Transition(move.host, view, found.settings, self._owner)
        await map_concurrently(Transition.aclose, before.values())

    async def _advance(self, move: Move, *, seen: Observation, moves: Sequence[Move]) -> str:
        """Carry out the next step of a host under way, and keep its time and failure on its Node. Return its error."""
        transition = self._transitions.get((move.host, move.direction))
        if transition is None:
            return ""
        node = transition.host.node
        step = transition.next_step
        settings = transition.settings
        attempt = {MOVED_BY: self._owner, ATTEMPT: str(settings.attempt)}
        if move.failure and FAILURE not in annotations_of(node):
            await self._record(transition, attempt | {FAILURE: move.failure})
            return ""
        others = (seen.nodes[each.host] for each in moves if each.under_way and not each.failure)
        await transition.advance(self._clusters, others_return=any(map(is_in_transition, others)))
        # A write of that step makes the following one conflict, so it concerns only a host that makes no progress.
        since = schedule.recorded_time(node)
        elapsed = (seen.now - since).total_seconds() if since else None
        is_queued = isinstance(step, Wait) and step.for_slot
        if elapsed is None or (is_queued and elapsed > min(_CLOCK_STEP, settings.timeout / 2)):
            await self._record(transition, {SINCE: seen.now.isoformat()})
        elif not move.failure and attempt.items() <= annotations_of(node).items():
            is_late = transition.is_under_way and elapsed > settings.timeout and not is_queued
            if failure := transition.failure or (command_loop.timed_out(transition) if is_late else None):
                await self._record(transition, {FAILURE: failure.summary})
        return transition.failure.summary if transition.failure else ""

    async def _record(self, transition: Transition, annotations: dict[str, str]) -> None:
        try:
            with user_errors(self._clusters.tenant.access, "change nodes", which="tenant"):
                await transition.record(self._clusters.tenant, annotations)
        except UserError as error:
            transition.report(error)

    async def _write(self, needed: managed_objects.ManagedObjects) -> str:
        """Admit, taint and prepare hosts. Return the first error, which keeps no other host from its turn."""
        errors = []
        api = self._clusters.tenant
        for change in needed.writes:
            try:
                with user_errors(api.access, "prepare hosts", which="tenant"):
                    await _write_change(api, change)
            except UserError as error:
                errors.append(f"{change.ref} could not be written. {error.message}")
                if isinstance(error, ClusterUnreachableError):
                    break  # each further write could take until its timeout
        return next(iter(errors), "")

    async def _check(self, seen: Observation, found: SpecDiff, needed: managed_objects.ManagedObjects) -> None:
        """Check all new hosts together, and again from time to time those that do not pass, or are paused."""
        moves = checked_moves(found, seen, held=found.settings.paused)
        drifted = {line.message for lines in needed.drift.values() for line in lines}
        # A host that has just come back must not be reported as down until the next regular check.
        down = {move.host for move in moves if not is_ready(seen.nodes.get(move.host, {}))}
        inputs = (found.settings, needed.writes, drifted, down)
        if inputs != self._check_inputs:
            self._check_inputs = inputs
            self._recheck_after = FIRST_RECHECK / 2
            self._checked_at = _NEVER
        self._checked = {move.host: self._checked[move.host] for move in moves if move.host in self._checked}
        findings = PassResult(checks=self._checked)
        repeated = [move for move in moves if found.settings.paused or findings.apply(move).held]
        remaining = self._recheck_after - (seen.now - self._checked_at).total_seconds()
        due = [move for move in moves if move.host not in self._checked or (remaining <= 0 and move in repeated)]
        if due:
            self._checked |= await run_checks(self._clusters, self._clusters.tenant, found, due)
        if due and remaining <= 0:
            self._checked_at = seen.now
            self._recheck_after = min(2 * self._recheck_after, LONGEST_RECHECK)
            remaining = self._recheck_after
        self.next_pass_in = max(remaining, FIRST_RECHECK) if repeated or due else None

    async def _start_one(self, seen: Observation, found: SpecDiff, findings: PassResult) -> dict[str, str]:
        """Start a host if one may, and choose those for the next pass. Return what the next hosts wait for."""
        moves = list(map(findings.apply, found.moves))
        if found.settings.paused or not any(move.waits for move in moves):
            return {}
        budget = Budget.of(seen.services.values(), found.settings.max_unavailable)
        decide = partial(schedule.may_start, proven_since=seen.now - PROOF)
        turns = decide(moves, seen.nodes, budget)
        for move in (move for move, wait in turns.items() if wait is None):
            transition = self._transitions.get((move.host, move.direction))
            if transition is None:
                continue
            passes = await transition.passes_checks(self._clusters)
            self._checked[move.host] = _not_passed(transition.checks)
            if not passes:
                continue
            async with self._slots:
                with user_errors(self._clusters.tenant.access, "list nodes", which="tenant"):
                    cordoned = {name_of(node): node for node in await cordoned_nodes(self._clusters.tenant)}
                current = decide(moves, {**seen.nodes, **cordoned}, recounted(budget, cordoned.values()))
                if move in current and current[move] is None:
                    await transition.advance(self._clusters)
            if transition.failure:
                self._checked[move.host].append(CheckLine("start", CheckResult.FAILED, transition.failure.summary))
            self._detailed = [*self._detailed, started := replace(move, under_way=True)]
            turns = decide([started if each is move else each for each in moves], seen.nodes, budget)
            break
        self._detailed = [*self._detailed, *(move for move, wait in turns.items() if self._detailed or wait is None)]
        return {move.host: wait.message for move, wait in turns.items() if wait}


def plan(seen: Observation) -> tuple[SpecDiff, managed_objects.ManagedObjects]:
    """Return where the hosts stand, and what has to be written or reported for them."""
    if seen.infra is None:
        raise TypeError("spec.hosts needs the infra cluster")
    found = diff_spec(seen.infra, seen.side.tenant, seen.dpus)
    return found, managed_objects.plan(seen, found)


def checked_moves(found: SpecDiff, seen: Observation, *, held: bool) -> list[Move]:
    """Return the hosts to check: those that lack only their turn, and with `held` all others that can be checked."""
    known = {Direction.HAND_OVER: seen.dpus.keys(), Direction.TAKE_BACK: seen.nodes.keys()}
    return [move for move in found.moves if move.waits or (held and move.held and move.host in known[move.direction])]


async def run_checks(
    clusters: Observer, account: Cluster, found: SpecDiff, moves: Collection[Move]
) -> dict[str, list[CheckLine]]:
    """Return the checks that these hosts do not pass. `account` is the operator's client for the tenant."""
    seen = await clusters.observe([move.host for move in moves])
    results: dict[str, list[CheckLine]] = {}
    for direction in Direction:
        if not (names := [move.host for move in moves if move.direction is direction and move.host in seen.pods]):
            continue
        try:
            results |= await _check_direction(clusters, account, found, _view(seen, direction), names)
        except UserError as error:  # it must not hold back the other direction
            result = CheckResult.PENDING if isinstance(error, ClusterUnreachableError) else CheckResult.FAILED
            results |= {
                name: [CheckLine(UNCHECKED, result, f"The checks can't run. {error.message}")] for name in names
            }
    return results


async def _check_direction(
    clusters: Observer, account: Cluster, found: SpecDiff, seen: Observation, names: Sequence[str]
) -> dict[str, list[CheckLine]]:
    direction = Direction.HAND_OVER if seen.infra else Direction.TAKE_BACK
    denied = []
    with user_errors(account.access, "review the operator's access", which="tenant"):
        if missing := await permissions.missing(account, verify=bool(seen.infra and found.settings.verify)):
            message = f"The operator's account in the tenant may not {listed(missing)}."
            denied = [CheckLine("consent", CheckResult.FAILED, f"{message} {drift.apply_manifests(seen.side)}")]
    moving = [move.host for move in found.moves if move.direction is direction and move.waits]
    checked = await check_all(clusters, seen, names, found.settings, moving)
    return {each.name: denied + _not_passed(each.checks) for each in checked}


async def _write_change(api: Cluster, change: NeededChange) -> None:
    try:
        await preparation.write(api, change)
    except ApiError as error:
        if not error.conflict:
            raise
    else:
        logger.info("In the tenant, the operator %s.", change)


def _awaits_next_attempt(move: Move, seen: Observation, found: SpecDiff) -> bool:
    """Return whether a host has failed its verification. Any other failed host keeps trying."""
    notes = annotations_of(seen.nodes.get(move.host, {}))
    return bool(move.failure) and {FAILURE, FAILED_CHECKS} <= notes.keys() and found.settings.verify is not False


def _view(seen: Observation, direction: Direction) -> Observation:
    return seen if direction is Direction.HAND_OVER else seen.for_take_back


def _not_passed(lines: Sequence[CheckLine]) -> list[CheckLine]:
    return [line for line in lines if line.result is not CheckResult.OK]
