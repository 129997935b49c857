"""Reads a tenant cluster once, for a command, with the operator's kubeconfig."""

import asyncio
import dataclasses
from collections.abc import Sequence

from dpu_operator.commands.common import snapshot
from dpu_operator.kinds import LEASE, POD, SECRET, Obj
from dpu_operator.kube.client import ApiError, Cluster, ClusterError
from dpu_operator.kube.kubeconfig.vetting import Access
from dpu_operator.model.clusters import UNSEEN_TENANT, LinkState, Seen, TenantCluster, TenantLink, Visibility
from dpu_operator.model.fields import map_at, name_of, text_at
from dpu_operator.model.objects import STARTING, Ref
from dpu_operator.observe import credentials
from dpu_operator.observe.clusters import Listing
from dpu_operator.observe.once import listed, seen
from dpu_operator.observe.scope import host_pod
from dpu_operator.plan.pods.symptoms import DPU_HOST_ADDR
from dpu_operator.plan.tenant.topology import minor_of

REQUEST_TIMEOUT = 5.0
"""The request timeout in seconds. It is short, so that an unreachable tenant does not delay the output."""
LEASES_AT_ONCE = 20
_LEASE_PREFIX = "ovn-dpu-"


async def kubeconfig(cluster: Cluster, config: Obj) -> Seen:
    """Read the Secret with the tenant's kubeconfig from the infra cluster."""
    return await seen(cluster, Ref(SECRET, config["metadata"]["namespace"], text_at(config, "spec", "kubeConfigFile")))


async def read(secret: Seen, config: Obj, heard: asyncio.Event) -> TenantCluster:
    """Read the tenant as the other commands do, with its DPUs' Leases and the pods that are scheduled but Pending.

    `secret` holds the tenant's kubeconfig. `heard` is set at the tenant's first response, or when reading fails.
    """
    space, name = config["metadata"]["namespace"], text_at(config, "spec", "kubeConfigFile")
    reading = credentials.read(secret, name=name, namespace=space)
    if reading.access is None:
        heard.set()
        return unread(reading.credential.problem or f"Secret {space}/{name} may not be read.")
    try:
        return await _read(reading.access.with_retries(), config, heard)
    except ClusterError as error:
        return unread(f"{reading.access.host}: {error}.")
    finally:
        heard.set()


def unread(why: str) -> TenantCluster:
    return dataclasses.replace(UNSEEN_TENANT, link=TenantLink(LinkState.DOWN, why))


async def _read(access: Access, config: Obj, heard: asyncio.Event) -> TenantCluster:
    # The connect timeout is generous, because parsing infra's responses blocks the event loop meanwhile.
    async with Cluster(access, request_timeout=REQUEST_TIMEOUT, connect_timeout=REQUEST_TIMEOUT) as client:
        starting = await listed(client, Ref(POD, None, ""), fields=STARTING)
        heard.set()
        namespace = text_at(config, "spec", "tenantNamespace")
        tenant = await snapshot.tenant_cluster(client, namespace=namespace, card_macs=False)
        if tenant.nodes_visibility is not Visibility.PRESENT:
            return unread(f"{access.host}: the operator's account may not list nodes.")
        leases = await _leases(client, config, tenant.nodes)
    return dataclasses.replace(
        tenant,
        leases={name_of(each).removeprefix(_LEASE_PREFIX): each for each in leases.objects},
        starting_pods=starting.reduced(host_pod).objects,
    )


async def _leases(tenant: Cluster, config: Obj, nodes: Sequence[Obj]) -> Listing:
    namespace = text_at(config, "spec", "tenantNamespace")
    leases = await listed(tenant, Ref(LEASE, namespace, ""))
    if leases.visibility is Visibility.PRESENT:
        return Listing(tuple(each for each in leases.objects if name_of(each).startswith(_LEASE_PREFIX)))
    if not _has_leases(config):
        return Listing()
    # The operator's account may read each by its name.
    slots = asyncio.Semaphore(LEASES_AT_ONCE)
    hosts = [name_of(node) for node in nodes if DPU_HOST_ADDR in map_at(node, "metadata", "annotations")]
    found = await asyncio.gather(*(_lease(tenant, namespace, host, slots) for host in hosts))
    return Listing(tuple(lease for lease in found if lease is not None))


def _has_leases(config: Obj) -> bool:
    """Whether the DPUs report their health to this tenant in Leases, as they do from OpenShift 4.22 on."""
    return (minor_of(text_at(config, "status", "tenantVersion")) or (0, 0)) >= (4, 22)


async def _lease(tenant: Cluster, namespace: str, host: str, slots: asyncio.Semaphore) -> Obj | None:
    async with slots:
        try:
            return await tenant.get(Ref(LEASE, namespace, f"{_LEASE_PREFIX}{host}"))
        except ApiError:
            return None
