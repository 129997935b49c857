"""Runs the passes over the hosts of one OVNKubeConfig beside its reconcile loop, and reports them in its status.

One task lives for as long as the resource has hosts and the tenant can be reached. No edit restarts it, because each
pass reads the current settings. `operator_pass` has the states of a host; this module decides when a pass runs.

A change of a watched object or of the spec starts the next pass. Without one, the first matching row applies:

| state | the next pass starts |
| --- | --- |
| hosts are making progress | almost at once, and then more slowly while the result stays the same |
| the pass or one of its writes has failed | after a back-off |
| hosts wait, or checks have to be repeated | after `PassRunner.next_pass_in` |
| at rest | after `REST_INTERVAL` |
"""

import asyncio
import contextlib
import dataclasses
import logging
import time
from collections.abc import Awaitable, Callable, Hashable, Iterator, Mapping
from functools import partial
from typing import Protocol

from dpu_operator.apply.drain_worker import DrainSlots
from dpu_operator.hosts import command_loop, operator_checks, operator_pass
from dpu_operator.hosts.observer import Observer, OperatorsView
from dpu_operator.hosts.operator_pass import PassRunner
from dpu_operator.hosts.plan import drift, status_report
from dpu_operator.hosts.plan.discovery import serving_dpus
from dpu_operator.hosts.plan.list_entry import describe_result
from dpu_operator.hosts.plan.names import MANAGER
from dpu_operator.hosts.plan.schedule import Direction
from dpu_operator.hosts.plan.spec_diff import diff_spec
from dpu_operator.hosts.plan.status_report import PassResult, StatusBuilder
from dpu_operator.kube.access import Access
from dpu_operator.kube.client import Cluster
from dpu_operator.kube.user_errors import ClusterUnreachableError
from dpu_operator.kube.worker import Worker
from dpu_operator.model.checks import CheckLine, CheckResult
from dpu_operator.model.clusters import InfraCluster, LinkState, TenantCluster, Visibility
from dpu_operator.model.fields import name_of
from dpu_operator.model.kinds import Obj
from dpu_operator.model.planned import Condition, HostsReport, Truth
from dpu_operator.plan.cluster_identity import verified
from dpu_operator.plan.delivery.conflict import conflict
from dpu_operator.plan.tenant.topology import detect
from dpu_shared.errors import UserError

logger = logging.getLogger(__name__)

REST_INTERVAL = 900.0
"""Seconds between two passes without a change. They find drift in what the operator may list, but not watch."""
MESSAGE_INTERVAL = 2.0
"""The least seconds between two updates of the hosts' messages, each of which writes the status."""
_NODES_PER_SECOND = 200
"""Limits how often changes start a pass, so that a large tenant's upgrade costs little."""
TOLERATED = 15.0
"""Seconds for which a failed write is not reported. A webhook may be restarting, or its cache may be behind."""


class WorkerContext(Protocol):
    """The state that the controller shares with the workers of all resources."""

    drain_slots: DrainSlots

    def tenant_client(
        self, access: Access, on_over_budget: Callable[[str], None] = ..., *, manager: str = ...
    ) -> Cluster:
        """Return a new client for a tenant's API server, with its own budget."""


@dataclasses.dataclass(slots=True)
class _History:
    """What the latest passes had in common, which sets the pace of the next."""

    last: PassResult = dataclasses.field(default_factory=PassResult)
    was_aborted: bool = False
    """Whether the last pass ended with an exception."""
    repeats: int = 0
    """The passes in a row that had the same result as the one before."""
    errors: int = 0
    """The passes in a row that were aborted or had a failed write."""
    first_error_at: float = 0.0

    def add(self, result: PassResult, *, was_aborted: bool) -> None:
        has_error = was_aborted or bool(result.unwritten)
        if has_error and not self.errors:
            self.first_error_at = time.monotonic()
        self.errors = self.errors + 1 if has_error else 0
        self.repeats = self.repeats + 1 if result == self.last else 0
        self.last = result
        self.was_aborted = was_aborted

    def to_report(self) -> PassResult:
        """Return the last result, without a failed write that is still tolerated."""
        is_tolerated = time.monotonic() < self.first_error_at + TOLERATED
        return dataclasses.replace(self.last, unwritten="") if is_tolerated else self.last


class HostsWorker(Worker):
    """Maintains the hosts of one resource, and calls `on_change` when there is something new to report."""

    def __init__(self, controller: WorkerContext, view: OperatorsView, *, on_change: Callable[[], None]) -> None:
        super().__init__()
        self._controller = controller
        self._view = view
        self._on_change = on_change
        self._fingerprint = ""
        """That of the kubeconfig with which the task runs."""
        self._changed = asyncio.Event()
        self._inputs: object = None
        self._findings: PassResult | None = None
        self._reported_at = 0.0
        self._pause = 0.0
        """The least seconds between two passes while no host is making progress."""
        self._announced: set[Hashable] = set()
        """The keys of the Events that applied at the last offer."""
        self._notes: list[Condition] = []

    def is_needed(self, config: Obj) -> bool:
        """Return whether `offer` has anything to do for this resource."""
        return not self._closed and (status_report.is_used(config) or bool(self.tasks))

    def offer(
        self, infra: InfraCluster, tenant: TenantCluster, access: Access | None, mapped: frozenset[str]
    ) -> HostsReport | None:
        """Start, wake or stop the passes, and return the report. `mapped` are the hosts that have a DPU."""
        if why := _why_unknown(infra, tenant, access):
            self._run_with(None, infra)
            return status_report.unknown(infra.config, why)

        diff = diff_spec(infra, tenant)
        if diff.moves or diff.served:
            self._run_with(access, infra)
        else:
            self._run_with(None, infra)
            self._findings = None

        self._pause = len(tenant.nodes) / _NODES_PER_SECOND
        inputs = (diff, mapped, detect(tenant).version)
        if inputs != self._inputs:
            self._inputs = inputs
            self._changed.set()

        # After a restart, a reported problem must not disappear until the first pass finds it again.
        awaits_first_pass = bool(self.tasks) and self._findings is None
        if awaits_first_pass and (last := status_report.last_problem(infra.config)):
            return last

        current = StatusBuilder(diff, self._findings or PassResult())
        self._announce(current, infra, tenant)
        # Hosts under way are finished and reported even after `spec.hosts` is removed.
        return current.report() if infra.spec.has_hosts or diff.moves else None

    def take_notes(self) -> list[Condition]:
        """Return the Events since the last call."""
        notes = self._notes
        self._notes = []
        return notes

    def _announce(self, current: StatusBuilder, infra: InfraCluster, tenant: TenantCluster) -> None:
        """Queue an Event for each host that has finished since the last offer, and for each new fact."""
        events = dict(current.events())
        finished = {host: way for host, way in current.diff.done.items() if (host, way) in self._announced}
        notes = list(_describe_finished(finished, infra, tenant))
        notes += [event for key, event in events.items() if key not in self._announced]
        for note in notes:
            logger.info("%s", note.message)
        self._announced = set(events)
        self._notes += notes

    def _run_with(self, access: Access | None, infra: InfraCluster) -> None:
        """Keep a task for this kubeconfig, or none. The end of another one causes the offer that starts the next."""
        fingerprint = access.fingerprint if access else ""
        for running in self.tasks:
            # A second cancellation would interrupt its cleanup.
            if fingerprint != self._fingerprint and not running.cancelling():
                running.cancel()
        if access is None:
            return
        if started := self._start(f"hosts of {infra.owner}", partial(self._run, access, infra)):
            started.add_done_callback(lambda _: self._on_change())
            self._fingerprint = fingerprint

    async def _run(self, access: Access, infra: InfraCluster) -> None:
        while True:
            with contextlib.suppress(TimeoutError):
                # This timeout has no deadline. It lets a callback end the loop without ending the task.
                async with asyncio.timeout(None) as scope:
                    await self._connect_and_loop(access, infra, partial(self._suspend, scope))
            await asyncio.sleep(operator_checks.LONGEST_RECHECK)

    def _suspend(self, scope: asyncio.Timeout, violation: str) -> None:
        """Report that the tenant has exceeded its budget, and stop reading it."""
        remedy = "Raise TENANT_MEMORY_BUDGET_MIB, or use `dpu-operator hosts` instead."
        self._publish(PassResult(unread=f"{violation}. {remedy}"))
        with contextlib.suppress(RuntimeError):  # it is ending already
            scope.reschedule(0)

    async def _connect_and_loop(
        self, access: Access, infra: InfraCluster, on_over_budget: Callable[[str], None]
    ) -> None:
        tenant = self._controller.tenant_client(access, on_over_budget, manager=MANAGER)
        clusters = Observer(tenant, self._view, namespace=infra.spec.tenant_namespace, by_operator=True)
        clusters.watch_everything(self._changed.set)
        slots = self._controller.drain_slots[access.host]
        async with contextlib.aclosing(PassRunner(clusters, infra.owner, slots)) as runner:
            await self._loop(runner)

    async def _loop(self, runner: PassRunner) -> None:
        history = _History()
        while True:
            self._changed.clear()  # before the pass, so that a change during it causes another
            result, was_aborted = await _attempt(runner.run_pass, history.last)
            history.add(result, was_aborted=was_aborted)

            delay = _next_delay(runner, history)
            is_published = self._publish(history.to_report())
            if not is_published:
                delay = min(delay, MESSAGE_INTERVAL)

            # No change shortens this pause, so a step that another controller undoes can't cause a busy loop.
            pause = 0.0 if runner.is_busy else self._pause
            await asyncio.sleep(max(pause, command_loop.FIRST_INTERVAL))
            await self._wait_for_change(delay)

    async def _wait_for_change(self, timeout: float) -> None:
        # Python 3.11's `wait_for` would lose a cancellation that arrives together with a change.
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(timeout):
                await self._changed.wait()

    def _publish(self, result: PassResult) -> bool:
        """Report new findings, and return False if that has to wait."""
        before = self._findings
        if result == before:
            return True
        only_messages = before is not None and dataclasses.replace(before, messages=result.messages) == result
        is_too_soon = time.monotonic() < self._reported_at + MESSAGE_INTERVAL
        if only_messages and is_too_soon:
            return False
        self._findings = result
        self._reported_at = time.monotonic()
        self._on_change()
        return True


def _next_delay(runner: PassRunner, history: _History) -> float:
    """Return the seconds from the end of the loop's pause until the next pass, if nothing changes."""
    if runner.is_busy and not history.was_aborted:
        interval = command_loop.interval(history.repeats, command_loop.LONGEST_INTERVAL)
        return interval - command_loop.FIRST_INTERVAL  # the pause is part of the interval
    if history.errors:
        longest = operator_pass.SLOW_INTERVAL if runner.is_busy else operator_checks.LONGEST_RECHECK
        return command_loop.interval(history.errors, longest)
    if runner.next_pass_in is not None:
        return min(runner.next_pass_in, REST_INTERVAL)
    return REST_INTERVAL


def _describe_finished(
    finished: Mapping[str, Direction], infra: InfraCluster, tenant: TenantCluster
) -> Iterator[Condition]:
    if not finished:
        return  # finding each host's DPU is too slow for every offer
    dpus = serving_dpus(infra, tenant)
    for node in tenant.nodes:
        direction = finished.get(name_of(node))
        if direction is None:
            continue
        dpu = dpus.get(name_of(node)) if direction is Direction.HAND_OVER else None
        yield Condition(status_report.TYPE, Truth.FALSE, status_report.MOVING[direction], describe_result(node, dpu))


async def _attempt(run_pass: Callable[[], Awaitable[PassResult]], last: PassResult) -> tuple[PassResult, bool]:
    """Return the findings of a pass, or the last ones with the error, and whether it was aborted."""
    try:
        return await run_pass(), False
    except ClusterUnreachableError as error:
        # An outage that lasts shows in the tenant's own condition.
        outage = [CheckLine("tenant", CheckResult.WARNING, error.message)]
        return dataclasses.replace(last, checks={**last.checks, "": outage}), True
    except UserError as error:
        return PassResult(unread=f"{error.message} {drift.apply_manifests()}"), True
    except Exception as error:
        logger.exception("A pass over the hosts failed. Retrying. Please report this bug.")
        message = f"The operator hit a bug ({type(error).__name__}). Its log has the traceback."
        return dataclasses.replace(last, unwritten=message), True


def _why_unknown(infra: InfraCluster, tenant: TenantCluster, access: Access | None) -> str:
    if conflict(infra):
        return "another OVNKubeConfig has this pool or namespace"
    if verified(tenant, infra) is not tenant:
        return "the kubeconfig is not known to belong to this tenant"
    if tenant.link.state is not LinkState.UP:
        return "the tenant's API server does not respond, or rejects the operator"
    if tenant.nodes_visibility is not Visibility.PRESENT or infra.nodes_visibility is not Visibility.PRESENT:
        return "the Nodes have not been read"
    if access is None:
        return "the tenant's kubeconfig can't be used"
    return ""
