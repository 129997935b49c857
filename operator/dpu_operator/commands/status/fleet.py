"""One look at all resources of a cluster and at their tenants, for a person who asks how the DPUs are. It only reads."""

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
from dpu_operator.kube.leader import PLACE
from dpu_operator.kube.turns import Answer, Question
from dpu_operator.model.clusters import InfraCluster, Seen, TenantCluster, TenantKey, Visibility
from dpu_operator.model.fields import text_at
from dpu_operator.model.objects import Ref
from dpu_operator.observe import clusters
from dpu_operator.observe.clusters import Listing, Source
from dpu_operator.observe.once import listed
from dpu_operator.plan.nodes.overrides import ENV_OVERRIDES
from dpu_operator.plan.nodes.variables import NODE_ENV
from dpu_operator.plan.ovnkube.image import DAEMON_SET_NAME

TENANTS_AT_ONCE = 6
"""So they come in their order, and the first ones soon: all at once, each would wait for all others."""
TURN = 0.2
"""Seconds after which the next one is asked in any case: a distant tenant takes long, and leaves the processor to others."""
SILENCE = 1.0
"""Seconds after which no other one is kept back for a tenant that has not said anything."""
_OVNKUBE_CONFIG = TenantKey.OVNKUBE_CONFIG.object_name

Both = tuple[InfraCluster, TenantCluster]


class Asked(NamedTuple):
    """An OVNKubeConfig whose DPUs and tenant are being asked."""

    both: asyncio.Task[Both]
    settled: asyncio.Event
    """Set when they have answered, or the tenant is silent, or infra has failed."""


@dataclasses.dataclass(frozen=True, slots=True)
class Fleet:
    """Every OVNKubeConfig, by namespace and name."""

    infra: tuple[InfraCluster, ...]
    """What infra says of each, but for nodes and pods, which are many."""
    asked: tuple[Asked, ...]

    async def all(self) -> tuple[Both, ...]:
        """Each with its DPUs and its tenant."""
        return tuple(await asyncio.gather(*(each.both for each in self.asked)))

    async def answers(self) -> AsyncIterator[Both]:
        """The same, each as soon as it and those before it are known; those with a silent tenant come last.

        In their places they would hold up all others for as long as a tenant may take.
        """
        late = []
        for each in self.asked:
            await each.settled.wait()
            if each.both.done():
                yield each.both.result()
            else:
                late.append(each.both)
        for both in late:
            yield await both


async def look(cluster: Cluster, *, tenant: str = "", now: dt.datetime) -> tuple[Both, ...]:
    """All that `opened` finds, at once and with pods in full; arguments and errors are the same."""
    async with opened(cluster, tenant=tenant, now=now, in_full=True) as fleet:
        return await fleet.all()


@contextlib.asynccontextmanager
async def opened(
    cluster: Cluster, *, tenant: str = "", now: dt.datetime, in_full: bool = False
) -> AsyncIterator[Fleet]:
    """Every OVNKubeConfig with its DPUs and its tenant, which answer one after the other. The block ends all requests.

    Args:
        cluster: the infra API server.
        tenant: only the resources of this namespace, or the one `<namespace>/<name>`.
        now: the time.
        in_full: also pods that are well, of which else only that is known.

    Raises:
        ClusterError: the infra cluster does not answer, or refuses to show the resources or the nodes.

    """
    async with _Tasks() as tasks:
        configs = tasks.begin(_configs(cluster))
        chosen = tasks.begin(_chosen(configs, tenant))
        infra = tasks.begin(_infra(cluster, configs, chosen, now))
        printed = tasks.begin(fleet_dpus.printed(None if in_full else cluster.access))
        turns = asyncio.Semaphore(TENANTS_AT_ONCE)

        async def both(number: int, config: Obj, settled: asyncio.Event) -> Both:
            try:
                dpus, asked = await ask(number, config)
            finally:
                settled.set()
            return _with_copy(await dpus, await asked)

        async def ask(number: int, config: Obj) -> tuple[Awaitable[InfraCluster], Awaitable[TenantCluster]]:
            heard = asyncio.Event()
            async with turns:
                # The nodes take the connection that the Secret has left: a new one costs both sides more than that request.
                secret = await fleet_tenant.kubeconfig(cluster, config)
                asked = tasks.begin(fleet_tenant.read(secret, config, heard))
                dpus = tasks.begin(fleet_dpus.read(cluster, (await infra)[number], printed))
                await asyncio.wait((asked, dpus), timeout=TURN)
            await asyncio.wait((dpus,))  # if infra is slow, that is no silence of the tenant
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(SILENCE):
                    await heard.wait()
            if heard.is_set():
                await asyncio.wait((asked,))
            return dpus, asked

        asked = []
        for number, config in enumerate(await chosen):
            settled = asyncio.Event()
            asked.append(Asked(tasks.begin(both(number, config, settled)), settled))
        yield Fleet(await infra, tuple(asked))


class _Tasks:
    """What is begun here ends with the block, whatever becomes of it."""

    def __init__(self) -> None:
        self._all: list[asyncio.Task[Any]] = []

    def begin(self, work: Coroutine[Any, Any, Answer]) -> asyncio.Task[Answer]:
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
    """Those that were asked for, sorted."""
    found = [config for config in await configs if tenant in ("", config["metadata"]["namespace"], _owner(config))]
    return sorted(found, key=_owner)


def _owner(config: Obj) -> str:
    return f"{config['metadata']['namespace']}/{config['metadata']['name']}"


async def _infra(
    cluster: Cluster, configs: Awaitable[list[Obj]], chosen: Awaitable[list[Obj]], now: dt.datetime
) -> tuple[InfraCluster, ...]:
    (pools, lease), daemon_sets, config_maps = await asyncio.gather(
        _one_by_one(lambda ref: listed(cluster, ref), (Ref(MACHINE_CONFIG_POOL, None, ""), PLACE)),
        _of_spaces(cluster, Ref(DAEMON_SET, None, DAEMON_SET_NAME), chosen),
        _one_by_one(
            lambda name: _of_spaces(cluster, Ref(CONFIG_MAP, None, name), chosen),
            (NODE_ENV, _OVNKUBE_CONFIG, ENV_OVERRIDES),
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


async def _one_by_one(ask: Callable[[Question], Awaitable[Answer]], questions: Iterable[Question]) -> list[Answer]:
    """Short answers: a connection for each would take longer than to wait for the one before."""
    return [await ask(question) for question in questions]


def _running(lease: Seen, now: dt.datetime) -> bool | None:
    """Whether an operator renews its Lease; None where that may not be read."""
    return bool(holder(lease.object, now)) if lease.visibility in (Visibility.PRESENT, Visibility.ABSENT) else None


async def _of_spaces(cluster: Cluster, asked: Ref, chosen: Awaitable[list[Obj]]) -> dict[str, Listing]:
    """What is in each namespace, by one request; by one for each where that is refused."""
    everywhere = await listed(cluster, asked)
    spaces = sorted({text_at(config, "metadata", "namespace") for config in await chosen})
    if everywhere.visibility is not Visibility.PRESENT:
        each = (listed(cluster, Ref(asked.kind, space, asked.name)) for space in spaces)
        return dict(zip(spaces, await asyncio.gather(*each), strict=True))
    found: dict[str, list[Obj]] = {space: [] for space in spaces}
    for obj in everywhere.objects:
        found.get(text_at(obj, "metadata", "namespace"), []).append(obj)
    return {space: Listing(tuple(objects), Visibility.PRESENT) for space, objects in found.items()}


def _with_copy(infra: InfraCluster, tenant: TenantCluster) -> Both:
    """Both, the tenant with its configuration, of which infra has a copy."""
    copied = infra.live.get(Ref(CONFIG_MAP, infra.namespace, _OVNKUBE_CONFIG))
    known = {TenantKey.OVNKUBE_CONFIG: Seen(Visibility.PRESENT, copied)} if copied else {}
    return infra, dataclasses.replace(tenant, objects=known)
