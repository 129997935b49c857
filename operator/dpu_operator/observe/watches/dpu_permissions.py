"""Checks the permissions of the DPU pods' kubeconfig in the tenant."""

import dataclasses

from dpu_operator.kube.budget import TenantBudget
from dpu_operator.kube.client import ApiError, Cluster
from dpu_operator.kube.concurrency import map_concurrently
from dpu_operator.kube.errors import Unreachable
from dpu_operator.kube.kubeconfig.vetting import Access
from dpu_operator.kube.permissions import Permissions, is_granted
from dpu_operator.model.clusters import DpuPermissions, RequiredPermissions
from dpu_operator.plan import tenant_permissions
from dpu_operator.plan.ovnkube.bootstrap_kubeconfig import GROUPS, node_user


async def read(access: Access, needed: RequiredPermissions) -> DpuPermissions:
    """Return which of the needed permissions the kubeconfig has.

    Raises:
        ClusterError: a request failed, other than with HTTP 401.

    """
    try:
        return await _review(access, needed)
    except ApiError as error:
        if error.status == 401:
            return DpuPermissions(accepted=False)
        raise
    except Unreachable as error:
        # Any other failure proves nothing: the DPUs may use an address that the operator can't reach.
        if error.untrusted:
            return DpuPermissions(untrusted=error.message)
        raise


async def _review(access: Access, needed: RequiredPermissions) -> DpuPermissions:
    async with Cluster(access, budget=TenantBudget()) as cluster:
        account = Permissions(cluster)
        everything = await account.has(tenant_permissions.EVERYTHING)
        if not needed.impersonate:
            serve = await account.has(tenant_permissions.SERVE_NODES)
            return DpuPermissions(accepted=True, everything=everything, serve_nodes=serve)
        refused = await _refused(account, needed.nodes)
    can_request: bool | None = None
    if needed.nodes and not refused:
        # Checking one node is enough: all nodes have the same permissions.
        acting = dataclasses.replace(access, as_user=node_user(needed.nodes[0]), as_groups=GROUPS)
        async with Cluster(acting, budget=TenantBudget()) as cluster:
            can_request = await is_granted(cluster, tenant_permissions.REQUEST_CERTIFICATES)
    may = not refused if needed.nodes else None
    return DpuPermissions(
        accepted=True, everything=everything, impersonate_nodes=may, request_certificates=can_request, refused=refused
    )


async def is_for_dpus(cluster: Cluster) -> bool:
    """Return whether an account can do ovnkube's work, by impersonating nodes or by patching their status."""
    if await is_granted(cluster, tenant_permissions.ACT_IN_NODE_GROUPS[0]):
        return True
    return await is_granted(cluster, tenant_permissions.SERVE_NODES)


async def _refused(account: Permissions, nodes: tuple[str, ...]) -> tuple[str, ...]:
    """Return the users and groups that the account may not impersonate."""
    # The groups come first, because they concern all hosts.
    needed = sorted(tenant_permissions.of_dpus(nodes), key=lambda each: each.ref.kind == tenant_permissions.USER)
    allowed = await map_concurrently(account.has, needed)
    return tuple(each.ref.name for each, is_allowed in zip(needed, allowed, strict=True) if not is_allowed)


CHECK_INTERVAL = 900.0
"""Seconds between checks for a revoked credential or a lost admission. It is long to spare an idle tenant."""
