"""Counts the nodes that are left for a cluster's own pods, which can run neither on DPUs nor on their hosts.

OpenShift runs its routers and much of its monitoring as pairs that may not share a node, each with a
PodDisruptionBudget. With one node, the second replica stays Pending, and the budget then blocks that node's drain in
every upgrade (cluster-ingress-operator, pkg/operator/controller/ingress/replicas.go; cluster-monitoring-operator,
assets/prometheus-k8s).
"""

from collections.abc import Iterable, Sequence

from dpu_operator.model.clusters import TenantCluster
from dpu_operator.model.fields import labels_of, list_at, name_of, text_at
from dpu_operator.model.kinds import Obj
from dpu_operator.model.planned import Problem
from dpu_operator.model.prose import counted
from dpu_operator.model.reasons import Reason
from dpu_operator.plan.nodes.host_label import dpu_host_label

_STATE_TAINTS = "node.kubernetes.io/"
"""The prefix of the taints by which Kubernetes mirrors a node's cordon and conditions."""
_INFRA_ROLE = "node-role.kubernetes.io/infra"
"""The taint of nodes that are set aside for routers and monitoring."""


def lasting_taints(node: Obj | None) -> frozenset[str]:
    """Return the keys of the taints that keep new pods off a node, except those of a drain or a reboot."""
    taints = list_at(node, "spec", "taints")
    keys = (text_at(each, "key") for each in taints if text_at(each, "effect") in ("NoSchedule", "NoExecute"))
    return frozenset(key for key in keys if not key.startswith(_STATE_TAINTS))


def schedulable(nodes: Iterable[Obj]) -> list[str]:
    """Return the nodes that accept the cluster's own pods. A cordon is ignored, because each upgrade sets one."""
    return sorted(name_of(node) for node in nodes if lasting_taints(node) <= {_INFRA_ROLE})


def in_tenant(tenant: TenantCluster, future_hosts: Iterable[str]) -> list[str]:
    """Return the nodes that are left for the tenant's own pods when these hosts have been handed over too."""
    hosts = set(future_hosts)
    label = text_at(dpu_host_label(tenant), "key")
    others = (node for node in tenant.nodes if name_of(node) not in hosts and label not in labels_of(node))
    return schedulable(others)


def shortage(cluster: str, spare: Sequence[str], infrastructure: Obj | None) -> Problem | None:
    """Return a problem if these nodes are too few for the topology in the cluster's Infrastructure object."""
    is_single = text_at(infrastructure, "status", "infrastructureTopology") == "SingleReplica"
    needed = 1 if is_single else 2
    if len(spare) >= needed:
        return None
    left = f"only {spare[0]}" if spare else "no node"
    workers = "a worker" if needed - len(spare) == 1 else "two workers"
    return Problem(
        Reason.TOO_FEW_NODES,
        f"The {cluster} cluster has {left} left for its own pods, such as routers and monitoring. "
        f"They need {counted(needed, 'node')}, or its drains and upgrades can't finish.",
        f"Add {workers} without a DPU, or make its control plane nodes schedulable.",
    )
