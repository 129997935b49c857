"""Decides when each of several hosts starts its transition, and advances all of them from one observation at a time.

Hosts that an earlier command left under way continue at once. The others start in order: one alone, and after it has
finished, up to the limit. A host runs its checks again just before it starts, which makes it wait for room in its
MachineConfigPool. After a failure no further host starts, but those under way finish, or they would have no network.
"""

import asyncio
import time
from collections.abc import Callable, Collection, Mapping, Sequence

from dpu_operator.hosts.observer import Observer
from dpu_operator.hosts.plan.checks.placement import Placement
from dpu_operator.hosts.plan.observation import Observation
from dpu_operator.hosts.plan.steps import Wait
from dpu_operator.hosts.transition import ERROR, TIMED_OUT, HostFailure, Status, Transition
from dpu_operator.hosts.verification import Verifications
from dpu_operator.kube.concurrency import map_concurrently
from dpu_operator.kube.user_errors import ClusterUnreachableError, LoginError
from dpu_operator.model.checks import CheckResult
from dpu_operator.plan.delivery import pool_state
from dpu_shared.errors import UserError

FIRST_INTERVAL, LONGEST_INTERVAL = 0.2, 2.0
"""Seconds between two observations. The interval doubles while nothing changes."""


class Rollout:
    """The transitions of one command, after their first checks.

    Args:
        transitions: in the order in which they start.
        max_unavailable: how many may be in progress at once, after the first has finished.
        timeout: seconds for each host, from when it starts or no longer waits for other hosts of this command.
        accepted: the workloads that may be left without a node.
        verify_labels: for the objects that a verification creates.

    """

    def __init__(
        self,
        transitions: Sequence[Transition],
        *,
        max_unavailable: int,
        timeout: float | None,
        accepted: Collection[str],
        verify_labels: Mapping[str, str],
    ) -> None:
        self._verifications = Verifications(verify_labels)
        self.transitions = transitions
        self.first_failure = next((each.failure for each in transitions if each.failure), None)
        self._max_unavailable = max_unavailable
        self._accepted = accepted
        self._limit = 1
        self._timeout = timeout
        self._deadlines: dict[str, float] = {}

    def with_status(self, status: Status) -> list[Transition]:
        return [each for each in self.transitions if each.status is status]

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
        try:
            await self._loop(clusters, report)
        finally:
            await self._verifications.cancel()

    async def _loop(self, clusters: Observer, report: Callable[[], None]) -> None:
        repeats = 0
        while self.in_flight() or self._next():
            before = self._state()
            self._start_timers()
            await self._round(clusters)
            self._expire()
            report()
            repeats = repeats + 1 if self._state() == before else 0
            # The pause also keeps a step that another controller undoes at once from becoming a busy loop.
            pause = min(FIRST_INTERVAL * 2 ** min(repeats, 10), LONGEST_INTERVAL)
            if self.in_flight() or self._next():
                await asyncio.sleep(min([pause, *map(self._time_left, self._timed())]))

    def _state(self) -> list[tuple[Status, tuple[str, ...]]]:
        return [(each.status, tuple(each.lines)) for each in self.transitions]

    def _next(self) -> list[Transition]:
        """Return the first host that waits for its turn, or none after a failure."""
        queued = [each for each in self.with_status(Status.NOT_STARTED) if not each.is_under_way]
        return [] if self.first_failure else queued[:1]

    async def _round(self, clusters: Observer) -> None:
        in_flight, following = self.in_flight(), self._next()
        try:
            seen = await clusters.observe([each.name for each in (*in_flight, *following)])
        except ClusterUnreachableError as error:
            if isinstance(error, LoginError) and not in_flight:
                raise  # no host depends on this command now
            for each in self._timed():
                each.lines = _waiting_for_server(error)
            return
        await map_concurrently(lambda each: self._step(each, clusters, seen), in_flight)
        for each in following:
            if self._has_room():
                await self._step(each, clusters, seen)
            else:
                each.lines = ()

    def _has_room(self) -> bool:
        """Return whether another host may start.

        At most one starts per observation, and only when the Nodes of the others show their transitions, because the
        pool's check counts those. A host that is Degraded, being verified, or handed over but not served, holds up all
        further ones.
        """
        in_flight = self.in_flight()
        on_course = all(each.is_under_way and not pool_state.trouble(each.host.node) for each in in_flight)
        verifying = any(each.awaits_verification for each in in_flight)
        return on_course and not verifying and len(in_flight) < self._limit and not self.first_failure

    async def _step(self, transition: Transition, clusters: Observer, seen: Observation) -> None:
        try:
            transition.plan(seen)
            if not transition.mover.may_move(transition.host.node):
                self.transitions = [each for each in self.transitions if each is not transition]
                return
            started = transition.status is Status.NOT_STARTED and await self._start(transition, clusters, seen)
            if started and transition.verifies:
                return  # the start has changed the Node, so the first step needs a new observation
            if transition.status is Status.IN_PROGRESS:
                await transition.advance(clusters.tenant)
            if transition.status is Status.IN_PROGRESS:
                await self._complete(transition, clusters, seen)
        except ClusterUnreachableError as error:
            transition.lines = _waiting_for_server(error)
        except UserError as error:
            transition.fail(HostFailure(ERROR, (f"error: {error.message}", error.hint), cause=(error.message,)))
        self.first_failure = self.first_failure or transition.failure

    async def _start(self, transition: Transition, clusters: Observer, seen: Observation) -> bool:
        """Start a host if its checks pass, and return whether they did."""
        # In a large tenant the forecast takes seconds, so it is left out until the host no longer has to wait.
        hosts = [] if transition.lines else [transition.name]
        placement = Placement(seen, hosts, await clusters.inventory.read(partial=False), self._accepted)
        await transition.check(clusters, seen, placement)
        if transition.failure:
            return False
        transition.lines = transition.messages(CheckResult.PENDING)
        if transition.lines or not hosts:
            return False
        if transition.verifies and transition.phases:
            await self._verifications.require(transition, clusters)
        transition.status = Status.IN_PROGRESS
        return True

    async def _complete(self, transition: Transition, clusters: Observer, seen: Observation) -> None:
        """Let a host keep its slot until it is verified, and until the workloads that it evicted run again."""
        others = any(each.is_under_way for each in self.in_flight())
        if transition.awaits_verification:
            await self._verifications.poll(transition, clusters, seen)
        elif not transition.phases and await transition.poll_replacements(
            clusters, self._accepted, others_return=others
        ):
            transition.finish(seen)
            self._limit = self._max_unavailable

    def _timed(self) -> list[Transition]:
        return self.in_flight() or self._next()

    def _start_timers(self) -> None:
        if self._timeout:
            for each in self._timed():
                self._deadlines.setdefault(each.name, time.monotonic() + self._timeout)

    def _time_left(self, transition: Transition) -> float:
        return self._deadlines.get(transition.name, float("inf")) - time.monotonic()

    def _expire(self) -> None:
        for each in self._timed():
            if self._time_left(each) <= 0:
                each.fail(HostFailure(TIMED_OUT, (" ".join([f"Timed out after {self._timeout:g} s.", *each.lines]),)))
                self.first_failure = self.first_failure or each.failure


def _waiting_for_server(error: ClusterUnreachableError) -> list[str]:
    subject = "you to log in again in another terminal" if isinstance(error, LoginError) else "the API server"
    return [Wait(subject, error.message).message]
