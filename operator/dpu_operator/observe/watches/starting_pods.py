"""Polls the tenant's pods that have no network yet, and the finished ones that may be in their way.

A watch would see every new pod, which is too costly.

| list | read |
| --- | --- |
| the starting pods | in each poll |
| the finished pods of one host | while it is suspected, or has stuck or such finished pods; five hosts in each poll |
| the tenant's failed pods | after `SWEEP_INTERVAL`, or in each poll while there are too many of those hosts |
"""

import asyncio
import contextlib
import logging
import math
from collections.abc import AsyncIterator, Callable, Iterable

from dpu_operator.kube.access import Access
from dpu_operator.kube.budget import OverBudget, TenantBudget
from dpu_operator.kube.client import ApiError, Cluster, ClusterError
from dpu_operator.kube.concurrency import cancel_and_wait
from dpu_operator.model.kinds import POD, Obj
from dpu_operator.model.objects import FAILED, FINISHED, STARTING
from dpu_operator.model.pod_waits import FinishedPod, StuckPod
from dpu_operator.observe.scope import polled_pod
from dpu_operator.plan.health.pod_connections import Waits, as_finished, is_overdue

logger = logging.getLogger(__name__)

INTERVAL = 60.0
"""Seconds between polls at rest."""
SHORT_INTERVAL = 30.0
"""The same while a pod waits for its DPU, or a host is suspected. Several polls fit into one attempt of the kubelet."""
SWEEP_INTERVAL = 1200.0
BACKOFF = 600.0
"""Seconds without a list after one was forbidden or too large."""
LIMIT = 500
"""Starting pods that are read at most. They are held outside of the tenant's budget for watches."""
FINISHED_LIMIT = 1000
"""Finished pods that are read at most in one list."""
_SINGLE_HOSTS = 5


class _UnreadableError(Exception):
    """Trying again soon would not help."""


class _Reader:
    """Provides clients that share a budget of their own.

    Any user of the tenant can create pods that are too large to list. That must not suspend the tenant.
    """

    def __init__(self) -> None:
        self._budget = TenantBudget()
        self._paused_until = -math.inf

    @contextlib.asynccontextmanager
    async def connect(self, tenant: Access) -> AsyncIterator[Cluster]:
        if _time() < self._paused_until:
            raise _UnreadableError
        try:
            async with Cluster(tenant, budget=self._budget) as client:
                yield client
        except (OverBudget, ApiError) as error:
            if isinstance(error, ApiError) and error.status != 403:
                raise
            logger.info("%s: pods can't be listed, so stuck or finished ones go unnoticed (%s).", tenant.host, error)
            self._budget = TenantBudget()
            self._paused_until = _time() + BACKOFF
            raise _UnreadableError from error


class StartingPods:
    """Polls in the background. `on_change` is called when a result differs from the previous one."""

    def __init__(self, on_change: Callable[[], None]) -> None:
        self._on_change = on_change
        self._task: asyncio.Task[None] | None = None
        self._tenant: Access | None = None
        self._starting_reader = _Reader()
        self._finished_reader = _Reader()
        self._waits: Waits | None = None
        self._swept_at = -math.inf
        self._queue: list[str] = []
        """The hosts whose finished pods the last poll had no room for, longest wait first."""
        self._unswept: set[FinishedPod] = set()
        """The pods that only the list of their host has shown. They are kept while it is in the queue."""
        self._suspected: frozenset[str] = frozenset()
        self._due: frozenset[str] = frozenset()
        """The hosts that have been suspected at any time since the last poll."""
        self.overdue: tuple[Obj, ...] = ()
        self.stuck: tuple[StuckPod, ...] | None = None
        self.finished: tuple[FinishedPod, ...] | None = None

    def want(self, tenant: Access | None, suspected: frozenset[str]) -> None:
        """Poll this tenant from now on, or pause if it is None. `suspected` hosts may have new finished pods."""
        self._tenant = tenant
        self._suspected = suspected
        self._due = self._due | suspected if tenant else frozenset()
        if tenant and self._task is None:
            self._task = asyncio.create_task(self._run(), name="starting pods")

    async def _run(self) -> None:
        try:
            while tenant := self._tenant:
                before = (self.overdue, self.stuck, self.finished)
                await self._poll_starting(tenant)
                await self._poll_finished(tenant)
                if before != (self.overdue, self.stuck, self.finished):
                    self._on_change()
                await asyncio.sleep(SHORT_INTERVAL)
                if self._is_at_rest():
                    await asyncio.sleep(INTERVAL - SHORT_INTERVAL)
        finally:
            self._task = None
            self._forget_waits()
            self.finished = None

    def _is_at_rest(self) -> bool:
        is_tracking = self._waits is not None and (bool(self._waits.tracked) or self._waits.stuck is None)
        return not (is_tracking or self._due)

    def _forget_waits(self) -> None:
        self._waits = None
        self.stuck = None

    async def _poll_starting(self, tenant: Access) -> None:
        try:
            async with self._starting_reader.connect(tenant) as client:
                pods, _ = await client.list(POD, fields=STARTING, limit=LIMIT, keep=polled_pod)
                now = client.now()
        except _UnreadableError:
            self._waits = None
            self.stuck = ()  # otherwise a closed host would stay closed indefinitely
            self.overdue = ()
        except ClusterError:
            self._forget_waits()  # an outage is reported elsewhere
        else:
            self._waits = (self._waits or Waits(now)).after(pods[:LIMIT], now)
            self.stuck = self._waits.stuck
            self.overdue = tuple(pod for pod in pods[:LIMIT] if is_overdue(pod, now))

    async def _poll_finished(self, tenant: Access) -> None:
        with_stuck = [pod.host for pod in self.stuck or ()]
        with_finished = [pod.host for pod in self.finished or () if pod.claims_function]
        wanted = dict.fromkeys((*with_stuck, *sorted(self._due), *with_finished))
        hosts = [host for host in dict.fromkeys((*self._queue, *wanted)) if host in wanted]
        self._queue = hosts[_SINGLE_HOSTS:]
        queued = set(self._queue)
        self._unswept = {pod for pod in self._unswept if pod.host in queued}
        self._due = self._suspected
        sweeps = self.finished is None or len(hosts) > _SINGLE_HOSTS or _time() - self._swept_at >= SWEEP_INTERVAL
        try:
            self.finished = await self._read_finished(tenant, hosts[:_SINGLE_HOSTS], sweeps=sweeps)
        except _UnreadableError:
            self.finished = ()
        except ClusterError:
            self.finished = None

    async def _read_finished(self, tenant: Access, hosts: list[str], *, sweeps: bool) -> tuple[FinishedPod, ...]:
        if not (hosts or sweeps):
            return ()
        found: set[FinishedPod] = set()
        async with self._finished_reader.connect(tenant) as client:
            if sweeps:
                found.update(await _list_finished(client, FAILED))
                self._swept_at = _time()
            for host in hosts:
                self._unswept |= set(await _list_finished(client, FINISHED, host)) - found
        return tuple(sorted(found | self._unswept))

    async def close(self) -> None:
        await cancel_and_wait(self._task)
        self._task = None


async def _list_finished(client: Cluster, fields: str, host: str | None = None) -> Iterable[FinishedPod]:
    pods, _ = await client.list(POD, on_node=host, fields=fields, limit=FINISHED_LIMIT, keep=polled_pod)
    return filter(None, map(as_finished, pods[:FINISHED_LIMIT]))


def _time() -> float:
    return asyncio.get_running_loop().time()
