"""Detects a tenant kubeconfig that points to the infra cluster by mistake.

The infra cluster also runs OpenShift with OVN-Kubernetes, so it has every object that the operator expects in a tenant.
Only the nodes reveal the mistake.
"""

import dataclasses
from collections.abc import Iterable

from dpu_operator.kinds import Obj
from dpu_operator.model.clusters import UNSEEN_TENANT, TenantCluster
from dpu_operator.model.fields import name_of, uid_of
from dpu_operator.plan.node_index import indexed


def without_infra(tenant: TenantCluster, infra_nodes: Iterable[Obj]) -> TenantCluster:
    """Return the tenant unchanged or, if it is the infra cluster, an unread tenant with a kubeconfig problem."""
    known = indexed(infra_nodes).uids
    shared = next((name_of(node) for node in tenant.nodes if uid_of(node) in known), "")
    if not shared:
        return tenant
    credential = dataclasses.replace(
        tenant.credential,
        problem=f"The kubeconfig points to the infra cluster itself: {shared} is a node of both.",
        hint="Put the kubeconfig of the tenant, the cluster of the hosts, into the Secret.",
    )
    return dataclasses.replace(UNSEEN_TENANT, credential=credential)
