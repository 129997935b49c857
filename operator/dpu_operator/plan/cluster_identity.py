"""Detects a kubeconfig that points to another cluster than the resource's tenant.

Every OpenShift cluster has the objects that the operator expects, and node names repeat. A tenant is therefore known by
the ID in its ClusterVersion, which survives a restore of etcd, a new CA and a new address. The infra cluster is known
by its Nodes' UIDs, so that it is never recorded as a tenant.
"""

import dataclasses
import re

from dpu_operator.model.clusters import UNSEEN_TENANT, InfraCluster, TenantCluster, TenantKey, Visibility
from dpu_operator.model.fields import map_at, name_of, text_at, uid_of
from dpu_operator.model.kinds import Obj
from dpu_operator.model.prose import listed
from dpu_operator.plan.node_index import indexed
from dpu_operator.plan.nodes.variables import current_assignments

ACCEPT_ANNOTATION = "dpu.openshift.io/accept-tenant"
"""On an OVNKubeConfig: the ID of a cluster that may replace its tenant."""

_ID = re.compile(r"[0-9A-Za-z-]{1,64}")


def cluster_id(version: Obj | None) -> str:
    """Return the ID in a ClusterVersion, or '' if it has no valid one."""
    found = text_at(version, "spec", "clusterID")
    return found if _ID.fullmatch(found) else ""


def tenant_id(tenant: TenantCluster) -> str:
    return cluster_id(tenant.object(TenantKey.CLUSTER_VERSION))


def recorded_id(config: Obj) -> str:
    return text_at(config, "status", "tenantID")


def is_expected(config: Obj, found: str) -> bool:
    """Return whether the cluster with this ID may be used. Any may, until the resource has recorded one."""
    accepted = text_at(config, "metadata", "annotations", ACCEPT_ANNOTATION)
    return recorded_id(config) in ("", found) or bool(found and found == accepted)


def accepting(config: Obj, new_id: str) -> Obj:
    """Return the resource with the annotation that accepts this cluster."""
    annotations = map_at(config, "metadata", "annotations") | {ACCEPT_ANNOTATION: new_id}
    return config | {"metadata": config["metadata"] | {"annotations": annotations}}


def served_hosts(infra: InfraCluster) -> list[str]:
    """Return the hosts that the resource's DPUs serve now."""
    return sorted({each.tenant_node for each in current_assignments(infra).values()})


def infra_itself(tenant: TenantCluster, infra: InfraCluster) -> str:
    """Return a message if the tenant is the infra cluster, otherwise ''."""
    known = indexed(infra.nodes).uids
    shared = next((name_of(node) for node in tenant.nodes if uid_of(node) in known), "")
    return shared and f"The kubeconfig points to the infra cluster itself: {shared} is a node of both."


def other_tenant(tenant: TenantCluster, infra: InfraCluster) -> str:
    """Return a message if the tenant has another ID than the recorded one, otherwise ''."""
    found = tenant_id(tenant)
    if not found or is_expected(infra.config, found):
        return ""
    return f"The kubeconfig points to cluster {found}, but the tenant of {infra.owner} is {recorded_id(infra.config)}."


def verified(tenant: TenantCluster, infra: InfraCluster) -> TenantCluster:
    """Return the tenant unchanged if it is the expected cluster. Otherwise, return one from which nothing is used."""
    if problem := infra_itself(tenant, infra):
        return _rejected(
            tenant, problem, "Put the kubeconfig of the tenant, the cluster of the hosts, into the Secret."
        )
    if problem := other_tenant(tenant, infra):
        hosts = served_hosts(infra)
        loss = f" The DPUs then stop serving {listed(hosts, 10)} of the old one." if hosts else ""
        hint = (
            "Put the tenant's kubeconfig back into the Secret. If the tenant was rebuilt, annotate the resource with "
            f"{ACCEPT_ANNOTATION}={tenant_id(tenant)}.{loss}"
        )
        return _rejected(tenant, problem, hint, other_tenant=True)
    if is_expected(infra.config, tenant_id(tenant)):
        return tenant
    unidentified = dataclasses.replace(tenant, unidentified=True)
    if tenant.nodes_visibility is not Visibility.PRESENT:
        return unidentified
    return dataclasses.replace(unidentified, nodes=(), nodes_visibility=Visibility.UNSEEN)


def _rejected(tenant: TenantCluster, problem: str, hint: str, *, other_tenant: bool = False) -> TenantCluster:
    credential = dataclasses.replace(tenant.credential, problem=problem, hint=hint, other_tenant=other_tenant)
    return dataclasses.replace(UNSEEN_TENANT, credential=credential)
