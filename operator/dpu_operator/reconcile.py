"""observe → plan → apply → report, for one OVNKubeConfig, for as long as it lives."""

import asyncio
import dataclasses
import datetime as dt
import logging
import time
from collections.abc import Awaitable
from typing import Any, Protocol

from dpu_operator import plan as planning
from dpu_operator.apply.copier import Copier
from dpu_operator.apply.drains import SETTLING, DrainWorker, Turns, give_all_back, open_gates
from dpu_operator.apply.executor import Executor, Failure
from dpu_operator.kinds import CONFIG_MAP, EVENT, MACHINE_CONFIG, OVN_KUBE_CONFIG, Kind, Obj
from dpu_operator.kube.client import ClusterError
from dpu_operator.model.clusters import InfraCluster, TenantKey
from dpu_operator.model.objects import Ref
from dpu_operator.model.planned import Apply, Step, TenantPlan
from dpu_operator.observe.watches import resource_watches
from dpu_operator.observe.watches.object_store import is_older
from dpu_operator.observe.watches.resource_watches import ResourceWatches
from dpu_operator.plan.conditions import reconcile_failed
from dpu_operator.plan.delivery.machineconfig import Tree
from dpu_operator.plan.diff import is_ours
from dpu_operator.plan.objects import text_at
from dpu_operator.plan.ovnkube import tenant_copies
from dpu_operator.planner import Planner
from dpu_operator.report import events, logs, status
from dpu_operator.report.metrics import Record
from dpu_operator.report.node_events import NodeNotes, say
from dpu_operator.throttle import Throttle
from dpu_operator.wakeups import Gaps, Wakeups

logger = logging.getLogger(__name__)

RETRY_CAP = 30.0
"""Seconds between two tries of writes that fail."""


class Shared(resource_watches.Shared, Protocol):
    """What the reconcilers of all resources share; the controller has it."""

    tree: Tree
    news: asyncio.Event
    drain_turns: Turns
    gaps: Gaps


class Reconciler:
    """The reconcile loop of one resource, with all that it watches.

    Args:
        controller: what it shares with the other resources.
        uid: of its OVNKubeConfig.

    """

    def __init__(self, controller: Shared, uid: str) -> None:
        self._controller = controller
        self._wakeups = Wakeups(controller.gaps)
        self._throttle = Throttle()
        self._answered = False
        """Whether the watches have given what a plan needs; until then each answer is looked at once it is there."""
        self._watches = ResourceWatches(controller, uid, on_infra=self._infra_changed, on_tenant=self._tenant_changed)
        self._namespace = self._watches.namespace
        self._planner = Planner(controller.tree)
        self._executor = Executor(controller.cluster, wrote=self._wrote, outdated=self._outdated)
        self._first_objects_due = True
        self._begin()
        self._hosts_back = False
        self._running = False
        self._removal: asyncio.Task[None] | None = None
        """The loop while hosts are drained for the resource's deletion: kopf ends that of before, and looks in every 30 s only."""
        self._removed = asyncio.Event()
        """Ends it."""
        self._waits_for = "Hosts are about to be drained."
        """What the deletion waits for then; '' when no more hosts are to be drained."""
        self._copies: dict[TenantKey, Ref] = {}
        """The copies that are there and ours, which may be written without a plan."""
        self._missed: dict[Ref, Step] = {}
        """The last copies that were made after a list, see `planning.missed_copies`."""
        self._failures = 0
        self._closed = False
        self._written: Obj | None = None
        self.record = Record()

    def _begin(self) -> None:
        """Who writes beside the loop, for as long as it runs."""
        controller = self._controller
        self._copier = Copier(controller.cluster, self._throttle, wrote=self._wrote)
        self._notes = NodeNotes(controller.cluster, clock=controller.clock)
        self._hosts = DrainWorker(
            controller.cluster,
            controller.drain_turns,
            on_change=self.wake,
            say=lambda note, tenant: say(note, tenant, controller.clock()),
            wrote=self._watches.wrote,
        )

    @property
    def _config(self) -> Obj:
        return self._watches.config

    @property
    def title(self) -> str:
        """`namespace/name`, as the log has it."""
        meta = self._config["metadata"]
        return f"{meta['namespace']}/{meta['name']}"

    def wake(self) -> None:
        """Something that this resource looks at has changed."""
        self._wakeups.changed()

    async def run(self, until: Awaitable[Any]) -> None:
        """Reconcile whenever something changes, until told to stop."""
        logs.resource.set(self.title)
        self._running = True
        stop = asyncio.ensure_future(until)
        delay: float | None = 0.0
        try:
            while not (stop.done() or self._closed):
                await self._wakeups.wait(stop, delay, pause=self._answered, at_least=self._throttle.delay)
                if not (stop.done() or self._closed):
                    began, failures = time.monotonic(), self._failures
                    delay = await self._turn()
                    self._wakeups.ended()
                    self.record.ended(time.monotonic() - began, failed=self._failures > failures)
        finally:
            stop.cancel()
            # The namespace's watches stay: a removal still looks at what is there.
            try:
                await self._executor.cancel()
                await self._copier.close()
                await self._notes.close()
                await self._hosts.close()
                await self._watches.close_tenant()
            finally:
                self._running = False

    async def _turn(self) -> float | None:
        """One reconcile. Returns after how many seconds to look again if nothing wakes us."""
        try:
            return await self._reconcile()
        except ClusterError as error:
            logger.warning("The infra API server does not take our report: %s", error)
        except Exception as error:
            # A defect of ours must not end the loop of this resource, nor be silent.
            logger.exception("This reconcile failed. Please report it; it is tried again.")
            await self._report_defect(error)
        return self._failed()

    async def _report_defect(self, error: Exception) -> None:
        """Replace the conditions, which would otherwise keep showing the last state that could be evaluated."""
        last = self.record.plan or TenantPlan(steps=(), conditions=())
        conditions = reconcile_failed.conditions(self._newest(self._config), type(error).__name__)
        try:
            await self._report(dataclasses.replace(last, conditions=conditions), self._config, only_conditions=True)
        except ClusterError as failure:
            logger.warning("The status could not be written: %s", failure)

    def _failed(self) -> float:
        """Count it. Returns after how many seconds to try again: ever more."""
        self._failures += 1
        return min(RETRY_CAP, 2.0 ** min(self._failures, 10) / 2)

    # plan, apply, report

    async def _reconcile(self) -> float | None:
        if self._watches.deleting and self._removal is None:
            return None  # else what `remove` takes away would be written again
        await self._watches.refresh()
        if wait := self._watches.wait_for_answers():
            self._answered = False
            await self._watches.look_ahead()
            await self._begin_first_objects()
            return wait
        self._answered, self._first_objects_due = True, False
        infra, plan = await self._plan()
        if wait := self._watches.wait_for_answers():
            return wait  # what this topology needs besides is asked for just now
        failures: tuple[Failure, ...] = ()
        notes = plan.node_notes
        if plan.steps:
            for step in plan.steps:
                self._throttle.charge_write(step.object if isinstance(step, Apply) else {})
            failures = await self._executor.execute(plan.steps)
            infra, plan = await self._plan()
        self._watches.want_to_report(plan, self._hosts.forbidden)
        # A tenant node is new until the DPU is told of it, which the steps do.
        self._notes.offer((*notes, *plan.node_notes))
        if plan.host_work is not None:
            self._hosts.offer(plan.host_work.steps, self._watches.tenant.client if self._watches.tenant else None)
        if not failures and (wait := self._watches.wait_for_answers(to_report=True)):
            self._answered = False
            return wait
        await self._report(planning.with_failures(plan, tuple(f.sentence for f in failures)), infra.config)
        if failures:
            return self._failed()
        self._failures = 0
        return self._next_wakeup(plan)

    def _next_wakeup(self, plan: TenantPlan) -> float | None:
        """Return the seconds until time alone changes the plan, or None if it never does."""
        delays = [delay for delay in (self._watches.suspended_for, self._throttle.throttled_for) if delay]
        if plan.wake_at is not None:
            delays.append(max(1.0, (plan.wake_at - self._controller.clock()).total_seconds()))
        return min(delays, default=None)

    async def _begin_first_objects(self) -> None:
        """Once before the first plan, as soon as it can be told whether the tenant can be served."""
        if self._first_objects_due and self._watches.tenant_is_known:
            self._first_objects_due = False
            infra = await self._watches.infra_cluster()
            if not (self._watches.deleting or self._closed):
                self._executor.begin(planning.first_objects(infra, self._watches.tenant_cluster()))

    async def _plan(self) -> tuple[InfraCluster, TenantPlan]:
        """Look and plan; once more where the plan asks for something that can be read at once.

        The plan also decides which further tenant objects are needed, and which copies can go the short way.
        """
        infra, plan = await self._plan_once()
        if await self._watches.want(plan):
            infra, plan = await self._plan_once()
        self._copies = {key: ref for key, ref in plan.copies.items() if ref in infra.live}
        return infra, plan

    async def _plan_once(self) -> tuple[InfraCluster, TenantPlan]:
        infra = await self._watches.infra_cluster()
        tenant = dataclasses.replace(
            self._watches.tenant_cluster(),
            refusals=self._hosts.refusals,
            writes_throttled=bool(self._throttle.throttled_for),
        )
        with self._controller.gaps.planning(self._throttle.charge_planning):
            if self._removal is None:
                return infra, self._planner.plan(infra, tenant, self._watches.stores)
            plan, self._waits_for = planning.drained_removal(infra, tenant)
        return infra, plan

    def _outdated(self, step: Step) -> bool:
        """A copy whose tenant object has changed since the plan: the newer one is on its way already."""
        if not isinstance(step, Apply) or not step.source_version:
            return False
        key = next((key for key, ref in self._copies.items() if ref == step.ref), None)
        current = self._watches.tenant_cluster().object(key) if key else None
        return current is not None and current["metadata"].get("resourceVersion") != step.source_version

    def _wrote(self, ref: Ref, obj: Obj | None) -> None:
        if ref.kind is MACHINE_CONFIG:
            self._controller.infra.wrote(ref, obj)
        else:
            self._namespace.wrote(ref, obj)

    def _newest(self, config: Obj) -> Obj:
        """Return the resource with our last status, which the watch may not have delivered yet."""
        return self._written if self._written is not None and is_older(config, self._written) else config

    async def _report(self, plan: TenantPlan, config: Obj, *, only_conditions: bool = False) -> None:
        """Write what was judged of the resource as it was then; by now there may be a newer generation."""
        self.record.plan = plan
        self._controller.news.set()
        now, meta = self._controller.clock(), config["metadata"]
        before = self._newest(config).get("status") or {}
        after = status.status_of(plan, before=before, generation=meta.get("generation", 0), now=now)
        if only_conditions:
            after = {key: after[key] for key in ("observedGeneration", "state", "conditions")}
        if after == {key: before.get(key) for key in after}:
            return
        self._throttle.charge_write(after)
        ref = Ref(OVN_KUBE_CONFIG, meta["namespace"], meta["name"])
        self._written = await self._controller.cluster.merge_patch(ref, {"status": after}, subresource="status")
        changed = status.changed_conditions(plan, before)
        for condition in changed:
            logger.info("%s=%s %s: %s", condition.type, condition.status, condition.reason, condition.message)
        await asyncio.gather(*(self._post(events.event_for(condition, config, now)) for condition in changed))

    async def _post(self, event: Obj) -> None:
        self._throttle.charge_write(event)
        try:
            await self._controller.cluster.create(EVENT, event["metadata"]["namespace"], event)
        except ClusterError as error:
            logger.warning("An Event could not be written; the status has the same. (%s)", error)

    async def remove(self) -> str:
        """One step of removal, for a resource that is being deleted. Returns '' when done, else what it waits for."""
        logs.resource.set(self.title)
        if not self._controller.infra.settled:
            return "Waiting for the infra API server's first answers."
        infra = await self._watches.infra_cluster()
        if waits_for := await self._drained(infra):
            return waits_for
        if not self._hosts_back and (access := self._watches.tenant_access(infra)):
            async with self._controller.tenant_client(access) as tenant:
                self._hosts_back = await give_all_back(infra.owner, tenant)
        plan, waits_for = planning.removal(infra)
        failures = await self._executor.execute(plan.steps)
        if gates := planning.all_gates_opened(infra):
            await open_gates(gates, self._controller.cluster)
            await asyncio.sleep(SETTLING)  # a new one may come in their place, and would hold its DPU for ever
            plan, waits_for = planning.removal(await self._watches.infra_cluster())
        if waits_for:
            try:
                await self._report(planning.with_failures(plan, tuple(f.sentence for f in failures)), infra.config)
            except ClusterError as error:
                logger.warning("The status could not be written: %s", error)
        return failures[0].sentence if failures else waits_for

    async def _drained(self, infra: InfraCluster) -> str:
        """What the deletion waits for while hosts are drained for it; '' where none is, or no more will be."""
        if planning.in_removal(infra) and self._waits_for and not self._removed.is_set():
            if self._removal is None and not self._running:
                self._begin()
                self._removal = asyncio.create_task(self.run(self._removed.wait()), name=f"removal of {self.title}")
            return self._waits_for
        self._removed.set()
        if self._removal is not None:
            await asyncio.wait({self._removal})
        return ""

    # wake-ups

    def _infra_changed(self, kind: Kind, obj: Obj | None) -> None:
        if obj is None:
            self._copy_missed()
        # The echo of a copy may come before the answer to its write.
        (self._wakeups.copy_changed if kind == CONFIG_MAP else self._wakeups.changed)()

    def _tenant_changed(self, key: TenantKey | None, obj: Obj | None) -> None:
        if key is None:  # the link, or a node
            self._wakeups.changed()
            return
        if obj is None:
            self._copy_missed()
        ref = self._copies.get(key)
        if ref and obj and self._is_ours(ref) and not tenant_copies.malformed(key, obj):
            config = self._config
            uid = text_at(self._namespace.get(ref).object, "metadata", "uid")
            self._copier.offer(ref, lambda: planning.copy_step(key, obj, ref, config, uid=uid))
            if not self._throttle.throttled_for:
                self._wakeups.copying()
        self._wakeups.copy_changed()

    def _copy_missed(self) -> None:
        """After a list: some of it may have changed while nobody looked."""
        if not self._running or self._watches.deleting:
            return
        steps = planning.missed_copies(
            self._config, live=lambda ref: self._namespace.get(ref).object, source=self._watches.tenant_object
        )
        for step in steps:
            if self._missed.get(step.ref) != step:  # else it is on its way
                self._missed[step.ref] = step
                self._copier.offer(step.ref, lambda step=step: step)  # type: ignore[misc]

    def _is_ours(self, ref: Ref) -> bool:
        """Whether what is there now is ours; since the last plan somebody may have put something in its place."""
        live = self._namespace.get(ref).object
        return live is not None and is_ours(live, self.title)

    async def close(self) -> None:
        """End the loop, the watches and the writes of this resource."""
        self._closed = True
        self.wake()
        if self._removal is not None:
            self._removal.cancel()
            await asyncio.gather(self._removal, return_exceptions=True)
        await self._copier.close()
        await self._notes.close()
        await self._hosts.close()
        await self._watches.close()


def utc_now() -> dt.datetime:
    """The clock of the running operator."""
    return dt.datetime.now(dt.UTC)
