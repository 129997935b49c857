"""Checks the permissions of the DPU pods' kubeconfig in the tenant."""

import dataclasses

from dpu_operator.kube.budget import TenantBudget
from dpu_operator.kube.client import ApiError, Cluster
from dpu_operator.kube.concurrency import map_concurrently
from dpu_operator.kube.errors import Unreachable
from dpu_operator.kube.kubeconfig.vetting import Access
from dpu_operator.kube.permissions import Permissions
from dpu_operator.model.clusters import DpuPermissions, RequiredPermissions
from dpu_operator.model.kinds import NODE, Kind
from dpu_operator.model.objects import Ref
from dpu_operator.plan.ovnkube.bootstrap_kubeconfig import GROUPS, node_user

_ANYTHING = Kind("*", "*", "*", "*", namespaced=False)
_USER = Kind("", "v1", "users", "User", namespaced=False)
_GROUP = Kind("", "v1", "groups", "Group", namespaced=False)
_REQUEST = Kind(
    "certificates.k8s.io", "v1", "certificatesigningrequests", "CertificateSigningRequest", namespaced=False
)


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
        everything = await account.may("*", Ref(_ANYTHING, None, ""))
        if not needed.impersonate:
            serve = await account.may("patch", Ref(NODE, None, ""), subresource="status")
            return DpuPermissions(accepted=True, everything=everything, serve_nodes=serve)
        refused = await _refused(account, needed.nodes) if needed.nodes else ()
    can_request: bool | None = None
    if needed.nodes and not refused:
        # Checking one node is enough: all nodes have the same permissions.
        acting = dataclasses.replace(access, as_user=node_user(needed.nodes[0]), as_groups=GROUPS)
        async with Cluster(acting, budget=TenantBudget()) as cluster:
            can_request = await cluster.review_access("create", Ref(_REQUEST, None, ""))
    may = not refused if needed.nodes else None
    return DpuPermissions(
        accepted=True, everything=everything, impersonate_nodes=may, request_certificates=can_request, refused=refused
    )


async def is_for_dpus(cluster: Cluster) -> bool:
    """Return whether an account can do ovnkube's work, by impersonating nodes or by patching their status."""
    if await cluster.review_access("impersonate", Ref(_GROUP, None, GROUPS[0])):
        return True
    return await cluster.review_access("patch", Ref(NODE, None, ""), subresource="status")


async def _refused(account: Permissions, nodes: tuple[str, ...]) -> tuple[str, ...]:
    """Return the users and groups that the account may not impersonate."""
    subjects = [Ref(_GROUP, None, group) for group in GROUPS] + [Ref(_USER, None, node_user(node)) for node in nodes]
    allowed = await map_concurrently(lambda ref: account.may("impersonate", ref), subjects)
    return tuple(ref.name for ref, yes in zip(subjects, allowed, strict=True) if not yes)


CHECK_INTERVAL = 900.0
"""Seconds between checks for a revoked credential or a lost admission. It is long to spare an idle tenant."""
