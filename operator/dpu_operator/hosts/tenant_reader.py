"""Reads the tenant's host-related objects. It changes nothing."""

from collections import defaultdict
from collections.abc import Mapping
from dataclasses import replace

from dpu_operator.hosts.model import HostSide
from dpu_operator.hosts.plan.impersonation import ROLE_REF
from dpu_operator.hosts.plan.names import DEVICE_PLUGIN_REF, HOSTS_REF, OFFLOAD_REF, POOL_REF, SINGLE
from dpu_operator.hosts.plan.virtual_functions import NAMESPACE_LABEL
from dpu_operator.kube.client import Cluster
from dpu_operator.kube.concurrency import map_concurrently
from dpu_operator.model.clusters import Credential, LinkState, TenantKey, TenantLink, Visibility
from dpu_operator.model.fields import name_of
from dpu_operator.model.kinds import (
    INFRASTRUCTURE,
    KUBELET_CONFIG,
    MACHINE_CONFIG_POOL,
    MACHINE_OS_BUILD,
    MACHINE_OS_CONFIG,
    MUTATING_WEBHOOK,
    NAMESPACE,
    NODE,
    OPERATOR_NETWORK,
    SRIOV_NODE_STATE,
    SRIOV_POLICY,
)
from dpu_operator.model.objects import SRIOV_NAMESPACE, Ref
from dpu_operator.observe import clusters, once
from dpu_operator.observe.bluefield_cards import card_state
from dpu_operator.observe.clusters import Listing
from dpu_operator.observe.scope import tenant_node
from dpu_shared.errors import UserError

NODES = Ref(NODE, None, "")
POOLS = Ref(MACHINE_CONFIG_POOL, None, "")
CARDS = Ref(SRIOV_NODE_STATE, SRIOV_NAMESPACE, "")
_POLICIES = Ref(SRIOV_POLICY, SRIOV_NAMESPACE, "")
_WEBHOOKS = Ref(MUTATING_WEBHOOK, None, "")
_INFRASTRUCTURE = Ref(INFRASTRUCTURE, None, "cluster")
_NETWORK = Ref(OPERATOR_NETWORK, None, "cluster")
_OS_CONFIGS = Ref(MACHINE_OS_CONFIG, None, "")
_OS_BUILDS = Ref(MACHINE_OS_BUILD, None, "")
HOST_OBJECTS = (
    POOLS, _OS_CONFIGS, _OS_BUILDS, CARDS, _POLICIES, _WEBHOOKS, _INFRASTRUCTURE, _NETWORK, DEVICE_PLUGIN_REF,
    *(ref for ref in SINGLE if ref != POOL_REF),
)  # fmt: skip
_KUBELET_CONFIGS = Ref(KUBELET_CONFIG, None, "")
OPTIONAL = (_KUBELET_CONFIGS, ROLE_REF)
"""An account that may not read these can still move hosts."""
LABELLED = Ref(NAMESPACE, None, "")
"""Listed with the selector `NAMESPACE_LABEL`."""
ORDERED = (POOLS, HOSTS_REF)
"""The order of a transition's steps depends on these, so its observations list them: a watch may be behind."""


def tenant_keys(namespace: str) -> set[Ref]:
    return {key.ref(namespace) for key in TenantKey}


async def read_tenant(
    cluster: Cluster,
    *,
    namespace: str,
    known: Mapping[Ref, Listing] | None = None,
) -> HostSide:
    """Read the tenant.

    Args:
        cluster: its API server.
        namespace: its OVN-Kubernetes namespace.
        known: current listings that the caller already has.

    Raises:
        ClusterError: the tenant does not respond.
        UserError: the account may not read something.

    """
    source = dict(known or {})
    unread = [
        ref
        for ref in dict.fromkeys((*HOST_OBJECTS, *OPTIONAL, NODES, *sorted(tenant_keys(namespace), key=str)))
        if ref not in source
    ]
    source |= zip(unread, await map_concurrently(lambda ref: once.listed(cluster, ref), unread), strict=True)
    reduced = {NODES: source[NODES].reduced(tenant_node), CARDS: source[CARDS].reduced(card_state)}
    tenant = clusters.tenant_cluster(
        defaultdict(Listing, source | reduced),
        namespace=namespace,
        credential=Credential(seen=Visibility.PRESENT),
        link=TenantLink(LinkState.UP),
    )
    found = {ref: source[ref] for ref in HOST_OBJECTS}
    hidden = [ref.kind.plural for ref, each in found.items() if each.visibility is Visibility.FORBIDDEN]
    if hidden or tenant.nodes_visibility is not Visibility.PRESENT:
        raise UserError(
            f"This account may not read {', '.join(dict.fromkeys(hidden or [NODE.plural]))} in the tenant "
            f"{cluster.access.host}.",
            "Name the kubeconfig of the tenant's administrator with --tenant-kubeconfig.",
        )
    labelled = source.get(LABELLED) or await once.listed(cluster, LABELLED, labels=NAMESPACE_LABEL)
    found |= {ref: source[ref] for ref in OPTIONAL}
    configs = found[_KUBELET_CONFIGS]
    live = {Ref(ref.kind, ref.namespace, name_of(obj)): obj for ref, each in found.items() for obj in each.objects}
    return HostSide(
        tenant=replace(tenant, offload_config=live.get(OFFLOAD_REF)),
        infrastructure=found[_INFRASTRUCTURE].one("cluster").object,
        pools=found[POOLS].objects,
        cards=found[CARDS].objects,
        policies=found[_POLICIES].objects,
        webhooks=found[_WEBHOOKS].objects,
        live=live | {Ref(NODE, None, name_of(node)): node for node in tenant.nodes},
        unserved=frozenset(ref.kind for ref, each in found.items() if each.visibility is Visibility.UNSERVED),
        labelled_namespaces=tuple(map(name_of, labelled.objects)),
        os_configs=found[_OS_CONFIGS].objects,
        os_builds=found[_OS_BUILDS].objects,
        kubelet_configs=None if configs.visibility is Visibility.FORBIDDEN else configs.objects,
    )
