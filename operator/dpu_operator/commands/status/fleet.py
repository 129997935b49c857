"""Takes a read-only snapshot of all OVNKubeConfigs, their DPUs and their tenants."""

import asyncio
import contextlib
import dataclasses
import datetime as dt
from collections import defaultdict
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine, Iterable
from typing import Any, NamedTuple, Self

from dpu_operator.commands.common.snapshot import delivery, holder
from dpu_operator.commands.status import fleet_dpus, fleet_tenant
from dpu_operator.kinds import CONFIG_MAP, DAEMON_SET, MACHINE_CONFIG_POOL, OVN_KUBE_CONFIG, Obj
from dpu_operator.kube.client import Cluster
from dpu_operator.kube.concurrency import Item, Result
from dpu_operator.kube.leader import PLACE
from dpu_operator.model.clusters import InfraCluster, Seen, TenantCluster, Visibility
from dpu_operator.model.fields import full_name, text_at
from dpu_operator.model.objects import Ref
from dpu_operator.observe import clusters
from dpu_operator.observe.clusters import Listing, Source
from dpu_operator.observe.once import listed
from dpu_operator.plan.nodes.overrides import ENV_OVERRIDES
from dpu_operator.plan.nodes.variables import NODE_ENV
from dpu_operator.plan.ovnkube.image import DAEMON_SET_NAME
from dpu_operator.plan.tenant import cluster_identity

TENANTS_AT_ONCE = 6
"""Limits concurrency so that the first tenants can be shown early, instead of all of them late."""
TURN = 0.2
"""Seconds after which a tenant gives up its slot: a distant one is slow, but uses little CPU time."""
SILENCE = 1.0
"""Seconds after which a tenant that has not responded no longer delays the output of the others."""

Both = tuple[InfraCluster, TenantCluster]


class PendingRequests(NamedTuple):
    """The pending requests for the DPUs and the tenant of one OVNKubeConfig."""

    both: asyncio.Task[Both]
    settled: asyncio.Event
    """Set when the requests have finished, the tenant has not responded within SILENCE, or infra has failed."""


@dataclasses.dataclass(frozen=True, slots=True)
class Fleet:
    """Every OVNKubeConfig, by namespace and name."""

    infra: tuple[InfraCluster, ...]
    """The infra snapshot of each resource, still without nodes and pods."""
    pending: tuple[PendingRequests, ...]

    async def all(self) -> tuple[Both, ...]:
        """Wait for the complete snapshots of all resources."""
        return tuple(await asyncio.gather(*(each.both for each in self.pending)))

    async def as_completed(self) -> AsyncIterator[Both]:
        """Yield the snapshots in order as they arrive. Unresponsive tenants come last, so they delay no others."""
        late = []
        for each in self.pending:
            await each.settled.wait()
            if each.both.done():
                yield each.both.result()
            else:
                late.append(each.both)
        for both in late:
            yield await both


async def observe(cluster: Cluster, *, tenant: str = "", now: dt.datetime) -> tuple[Both, ...]:
    """Read all OVNKubeConfigs, or those that `tenant` selects. Return a snapshot of both clusters for each."""
    async with start_observing(cluster, tenant=tenant, now=now, in_full=True) as fleet:
        return await fleet.all()


@contextlib.asynccontextmanager
async def start_observing(
    cluster: Cluster, *, tenant: str = "", now: dt.datetime, in_full: bool = False
) -> AsyncIterator[Fleet]:
    """Start reading every OVNKubeConfig with its DPUs and its tenant. Leaving the block cancels all requests.

    Args:
        cluster: the infra API server.
        tenant: selects the resources of one namespace, or one resource as `<namespace>/<name>`.
        now: the time of the snapshot.
        in_full: read full objects for healthy pods too, instead of a summary.

    Raises:
        ClusterError: the infra cluster does not respond, or forbids listing the resources or the nodes.
    """
    async with _Tasks() as tasks:
        configs = tasks.begin(_configs(cluster))
        chosen = tasks.begin(_chosen(configs, tenant))
        infra = tasks.begin(_infra(cluster, configs, chosen, now))
        printed = tasks.begin(fleet_dpus.pod_rows(None if in_full else cluster.access))
        slots = asyncio.Semaphore(TENANTS_AT_ONCE)

        async def both(number: int, config: Obj, settled: asyncio.Event) -> Both:
            try:
                dpus, tenant_read = await start(number, config)
            finally:
                settled.set()
            return _verified(await dpus, await tenant_read)

        async def start(number: int, config: Obj) -> tuple[Awaitable[InfraCluster], Awaitable[TenantCluster]]:
            heard = asyncio.Event()
            async with slots:
                # Read the Secret first, so that the list of nodes reuses its connection. A new one costs more.
                secret = await fleet_tenant.kubeconfig(cluster, config)
                tenant_read = tasks.begin(fleet_tenant.read(secret, config, heard))
                dpus = tasks.begin(fleet_dpus.read(cluster, (await infra)[number], printed))
                await asyncio.wait((tenant_read, dpus), timeout=TURN)
            await asyncio.wait((dpus,))  # a slow infra cluster must not count against the tenant's timeout
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(SILENCE):
                    await heard.wait()
            if heard.is_set():
                await asyncio.wait((tenant_read,))
            return dpus, tenant_read

        pending = []
        for number, config in enumerate(await chosen):
            settled = asyncio.Event()
            pending.append(PendingRequests(tasks.begin(both(number, config, settled)), settled))
        yield Fleet(await infra, tuple(pending))


class _Tasks:
    """A group of tasks that are cancelled when the block exits. Unlike in a TaskGroup, a failure cancels nothing."""

    def __init__(self) -> None:
        self._all: list[asyncio.Task[Any]] = []

    def begin(self, work: Coroutine[Any, Any, Result]) -> asyncio.Task[Result]:
        task = asyncio.create_task(work)
        self._all.append(task)
        return task

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        for task in self._all:
            task.cancel()
        await asyncio.gather(*self._all, return_exceptions=True)


async def _configs(cluster: Cluster) -> list[Obj]:
    return (await cluster.list(OVN_KUBE_CONFIG))[0]


async def _chosen(configs: Awaitable[list[Obj]], tenant: str) -> list[Obj]:
    found = [each for each in await configs if tenant in ("", each["metadata"]["namespace"], full_name(each))]
    return sorted(found, key=full_name)


async def _infra(
    cluster: Cluster, configs: Awaitable[list[Obj]], chosen: Awaitable[list[Obj]], now: dt.datetime
) -> tuple[InfraCluster, ...]:
    (pools, lease), daemon_sets, config_maps = await asyncio.gather(
        _one_by_one(lambda ref: listed(cluster, ref), (Ref(MACHINE_CONFIG_POOL, None, ""), PLACE)),
        _by_namespace(cluster, Ref(DAEMON_SET, None, DAEMON_SET_NAME), chosen),
        _one_by_one(
            lambda name: _by_namespace(cluster, Ref(CONFIG_MAP, None, name), chosen),
            (NODE_ENV, ENV_OVERRIDES),
        ),
    )
    result = []
    for config in await chosen:
        space = config["metadata"]["namespace"]
        source: Source = defaultdict(Listing)
        source[Ref(MACHINE_CONFIG_POOL, None, "")] = pools
        source[Ref(DAEMON_SET, space, "")] = daemon_sets[space]
        source[Ref(CONFIG_MAP, space, "")] = Listing(sum((found[space].objects for found in config_maps), ()))
        others = tuple(other for other in await configs if other is not config)
        infra = clusters.infra_cluster(source, config, others=others, delivery=delivery(source), now=now)
        result.append(dataclasses.replace(infra, operator_running=_running(lease.one(PLACE.name), now)))
    return tuple(result)


async def _one_by_one(read: Callable[[Item], Awaitable[Result]], items: Iterable[Item]) -> list[Result]:
    """Read sequentially: for small responses, that is faster than opening a connection for each."""
    return [await read(item) for item in items]


def _running(lease: Seen, now: dt.datetime) -> bool | None:
    """Return whether an operator is renewing its Lease, or None if the Lease cannot be read."""
    return bool(holder(lease.object, now)) if lease.visibility in (Visibility.PRESENT, Visibility.ABSENT) else None


async def _by_namespace(cluster: Cluster, ref: Ref, chosen: Awaitable[list[Obj]]) -> dict[str, Listing]:
    """List objects by namespace with one cluster-wide request, or one for each namespace if that is forbidden."""
    everywhere = await listed(cluster, ref)
    spaces = sorted({text_at(config, "metadata", "namespace") for config in await chosen})
    if everywhere.visibility is not Visibility.PRESENT:
        each = (listed(cluster, Ref(ref.kind, space, ref.name)) for space in spaces)
        return dict(zip(spaces, await asyncio.gather(*each), strict=True))
    found: dict[str, list[Obj]] = {space: [] for space in spaces}
    for obj in everywhere.objects:
        found.get(text_at(obj, "metadata", "namespace"), []).append(obj)
    return {space: Listing(tuple(objects), Visibility.PRESENT) for space, objects in found.items()}


def _verified(infra: InfraCluster, tenant: TenantCluster) -> Both:
    """Drop what was read if the Secret leads to another cluster, whose hosts may have the same names."""
    problem = cluster_identity.infra_itself(tenant, infra) or cluster_identity.other_tenant(tenant, infra)
    return infra, fleet_tenant.unread(problem) if problem else tenant
