"""Reads what `add-tenant` needs from both clusters."""

import dataclasses

from dpu_operator.commands.add_tenant.desired_state import Clusters
from dpu_operator.commands.add_tenant.siblings import served_hosts
from dpu_operator.hosts import tenant_reader
from dpu_operator.kube.client import Cluster
from dpu_operator.kube.concurrency import map_concurrently
from dpu_operator.kube.user_errors import user_errors
from dpu_operator.model.clusters import InfraCluster
from dpu_operator.model.fields import name_of
from dpu_operator.model.kinds import CLUSTER_ROLE, OVN_KUBE_CONFIG, SECRET, Obj
from dpu_operator.model.objects import DPUS_ACCOUNT, Ref
from dpu_operator.model.spec import ResourceSpec
from dpu_operator.observe import snapshot
from dpu_operator.observe.once import find
from dpu_operator.plan import cluster_identity

INFRA_PERMISSIONS = "manage namespaces, role bindings, Secrets and ovnkubeconfigs"
TENANT_PERMISSIONS = "manage accounts and RBAC"


async def read_clusters(infra: Cluster, tenant: Cluster, config: Obj, *, rebuilt: bool) -> Clusters:
    """Read both clusters. With `rebuilt`, the tenant may have another ID than the resource has recorded.

    Raises:
        UserError: a cluster is unreachable or rejects a request, or the tenant is not the resource's.

    """
    namespace = config["metadata"]["namespace"]
    resource = Ref(OVN_KUBE_CONFIG, namespace, config["metadata"]["name"])
    with user_errors(infra.access, INFRA_PERMISSIONS):
        found = await snapshot.infra_for_checks(infra, config)
        installed = await snapshot.installed(infra, config)
        live = await existing(infra, [resource])
        found = await _with_secrets(infra, found)
    with user_errors(tenant.access, TENANT_PERMISSIONS, which="tenant"):
        seen = await snapshot.tenant_cluster(tenant, namespace=ResourceSpec.of(config).tenant_namespace, card_macs=True)
        roles = await existing(tenant, [Ref(CLUSTER_ROLE, None, DPUS_ACCOUNT)])
    tenant_id = cluster_identity.tenant_id(seen)
    accepted = cluster_identity.accepting(found.config, tenant_id) if rebuilt else found.config
    snapshot.require_tenant(seen, dataclasses.replace(found, config=accepted))
    with user_errors(infra.access, INFRA_PERMISSIONS):
        siblings = await _read_siblings(infra, found, tenant_id)
    return Clusters(
        infra=dataclasses.replace(found, images=installed.images),
        installed=installed,
        tenant=seen,
        resource=live.get(resource),
        dpu_role=next(iter(roles.values()), None),
        served_by_others=served_hosts(siblings),
        siblings=siblings,
    )


async def with_host_side(tenant: Cluster, clusters: Clusters) -> Clusters:
    with user_errors(tenant.access, "read the whole cluster", which="tenant"):
        side = await tenant_reader.read_tenant(tenant, namespace=clusters.infra.spec.tenant_namespace)
    return dataclasses.replace(clusters, side=side)


async def _read_siblings(cluster: Cluster, infra: InfraCluster, tenant_id: str) -> tuple[InfraCluster, ...]:
    configs = [each for each in infra.others if tenant_id and cluster_identity.recorded_id(each) == tenant_id]
    if not configs:
        return ()
    shared = await snapshot.cluster_wide(cluster)
    found = [await snapshot.infra_of_resource(cluster, shared, each, now=infra.now) for each in configs]
    return tuple([await _with_secrets(cluster, each) for each in found])


async def _with_secrets(cluster: Cluster, infra: InfraCluster) -> InfraCluster:
    secrets, _ = await cluster.list(SECRET, infra.namespace)
    stored = {Ref(SECRET, infra.namespace, name_of(secret)): secret for secret in secrets}
    return dataclasses.replace(infra, live={**infra.live, **stored})


async def existing(cluster: Cluster, refs: list[Ref]) -> dict[Ref, Obj]:
    """Return those of the objects that exist. A missing permission is an error, because a write would follow."""
    found = await map_concurrently(lambda ref: find(cluster, ref), refs)
    return {ref: obj for ref, obj in zip(refs, found, strict=True) if obj is not None}
