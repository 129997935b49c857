"""Reads the tenant's host-related objects with its administrator's permissions. It changes nothing."""

import dataclasses
import datetime as dt

from dpu_operator.commands.common import snapshot
from dpu_operator.commands.hosts.model import HostSide
from dpu_operator.commands.hosts.plan.names import DEVICE_PLUGIN_REF, POOL_REF, SINGLE
from dpu_operator.commands.hosts.plan.state import HostState
from dpu_operator.kinds import (
    INFRASTRUCTURE,
    MACHINE_CONFIG,
    MACHINE_CONFIG_POOL,
    MUTATING_WEBHOOK,
    NODE,
    OPERATOR_NETWORK,
    POD,
    SRIOV_NODE_STATE,
    SRIOV_POLICY,
    Obj,
)
from dpu_operator.kube.client import Cluster
from dpu_operator.kube.concurrency import few_at_once
from dpu_operator.model.clusters import InfraCluster, Visibility
from dpu_operator.model.fields import name_of
from dpu_operator.model.objects import SRIOV_NAMESPACE, Ref
from dpu_operator.observe import once
from dpu_operator.observe.scope import OPERAND_SELECTOR, infra_node
from dpu_operator.plan.delivery import pool_state
from dpu_shared.errors import UserError

_POOLS = Ref(MACHINE_CONFIG_POOL, None, "")
_CARDS = Ref(SRIOV_NODE_STATE, SRIOV_NAMESPACE, "")
_POLICIES = Ref(SRIOV_POLICY, SRIOV_NAMESPACE, "")
_WEBHOOKS = Ref(MUTATING_WEBHOOK, None, "")
_INFRASTRUCTURE = Ref(INFRASTRUCTURE, None, "cluster")
_NETWORK = Ref(OPERATOR_NETWORK, None, "cluster")


async def read_tenant(cluster: Cluster, *, namespace: str) -> HostSide:
    """Read the tenant.

    Args:
        cluster: its API server.
        namespace: its OVN-Kubernetes namespace.

    Raises:
        ClusterError: the tenant does not respond.
        UserError: the account may not read something.

    """
    refs = (_POOLS, _CARDS, _POLICIES, _WEBHOOKS, _INFRASTRUCTURE, _NETWORK, DEVICE_PLUGIN_REF, *SINGLE)
    tenant = await snapshot.tenant_cluster(cluster, namespace=namespace, card_macs=True)
    listings = await few_at_once(lambda ref: once.listed(cluster, ref), refs)
    found = dict(zip(refs, listings, strict=True))
    hidden = [ref.kind.plural for ref, each in found.items() if each.visibility is Visibility.FORBIDDEN]
    if hidden or tenant.nodes_visibility is not Visibility.PRESENT:
        raise UserError(
            f"This account may not read {', '.join(dict.fromkeys(hidden or [NODE.plural]))} in the tenant "
            f"{cluster.access.host}.",
            "Name the kubeconfig of the tenant's administrator with --kubeconfig.",
        )
    live = {Ref(ref.kind, ref.namespace, name_of(obj)): obj for ref, each in found.items() for obj in each.objects}
    return HostSide(
        tenant=tenant,
        infrastructure=found[_INFRASTRUCTURE].one("cluster").object,
        pools=found[_POOLS].objects,
        cards=found[_CARDS].objects,
        policies=found[_POLICIES].objects,
        webhooks=found[_WEBHOOKS].objects,
        live=live | {Ref(NODE, None, name_of(node)): node for node in tenant.nodes},
        unserved=frozenset(ref.kind for ref, each in found.items() if each.visibility is Visibility.UNSERVED),
    )


async def host_state(cluster: Cluster, name: str, *, namespace: str) -> HostState:
    """Read one host, its pods and its configuration. The other arguments are those of `read_tenant`.

    Raises:
        ClusterError: the tenant does not respond.
        UserError: it has no such node, or the account may not read something.

    """
    side = await read_tenant(cluster, namespace=namespace)
    nodes, _ = await cluster.list(NODE, keep=lambda node: node if name_of(node) == name else infra_node(node))
    node = next((each for each in nodes if name_of(each) == name), None)
    if node is None:
        known = ", ".join(sorted(map(name_of, nodes))[:_SHOWN])
        raise UserError(
            f"The tenant {cluster.access.host} has no node {name}.", f"Use the name of a Node, such as: {known}."
        )
    pods, _ = await cluster.list(POD, on_node=name)
    return HostState(
        node=node,
        pods=tuple(pods),
        side=side,
        other_nodes=tuple(each for each in nodes if each is not node),
        current_config=await _machine_config(cluster, pool_state.machine_state(node)[0]),
        hosts_config=await _machine_config(cluster, pool_state.target(side.live.get(POOL_REF, {}))),
    )


async def _machine_config(cluster: Cluster, name: str) -> Obj | None:
    return (await once.seen(cluster, Ref(MACHINE_CONFIG, None, name))).object if name else None


async def dpus(cluster: Cluster, config: Obj) -> InfraCluster:
    """Read the infra cluster, including the DPUs and their ovnkube-node pods."""
    infra = await snapshot.infra_cluster(cluster, config, now=dt.datetime.now(dt.UTC))
    pods = await once.listed(cluster, Ref(POD, infra.namespace, ""), labels=OPERAND_SELECTOR)
    return dataclasses.replace(infra, pods=pods.objects)


_SHOWN = 10
"""Maximum number of node names in one message."""
