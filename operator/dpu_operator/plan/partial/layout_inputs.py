"""The inputs of a layout, in a form that can be compared. While they are unchanged, so is the layout.

This module lists the fields to ignore, so that any new or overlooked field leads to a full plan.
"""

import dataclasses
from collections.abc import Container

from dpu_operator.model.changes import Changes
from dpu_operator.model.clusters import InfraCluster, TenantCluster
from dpu_operator.model.fields import labels_of, map_at, text_at
from dpu_operator.model.kinds import Obj
from dpu_operator.model.objects import TAINTED_BY
from dpu_operator.plan.delivery.conflict import claim_of
from dpu_operator.plan.health.hosts import awaits_sibling
from dpu_operator.plan.maintenance import cases, pods, reboots, steps
from dpu_operator.plan.nodes.host_label import dpu_host_label
from dpu_operator.plan.nodes.spare_nodes import lasting_taints
from dpu_shared import node_certificate, node_report

_IGNORED_INFRA_FIELDS = ("now", "nodes", "pods", "gate_pods", "dpu_permissions", "configurations")
_IGNORED_TENANT_FIELDS = (
    "nodes",
    "leases",
    "workloads",
    "host_pods",
    "starting_pods",
    "stuck_pods",
    "finished_pods",
    "drain_permissions",
    "taint_permission",
    "maintenances",
    "refusals",
)
_STATE_ANNOTATIONS = (
    "machineconfiguration.openshift.io/",
    node_report.PREFIX, node_report.TENANT_API, node_report.CLOCK_OFFSET, node_report.UPLINK_MTU,
    node_report.BRIDGE_MTU, node_report.HOST_DRAINED, reboots.PODS_CHECKED, cases.HELD_FOR, steps.CORDONED_BEFORE,
    steps.EXCLUDED, pods.DRAINED_SINCE, node_report.UPLINK_PORT, TAINTED_BY, node_certificate.PREFIX,
)  # fmt: skip
"""Prefixes of the Node annotations that report state, and do not affect the layout."""


def of_clusters(infra: InfraCluster, tenant: TenantCluster) -> object:
    """Return the inputs from both clusters, except their nodes."""
    reduced = {
        "config": (_without_status(infra.config), text_at(infra.config, "status", "topology")),
        "others": [(_without_status(other), claim_of(other)) for other in infra.others],
        "awaits_sibling": awaits_sibling(infra, tenant),
        "has_read_leases": tenant.leases.read_at is not None,
        "pool": (infra.pool.visibility, _without_status(infra.pool.object or {})),
        "live": {ref: _without_status(obj) for ref, obj in infra.live.items()},
    }
    return _fields(infra, but=_IGNORED_INFRA_FIELDS) | reduced, _fields(tenant, but=_IGNORED_TENANT_FIELDS)


def same_nodes(changes: Changes, tenant: TenantCluster) -> bool:
    """Return whether both clusters still have the same nodes, with the same labels, addresses and hosts."""
    label = text_at(dpu_host_label(tenant), "key")
    return all(is_routine(before, after) for _, before, after in changes.nodes) and all(
        _tenant_node_inputs(before, label) == _tenant_node_inputs(after, label)
        for _, before, after in changes.tenant_nodes
    )


def is_routine(before: Obj | None, after: Obj | None) -> bool:
    """Return whether this change of an infra Node, such as a report or a cordon, leaves every layout unchanged."""
    return _node_inputs(before) == _node_inputs(after) and lasting_taints(before) == lasting_taints(after)


def _node_inputs(node: Obj | None) -> object:
    if node is None:
        return None
    meta = map_at(node, "metadata")
    status = map_at(node, "status")
    return (
        _without(meta, "resourceVersion", "annotations"),
        {key: value for key, value in map_at(meta, "annotations").items() if not key.startswith(_STATE_ANNOTATIONS)},
        _without(status, "conditions", "allocatable", "nodeInfo"),
        text_at(status, "nodeInfo", "architecture"),
    )


def _tenant_node_inputs(node: Obj | None, host_label: str) -> object:
    """Include the cordon and taints of a node that is not a host: they decide where the tenant's own pods can run."""
    if node is None:
        return None
    labels = _without(labels_of(node), steps.REMEDIATION)
    spec = {} if host_label in labels else map_at(node, "spec")
    return _node_inputs(node | {"metadata": node["metadata"] | {"labels": labels}}), spec


def _without_status(obj: Obj) -> Obj:
    return _without(obj, "status") | {"metadata": _without(map_at(obj, "metadata"), "resourceVersion")}


def _without(mapping: Obj, *keys: str) -> Obj:
    return {key: value for key, value in mapping.items() if key not in keys}


def _fields(cluster: InfraCluster | TenantCluster, *, but: Container[str]) -> Obj:
    return {field.name: getattr(cluster, field.name) for field in dataclasses.fields(cluster) if field.name not in but}
