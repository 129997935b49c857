"""What a layout may depend on, to be compared between two looks: while it is the same, so is the layout.

Named here is what does not count. So whatever is new, or was not thought of, leads to a full plan.
"""

import dataclasses
from collections.abc import Container

from dpu_operator.kinds import Obj
from dpu_operator.model.changes import Changes
from dpu_operator.model.clusters import InfraCluster, TenantCluster
from dpu_operator.model.fields import labels_of, map_at, text_at
from dpu_operator.plan.delivery.conflict import claim_of
from dpu_operator.plan.health.hosts import sibling_dpus
from dpu_operator.plan.maintenance import cases, pods, reboots, steps
from dpu_operator.plan.nodes.host_label import dpu_host_label
from dpu_shared import node_report

_OF_INFRA = ("now", "nodes", "pods", "gate_pods", "rights", "configurations")
_OF_TENANT = ("nodes", "leases", "workloads", "host_pods", "starting_pods", "drain_rights", "maintenances", "refusals")
_ANNOTATIONS = (
    "machineconfiguration.openshift.io/",
    node_report.PREFIX, node_report.TENANT_API, node_report.CLOCK_OFFSET, node_report.UPLINK_MTU, node_report.BRIDGE_MTU,
    node_report.HOST_DRAINED, reboots.LOOKED_AT, cases.HELD_FOR, steps.CORDONED_BEFORE, steps.EXCLUDED, pods.DRAINED_SINCE,
)  # fmt: skip
"""How those of a Node begin that tell how it is."""


def of_clusters(infra: InfraCluster, tenant: TenantCluster) -> object:
    """All but the nodes."""
    reduced = {
        "config": (_but_status(infra.config), text_at(infra.config, "status", "topology")),
        "others": [(_but_status(other), claim_of(other)) for other in infra.others],
        "siblings": sibling_dpus(infra, tenant),
        "pool": (infra.pool.visibility, _but_status(infra.pool.object or {})),
        "live": {ref: _but_status(obj) for ref, obj in infra.live.items()},
    }
    return _fields(infra, but=_OF_INFRA) | reduced, _fields(tenant, but=_OF_TENANT)


def same_nodes(changes: Changes, tenant: TenantCluster) -> bool:
    """Whether both clusters have the nodes that they had, with the same labels, addresses and hosts."""
    label = text_at(dpu_host_label(tenant), "key")
    return all(is_routine(before, after) for _, before, after in changes.nodes) and all(
        _of_tenant_node(before, label) == _of_tenant_node(after, label) for _, before, after in changes.tenant_nodes
    )


def is_routine(before: Obj | None, after: Obj | None) -> bool:
    """Whether this change of an infra Node leaves every layout as it is, as a report or a cordon does."""
    return _of_node(before) == _of_node(after)


def _of_node(node: Obj | None) -> object:
    if node is None:
        return None
    meta, status = map_at(node, "metadata"), map_at(node, "status")
    return (
        _without(meta, "resourceVersion", "annotations"),
        {key: value for key, value in map_at(meta, "annotations").items() if not key.startswith(_ANNOTATIONS)},
        _without(status, "conditions", "allocatable", "nodeInfo"),
        text_at(status, "nodeInfo", "architecture"),
    )


def _of_tenant_node(node: Obj | None, host_label: str) -> object:
    """Of one that is no host its cordon and taints count, too: the tenant's own pods need a place."""
    if node is None:
        return None
    labels = _without(labels_of(node), steps.REMEDIATION)
    spec = {} if host_label in labels else map_at(node, "spec")
    return _of_node(node | {"metadata": node["metadata"] | {"labels": labels}}), spec


def _but_status(obj: Obj) -> Obj:
    return _without(obj, "status") | {"metadata": _without(map_at(obj, "metadata"), "resourceVersion")}


def _without(mapping: Obj, *keys: str) -> Obj:
    return {key: value for key, value in mapping.items() if key not in keys}


def _fields(cluster: InfraCluster | TenantCluster, *, but: Container[str]) -> Obj:
    return {field.name: getattr(cluster, field.name) for field in dataclasses.fields(cluster) if field.name not in but}
