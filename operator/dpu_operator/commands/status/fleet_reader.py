"""Reads all OVNKubeConfigs with their DPUs and tenants: the snapshot of every command, and what shows health."""

import asyncio
import dataclasses
import datetime as dt
from collections.abc import Callable, Sequence
from typing import TypeVar

from dpu_operator.commands.status import dpu_pods
from dpu_operator.commands.status.plan.releases import has_earlier_pods
from dpu_operator.kube.client import Cluster, ClusterError
from dpu_operator.kube.concurrency import AT_ONCE
from dpu_operator.model.clusters import (
    UNSEEN_TENANT,
    InfraCluster,
    LinkState,
    TenantCluster,
    TenantKey,
    TenantLink,
    Visibility,
)
from dpu_operator.model.fields import full_name, map_at, name_of
from dpu_operator.model.kinds import CONTROLLER_REVISION, NODE, OVN_KUBE_CONFIG, POD, SECRET, Obj
from dpu_operator.model.objects import STARTING, Ref
from dpu_operator.observe import credentials, snapshot
from dpu_operator.observe.clusters import Source
from dpu_operator.observe.leases import get_leases, list_leases, unless_disabled
from dpu_operator.observe.once import listed, seen
from dpu_operator.observe.scope import HOST_OVNKUBE_SELECTOR, OPERAND_SELECTOR, host_ovnkube_pod, host_pod
from dpu_operator.plan import cluster_identity
from dpu_operator.plan.delivery import pool_state
from dpu_operator.plan.health import host_ovnkube
from dpu_operator.plan.nodes import mac_addresses
from dpu_operator.plan.ovnkube.image import daemon_set_ref
from dpu_operator.plan.pods.symptoms import DPU_HOST_ADDR
from dpu_shared.errors import UserError

TENANT_TIMEOUT = 5.0
"""Seconds for each request to a tenant. It is short, because an unreachable tenant delays the output."""
HEALTH_KEYS = (
    TenantKey.CLUSTER_VERSION,
    TenantKey.OPERATOR_NETWORK,
    TenantKey.OVNKUBE_CONFIG,
    TenantKey.NODE_DAEMON_SET,
    TenantKey.DPU_HOST_DAEMON_SET,
    TenantKey.MASTER_DAEMON_SET,
    TenantKey.DB_SERVICE,
)
"""The tenant objects on which the health records depend. The others matter only for what the operator renders."""

Both = tuple[InfraCluster, TenantCluster]
Result = TypeVar("Result")


class NoResourceError(UserError):
    """No OVNKubeConfig is selected."""

    def __init__(self, tenant: str) -> None:
        where = tenant or "in this cluster"
        super().__init__(f"There is no OVNKubeConfig {where}.", "`kubectl get okc -A` lists them.")


async def observe(cluster: Cluster, *, tenant: str = "", keys: Sequence[TenantKey] = HEALTH_KEYS) -> list[Both]:
    """Like `evaluate_each`, but return the snapshots themselves."""
    return await evaluate_each(cluster, lambda infra, found: (infra, found), tenant=tenant, keys=keys)


async def evaluate_each(
    cluster: Cluster,
    evaluate: Callable[[InfraCluster, TenantCluster], Result],
    *,
    tenant: str = "",
    keys: Sequence[TenantKey] = HEALTH_KEYS,
    progress: Callable[[Sequence[str]], None] = lambda _: None,
) -> list[Result]:
    """Return a result for each OVNKubeConfig, sorted by name. One with an unreachable tenant is evaluated too.

    Args:
        cluster: the infra API server.
        evaluate: called with a resource's snapshot of both clusters, while the API servers work on the next ones.
        tenant: selects the resources of one namespace, or one resource as `<namespace>/<name>`.
        keys: the objects to read in each tenant.
        progress: called with the resources that are still being read.

    Raises:
        ClusterError: the infra cluster does not respond, or forbids listing the resources or the nodes.
        NoResourceError: `tenant` selects nothing.

    """
    shared = await snapshot.cluster_wide(cluster)
    now = cluster.now()
    for kind in (OVN_KUBE_CONFIG, NODE):
        if shared[Ref(kind, None, "")].visibility is not Visibility.PRESENT:
            await cluster.list(kind, limit=1)  # raises the API server's own error
    configs = {
        full_name(config): config
        for config in sorted(shared[snapshot.CONFIGS].objects, key=full_name)
        if tenant in ("", config["metadata"]["namespace"], full_name(config))
    }
    if tenant and not configs:
        raise NoResourceError(tenant)
    pending = list(configs)
    slots = asyncio.Semaphore(AT_ONCE)
    # With many tenants, the TLS handshakes for parallel requests would take longer than the requests.
    at_once = max(AT_ONCE // max(len(configs), 1), 1)

    async def result_of(config: Obj) -> Result:
        async with slots:
            infra = await _infra(cluster, shared, config, now, at_once=at_once)
            found = await _tenant(cluster, infra, keys, at_once=at_once)
        pending.remove(infra.owner)
        progress(pending)
        return evaluate(infra, found)

    progress(pending)
    return await asyncio.gather(*map(result_of, configs.values()))


async def _infra(cluster: Cluster, shared: Source, config: Obj, now: dt.datetime, *, at_once: int) -> InfraCluster:
    pods = await dpu_pods.read(cluster, config["metadata"]["namespace"])
    infra = await snapshot.infra_of_resource(cluster, shared, config, now=now, pods=pods, at_once=at_once)
    if not has_earlier_pods(infra.live.get(daemon_set_ref(infra.namespace)), infra.pods):
        return infra
    revisions = await listed(cluster, Ref(CONTROLLER_REVISION, infra.namespace, ""), labels=OPERAND_SELECTOR)
    return dataclasses.replace(infra, revisions=revisions.objects)


async def _tenant(cluster: Cluster, infra: InfraCluster, keys: Sequence[TenantKey], *, at_once: int) -> TenantCluster:
    """Read a resource's tenant with the operator's kubeconfig."""
    space = infra.namespace
    name = infra.spec.kube_config_file
    reading = credentials.read(await seen(cluster, Ref(SECRET, space, name)), name=name, namespace=space)
    if reading.access is None:
        return _unread(reading.credential.problem or f"Secret {space}/{name} may not be read.")
    # The connect timeout is generous, because parsing other responses blocks the event loop meanwhile.
    access = reading.access.with_retries()
    namespace = infra.spec.tenant_namespace
    by_mac = any(map(mac_addresses.reported, pool_state.members(infra.pool.object, infra.nodes)))
    try:
        async with Cluster(access, request_timeout=TENANT_TIMEOUT, connect_timeout=TENANT_TIMEOUT) as client:
            tenant = await snapshot.tenant_cluster(
                client, namespace=namespace, card_macs=by_mac, keys=keys, at_once=at_once
            )
            if tenant.nodes_visibility is not Visibility.PRESENT:
                return _unread(f"{access.host}: the operator's account may not list nodes.")
            # If the Secret leads to another cluster, its hosts may have the same names.
            if problem := cluster_identity.infra_itself(tenant, infra) or cluster_identity.other_tenant(tenant, infra):
                return _unread(problem)
            return await _with_health(client, tenant, namespace)
    except ClusterError as error:
        return _unread(f"{access.host}: {error}.")


def _unread(why: str) -> TenantCluster:
    return dataclasses.replace(UNSEEN_TENANT, link=TenantLink(LinkState.DOWN, why))


async def _with_health(client: Cluster, tenant: TenantCluster, namespace: str) -> TenantCluster:
    """Add the DPUs' Leases, the pods that are scheduled but Pending, and the hosts' ovnkube pods if they matter."""
    if host_ovnkube.needs_pods(tenant):
        pods = await listed(client, Ref(POD, namespace, ""), labels=HOST_OVNKUBE_SELECTOR)
        if pods.visibility is Visibility.PRESENT:
            tenant = dataclasses.replace(tenant, host_ovnkube_pods=pods.reduced(host_ovnkube_pod).objects)
    starting = await listed(client, Ref(POD, None, ""), fields=STARTING)
    # The accounts of earlier releases may only get them by name.
    hosts = (name_of(node) for node in tenant.nodes if DPU_HOST_ADDR in map_at(node, "metadata", "annotations"))
    leases = await list_leases(client, namespace, dict) or await get_leases(client, namespace, dict, hosts)
    leases = unless_disabled(leases, tenant.object(TenantKey.DPU_HOST_DAEMON_SET))
    return dataclasses.replace(tenant, leases=leases, starting_pods=starting.reduced(host_pod).objects)
