"""A kubeconfig of the infra cluster where the tenant's is meant.

Infra is an OpenShift with OVN-Kubernetes as the tenant is, so all that is looked for in a tenant is there, too. Only the nodes tell.
"""

import dataclasses
from collections.abc import Iterable

from dpu_operator.kinds import Obj
from dpu_operator.model.clusters import UNSEEN_TENANT, TenantCluster
from dpu_operator.model.fields import name_of, uid_of
from dpu_operator.plan.node_index import indexed


def without_infra(tenant: TenantCluster, infra_nodes: Iterable[Obj]) -> TenantCluster:
    """The tenant as it was seen; nothing of it, and a kubeconfig with a problem, where it is the infra cluster."""
    known = indexed(infra_nodes).uids
    shared = next((name_of(node) for node in tenant.nodes if uid_of(node) in known), "")
    if not shared:
        return tenant
    credential = dataclasses.replace(
        tenant.credential,
        problem=f"The kubeconfig is of the infra cluster itself: {shared} is a node of both.",
        hint="Put the kubeconfig of the tenant, the cluster of the hosts, into the Secret.",
    )
    return dataclasses.replace(UNSEEN_TENANT, credential=credential)
