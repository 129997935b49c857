"""Owns the reconcilers and their shared watches, and wakes the reconcilers that a change affects."""

import asyncio
import datetime as dt
import gc
from collections.abc import Awaitable, Callable, Mapping, Sequence
from typing import Any

from dpu_operator.apply.drain_worker import DrainSlots
from dpu_operator.controller.deletion import Deletion
from dpu_operator.controller.reconcile import Reconciler, utc_now
from dpu_operator.controller.wakeups import Gaps
from dpu_operator.kube.budget import MEMORY, TenantBudget
from dpu_operator.kube.client import Cluster
from dpu_operator.kube.kubeconfig.vetting import Access
from dpu_operator.kube.leader import Process
from dpu_operator.model.kinds import MACHINE_CONFIG, Kind, Obj
from dpu_operator.model.objects import FIELD_MANAGER
from dpu_operator.model.spec import ResourceSpec
from dpu_operator.observe.registries import registry_sources
from dpu_operator.observe.watches.host_claims import HostClaims
from dpu_operator.observe.watches.infra import InfraWatches
from dpu_operator.plan.delivery.conflict import claim_of
from dpu_operator.plan.delivery.machineconfig import Tree
from dpu_operator.plan.health.hosts import mapped_in_tenant
from dpu_operator.registry.resolver import Resolver
from dpu_operator.report.metrics import Record

COLLECTION_DELAY = 2.0
"""Seconds between a resource's deletion and the garbage collection for it and for those deleted meanwhile."""

_WATCHED_METADATA = ("uid", "generation", "deletionTimestamp", "annotations", "labels")
"""The metadata that triggers a reconcile. Status writes do not, unless they change the claim to a pool."""


class Controller:
    """Tracks every OVNKubeConfig of the cluster, with one reconciler for each.

    `permit` is awaited before each write to any cluster. `tree` has the files for the MachineConfig.
    """

    def __init__(
        self,
        access: Access,
        *,
        images: Mapping[str, str],
        tree: Tree,
        delivery: Kind = MACHINE_CONFIG,
        clock: Callable[[], dt.datetime] = utc_now,
        permit: Callable[[], Awaitable[None]] | None = None,
        tenant_memory: int = MEMORY,
    ) -> None:
        self.cluster = Cluster(access, permit=permit)
        self._permit = permit
        self._tenant_memory = tenant_memory
        self.images = images
        self.tree = tree
        self.delivery = delivery
        self.clock = clock
        self.configs: dict[str, Obj] = {}
        self.specs: dict[str, ResourceSpec] = {}
        """The parsed spec of each of `configs`. Both are keyed by UID."""
        self.infra = InfraWatches(
            self.cluster,
            on_change=self.wake_all,
            on_nodes=self._nodes_changed,
            on_pool=self._pool_changed,
            on_namespace=self._namespace_changed,
            on_mirrors=self._mirrors_changed,
            delivery=delivery,
        )
        namespace = Process.this().namespace
        self.registries = Resolver(lambda: registry_sources(self.cluster, delivery, namespace=namespace), self._wake)
        self.claims = HostClaims(self._wake)
        self.news = asyncio.Event()
        """Set when a resource has a new plan or is deleted. The task that waits for it clears it."""
        self.drain_slots: DrainSlots = DrainSlots(asyncio.Lock)
        self.gaps = Gaps()
        self._reconcilers: dict[str, Reconciler] = {}
        self._deletions: dict[str, Deletion] = {}
        self._collection: asyncio.TimerHandle | None = None

    def tenant_client(
        self, access: Access, on_over_budget: Callable[[str], None] = lambda _: None, *, manager: str = FIELD_MANAGER
    ) -> Cluster:
        """Return a new client for a tenant. It has its own budget, and writes only while this operator is active."""
        budget = TenantBudget(self._tenant_memory, on_over_budget)
        return Cluster(access, permit=self._permit, budget=budget, manager=manager)

    def wake_all(self) -> None:
        for reconciler in self._reconcilers.values():
            reconciler.wake()

    def _nodes_changed(self, labels: Sequence[Obj]) -> None:
        """Wake only the resources that own or owned the node, because in a large fleet some node is always changing.

        If the node is in no pool, wake all of them: its host may still be cordoned.
        """
        pools = {uid: spec.pool_name for uid, spec in self.specs.items()}
        owners = [uid for uid, pool in pools.items() if any(self.infra.is_dpu(each, pool) for each in labels)]
        for uid in owners or self.configs:
            self._wake(uid)

    def _pool_changed(self, name: str) -> None:
        """Wake only the pool's resources. Each cordon changes a pool, and must not wait for every tenant's plan."""
        for uid, spec in self.specs.items():
            if spec.pool_name == name:
                self._wake(uid)

    def _namespace_changed(self, name: str) -> None:
        for uid, config in self.configs.items():
            if config["metadata"]["namespace"] == name:
                self._wake(uid)

    def _mirrors_changed(self) -> None:
        """A failed lookup may have lacked this mirror, and its next attempt could be 15 minutes away."""
        self.registries.retry()
        self.wake_all()

    def _resource_changed(self, config: Obj) -> None:
        """Wake the resources that share its pool or namespace, and a sole resource, which reports DPUs in no pool."""
        if len(self.configs) <= 2:
            self.wake_all()
        self._pool_changed(ResourceSpec.of(config).pool_name)
        self._namespace_changed(config["metadata"]["namespace"])

    def _wake(self, uid: str) -> None:
        reconciler = self._reconcilers.get(uid)
        if reconciler is not None:
            reconciler.wake()

    def updated(self, config: Obj) -> None:
        """Store a new or changed resource and start its watches. Nothing is written until `run` is called for it."""
        uid = config["metadata"]["uid"]
        before = self.configs.get(uid)
        self.configs[uid] = config
        self.specs[uid] = ResourceSpec.of(config)
        if before is not None and _inputs(before) == _inputs(config):
            return
        if uid not in self._reconcilers:
            self._reconcilers[uid] = Reconciler(self, uid)
        self._resource_changed(config)

    def records(self) -> dict[str, Record]:
        """Return the last plan and the reconcile statistics of each resource, by `namespace/name`."""
        return {reconciler.title: reconciler.status.record for reconciler in self._reconcilers.values()}

    def node(self, name: str) -> Obj | None:
        """Return an infra Node as last seen, including changes that trigger no plan."""
        return self.infra.nodes.get(name).object

    async def deleted(self, uid: str) -> None:
        """Stop the reconciler of a resource that no longer exists."""
        if deletion := self._deletions.pop(uid, None):
            await deletion.close()
        reconciler = self._reconcilers.pop(uid, None)
        if reconciler is not None:
            await reconciler.close()
        self.news.set()
        self.registries.need(uid, ())
        self.claims.update(uid, None)
        self.specs.pop(uid, None)
        if config := self.configs.pop(uid, None):
            self._resource_changed(config)
        if self._collection is None:
            self._collection = asyncio.get_running_loop().call_later(COLLECTION_DELAY, self._collect_garbage)

    def _collect_garbage(self) -> None:
        """Free deleted reconcilers. Each is a reference cycle of about 1 MiB, and `app` makes full collections rare."""
        self._collection = None
        gc.collect()

    async def run(self, uid: str, until: Awaitable[Any]) -> None:
        """Reconcile one resource until `until` completes."""
        await self._reconcilers[uid].run(until)

    async def remove(self, uid: str) -> str:
        """Advance the deletion of a resource. Return what it waits for, or an empty string if it is complete."""
        if uid not in self._deletions:
            self._deletions[uid] = Deletion(self, self._reconcilers[uid])
        return await self._deletions[uid].advance()

    async def close(self) -> None:
        if self._collection is not None:
            self._collection.cancel()
        await asyncio.gather(*(deletion.close() for deletion in self._deletions.values()))
        await asyncio.gather(*(reconciler.close() for reconciler in self._reconcilers.values()), return_exceptions=True)
        await self.registries.close()
        await self.infra.close()
        await self.cluster.close()


def _inputs(config: Obj) -> Obj:
    meta = config["metadata"]
    watched = {key: meta.get(key) for key in _WATCHED_METADATA}
    mapped = mapped_in_tenant(config)
    return {"spec": config.get("spec"), "claim": claim_of(config), "mapped": mapped.dpus and mapped, **watched}
