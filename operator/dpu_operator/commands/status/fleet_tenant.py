"""Reads a tenant cluster once, for a command, with the operator's kubeconfig."""

import asyncio
import dataclasses
from collections import defaultdict

from dpu_operator.kinds import LEASE, NODE, POD, SECRET, Obj
from dpu_operator.kube.client import ApiError, Cluster, ClusterError
from dpu_operator.kube.kubeconfig.vetting import Access
from dpu_operator.model.clusters import LinkState, Seen, TenantCluster, TenantLink, Visibility
from dpu_operator.model.fields import map_at, name_of, text_at
from dpu_operator.model.objects import STARTING, Ref
from dpu_operator.observe import clusters, credentials
from dpu_operator.observe.clusters import Listing, Source
from dpu_operator.observe.once import listed, seen
from dpu_operator.observe.scope import host_pod, tenant_node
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
    """Read the tenant's nodes, the health Leases of its DPUs, and the pods that are scheduled but Pending.

    `secret` holds the tenant's kubeconfig. `heard` is set at the tenant's first response, or when reading fails.
    """
    space, name = config["metadata"]["namespace"], text_at(config, "spec", "kubeConfigFile")
    reading = credentials.read(secret, name=name, namespace=space)
    source: Source = defaultdict(Listing)
    link, leases, starting = TenantLink(LinkState.UP), Listing(), Listing()
    if reading.access is None:
        link = TenantLink(LinkState.DOWN, reading.credential.problem or f"Secret {space}/{name} may not be read.")
    else:
        try:
            source[Ref(NODE, None, "")], leases, starting = await _read(reading.access.with_retries(), config, heard)
        except ClusterError as error:
            link = TenantLink(LinkState.DOWN, f"{reading.access.host}: {error}.")
    heard.set()
    namespace = text_at(config, "spec", "tenantNamespace")
    made = clusters.tenant_cluster(source, namespace=namespace, credential=reading.credential, link=link)
    return dataclasses.replace(
        made,
        leases={name_of(o).removeprefix(_LEASE_PREFIX): o for o in leases.objects},
        starting_pods=starting.objects,
    )


async def _read(access: Access, config: Obj, heard: asyncio.Event) -> tuple[Listing, Listing, Listing]:
    # The connect timeout is generous, because parsing infra's responses blocks the event loop meanwhile.
    async with Cluster(access, request_timeout=REQUEST_TIMEOUT, connect_timeout=REQUEST_TIMEOUT) as tenant:
        # Sequential, with the smallest response first: a second connection would cost more time than it saves.
        starting = await listed(tenant, Ref(POD, None, ""), fields=STARTING)
        heard.set()
        found, _ = await tenant.list(NODE, keep=tenant_node)
        nodes = Listing(tuple(found), Visibility.PRESENT)
        return nodes, await _leases(tenant, config, nodes), starting.reduced(host_pod)


async def _leases(tenant: Cluster, config: Obj, nodes: Listing) -> Listing:
    namespace = text_at(config, "spec", "tenantNamespace")
    leases = await listed(tenant, Ref(LEASE, namespace, ""))
    if leases.visibility is Visibility.PRESENT:
        return Listing(tuple(each for each in leases.objects if name_of(each).startswith(_LEASE_PREFIX)))
    if not _has_leases(config):
        return Listing()
    # The operator's account may read each by its name.
    slots = asyncio.Semaphore(LEASES_AT_ONCE)
    hosts = [name_of(node) for node in nodes.objects if DPU_HOST_ADDR in map_at(node, "metadata", "annotations")]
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
