"""Observes both clusters again and again, for a command or for the operator.

The collections that grow with the cluster are listed once and then watched, and so are the tenant's settings during a
rollout. Each observation then costs a few small requests, and two more for each host that is read in detail.
"""

import dataclasses
import time
from collections import defaultdict
from collections.abc import Awaitable, Callable, Collection, Iterable, Mapping
from contextlib import AbstractAsyncContextManager, aclosing
from typing import Protocol

from dpu_operator.hosts import readiness_reader
from dpu_operator.hosts.inventory import InventoryReader
from dpu_operator.hosts.model import Inventory, Readiness
from dpu_operator.hosts.plan.host_state import HostState, ServingDpu
from dpu_operator.hosts.plan.names import MANAGER, POOL_REF
from dpu_operator.hosts.plan.observation import Observation
from dpu_operator.hosts.plan.virtual_functions import NAMESPACE_LABEL
from dpu_operator.hosts.tenant_reader import (
    CARDS,
    HOST_OBJECTS,
    LABELLED,
    NODES,
    OPTIONAL,
    ORDERED,
    POOLS,
    read_tenant,
    tenant_keys,
)
from dpu_operator.hosts.verify.verifier import Verifier
from dpu_operator.hosts.watched_list import WatchedList
from dpu_operator.kube.access import Access
from dpu_operator.kube.client import ApiError, Cluster
from dpu_operator.kube.concurrency import map_concurrently
from dpu_operator.kube.user_errors import user_errors
from dpu_operator.model.checks import CheckLine
from dpu_operator.model.clusters import InfraCluster, TenantCluster, TenantKey, Visibility
from dpu_operator.model.fields import annotations_of, dig, is_ready, labels_of, map_at, name_of, text_at
from dpu_operator.model.kinds import CONFIG_MAP, MACHINE_CONFIG, NODE, OVN_KUBE_CONFIG, POD, Obj
from dpu_operator.model.leases import HostLeases
from dpu_operator.model.objects import Ref
from dpu_operator.model.spec import ResourceSpec
from dpu_operator.observe import clusters, once, snapshot
from dpu_operator.observe.clusters import Listing
from dpu_operator.observe.leases import list_leases, unless_disabled
from dpu_operator.observe.scope import OPERAND_SELECTOR, health_lease, infra_node, operand_pod
from dpu_operator.observe.watches.leases import MAX_AGE
from dpu_operator.plan.delivery import pool_state
from dpu_shared.errors import UserError


class InfraSource(Protocol):
    """The infra cluster, as a command or the operator sees it."""

    client: Cluster

    async def read(self) -> InfraCluster: ...

    def known(self, namespace: str) -> Mapping[Ref, Listing]:
        """Return the tenant's objects that need not be read again."""

    def watched_tenant(self) -> TenantCluster | None:
        """Return the tenant as the operator's reconcile loop has it, or None for a command."""

    async def aclose(self) -> None: ...


class OperatorsView:
    """Both clusters as the operator's watches have them, which costs no request."""

    def __init__(
        self, client: Cluster, infra: Callable[[], Awaitable[InfraCluster]], tenant: Callable[[], TenantCluster]
    ) -> None:
        self.client = client
        self._infra = infra
        self._tenant = tenant

    async def read(self) -> InfraCluster:
        return dataclasses.replace(await self._infra(), operator_running=True)

    def known(self, namespace: str) -> Mapping[Ref, Listing]:
        tenant = self._tenant()
        found = {key.ref(namespace): tenant.seen(key) for key in TenantKey}
        return {
            ref: Listing((each.object,) if each.object else (), Visibility.PRESENT if each.settled else each.visibility)
            for ref, each in found.items()
            if ref not in HOST_OBJECTS  # hosts always need these, but the reconcile loop may not watch them
        }

    def watched_tenant(self) -> TenantCluster | None:
        return self._tenant()

    async def aclose(self) -> None:
        """Leave the client open for the operator."""


def connect(
    config: Obj, tenant: Access, infra: Access | None, *, preview: bool = False
) -> AbstractAsyncContextManager["Observer"]:
    """Return a command's observer for `async with`.

    A take-back passes no `infra`, because that cluster may be gone. A `preview` shows what the operator would see if
    the resource had the `spec.hosts` of `config`.
    """
    source = _AdministratorsInfra(Cluster(infra), config, preview=preview) if infra else None
    namespace = ResourceSpec.of(config).tenant_namespace
    return aclosing(Observer(Cluster(tenant, manager=MANAGER), source, namespace=namespace, by_operator=preview))


class Observer:
    """Reads the clusters. Every method raises a UserError if one is unreachable or rejects a request.

    Args:
        tenant: its API server. It is closed with the observer.
        infra: None in a take-back.
        namespace: the tenant's namespace of OVN-Kubernetes.
        by_operator: whether the observations are for `spec.hosts`.

    """

    def __init__(
        self, tenant: Cluster, infra: InfraSource | None, *, namespace: str, by_operator: bool = False
    ) -> None:
        self.tenant = tenant
        self.inventory = InventoryReader(tenant)
        self._infra = infra
        self._namespace = namespace
        self._by_operator = by_operator
        self._tenant_lists = {
            NODES: WatchedList(tenant, NODES, keep=_without_images, relevant=_marks),
            CARDS: WatchedList(tenant, CARDS),
        }
        self._rendered: dict[str, Obj] = {}
        """Rendered MachineConfigs by name. They are large, and never change."""
        self._leases = HostLeases()
        self._leases_due = 0.0

    async def aclose(self) -> None:
        """Close the client first. A watch that is closed on its own starts a TLS shutdown that outlives the loop."""
        await self.tenant.close()
        if self._infra:
            await self._infra.aclose()
        for each in self._tenant_lists.values():
            await each.aclose()
        await self.inventory.aclose()

    def watch_settings(self) -> None:
        """Watch the tenant's settings from now on. That pays off only if many observations follow."""
        self._watch({*HOST_OBJECTS, *OPTIONAL, LABELLED, *tenant_keys(self._namespace)} - set(ORDERED))

    def watch_everything(self, on_change: Callable[[], None]) -> None:
        """Watch all that an observation without named hosts needs, and call `on_change` when that changes."""
        self._watch((*HOST_OBJECTS, *OPTIONAL, LABELLED))
        for each in self._tenant_lists.values():
            each.on_change = on_change

    def _watch(self, refs: Iterable[Ref]) -> None:
        for ref in refs:
            labels = NAMESPACE_LABEL if ref == LABELLED else None
            self._tenant_lists.setdefault(ref, WatchedList(self.tenant, ref, labels=labels))

    async def rest(self) -> None:
        """Release what only checks and transitions need."""
        used = self.inventory
        self.inventory = InventoryReader(self.tenant)
        self._rendered = {}
        await used.aclose()

    async def observe(self, names: Collection[str] = ()) -> Observation:
        """Read both clusters, and the pods and configurations of the named hosts."""
        with user_errors(self.tenant.access, "read the whole cluster", which="tenant"):
            watched = {ref: each for ref, each in self._tenant_lists.items() if not (names and ref in ORDERED)}
            known = dict(self._infra.known(self._namespace)) if self._infra else {}
            known.update(zip(watched, await map_concurrently(WatchedList.read, watched.values()), strict=True))
            nodes = {name_of(node): node for node in known[NODES].objects}
            present = [name for name in names if name in nodes]
            # The watch may not have delivered this command's last write yet.
            for listing in await map_concurrently(
                lambda name: once.listed(self.tenant, Ref(NODE, None, name)), present
            ):
                nodes |= {name_of(node): node for node in listing.objects}
            known[NODES] = known[NODES]._replace(objects=tuple(nodes.values()))
            side = await read_tenant(self.tenant, namespace=self._namespace, known=known)
            side = dataclasses.replace(side, tenant=await self._with_evidence(side.tenant))
            pods = await map_concurrently(self._pods_on, present)
            if present:
                current = {pool_state.machine_state(nodes[name])[0] for name in present}
                await self._read_rendered({pool_state.target(side.live.get(POOL_REF, {})), *current})
        infra = await self._infra.read() if self._infra else None
        if infra is not None:
            snapshot.require_tenant(side.tenant, infra)
        now = infra.now if infra else self.tenant.now()
        detailed = dict(zip(present, pods, strict=True))
        return Observation(side, nodes, detailed, dict(self._rendered), infra, now, self._by_operator)

    async def readiness(self, host: HostState, dpu: ServingDpu, inventory: Inventory) -> tuple[ServingDpu, Readiness]:
        """Read what the checks before a hand-over need in addition, including the permissions of the DPU."""
        if self._infra is None:
            raise TypeError("a hand-over needs the infra cluster")
        client = self._infra.client
        with user_errors(client.access, "read secrets and leases"):
            infra, readiness = await readiness_reader.observe(client, self.tenant, dpu.infra, host, inventory)
        return dataclasses.replace(dpu, infra=infra), readiness

    async def verify(self, seen: Observation, host: str, labels: Mapping[str, str]) -> list[CheckLine]:
        """Send real traffic from a host that has been handed over, and return one line per check."""
        if self._infra is None or seen.infra is None:
            raise TypeError("a verification needs the infra cluster")
        on_dpus = None if seen.infra.operator_running else self._infra.client  # the operator may run no command there
        return await Verifier(on_dpus, self.tenant, seen.infra, seen.side.tenant, labels=labels).verify(host)

    async def matching(self, selector: str) -> set[str]:
        """Return the names of the tenant's Nodes that match a label selector."""
        with user_errors(self.tenant.access, "list nodes", which="tenant"):
            try:
                nodes, _ = await self.tenant.list(NODE, label_selector=selector, keep=infra_node)
            except ApiError as error:
                if error.status != 400:
                    raise
                raise UserError(
                    f"The tenant rejected the selector: {error.message.rstrip('.')}.", "Write one such as rack=r7."
                ) from None
        return set(map(name_of, nodes))

    async def _with_evidence(self, tenant: TenantCluster) -> TenantCluster:
        """Add what the hosts' records need. The operator has it already, and a command polls the Leases."""
        if self._infra and (watched := self._infra.watched_tenant()):
            pods = watched.host_ovnkube_pods
            return dataclasses.replace(tenant, link=watched.link, leases=watched.leases, host_ovnkube_pods=pods)
        if time.monotonic() >= self._leases_due:
            found = await list_leases(self.tenant, self._namespace, health_lease)
            self._leases = found.after(self._leases) if found else HostLeases({}, self.tenant.now())
            self._leases_due = time.monotonic() + MAX_AGE
        leases = unless_disabled(self._leases, tenant.object(TenantKey.DPU_HOST_DAEMON_SET))
        return dataclasses.replace(tenant, leases=leases)

    async def _pods_on(self, node: str) -> tuple[Obj, ...]:
        pods, _ = await self.tenant.list(POD, on_node=node)
        return tuple(pods)

    async def _read_rendered(self, names: set[str]) -> None:
        for name in sorted(names - {"", *self._rendered}):
            if found := (await once.seen(self.tenant, Ref(MACHINE_CONFIG, None, name))).object:
                self._rendered[name] = found


def _without_images(node: Obj) -> Obj:
    return node | {"status": {key: value for key, value in map_at(node, "status").items() if key != "images"}}


def _marks(node: Obj) -> object:
    return labels_of(node), annotations_of(node), node.get("spec"), is_ready(node), dig(node, "status", "allocatable")


class _AdministratorsInfra:
    """Reads the infra cluster for a command, whose resource may come from a file."""

    def __init__(self, client: Cluster, config: Obj, *, preview: bool) -> None:
        self.client = client
        self._config = config
        self._preview = preview
        namespace = config["metadata"]["namespace"]
        pods = WatchedList(client, Ref(POD, namespace, ""), labels=OPERAND_SELECTOR, keep=operand_pod)
        self._lists = {NODES: WatchedList(client, NODES, keep=infra_node), Ref(POD, namespace, OPERAND_SELECTOR): pods}

    def known(self, namespace: str) -> Mapping[Ref, Listing]:
        del namespace
        return {}

    def watched_tenant(self) -> TenantCluster | None:
        return None

    async def aclose(self) -> None:
        await self.client.close()
        for each in self._lists.values():
            await each.aclose()

    async def read(self) -> InfraCluster:
        api = self.client
        meta = self._config["metadata"]
        resource = Ref(OVN_KUBE_CONFIG, meta["namespace"], meta["name"])
        refs = (resource, POOLS, Ref(CONFIG_MAP, meta["namespace"], ""))
        with user_errors(api.access, "list nodes and ovnkubeconfigs"):
            source = defaultdict(Listing, {ref: await each.read() for ref, each in self._lists.items()})
            source.update(zip(refs, await map_concurrently(lambda ref: once.listed(api, ref), refs), strict=True))
        live = source[resource].one(resource.name).object
        meta = {**meta, "uid": text_at(live, "metadata", "uid")}
        spec = self._config["spec"] | ({} if self._preview else {"hosts": map_at(live, "spec", "hosts")})
        config = {**self._config, "metadata": meta, "spec": spec, "status": map_at(live, "status")}
        return clusters.infra_cluster(source, config, others=(), delivery=snapshot.delivery(source), now=api.now())
