"""Writes the status of one OVNKubeConfig, with an Event and a log line for each condition that has changed."""

import asyncio
import dataclasses
import datetime as dt
import logging
from collections.abc import Callable, Iterable

from dpu_operator.kube.client import Cluster, ClusterError
from dpu_operator.kube.throttle import Throttle
from dpu_operator.model.kinds import EVENT, OVN_KUBE_CONFIG, Obj
from dpu_operator.model.objects import Ref
from dpu_operator.model.planned import Condition, TenantPlan
from dpu_operator.observe.watches.object_store import is_older
from dpu_operator.plan.conditions import reconcile_failed
from dpu_operator.report import events, status
from dpu_operator.report.metrics import Record

logger = logging.getLogger(__name__)


class StatusWriter:
    """Reports the plans of one resource, and calls `on_report` whenever `record` has a new plan."""

    def __init__(
        self, cluster: Cluster, throttle: Throttle, *, clock: Callable[[], dt.datetime], on_report: Callable[[], None]
    ) -> None:
        self._cluster = cluster
        self._throttle = throttle
        self._clock = clock
        self._on_report = on_report
        self._written: Obj | None = None
        self.record = Record()
        """The outcome of the last reconcile, for the metrics."""

    async def write(self, plan: TenantPlan, config: Obj, *, only_conditions: bool = False) -> None:
        """Write the status if it has changed. `config` is the resource as it was when the plan was made."""
        self.record.plan = plan
        self._on_report()
        now = self._clock()
        meta = config["metadata"]
        before = self._newest(config).get("status") or {}
        after = status.build_status(plan, before=before, generation=meta.get("generation", 0), now=now)
        if only_conditions:
            after = {key: after[key] for key in ("observedGeneration", "state", "conditions")}
        if after == {key: before.get(key) for key in after}:
            return
        self._throttle.charge_write(after)
        ref = Ref(OVN_KUBE_CONFIG, meta["namespace"], meta["name"])
        self._written = await self._cluster.merge_patch(ref, {"status": after}, subresource="status")
        changed = status.changed_conditions(plan, before)
        for condition in changed:
            logger.info("%s=%s %s: %s", condition.type, condition.status, condition.reason, condition.message)
        await asyncio.gather(*(self._post(events.event_for(condition, config, now)) for condition in changed))

    async def write_exception(self, error: Exception, config: Obj) -> None:
        """Replace the conditions, which would otherwise keep showing the last state that could be evaluated."""
        last = self.record.plan or TenantPlan(steps=(), conditions=())
        conditions = reconcile_failed.conditions(self._newest(config), type(error).__name__)
        try:
            await self.write(dataclasses.replace(last, conditions=conditions), config, only_conditions=True)
        except ClusterError as failure:
            logger.warning("The status could not be written: %s", failure)

    async def announce(self, notes: Iterable[Condition], config: Obj) -> None:
        """Post an Event for each step of a condition that does not change its status or reason."""
        for note in notes:
            await self._post(events.event_for(note, config, self._clock()))

    def _newest(self, config: Obj) -> Obj:
        """Return the resource with our last status, which the watch may not have delivered yet."""
        return self._written if self._written is not None and is_older(config, self._written) else config

    async def _post(self, event: Obj) -> None:
        self._throttle.charge_write(event)
        try:
            await self._cluster.create(EVENT, event["metadata"]["namespace"], event)
        except ClusterError as error:
            logger.warning("An Event could not be written; the status has the same information. (%s)", error)
