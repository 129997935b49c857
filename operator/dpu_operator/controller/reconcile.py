"""The reconcile loop of one OVNKubeConfig: observe, plan, apply, report.

`Reconciler.run` waits for a change and then calls `_reconcile`, which has these four steps in order. Six workers
write beside the loop, because it must not wait for them: `Copier` (copies of tenant objects), `NodeNotes` (Events
on Nodes), `DrainWorker` (drains of hosts), `HostsWorker` (`spec.hosts`), `TokenRenewer` and `CertificateIssuer`.
`kube.worker` has their life cycle. `deletion.Deletion` takes over when the resource is deleted.
"""

import asyncio
import dataclasses
import datetime as dt
import logging
import time
from collections.abc import Awaitable, Callable
from typing import Any, Protocol

from dpu_operator.apply.certificate_issuer import CertificateIssuer
from dpu_operator.apply.copy_sync import Copier, CopySync
from dpu_operator.apply.drain_worker import DrainSlots, DrainWorker
from dpu_operator.apply.executor import Executor, FailedStep
from dpu_operator.apply.token_renewer import TokenRenewer
from dpu_operator.controller.planner import Planner
from dpu_operator.controller.wakeups import Gaps, Wakeups
from dpu_operator.hosts.observer import OperatorsView
from dpu_operator.hosts.operator_loop import HostsWorker
from dpu_operator.hosts.plan.status_report import with_lockout
from dpu_operator.kube.client import ApiError, ClusterError
from dpu_operator.kube.throttle import Throttle
from dpu_operator.model.clusters import InfraCluster, TenantCluster, TenantKey
from dpu_operator.model.dry_runs import HostWrite
from dpu_operator.model.kinds import CONFIG_MAP, DAEMON_SET, MACHINE_CONFIG, POD, Kind, Obj
from dpu_operator.model.objects import Ref, ref_of
from dpu_operator.model.planned import Apply, HostsReport, TenantPlan
from dpu_operator.observe.watches import resource_watches
from dpu_operator.observe.watches.resource_watches import ResourceWatches
from dpu_operator.plan import compose, field_owners
from dpu_operator.plan.delivery.machineconfig import Tree
from dpu_operator.report import logs
from dpu_operator.report.node_events import NodeNotes, post_event
from dpu_operator.report.status_writer import StatusWriter

logger = logging.getLogger(__name__)

RETRY_CAP = 30.0
"""The longest delay, in seconds, before a failed reconcile is retried."""

PlanFunction = Callable[[InfraCluster, TenantCluster], TenantPlan]


class ReconcileContext(resource_watches.WatchContext, Protocol):
    """The state that all reconcilers share. `Controller` implements it."""

    tree: Tree
    news: asyncio.Event
    drain_slots: DrainSlots
    gaps: Gaps


class Reconciler:
    """The reconcile loop and the watches of the OVNKubeConfig with this UID."""

    def __init__(self, controller: ReconcileContext, uid: str) -> None:
        cluster = controller.cluster
        self._controller = controller
        self._wakeups = Wakeups(controller.gaps)
        self._throttle = Throttle()
        self.watches = ResourceWatches(controller, uid, on_infra=self._infra_changed, on_tenant=self._tenant_changed)
        self._planner = Planner(controller.tree)
        copier = Copier(cluster, self._throttle, wrote=self._wrote)
        self._copies = CopySync(self.watches, copier)
        self._executor = Executor(cluster, wrote=self._wrote, outdated=self._copies.is_outdated)
        self._notes = NodeNotes(cluster, clock=controller.clock)
        self._drains = DrainWorker(
            cluster,
            controller.drain_slots,
            on_change=self.wake,
            post_event=lambda note, tenant: post_event(note, tenant, controller.clock()),
            wrote=self.watches.wrote,
        )
        view = OperatorsView(cluster, self.watches.infra_cluster, self.watches.tenant_cluster)
        self._hosts = HostsWorker(controller, view, on_change=self.wake)
        self._tokens = TokenRenewer(cluster, clock=controller.clock, wrote=self._wrote, on_change=self.wake)
        self._certificates = CertificateIssuer(cluster, controller.tenant_client, controller.clock)
        self._workers = (copier, self._notes, self._drains, self._hosts, self._tokens, self._certificates)
        self.status = StatusWriter(cluster, self._throttle, clock=controller.clock, on_report=controller.news.set)
        self.status.record.host = self.watches.tenant_node
        self.running = False
        self._deletion_plan: PlanFunction | None = None
        self._synced = False
        """Whether the watches have their first lists. Until then, each response is examined without a pause."""
        self._throttled_for = 0.0
        """As the last plan saw it. If the throttling has ended since, another plan must still report that."""
        self._failures = 0
        self._closed = False

    @property
    def title(self) -> str:
        """The resource's `namespace/name`."""
        return self.watches.owner

    def wake(self) -> None:
        self._wakeups.changed()

    async def run(self, until: Awaitable[Any], deletion_plan: PlanFunction | None = None) -> None:
        """Reconcile after each change, until `until` completes.

        Args:
            until: stops the loop.
            deletion_plan: replaces the usual plan. Without it, a resource that is being deleted is left alone.

        """
        logs.resource.set(self.title)
        self.running = True
        self._deletion_plan = deletion_plan
        stop = asyncio.ensure_future(until)
        delay: float | None = 0.0
        try:
            while not (stop.done() or self._closed):
                await self._wakeups.wait(stop, delay, pause=self._synced, at_least=self._throttle.delay)
                if not (stop.done() or self._closed):
                    began = time.monotonic()
                    failures = self._failures
                    delay = await self._try_reconcile()
                    self._wakeups.ended()
                    self.status.record.ended(time.monotonic() - began, failed=self._failures > failures)
        finally:
            stop.cancel()
            try:
                for worker in self._workers:
                    await worker.cancel()
                # The namespace's watches stay, because a deletion still needs them.
                await self.watches.close_tenant()
            finally:
                self.running = False

    async def _try_reconcile(self) -> float | None:
        """Reconcile once. Return the seconds until the next reconcile if nothing changes, or None."""
        try:
            return await self._reconcile()
        except ClusterError as error:
            logger.warning("The status could not be written: %s", error)
        except Exception as error:
            # A bug must neither stop this resource's loop nor go unnoticed.
            logger.exception("This reconcile failed. Retrying. Please report this bug.")
            await self.status.write_exception(error, self.watches.config)
        return self._back_off()

    async def _reconcile(self) -> float | None:
        if self.watches.deleting and self._deletion_plan is None:
            return None  # otherwise it would recreate what the deletion removes

        if await self._release_fields():
            return 1.0

        # Observe
        await self.watches.refresh()
        if wait := self._wait_for_responses():
            return wait

        # Plan
        infra, plan = await self._plan()
        if wait := self._wait_for_responses():
            return wait  # the plan has started more watches

        # Apply, and plan again from the result
        new_mappings = plan.node_notes  # only the plan before the writes knows that a DPU's host is new
        failures = await self.execute(plan)
        if plan.steps:
            infra, plan = await self._plan()
        self.watches.want_to_report(plan, self._drains.forbidden)
        self._notes.offer((*new_mappings, *plan.node_notes))
        if plan.host_work is not None:
            self._drains.offer(plan.host_work.steps, self.watches.verified_client)
        self._tokens.offer(plan.renewals, self.watches.verified_client)
        orders = plan.certificate_orders
        self._certificates.offer(orders, self.watches.dpus_access() if orders else None)

        # Report
        if not failures and (wait := self._wait_for_responses(to_report=True)):
            return wait
        plan = compose.with_hosts(plan, self._move_hosts(infra, plan))
        await self.status.write(compose.with_failures(plan, tuple(f.message for f in failures)), infra.config)
        await self.status.announce(self._hosts.take_notes(), infra.config)
        if failures:
            return self._back_off()
        self._failures = 0
        return self._next_wakeup(plan)

    async def _release_fields(self) -> bool:
        """End the claims of `add-tenant` once another tool applies the resource. Return whether it has changed."""
        config = self.watches.config
        if self.watches.deleting or not field_owners.needs_release(config):
            return False
        try:
            await self._controller.cluster.merge_patch(ref_of(config), field_owners.release(config))
        except ApiError as error:
            if not error.conflict:
                logger.warning("The fields that add-tenant has set could not be released: %s", error)
            return error.conflict
        await self.status.announce(field_owners.notes(config), config)
        return True

    def _wait_for_responses(self, *, to_report: bool = False) -> float:
        """Return how many more seconds to wait for first responses. The last one then starts a reconcile at once."""
        wait = self.watches.wait_for_responses(to_report=to_report)
        self._synced = not wait
        return wait

    def _move_hosts(self, infra: InfraCluster, plan: TenantPlan) -> HostsReport | None:
        """Offer the snapshot to the worker. This comes last, because it needs all that the status needs."""
        if self._deletion_plan is not None or not self._hosts.is_needed(infra.config):
            return None
        client = self.watches.verified_client
        mapped = plan.claim.hosts if plan.claim else frozenset()
        report = self._hosts.offer(infra, self.watches.tenant_cluster(), client.access if client else None, mapped)
        return with_lockout(report, self.watches.rejections.of(HostWrite.EMPTY)) if report else None

    async def _plan(self) -> tuple[InfraCluster, TenantPlan]:
        """Make a plan, and start to observe what it needs. Plan again if some of that could be read at once."""
        infra, plan = await self._plan_once()
        if await self.watches.want(plan):
            infra, plan = await self._plan_once()
        self._copies.track({key: ref for key, ref in plan.copies.items() if ref in infra.live})
        return infra, plan

    async def _plan_once(self) -> tuple[InfraCluster, TenantPlan]:
        infra = await self.watches.infra_cluster()
        infra = dataclasses.replace(infra, renewal_problems=self._tokens.problems(infra.live))
        self._throttled_for = self._throttle.throttled_for
        tenant = dataclasses.replace(
            self.watches.tenant_cluster(),
            refusals=self._drains.refusals,
            writes_throttled=bool(self._throttled_for),
        )
        with self._controller.gaps.planning(self._throttle.charge_planning):
            if self._deletion_plan is not None:
                return infra, self._deletion_plan(infra, tenant)
            return infra, self._planner.plan(infra, tenant, self.watches.stores)

    async def execute(self, plan: TenantPlan) -> tuple[FailedStep, ...]:
        """Execute a plan's steps in infra, and return those that failed."""
        for step in plan.steps:
            self._throttle.charge_write(step.object if isinstance(step, Apply) else {})
        return await self._executor.execute(plan.steps) if plan.steps else ()

    def _back_off(self) -> float:
        """Count a failure, and return the seconds until the retry."""
        self._failures += 1
        return min(RETRY_CAP, 2.0 ** min(self._failures, 10) / 2)

    def _next_wakeup(self, plan: TenantPlan) -> float | None:
        """Return the seconds until time alone changes the plan, or None if it never does."""
        throttled_for = self._throttle.throttled_for or self._throttled_for
        delays = [delay for delay in (self.watches.suspended_for, throttled_for) if delay]
        if moment := min(filter(None, (plan.wake_at, self._tokens.retry_at)), default=None):
            delays.append(max(1.0, (moment - self._controller.clock()).total_seconds()))
        return min(delays, default=None)

    def _wrote(self, ref: Ref, obj: Obj | None) -> None:
        if ref.kind is MACHINE_CONFIG:
            self._controller.infra.wrote(ref, obj)
        else:
            self.watches.namespace.wrote(ref, obj)

    def _infra_changed(self, kind: Kind, obj: Obj | None) -> None:
        if obj is None and self.running:
            self._copies.catch_up()
        if self._results_from_copies(kind, obj):
            self._wakeups.after_copies()
        else:
            self._wakeups.changed()

    def _results_from_copies(self, kind: Kind, obj: Obj | None) -> bool:
        """Return whether the change may be a copy, or the progress of a rollout that a copy has started.

        If such a change ended the wait for a burst of copies, each rollout would trigger the plan that starts the next.
        """
        if kind == DAEMON_SET and obj is not None:
            deleted = self.watches.namespace.get(ref_of(obj)).object is None
            return not deleted
        return kind in (CONFIG_MAP, POD)

    def _tenant_changed(self, key: TenantKey | None, obj: Obj | None) -> None:
        if key is None:  # the connection, or a Node
            self._wakeups.changed()
            return
        if self.running and obj is None:
            self._copies.catch_up()
        elif self.running and obj and self._copies.copy(key, obj) and not self._throttle.throttled_for:
            self._wakeups.copying()
        self._wakeups.after_copies()

    async def close(self) -> None:
        """Stop the loop, the writes and the watches of this resource."""
        self._closed = True
        self.wake()
        for worker in self._workers:
            await worker.close()
        await self.watches.close()  # last, because the workers use its client for the tenant


def utc_now() -> dt.datetime:
    return dt.datetime.now(dt.UTC)
