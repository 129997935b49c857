"""Polls the hosts' Leases. A watch would cost far more, because each DPU renews its Lease every ten seconds."""

import asyncio
import math
from collections.abc import Callable

from dpu_operator.kube.client import Cluster, ClusterError
from dpu_operator.kube.concurrency import cancel_and_wait
from dpu_operator.kube.link import LinkGate
from dpu_operator.model.clusters import LinkState
from dpu_operator.model.leases import HostLeases
from dpu_operator.observe.leases import PAGE, get_leases, list_leases
from dpu_operator.observe.scope import health_lease
from dpu_operator.observe.watches.group import OPTIONAL_DELAY

INTERVAL = 20.0
"""Seconds between two polls, for each page of the list. With 5,000 hosts, that is 80 seconds."""
MAX_AGE = 10.0
"""Seconds after which a Lease is read again if a decision depends on it."""


class LeasePoller:
    """The Leases in one tenant's namespace. `on_change` is called when one appears, expires or is renewed again."""

    def __init__(self, tenant: Cluster, link: LinkGate, namespace: str, *, on_change: Callable[[], None]) -> None:
        self._tenant = tenant
        self._link = link
        self._namespace = namespace
        self._on_change = on_change
        self._task: asyncio.Task[None] | None = None
        self._lock = asyncio.Lock()
        self._needed: tuple[str, ...] = ()
        self._read_at = self._denied_at = -math.inf
        self._found = HostLeases()
        self.requested_at = 0.0
        """The event loop time at which the polls began."""

    @property
    def found(self) -> HostLeases:
        return self._found if self._link.link.state is LinkState.UP else HostLeases()

    @property
    def settled(self) -> bool:
        """Whether no poll is wanted, or the first one has finished."""
        return self._task is None or self._read_at > -math.inf

    def start(self) -> None:
        """Poll in the background from now on."""
        if self._task is None:
            self.requested_at = _time()
            self._task = asyncio.create_task(self._run(), name=f"{self._tenant.access.host} leases")

    async def refresh(self, hosts: tuple[str, ...]) -> bool:
        """Make the Leases of these hosts current, and return whether anything has changed.

        An account that may not list Leases reads no others.
        """
        is_new = not set(hosts) <= set(self._needed)
        self._needed = hosts
        is_due = is_new or (bool(hosts) and _time() - self._read_at >= MAX_AGE)
        return is_due and await self._read()

    async def close(self) -> None:
        await cancel_and_wait(self._task)

    async def _run(self) -> None:
        while True:
            is_first = not self.settled
            if await self._read() or is_first:
                self._on_change()
            await asyncio.sleep(INTERVAL * max(1, math.ceil(len(self._found.objects) / PAGE)))

    async def _read(self) -> bool:
        async with self._lock:
            before = _outcome(self._found)
            try:
                found = await self._request() if self._link.link.state is LinkState.UP else HostLeases()
                self._found = found.after(self._found)
            except ClusterError:
                self._found = HostLeases()  # an old Lease proves nothing, and the watches report an outage
            self._read_at = _time()
            return _outcome(self._found) != before

    async def _request(self) -> HostLeases:
        if _time() - self._denied_at >= OPTIONAL_DELAY:
            if found := await list_leases(self._tenant, self._namespace, health_lease):
                return found
            self._denied_at = _time()
        return await get_leases(self._tenant, self._namespace, health_lease, self._needed)


def _outcome(leases: HostLeases) -> object:
    """Return what a plan depends on. A renewal of a valid Lease does not change it."""
    return leases.read_at is None, set(leases.objects), leases.expired, leases.revived


def _time() -> float:
    return asyncio.get_running_loop().time()
