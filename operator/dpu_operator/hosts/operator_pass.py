"""One pass of the operator over the hosts of `spec.hosts`.

Each host is in one of these states. `plan.spec_diff` derives them from the Nodes, and a failed check also holds a host.

| state | `Move` | a pass | ends when |
| --- | --- | --- | --- |
| held | `held` | repeats its failed checks | the cause, such as a cordon or an unready DPU, is gone → waiting |
| waiting | `waits` | prepares and checks it | `plan.schedule` gives it a slot → under way; a check fails → held |
| under way | `under_way` | takes its next step | its workloads run again → done; an error or the timeout → failed |
| failed | also `failure` | keeps trying | it finishes → done; `attempt` is raised, or it is taken back → under way |
| done | none | keeps its taint and objects | the spec or its Node changes → held, waiting or under way |

A host that has failed its verification does not keep trying. A host that has no network, such as one that has joined
in the hosts' pool, is under way without waiting. `paused` only keeps hosts from starting.

A pass decides from one observation: what it keeps until the next pass only saves requests, or becomes a message. To
change a host, that observation must include the host's details, such as its pods. These cost requests, so each pass
chooses the hosts that the next one reads in detail. With nothing to do, a pass reads only watches.
"""

import asyncio
import datetime as dt
import logging
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial

from dpu_operator.apply.drain_worker import cordoned_nodes
from dpu_operator.hosts import command_loop, preparation
from dpu_operator.hosts.observer import Observer
from dpu_operator.hosts.operator_checks import HostChecks
from dpu_operator.hosts.plan import managed_objects, schedule
from dpu_operator.hosts.plan.changes import NeededChange
from dpu_operator.hosts.plan.observation import Observation
from dpu_operator.hosts.plan.schedule import Direction, Move
from dpu_operator.hosts.plan.spec_diff import SpecDiff, diff_spec
from dpu_operator.hosts.plan.status_report import PassResult
from dpu_operator.hosts.plan.steps import Wait
from dpu_operator.hosts.transition import Transition
from dpu_operator.kube.client import ApiError, Cluster
from dpu_operator.kube.concurrency import map_concurrently
from dpu_operator.kube.user_errors import ClusterUnreachableError, user_errors
from dpu_operator.model.budget import Budget
from dpu_operator.model.checks import CheckLine, CheckResult
from dpu_operator.model.fields import annotations_of, name_of
from dpu_operator.model.kinds import Obj
from dpu_operator.plan.health.service import recounted
from dpu_operator.plan.nodes.host_label import ATTEMPT, FAILED_CHECKS, FAILURE, MOVED_BY, SINCE, is_in_transition
from dpu_shared.errors import UserError

logger = logging.getLogger(__name__)

PROOF = dt.timedelta(hours=1)
"""How long a finished host shows that several may follow at once."""
SLOW_INTERVAL = 15.0
"""The most seconds between two passes if hosts only wait for their pool, or have failed and keep trying."""
_CLOCK_STEP = 60.0
"""The most seconds of a wait for a slot that count towards a host's timeout."""


@dataclass(frozen=True, slots=True)
class _Queue:
    """The hosts that have yet to finish, with all that decides which of them starts next."""

    moves: Sequence[Move]
    nodes: Mapping[str, Obj]
    budget: Budget
    now: dt.datetime

    def first_in_line(self) -> dict[Move, Wait | None]:
        """Return the next host of each direction, and what it has to wait for, if anything."""
        return schedule.may_start(self.moves, self.nodes, self.budget, proven_since=self.now - PROOF)

    def startable(self) -> list[Move]:
        return [move for move, wait in self.first_in_line().items() if wait is None]

    def with_move(self, changed: Move) -> "_Queue":
        return replace(self, moves=[changed if move.host == changed.host else move for move in self.moves])

    def with_cordons(self, cordoned: Sequence[Obj]) -> "_Queue":
        """Return the queue for these Nodes, which are newer than the observation."""
        newer = {name_of(node): node for node in cordoned}
        return replace(self, nodes={**self.nodes, **newer}, budget=recounted(self.budget, cordoned))


class PassRunner:
    """Maintains the hosts of the OVNKubeConfig `owner`. `slots` is the lock under which drains cordon hosts."""

    def __init__(self, clusters: Observer, owner: str, slots: asyncio.Lock) -> None:
        self._clusters = clusters
        self._owner = owner
        self._slots = slots
        self._detailed: list[Move] = []
        """The hosts that the next pass reads in detail, and can therefore change."""
        self._transitions: dict[tuple[str, Direction], Transition] = {}
        self._checks = HostChecks(clusters)
        self.next_pass_in: float | None = None
        """The seconds until another pass is due even without a change, if it is."""

    @property
    def is_busy(self) -> bool:
        """Whether hosts are making progress, which takes one observation after the other."""
        return any(move.under_way and not move.failure for move in self._detailed)

    async def run_pass(self) -> PassResult:
        """Advance the hosts under way, prepare and check the others, and start at most one.

        Raises:
            UserError: the tenant can't be read.

        """
        seen = await self._clusters.observe([move.host for move in self._detailed])
        diff, needed = await asyncio.to_thread(plan, seen)
        moves = [move for move in diff.moves if not _awaits_next_attempt(move, seen, diff)]
        await self._keep_transitions([move for move in moves if move.host in seen.pods], seen, diff)

        # These hosts may have no network. They come first, so that no error below keeps them from their next step.
        under_way = [move for move in moves if move.under_way]
        self._detailed = list(under_way)
        errors = await self._advance_all(under_way, seen)

        # The checks require what is written here.
        unwritten = await self._write(needed)

        # A host under way that has not been read, as after a restart, must not wait for the others' checks.
        waits = {}
        if _has_details(seen, under_way):
            await self._checks.refresh(seen, diff, needed)
            waits = await self._start_one(seen, diff, errors)

        await self._schedule_next_pass(seen, has_queue=bool(waits))
        transitions = self._transitions.values()
        progress = {each.name: " ".join(each.lines) for each in transitions if each.lines}
        return PassResult(
            checks={**needed.drift, **self._checks.results},
            messages=progress | waits,
            errors=errors,
            unwritten=unwritten,
            settings=diff.settings,
            blocked=frozenset(each.name for each in transitions if each.needs_administrator),
        )

    async def aclose(self) -> None:
        await map_concurrently(Transition.aclose, self._transitions.values())
        await self._clusters.aclose()

    async def _keep_transitions(self, moves: Sequence[Move], seen: Observation, diff: SpecDiff) -> None:
        """Plan the next step of each of these hosts, and forget the others."""
        before = self._transitions
        self._transitions = {}
        for move in moves:
            key = (move.host, move.direction)
            view = seen.for_direction(move.direction)
            transition = before.pop(key, None)
            if transition is None:
                transition = Transition(move.host, view, diff.settings, self._owner)
            else:  # it may be running a verification
                transition.settings = diff.settings
                transition.failure = None
                transition.plan(view)
            self._transitions[key] = transition
        await map_concurrently(Transition.aclose, before.values())

    async def _advance_all(self, under_way: Sequence[Move], seen: Observation) -> dict[str, str]:
        """Take the next step of each host, and return the errors by host."""
        others_return = any(is_in_transition(seen.nodes[move.host]) for move in under_way if not move.failure)
        advance = partial(self._advance, now=seen.now, others_return=others_return)
        errors = await map_concurrently(advance, under_way)
        return {move.host: error for move, error in zip(under_way, errors, strict=True) if error}

    async def _advance(self, move: Move, *, now: dt.datetime, others_return: bool) -> str:
        """Take the next step of a host under way, and keep its time and failure on its Node. Return its error."""
        transition = self._transitions.get((move.host, move.direction))
        if transition is None:
            return ""  # the next pass has its details
        notes = annotations_of(transition.host.node)
        attempt = {MOVED_BY: self._owner, ATTEMPT: str(transition.settings.attempt)}
        if move.failure and FAILURE not in notes:  # release 0.3.0 kept failures only in the status
            await self._record(transition, attempt | {FAILURE: move.failure})
            return ""

        await transition.advance(self._clusters, others_return=others_return)

        # If that step has changed the Node, this write conflicts. So it affects only a host that makes no progress.
        shows_attempt = attempt.items() <= notes.items()
        if update := _plan_time_or_failure(transition, now, may_fail=shows_attempt and not move.failure):
            await self._record(transition, update)
        return transition.failure.summary if transition.failure else ""

    async def _record(self, transition: Transition, annotations: dict[str, str]) -> None:
        try:
            with user_errors(self._clusters.tenant.access, "change nodes", which="tenant"):
                await transition.record(self._clusters.tenant, annotations)
        except UserError as error:
            transition.report(error)

    async def _write(self, needed: managed_objects.ManagedObjects) -> str:
        """Admit, taint and prepare hosts. Return the first error, which holds back no other host."""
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

    async def _start_one(self, seen: Observation, diff: SpecDiff, errors: Mapping[str, str]) -> dict[str, str]:
        """Start a host if one may, and choose those for the next pass. Return what the next hosts wait for."""
        findings = PassResult(checks=self._checks.results, errors=errors)
        moves = [findings.apply(move) for move in diff.moves]
        if diff.settings.paused or not any(move.waits for move in moves):
            return {}
        budget = Budget.of(seen.services.values(), diff.settings.max_unavailable)
        queue = _Queue(moves, seen.nodes, budget, seen.now)

        for move in queue.startable():
            if await self._try_to_start(move, queue):
                started = replace(move, under_way=True)
                self._detailed.append(started)
                queue = queue.with_move(started)
                break  # the checks of a second host would not see this one's cordon

        # While hosts are under way, the next ones are read too, so that they can start in the pass that frees a slot.
        first_in_line = queue.first_in_line()
        self._detailed.extend(first_in_line if self._detailed else queue.startable())
        return {move.host: wait.message for move, wait in first_in_line.items() if wait}

    async def _try_to_start(self, move: Move, queue: _Queue) -> bool:
        """Check a host once more, and take its first step if it still has a slot. Return whether it has passed."""
        transition = self._transitions.get((move.host, move.direction))
        if transition is None:
            return False  # the next pass has its details
        passes = await transition.passes_checks(self._clusters)
        self._checks.record(move.host, transition.checks)
        if not passes:
            return False

        # A drain may have taken the slot during the checks. So count again, and keep the lock until our cordon is set.
        async with self._slots:
            with user_errors(self._clusters.tenant.access, "list nodes", which="tenant"):
                cordoned = await cordoned_nodes(self._clusters.tenant)
            if move in queue.with_cordons(cordoned).startable():
                await transition.advance(self._clusters)

        if transition.failure:
            rejected = CheckLine("start", CheckResult.FAILED, transition.failure.summary)
            self._checks.record(move.host, [*transition.checks, rejected])
        return True

    async def _schedule_next_pass(self, seen: Observation, *, has_queue: bool) -> None:
        if not _has_details(seen, self._detailed):
            self.next_pass_in = 0.0
        elif self._detailed or has_queue:
            # No watch of this loop shows when an unavailable host's DPU recovers.
            self.next_pass_in = min(self._checks.due_in or SLOW_INTERVAL, SLOW_INTERVAL)
        else:
            self.next_pass_in = self._checks.due_in
            if not self._checks.results:
                await self._clusters.rest()


def plan(seen: Observation) -> tuple[SpecDiff, managed_objects.ManagedObjects]:
    """Return where the hosts stand, and what has to be written or reported for them."""
    if seen.infra is None:
        raise TypeError("spec.hosts needs the infra cluster")
    diff = diff_spec(seen.infra, seen.side.tenant, seen.dpus)
    return diff, managed_objects.plan(seen, diff)


def _has_details(seen: Observation, moves: Sequence[Move]) -> bool:
    return all(move.host in seen.pods for move in moves)


def _plan_time_or_failure(transition: Transition, now: dt.datetime, *, may_fail: bool) -> dict[str, str]:
    """Return the annotation that restarts a host's timeout or records its failure, if either is due."""
    restart = {SINCE: now.isoformat()}
    since = schedule.recorded_time(transition.host.node)
    if since is None:
        return restart
    elapsed = (now - since).total_seconds()
    timeout = transition.settings.timeout

    # A wait for other hosts is not this host's fault, so its timeout is restarted well before it can expire.
    step = transition.next_step
    is_queued = isinstance(step, Wait) and step.for_slot
    if is_queued and elapsed > min(_CLOCK_STEP, timeout / 2):
        return restart

    if not may_fail:
        return {}
    if transition.failure:
        return {FAILURE: transition.failure.summary}
    if transition.is_under_way and elapsed > timeout:
        return {FAILURE: command_loop.timed_out(transition).summary}
    return {}


async def _write_change(api: Cluster, change: NeededChange) -> None:
    try:
        await preparation.write(api, change)
    except ApiError as error:
        if not error.conflict:
            raise
    else:
        logger.info("In the tenant, the operator %s.", change)


def _awaits_next_attempt(move: Move, seen: Observation, diff: SpecDiff) -> bool:
    """Return whether a host has failed its verification. Any other failed host keeps trying."""
    notes = annotations_of(seen.nodes.get(move.host, {}))
    has_failed_verification = bool(move.failure) and {FAILURE, FAILED_CHECKS} <= notes.keys()
    is_waived = diff.settings.verify is False
    return has_failed_verification and not is_waived
