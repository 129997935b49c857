"""Checks whether the operator's kubeconfig has the permissions to drain a tenant's host."""

from dpu_operator.kube.client import Cluster
from dpu_operator.kube.concurrency import map_concurrently
from dpu_operator.kube.permissions import Permissions
from dpu_operator.model.clusters import DrainPermissions, Visibility
from dpu_operator.observe.once import listed
from dpu_operator.plan.tenant_permissions import DRAINS, MAINTENANCES


async def read(cluster: Cluster) -> DrainPermissions:
    """Return the permissions that a drain needs and the client's account lacks.

    Raises:
        ClusterError: a request failed.

    """
    account = Permissions(cluster)
    granted = await map_concurrently(account.has, DRAINS)
    missing = [permission for permission, is_granted in zip(DRAINS, granted, strict=True) if not is_granted]
    if await _sees_maintenances(cluster, account) and not await account.has(MAINTENANCES):
        missing.append(MAINTENANCES)
    return DrainPermissions(tuple(permission.action for permission in missing))


async def _sees_maintenances(cluster: Cluster, account: Permissions) -> bool:
    if not await account.may("list", MAINTENANCES.ref):
        return False
    listing = await listed(cluster, MAINTENANCES.ref)
    return listing.visibility is Visibility.PRESENT
