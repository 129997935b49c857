"""Polls the tenant's pods that have no network yet, and the finished ones that may be in their way.

A watch would see every new pod, which is too costly.

| list | read |
| --- | --- |
| the starting pods | in each poll |
| the starting pods of one host | in each poll while it has stuck pods, if the list above is too large |
| the finished pods of one host | while it is suspected, or has stuck or such finished pods; five hosts in each poll |
| the tenant's failed pods | after `SWEEP_INTERVAL`, or in each poll while there are too many of those hosts |
"""

import asyncio
import contextlib
import itertools
import logging
import math
from collections.abc import AsyncIterator, Callable, Iterable

from dpu_operator.kube.access import Access
from dpu_operator.kube.budget import OverBudget, TenantBudget
from dpu_operator.kube.client import ApiError, Cluster, ClusterError
from dpu_operator.kube.concurrency import cancel_and_wait
from dpu_operator.model.kinds import POD, Obj
from dpu_operator.model.objects import FAILED, FINISHED, STARTING
from dpu_operator.model.pod_waits import FinishedPod, ListGap, StuckPod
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
_STUCK_HOSTS = 10
"""Hosts whose starting pods are listed separately. They do not rotate, because only successive lists prove a wait."""


class _UnreadableError(Exception):
    """Trying again soon would not help."""


class _Reader:
    """Provides clients that share a budget of their own.

    Any user of the tenant can create pods that are too large to list. That must not suspend the tenant.
    """

    def __init__(self) -> None:
        self._budget = TenantBudget()
        self._paused_until = -math.inf
        self.was_forbidden = False
        """Whether a missing permission caused the latest pause."""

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
            self.was_forbidden = isinstance(error, ApiError)
            self._paused_until = _time() + BACKOFF
            raise _UnreadableError from error


class _Series:
    """Successive lists of the starting pods of one host, or of the whole tenant."""

    def __init__(self, host: str | None = None) -> None:
        self._host = host
        self._reader = _Reader()
        self.waits: Waits | None = None
        self.gap: ListGap | None = None

    @property
    def stuck(self) -> tuple[StuckPod, ...] | None:
        return self.waits.stuck if self.waits else None

    async def poll(self, tenant: Access) -> tuple[Obj, ...]:
        """List the pods again, and return the overdue ones."""
        try:
            async with self._reader.connect(tenant) as client:
                pods, _ = await client.list(POD, on_node=self._host, fields=STARTING, limit=LIMIT, keep=polled_pod)
                now = client.now()
        except _UnreadableError:
            self.waits = None
            self.gap = ListGap(is_forbidden=self._reader.was_forbidden)
            return ()
        is_complete = len(pods) < LIMIT
        if is_complete and self.gap:
            self.waits = None  # the pods that were left out have not been observed for long enough
        self.gap = None if is_complete else ListGap()
        self.waits = (self.waits or Waits(now)).after(pods[:LIMIT], now)
        return tuple(pod for pod in pods[:LIMIT] if is_overdue(pod, now))


class StartingPods:
    """Polls in the background. `on_change` is called when a result differs from the previous one."""

    def __init__(self, on_change: Callable[[], None]) -> None:
        self._on_change = on_change
        self._task: asyncio.Task[None] | None = None
        self._tenant: Access | None = None
        self._of_tenant = _Series()
        self._of_hosts: dict[str, _Series] = {}
        self._stuck_hosts: frozenset[str] = frozenset()
        self._finished_reader = _Reader()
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
        self.gap: ListGap | None = None
        self.finished: tuple[FinishedPod, ...] | None = None

    def want(self, tenant: Access | None, suspected: frozenset[str], stuck: frozenset[str] = frozenset()) -> None:
        """Poll this tenant from now on, or pause if it is None.

        `suspected` hosts may have new finished pods, and `stuck` ones are reported to have stuck pods.
        """
        self._stuck_hosts = stuck
        self._tenant = tenant
        self._suspected = suspected
        self._due = self._due | suspected if tenant else frozenset()
        if tenant and self._task is None:
            self._task = asyncio.create_task(self._run(), name="starting pods")

    async def _run(self) -> None:
        try:
            while tenant := self._tenant:
                before = (self.overdue, self.stuck, self.gap, self.finished)
                await self._poll_starting(tenant)
                await self._poll_finished(tenant)
                if before != (self.overdue, self.stuck, self.gap, self.finished):
                    self._on_change()
                await asyncio.sleep(SHORT_INTERVAL)
                if self._is_at_rest():
                    await asyncio.sleep(INTERVAL - SHORT_INTERVAL)
        finally:
            self._task = None
            self._forget_waits()
            self.finished = None

    def _is_at_rest(self) -> bool:
        waits = self._of_tenant.waits
        is_tracking = waits is not None and (bool(waits.tracked) or waits.stuck is None)
        return not (is_tracking or self._of_hosts or self._due)

    def _forget_waits(self) -> None:
        self._of_tenant.waits = None
        self._of_hosts = {}
        self.stuck = None
        self.gap = None

    async def _poll_starting(self, tenant: Access) -> None:
        try:
            self.overdue = await self._of_tenant.poll(tenant)
            gap = self._of_tenant.gap
            if gap and not gap.is_forbidden:
                await self._poll_stuck_hosts(tenant)
            else:
                self._of_hosts = {}
                self.stuck = self._of_tenant.stuck
                self.gap = gap
        except ClusterError:
            self._forget_waits()  # an outage is reported elsewhere

    async def _poll_stuck_hosts(self, tenant: Access) -> None:
        """Add to an incomplete list of the tenant, so that the hosts with stuck pods can be reopened."""
        still_stuck = {host for host, series in self._of_hosts.items() if series.stuck}
        hosts = sorted(self._stuck_hosts | still_stuck)[:_STUCK_HOSTS]
        self._of_hosts = {host: self._of_hosts.get(host) or _Series(host) for host in hosts}
        listed: dict[str, tuple[StuckPod, ...]] = {}
        for host, series in self._of_hosts.items():
            await series.poll(tenant)
            if series.gap is None and series.stuck is not None:
                listed[host] = series.stuck
        elsewhere = (pod for pod in self._of_tenant.stuck or () if pod.host not in listed)
        self.stuck = tuple(itertools.chain(elsewhere, *listed.values()))
        self.gap = ListGap(listed_hosts=frozenset(listed))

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
