"""The tenant's pods that have a node and do not run yet, looked at now and then: each pod begins as one, too many to watch them."""

import asyncio
from collections.abc import Callable

from dpu_operator.kinds import POD, Obj
from dpu_operator.kube.client import Cluster, ClusterError
from dpu_operator.model.objects import STARTING
from dpu_operator.observe.scope import host_pod

AGE = 1200.0
"""Seconds between two looks: an idle tenant sees little of us, and a pod that gets no network waits for days."""
LIMIT = 500
"""Pods that are read at most. They are held outside of the tenant's budget for watches."""


class StartingPods:
    """Looks beside the reconcile loop, which must not wait for it.

    Args:
        on_change: called when others than before were found.

    """

    def __init__(self, on_change: Callable[[], None]) -> None:
        self._on_change = on_change
        self._looked_at = -AGE
        self._task: asyncio.Task[None] | None = None
        self.found: tuple[Obj, ...] = ()
        """As they were at the last look."""

    def want(self, tenant: Cluster) -> None:
        """Look again where the last look is old."""
        now = asyncio.get_running_loop().time()
        if self._task is None and now - self._looked_at >= AGE:
            self._looked_at = now
            self._task = asyncio.create_task(self._look(tenant), name="starting pods")

    async def _look(self, tenant: Cluster) -> None:
        try:
            pods, _ = await tenant.list(POD, fields=STARTING, limit=LIMIT, keep=host_pod)
        except ClusterError:
            return  # it is no news that there is no answer
        finally:
            self._task = None
        before, self.found = self.found, tuple(pods)
        if before != self.found:
            self._on_change()

    async def close(self) -> None:
        """Look no more."""
        if (task := self._task) is not None:
            task.cancel()
            await asyncio.gather(task, return_exceptions=True)
            self._task = None
