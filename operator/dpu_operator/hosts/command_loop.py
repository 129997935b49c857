"""The loop of a command, which advances all of its hosts from one observation at a time.

Hosts that an earlier command left under way continue at once, and the others start as `schedule` allows. Unlike the
operator, a command has to end: after any failure it starts no further host, and finishes those under way.
"""

import asyncio
import enum
import time
from collections.abc import Callable, Sequence

from dpu_operator.hosts.observer import Observer
from dpu_operator.hosts.plan import schedule
from dpu_operator.hosts.plan.list_entry import describe_result
from dpu_operator.hosts.plan.observation import Observation
from dpu_operator.hosts.plan.schedule import Direction, Move, recorded_direction
from dpu_operator.hosts.plan.steps import Wait
from dpu_operator.hosts.transition import REJECTED, TIMED_OUT, HostFailure, Transition
from dpu_operator.kube.concurrency import map_concurrently
from dpu_operator.kube.user_errors import ClusterUnreachableError, LoginError
from dpu_operator.model.budget import Budget
from dpu_operator.model.hosts_settings import HostsSettings
from dpu_operator.model.service import HostService
from dpu_operator.plan.nodes.host_label import PROGRESS
from dpu_shared.errors import UserError

# Seconds between two observations. The interval doubles while nothing changes.
FIRST_INTERVAL = 0.2
LONGEST_INTERVAL = 2.0


class Status(enum.StrEnum):
    """How far a command has got with a host. The values appear in JSON."""

    NOT_STARTED = "NotStarted"
    IN_PROGRESS = "InProgress"
    DONE = "Done"
    FAILED = "Failed"


class Rollout:
    """The transitions of one command, after their first checks in `seen`.

    The timeout in `settings` counts for each host from when it starts, or no longer waits for the others.
    """

    def __init__(self, transitions: Sequence[Transition], seen: Observation, settings: HostsSettings) -> None:
        # A host that has moved but is not finished goes first: whatever is wrong with it may happen to the others too.
        # Unavailable hosts follow, because the others might wait for them forever.
        budget = Budget.of(seen.services.values(), settings.max_unavailable)
        self.transitions = sorted(
            transitions, key=lambda each: (each.changes_host, schedule.priority(each.name, budget))
        )
        self.first_failure = next((each.failure for each in self.transitions if each.failure), None)
        self._settings = settings
        self._began = seen.now
        self._direction = Direction.HAND_OVER if seen.infra else Direction.TAKE_BACK
        self._statuses = dict.fromkeys(transitions, Status.NOT_STARTED)
        self._deadlines: dict[Transition, float] = {}
        self._found_in = {each: each.host.progress and recorded_direction(each.host.node) for each in transitions}
        """What each Node may show until this command has recorded its own direction."""
        for each in transitions:
            if not (each.failure or each.phases or each.host.evicted):
                self._finish(each, seen)

    def status(self, transition: Transition) -> Status:
        return Status.FAILED if transition.failure else self._statuses[transition]

    def with_status(self, status: Status) -> list[Transition]:
        return [each for each in self.transitions if self.status(each) is status]

    def in_flight(self) -> list[Transition]:
        """Return the transitions that have to be finished whatever happens to the others."""
        resumed = [each for each in self.with_status(Status.NOT_STARTED) if each.is_under_way]
        return [*self.with_status(Status.IN_PROGRESS), *resumed]

    async def run(self, clusters: Observer, report: Callable[[], None]) -> None:
        """Run until all hosts have finished, or one has failed and none is in flight. Call `report` after each step.

        Raises:
            UserError: a cluster no longer lets the command read it.

        """
        clusters.watch_settings()
        repeats = 0
        try:
            while self._timed():
                before = self._state()
                self._set_deadlines()
                await self._round(clusters)
                self._expire()
                report()
                repeats = repeats + 1 if self._state() == before else 0
                # The pause also keeps a step that another controller undoes at once from becoming a busy loop.
                if timed := self._timed():
                    await asyncio.sleep(min([interval(repeats, LONGEST_INTERVAL), *map(self._time_left, timed)]))
        finally:
            await map_concurrently(Transition.aclose, self.transitions)

    def _state(self) -> list[tuple[Status, tuple[str, ...]]]:
        return [(self.status(each), tuple(each.lines)) for each in self.transitions]

    def _next(self) -> list[Transition]:
        """Return the first host that waits for its turn, or none after a failure."""
        queued = [each for each in self.with_status(Status.NOT_STARTED) if not each.is_under_way]
        return [] if self.first_failure else queued[:1]

    def _timed(self) -> list[Transition]:
        return self.in_flight() or self._next()

    async def _round(self, clusters: Observer) -> None:
        in_flight = self.in_flight()
        following = self._next()
        try:
            seen = await clusters.observe([each.name for each in (*in_flight, *following)])
        except ClusterUnreachableError as error:
            if isinstance(error, LoginError) and not in_flight:
                raise  # no host depends on this command now
            for each in self._timed():
                each.report(error)
            return
        await map_concurrently(lambda each: self._step(each, clusters, seen), in_flight)
        if self.first_failure:  # one of those steps may have failed
            return
        for each in following:
            if wait := self._wait_for_turn(each, seen):
                each.lines = () if self.in_flight() else [wait.message]
            else:
                await self._step(each, clusters, seen)

    def _wait_for_turn(self, transition: Transition, seen: Observation) -> Wait | None:
        first = Move(transition.name, self._direction)
        moves = [*(Move(each.name, self._direction, under_way=True) for each in self.in_flight()), first]
        begun = (each.name for each in (*self.in_flight(), *self.with_status(Status.DONE)))
        nodes = {name: seen.nodes[name] for name in begun if name in seen.nodes}
        budget = Budget.of(_competitors(transition, seen), self._settings.max_unavailable)
        return schedule.may_start(moves, nodes, budget, proven_since=self._began)[first]

    async def _step(self, transition: Transition, clusters: Observer, seen: Observation) -> None:
        try:
            transition.plan(seen)
            if self._is_reversed(transition):
                reversal = "Another command has reversed the direction, so this one stops."
                transition.fail(HostFailure(REJECTED, (reversal,)))
            elif self.status(transition) is Status.IN_PROGRESS or await transition.passes_checks(clusters):
                self._statuses[transition] = Status.IN_PROGRESS
                others = any(each.is_under_way for each in self.in_flight())
                if await transition.advance(clusters, others_return=others):
                    self._finish(transition, seen)
        except UserError as error:
            transition.report(error)
        self.first_failure = self.first_failure or transition.failure

    def _is_reversed(self, transition: Transition) -> bool:
        recorded = transition.host.progress and recorded_direction(transition.host.node)
        if recorded is self._direction or PROGRESS in transition.written:
            self._found_in[transition] = self._direction
        return recorded not in (self._direction, self._found_in[transition])

    def _finish(self, transition: Transition, seen: Observation) -> None:
        self._statuses[transition] = Status.DONE
        transition.lines = [*transition.warnings, describe_result(transition.host.node, seen.dpus.get(transition.name))]

    def _set_deadlines(self) -> None:
        if self._settings.timeout:
            for each in self._timed():
                self._deadlines.setdefault(each, time.monotonic() + self._settings.timeout)

    def _time_left(self, transition: Transition) -> float:
        return self._deadlines.get(transition, float("inf")) - time.monotonic()

    def _expire(self) -> None:
        for each in self._timed():
            if self._time_left(each) <= 0:
                each.fail(timed_out(each))
                self.first_failure = self.first_failure or each.failure


def _competitors(transition: Transition, seen: Observation) -> list[HostService]:
    """Return the hosts whose service decides whether this transition may start."""
    if not transition.changes_host:
        return []
    if transition.host.cordoned_by_administrator:
        # The administrator may have cordoned several hosts for this command, and they stay cordoned afterwards.
        return [each if each.work else each._replace(is_cordoned=False) for each in seen.services.values()]
    return list(seen.services.values())


def interval(repeats: int, longest: float) -> float:
    """Return the seconds until the next observation, after this many without a change."""
    return float(min(FIRST_INTERVAL * 2 ** min(repeats, 20), longest))


def timed_out(transition: Transition) -> HostFailure:
    return HostFailure(
        TIMED_OUT, (" ".join([f"Timed out after {transition.settings.timeout:g} s.", *transition.lines]),)
    )
