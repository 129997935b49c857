"""Updates the copy of a changed tenant object without a plan.

A plan reads and renders everything, while a copy needs only the object that the watch has just delivered. `CopySync`
decides which copies can be written at once, and `Copier` writes them. A full reconcile follows, and repairs anything
that failed here.
"""

import logging
from collections.abc import Callable, Mapping
from functools import partial

from dpu_operator.apply.executor import FailedStep, apply
from dpu_operator.kube.client import Cluster, ClusterError
from dpu_operator.kube.throttle import Throttle
from dpu_operator.kube.worker import Worker
from dpu_operator.model.clusters import TenantKey
from dpu_operator.model.fields import text_at
from dpu_operator.model.kinds import Obj
from dpu_operator.model.objects import Ref
from dpu_operator.model.planned import Apply, Step
from dpu_operator.observe.watches.resource_watches import ResourceWatches
from dpu_operator.plan import compose
from dpu_operator.plan.diff import is_ours
from dpu_operator.plan.missed_copies import missed_copies
from dpu_operator.plan.ovnkube import tenant_copies

logger = logging.getLogger(__name__)


class Copier(Worker):
    """Applies the newest version of each copy, with one write at a time per copy. Intermediate versions are skipped.

    Args:
        cluster: the infra API server.
        throttle: charged with each write. While it throttles, copies are left to the reconcile loop.
        wrote: called with the result of each write.

    """

    def __init__(self, cluster: Cluster, throttle: Throttle, *, wrote: Callable[[Ref, Obj | None], None]) -> None:
        super().__init__()
        self._throttle = throttle
        self._cluster = cluster
        self._wrote = wrote
        self._waiting: dict[Ref, Callable[[], Apply]] = {}

    def offer(self, ref: Ref, step: Callable[[], Apply]) -> None:
        """Queue a write, replacing any queued write for the same object."""
        self._waiting[ref] = step
        self._start(f"copy {ref}", partial(self._work, ref))

    async def _work(self, ref: Ref) -> None:
        while make_step := self._waiting.pop(ref, None):
            if self._throttle.throttled_for:
                return
            step = make_step()
            self._throttle.charge_write(step.object)
            try:
                self._wrote(ref, await apply(step, self._cluster))
            except ClusterError as error:
                # The reconcile that follows sees the difference, tries again and reports.
                logger.debug("%s", FailedStep(step, error).message)

    def _drop_queue(self) -> None:
        self._waiting.clear()


class CopySync:
    """Updates one OVNKubeConfig's existing copies of tenant objects at once, without waiting for a reconcile."""

    def __init__(self, watches: ResourceWatches, copier: Copier) -> None:
        self._watches = watches
        self._copier = copier
        self._copies: Mapping[TenantKey, Ref] = {}
        self._caught_up: dict[Ref, Step] = {}

    def track(self, copies: Mapping[TenantKey, Ref]) -> None:
        """Record which tenant objects have a copy in the infra cluster, and where, according to the last plan."""
        self._copies = copies

    def copy(self, key: TenantKey, source: Obj) -> bool:
        """Copy a tenant object that has just changed. Return False if that must be left to a plan."""
        ref = self._copies.get(key) if self._watches.verified_client else None
        # Since the last plan, another object may have replaced the copy.
        live = self._live(ref) if ref else None
        if not ref or live is None or not is_ours(live, self._watches.owner) or tenant_copies.malformed(key, source):
            return False
        config = self._watches.config
        uid = text_at(live, "metadata", "uid")
        self._copier.offer(ref, lambda: compose.copy_step(key, source, ref, config, uid=uid))
        return True

    def catch_up(self) -> None:
        """Update the copies of tenant objects that changed while they were not watched. Call it after a new list."""
        if self._watches.deleting:
            return
        for step in missed_copies(self._watches.config, live=self._live, source=self._watches.tenant_object):
            if self._caught_up.get(step.ref) != step:  # otherwise it is being written
                self._caught_up[step.ref] = step
                self._copier.offer(step.ref, lambda step=step: step)  # type: ignore[misc]

    def is_outdated(self, step: Step) -> bool:
        """Return whether a planned copy is of an older version of its source, so that a newer copy is under way."""
        if not isinstance(step, Apply) or not step.source_version:
            return False
        key = next((key for key, ref in self._copies.items() if ref == step.ref), None)
        current = self._watches.tenant_cluster().object(key) if key else None
        return current is not None and current["metadata"].get("resourceVersion") != step.source_version

    def _live(self, ref: Ref) -> Obj | None:
        return self._watches.namespace.get(ref).object
