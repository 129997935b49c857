"""Reads what `add-tenant` needs from both clusters."""

import dataclasses
import datetime as dt
from collections.abc import Iterable

from dpu_operator.commands.add_tenant.plan import Clusters
from dpu_operator.commands.common import snapshot
from dpu_operator.commands.common.infra_cluster import user_errors
from dpu_operator.commands.tenant_rbac.plan import PODS
from dpu_operator.kinds import CLUSTER_ROLE, OVN_KUBE_CONFIG, SECRET, Obj
from dpu_operator.kube.access import Access
from dpu_operator.kube.client import Cluster
from dpu_operator.kube.concurrency import map_concurrently
from dpu_operator.model.clusters import Seen, Visibility
from dpu_operator.model.objects import Ref
from dpu_operator.observe import credentials
from dpu_operator.observe.once import find

INFRA_PERMISSIONS = "manage namespaces, role bindings, Secrets and ovnkubeconfigs"
TENANT_PERMISSIONS = "manage accounts and RBAC"


async def read_clusters(infra: Cluster, tenant: Cluster, config: Obj) -> Clusters:
    """Read both clusters.

    Raises:
        UserError: a cluster is unreachable or rejects a request, or the tenant is the infra cluster.

    """
    now, namespace = dt.datetime.now(dt.UTC), config["metadata"]["namespace"]
    resource = Ref(OVN_KUBE_CONFIG, namespace, config["metadata"]["name"])
    with user_errors(infra.access, INFRA_PERMISSIONS):
        found = await snapshot.infra_cluster(infra, config, now=now)
        installed = await snapshot.installed(infra, config, now=now)
        live = await existing(infra, [resource])
    with user_errors(tenant.access, TENANT_PERMISSIONS, which="tenant"):
        seen = await snapshot.tenant_cluster(tenant, namespace=config["spec"]["tenantNamespace"], card_macs=True)
        roles = await existing(tenant, [Ref(CLUSTER_ROLE, None, PODS)])
    snapshot.reject_infra(seen, found)
    return Clusters(
        infra=dataclasses.replace(found, images=installed.images),
        installed=installed,
        tenant=seen,
        resource=live.get(resource),
        dpu_role=next(iter(roles.values()), None),
    )


async def stored_kubeconfigs(infra: Cluster, namespace: str, names: Iterable[str]) -> dict[str, Access]:
    """Return the usable kubeconfigs that these Secrets already have, by the Secret's name."""
    secrets = await existing(infra, [Ref(SECRET, namespace, name) for name in names])
    readings = {
        ref.name: credentials.read(Seen(Visibility.PRESENT, secret), name=ref.name, namespace=namespace)
        for ref, secret in secrets.items()
    }
    return {name: reading.access for name, reading in readings.items() if reading.access}


async def existing(cluster: Cluster, refs: list[Ref]) -> dict[Ref, Obj]:
    """Return those of the objects that exist. A missing permission is an error, because a write would follow."""
    found = await map_concurrently(lambda ref: find(cluster, ref), refs)
    return {ref: obj for ref, obj in zip(refs, found, strict=True) if obj is not None}
