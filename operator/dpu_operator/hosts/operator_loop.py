"""Runs the passes over the hosts of one OVNKubeConfig beside its reconcile loop, and reports them in its status.

One task lives for as long as the resource has hosts and the tenant can be reached. No edit restarts it, because each
pass reads the current settings.
"""

import asyncio
import contextlib
import dataclasses
import logging
import time
from collections.abc import Awaitable, Callable, Hashable
from functools import partial
from typing import Protocol

from dpu_operator.apply.drain_worker import DrainSlots
from dpu_operator.hosts import command_loop, operator_pass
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


class HostsWorker(Worker):
    """Maintains the hosts of one resource, and calls `on_change` when there is something new to report."""

    def __init__(self, controller: WorkerContext, view: OperatorsView, *, on_change: Callable[[], None]) -> None:
        super().__init__()
        self._controller = controller
        self._view = view
        self._on_change = on_change
        self._fingerprint = ""
        self._changed = asyncio.Event()
        self._inputs: object = None
        self._findings: PassResult | None = None
        self._reported_at = 0.0
        self._pause = 0.0
        self._announced: set[Hashable] = set()
        self._notes: list[Condition] = []

    def is_needed(self, config: Obj) -> bool:
        """Return whether `offer` has anything to do for this resource."""
        return not self._closed and (status_report.is_used(config) or bool(self.tasks))

    def offer(
        self, infra: InfraCluster, tenant: TenantCluster, access: Access | None, mapped: frozenset[str]
    ) -> HostsReport | None:
        """Start, wake or stop the passes, and return the report. `mapped` are the hosts that have a DPU."""
        if (why := _why_unknown(infra, tenant)) or access is None:
            self._run_with(None, infra)
            return status_report.unknown(infra.config, why or "the tenant's kubeconfig can't be used")
        found = diff_spec(infra, tenant)
        if not (found.moves or found.served):
            access = None
            self._findings = None
        self._run_with(access, infra)
        self._pause = len(tenant.nodes) / _NODES_PER_SECOND
        if (inputs := (found, mapped, detect(tenant).version)) != self._inputs:
            self._inputs = inputs
            self._changed.set()
        if self.tasks and self._findings is None and (last := status_report.last_problem(infra.config)):
            return last
        current = StatusBuilder(found, self._findings or PassResult())
        self._announce(current, infra, tenant)
        return current.report() if infra.spec.has_hosts or found.moves else None

    def take_notes(self) -> list[Condition]:
        """Return the Events since the last call."""
        notes = self._notes
        self._notes = []
        return notes

    def _announce(self, current: StatusBuilder, infra: InfraCluster, tenant: TenantCluster) -> None:
        events = dict(current.events())
        notes = []
        if finished := {host: way for host, way in current.diff.done.items() if (host, way) in self._announced}:
            dpus = serving_dpus(infra, tenant)
            for node in (node for node in tenant.nodes if name_of(node) in finished):
                way = finished[name_of(node)]
                result = describe_result(node, dpus.get(name_of(node)) if way is Direction.HAND_OVER else None)
                notes.append(Condition(status_report.TYPE, Truth.FALSE, status_report.MOVING[way], result))
        notes += [event for key, event in events.items() if key not in self._announced]
        for note in notes:
            logger.info("%s", note.message)
        self._announced = set(events)
        self._notes = self._notes + notes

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
        def over_budget(violation: str) -> None:
            remedy = "Raise TENANT_MEMORY_BUDGET_MIB, or use `dpu-operator hosts` instead."
            self._publish(PassResult(unread=f"{violation}. {remedy}"))
            with contextlib.suppress(RuntimeError):  # it is ending already
                limit.reschedule(0)

        while True:
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(None) as limit:
                    tenant = self._controller.tenant_client(access, over_budget, manager=MANAGER)
                    clusters = Observer(tenant, self._view, namespace=infra.spec.tenant_namespace, by_operator=True)
                    clusters.watch_everything(self._changed.set)
                    slots = self._controller.drain_slots[access.host]
                    async with contextlib.aclosing(PassRunner(clusters, infra.owner, slots)) as hosts:
                        await self._loop(hosts)
            await asyncio.sleep(operator_pass.LONGEST_RECHECK)

    async def _loop(self, hosts: PassRunner) -> None:
        last = PassResult()
        repeats = 0
        errors = 0
        good_at = time.monotonic()
        while True:
            self._changed.clear()
            found, failed = await _attempt(hosts.run_pass, last)
            errors = errors + 1 if failed or found.unwritten else 0
            repeats = repeats + 1 if found == last else 0
            last = found
            good_at = good_at if errors > 1 else time.monotonic()
            is_tolerated = time.monotonic() < good_at + TOLERATED
            is_published = self._publish(dataclasses.replace(found, unwritten="") if is_tolerated else found)
            due = [hosts.next_pass_in, REST_INTERVAL if is_published else MESSAGE_INTERVAL]
            if errors:
                due[0] = command_loop.interval(
                    errors, operator_pass.SLOW_INTERVAL if hosts.is_busy else operator_pass.LONGEST_RECHECK
                )
            if hosts.is_busy and not failed:
                due[0] = command_loop.interval(repeats, command_loop.LONGEST_INTERVAL) - command_loop.FIRST_INTERVAL
            await asyncio.sleep(max(command_loop.FIRST_INTERVAL, 0.0 if hosts.is_busy else self._pause))
            # Python 3.11's `wait_for` would lose a cancellation that arrives together with a change.
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(min(each for each in due if each is not None)):
                    await self._changed.wait()

    def _publish(self, found: PassResult) -> bool:
        """Report new findings, and return False if that has to wait."""
        before = self._findings
        if found != before:
            only_messages = before is not None and dataclasses.replace(before, messages=found.messages) == found
            if only_messages and time.monotonic() < self._reported_at + MESSAGE_INTERVAL:
                return False
            self._findings = found
            self._reported_at = time.monotonic()
            self._on_change()
        return True


async def _attempt(run_pass: Callable[[], Awaitable[PassResult]], last: PassResult) -> tuple[PassResult, bool]:
    """Return the findings of a pass, or the last ones with the error, and whether it has failed."""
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


def _why_unknown(infra: InfraCluster, tenant: TenantCluster) -> str:
    if conflict(infra):
        return "another OVNKubeConfig has this pool or namespace"
    if verified(tenant, infra) is not tenant:
        return "the kubeconfig is not known to belong to this tenant"
    if tenant.link.state is not LinkState.UP:
        return "the tenant's API server does not respond, or rejects the operator"
    if tenant.nodes_visibility is not Visibility.PRESENT or infra.nodes_visibility is not Visibility.PRESENT:
        return "the Nodes have not been read"
    return ""
