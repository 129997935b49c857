"""Writes the copy of a changed tenant object without a plan.

A plan reads and renders everything, while a copy needs only the object that the watch has just delivered. A full
reconcile follows, and repairs anything that failed here.
"""

import asyncio
import logging
from collections.abc import Callable

from dpu_operator.apply.executor import Failure, apply
from dpu_operator.kinds import Obj
from dpu_operator.kube.client import Cluster, ClusterError
from dpu_operator.model.objects import Ref
from dpu_operator.model.planned import Apply
from dpu_operator.throttle import Throttle

logger = logging.getLogger(__name__)


class Copier:
    """Applies the newest version of each copy, with one write at a time per copy. Intermediate versions are skipped.

    Args:
        cluster: the infra API server.
        throttle: charged with each write. While it throttles, copies are left to the reconcile loop.
        wrote: called with the result of each write.

    """

    def __init__(self, cluster: Cluster, throttle: Throttle, *, wrote: Callable[[Ref, Obj | None], None]) -> None:
        self._throttle = throttle
        self._cluster = cluster
        self._wrote = wrote
        self._waiting: dict[Ref, Callable[[], Apply]] = {}
        self._tasks: dict[Ref, asyncio.Task[None]] = {}
        self._closed = False

    def offer(self, ref: Ref, step: Callable[[], Apply]) -> None:
        """Queue a write, replacing any queued write for the same object."""
        if self._closed:  # a watch that is being closed may bring one more event
            return
        self._waiting[ref] = step
        if ref not in self._tasks:
            self._tasks[ref] = asyncio.create_task(self._work(ref), name=f"copy {ref}")

    async def _work(self, ref: Ref) -> None:
        try:
            while (make := self._waiting.pop(ref, None)) is not None and not self._throttle.throttled_for:
                step = make()
                self._throttle.charge_write(step.object)
                try:
                    self._wrote(ref, await apply(step, self._cluster))
                except ClusterError as error:
                    # The reconcile that follows sees the difference, tries again and reports.
                    logger.debug("%s", Failure(step, error).message)
        finally:
            del self._tasks[ref]

    async def close(self) -> None:
        """Cancel, and accept no more offers."""
        self._closed = True
        await self.cancel()

    async def cancel(self) -> None:
        """Abandon the writes that are waiting or in progress."""
        self._waiting.clear()
        tasks = list(self._tasks.values())
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
        self._tasks.clear()  # a task that had not started has not removed itself
