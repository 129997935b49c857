"""Polls the tenant's pods that are scheduled but not running. A watch would see every new pod, which is too costly."""

import asyncio
from collections.abc import Callable

from dpu_operator.kube.access import Access
from dpu_operator.kube.budget import TenantBudget
from dpu_operator.kube.client import Cluster, ClusterError
from dpu_operator.kube.concurrency import cancel_and_wait
from dpu_operator.model.kinds import POD, Obj
from dpu_operator.model.objects import STARTING
from dpu_operator.observe.scope import host_pod

AGE = 1200.0
"""Seconds between polls. This keeps the load low, and a pod without a network stays stuck for much longer."""
LIMIT = 500
"""Pods that are read at most. They are held outside of the tenant's budget for watches."""


class StartingPods:
    """Polls in the background, so that the reconcile loop does not wait.

    Any user of the tenant can create pods that are too large to list. So each poll has a client and a budget of its
    own: exceeding it skips the poll instead of suspending the tenant.

    Args:
        on_change: called when the result differs from the previous one.

    """

    def __init__(self, on_change: Callable[[], None]) -> None:
        self._on_change = on_change
        self._polled_at = -AGE
        self._task: asyncio.Task[None] | None = None
        self.found: tuple[Obj, ...] = ()
        """The result of the last poll."""

    def want(self, tenant: Access) -> None:
        """Start a poll if the last one is older than AGE."""
        now = asyncio.get_running_loop().time()
        if self._task is None and now - self._polled_at >= AGE:
            self._polled_at = now
            self._task = asyncio.create_task(self._poll(tenant), name="starting pods")

    async def _poll(self, tenant: Access) -> None:
        try:
            async with Cluster(tenant, budget=TenantBudget()) as client:
                pods, _ = await client.list(POD, fields=STARTING, limit=LIMIT, keep=host_pod)
        except ClusterError:
            return  # an outage is reported elsewhere
        finally:
            self._task = None
        before, self.found = self.found, tuple(pods)
        if before != self.found:
            self._on_change()

    async def close(self) -> None:
        await cancel_and_wait(self._task)
        self._task = None
