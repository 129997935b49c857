"""The condition SystemPodsPlaced: whether both clusters' own pods stay on nodes where they work.

On a node with the DPU label, OpenShift installs a CNI plugin that rejects every pod, but leaves the node schedulable
(cluster-network-operator, bindata/network/ovn-kubernetes/common/error-cni.yaml). One DNS pod there stops every upgrade
(`computeCurrentVersions` in cluster-dns-operator, pkg/operator/controller/status/controller.go). Other distributions
keep their pod network on DPUs, so nothing is required of them.

The condition only reports: no step depends on it. It reads all nodes, so it is part of the layout, and must not depend
on a node's health. `check` prints each of its parts as a line.
"""

import dataclasses

from dpu_operator.model.clusters import InfraCluster, TenantCluster, TenantKey, Visibility
from dpu_operator.model.fields import full_name, labels_of, name_of, text_at
from dpu_operator.model.kinds import MACHINE_CONFIG, Obj
from dpu_operator.model.objects import DPU_LABEL, DPU_TAINT
from dpu_operator.model.planned import Condition, Truth
from dpu_operator.model.prose import counted, listed
from dpu_operator.model.reasons import Reason
from dpu_operator.model.shell import quoted
from dpu_operator.plan.delivery import pool_state
from dpu_operator.plan.node_index import indexed
from dpu_operator.plan.nodes import spare_nodes

TYPE = "SystemPodsPlaced"
"""True if every DPU is tainted and has no pod that needs the infra cluster's pod network, and both clusters have enough
other nodes for their own pods. While it is False, hosts are still served, but a cluster may be unable to upgrade."""


def condition(infra: InfraCluster, tenant: TenantCluster, spare_in_tenant: list[str]) -> Condition:
    """Report every problem, in the order in which to fix them."""
    parts = [*infra_parts(infra).values(), tenant_nodes(tenant, spare_in_tenant)]
    if failed := [each for each in parts if each.status is Truth.FALSE]:
        return dataclasses.replace(failed[0], message=" ".join(each.message for each in failed))
    if unknown := [each for each in parts if each.status is Truth.UNKNOWN]:
        return unknown[0]
    return _true(" ".join(each.message for each in parts))


def infra_parts(infra: InfraCluster) -> dict[str, Condition]:
    """Return the results for the infra cluster, by the name of their line in `check`."""
    if infra.delivery != MACHINE_CONFIG:
        return {}
    checks = {"other nodes": _infra_nodes, "DPU taint": _taint, "DPU pods": _pods}
    if infra.nodes_visibility is not Visibility.PRESENT:
        return dict.fromkeys(checks, _unread("The infra cluster's nodes", infra.nodes_visibility))
    if infra.pool.object is None:
        unknown = Condition(TYPE, Truth.UNKNOWN, Reason.NO_MACHINES, "The DPUs are not known without their pool.")
        return dict.fromkeys(checks, unknown)
    return {name: check(infra) for name, check in checks.items()}


def tenant_nodes(tenant: TenantCluster, spare: list[str]) -> Condition:
    """Check that the result of `spare_nodes.in_tenant` is enough."""
    if not tenant.nodes:
        return _unread("The tenant's nodes", tenant.nodes_visibility)
    infrastructure = tenant.seen(TenantKey.INFRASTRUCTURE)
    problem = spare_nodes.shortage("tenant", spare, infrastructure.object)
    if problem is None:
        return _true("The tenant has enough nodes without a DPU for its own pods.")
    if spare and infrastructure.visibility is Visibility.UNSEEN:
        return _unread("The tenant's topology", infrastructure.visibility)
    if spare and infrastructure.visibility is Visibility.FORBIDDEN:
        unless = "If its topology is SingleReplica, run `dpu-operator add-tenant` again to let the operator read that."
        return _false(problem.reason, f"{problem.message} {unless}")
    return _false(problem.reason, problem.message)


def _infra_nodes(infra: InfraCluster) -> Condition:
    if infra.infrastructure.visibility in (Visibility.ABSENT, Visibility.UNSERVED):
        return _true("The infra cluster has no Infrastructure object, so it needs no nodes for OpenShift's pods.")
    members = set(map(name_of, pool_state.members(infra.pool.object, infra.nodes)))
    others = (node for node in indexed(infra.nodes).without(DPU_LABEL) if name_of(node) not in members)
    spare = spare_nodes.schedulable(others)
    problem = spare_nodes.shortage("infra", spare, infra.infrastructure.object)
    if problem is None:
        return _true("The infra cluster has enough nodes besides its DPUs for its own pods.")
    if spare and infra.infrastructure.object is None:
        return _unread("The infra cluster's topology", infra.infrastructure.visibility)
    return _false(problem.reason, problem.message)


def _taint(infra: InfraCluster) -> Condition:
    untainted = [name_of(node) for node in _dpus(infra) if DPU_TAINT not in spare_nodes.lasting_taints(node)]
    if not untainted:
        return _true(f"Every DPU has the taint {DPU_TAINT}.")
    return _false(
        Reason.DPU_TAINT_MISSING,
        f"No taint keeps the infra cluster's pods off {listed(untainted)}, where they get no network. "
        f"Run `kubectl taint node -l {DPU_LABEL} {DPU_TAINT}:NoSchedule --overwrite`.",
    )


def _pods(infra: InfraCluster) -> Condition:
    dpus = set(map(name_of, _dpus(infra)))
    pods = sorted((pod for pod in infra.misplaced_pods if text_at(pod, "spec", "nodeName") in dpus), key=full_name)
    if pods:
        places = [f"{full_name(pod)} on {text_at(pod, 'spec', 'nodeName')}" for pod in pods]
        namespace = text_at(pods[0], "metadata", "namespace")
        return _false(
            Reason.PODS_ON_DPUS,
            f"DPUs have no pod network, but {counted(len(pods), 'pod')} there can't work without it: {listed(places)}. "
            "Once the DPUs are tainted, delete each, as in "
            f"`kubectl delete pod -n {quoted(namespace)} {quoted(name_of(pods[0]))}`.",
        )
    if infra.misplaced_pods_visibility is Visibility.UNSERVED:
        return _true("The pods on DPUs are not checked, which needs Kubernetes 1.28.")
    if infra.misplaced_pods_visibility is not Visibility.PRESENT:
        return _unread("The infra cluster's pods", infra.misplaced_pods_visibility)
    return _true("No pod on a DPU needs the pod network.")


def _dpus(infra: InfraCluster) -> list[Obj]:
    """Return the pool's nodes that have lost their pod network, which the label does."""
    return [node for node in pool_state.members(infra.pool.object, infra.nodes) if DPU_LABEL in labels_of(node)]


def _unread(what: str, visibility: Visibility) -> Condition:
    if visibility is Visibility.FORBIDDEN:
        message = f"{what} may not be read. Check the account's permissions."
        return Condition(TYPE, Truth.UNKNOWN, Reason.EVIDENCE_MISSING, message)
    return Condition(TYPE, Truth.UNKNOWN, Reason.NOT_OBSERVED_YET, f"{what} could not be read yet.")


def _true(message: str) -> Condition:
    return Condition(TYPE, Truth.TRUE, Reason.PLACED, message)


def _false(reason: Reason, message: str) -> Condition:
    return Condition(TYPE, Truth.FALSE, reason, message)
