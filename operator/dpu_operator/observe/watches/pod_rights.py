"""What the pods' kubeconfig may do in the tenant."""

import asyncio
import dataclasses

from dpu_operator.kinds import NODE, Kind
from dpu_operator.kube.budget import TenantBudget
from dpu_operator.kube.client import ApiError, Cluster, ClusterError
from dpu_operator.kube.errors import Unreachable
from dpu_operator.kube.kubeconfig.vetting import Access
from dpu_operator.kube.permissions import Permissions
from dpu_operator.kube.turns import few_at_once
from dpu_operator.model.clusters import Rights, RightsNeeded
from dpu_operator.model.objects import Ref
from dpu_operator.plan.ovnkube.bootstrap_kubeconfig import GROUPS, node_user

_ANYTHING = Kind("*", "*", "*", "*", namespaced=False)
_USER = Kind("", "v1", "users", "User", namespaced=False)
_GROUP = Kind("", "v1", "groups", "Group", namespaced=False)
_REQUEST = Kind(
    "certificates.k8s.io", "v1", "certificatesigningrequests", "CertificateSigningRequest", namespaced=False
)


async def read(access: Access, needed: RightsNeeded) -> Rights:
    """What this kubeconfig may do, asked now.

    Args:
        access: the pods' kubeconfig.
        needed: what for.

    Raises:
        ClusterError: the tenant gives no answer.

    """
    try:
        return await _ask(access, needed)
    except ApiError as error:
        if error.status == 401:
            return Rights(accepted=False)
        raise
    except Unreachable as error:
        # Any other failure proves nothing: the DPUs may use an address that the operator can't reach.
        if error.untrusted:
            return Rights(untrusted=error.message)
        raise


async def _ask(access: Access, needed: RightsNeeded) -> Rights:
    async with Cluster(access, budget=TenantBudget()) as cluster:
        account = Permissions(cluster)
        everything = await account.may("*", Ref(_ANYTHING, None, ""))
        if not needed.impersonate:
            serve = await account.may("patch", Ref(NODE, None, ""), subresource="status")
            return Rights(accepted=True, everything=everything, serve_nodes=serve)
        refused = await _refused(account, needed.nodes) if needed.nodes else ()
    asked: bool | None = None
    if needed.nodes and not refused:
        # As one of them: who may be impersonated depends on the name, what a node may do does not.
        acting = dataclasses.replace(access, as_user=node_user(needed.nodes[0]), as_groups=GROUPS)
        async with Cluster(acting, budget=TenantBudget()) as cluster:
            asked = await cluster.review_access("create", Ref(_REQUEST, None, ""))
    may = not refused if needed.nodes else None
    return Rights(
        accepted=True, everything=everything, impersonate_nodes=may, request_certificates=asked, refused=refused
    )


async def is_for_dpus(cluster: Cluster) -> bool:
    """Whether an account may do what ovnkube on the DPUs does, by either of its two ways."""
    if await cluster.review_access("impersonate", Ref(_GROUP, None, GROUPS[0])):
        return True
    return await cluster.review_access("patch", Ref(NODE, None, ""), subresource="status")


async def _refused(account: Permissions, nodes: tuple[str, ...]) -> tuple[str, ...]:
    """The users and groups that may not be impersonated."""
    asked = [Ref(_GROUP, None, group) for group in GROUPS] + [Ref(_USER, None, node_user(node)) for node in nodes]
    allowed = await few_at_once(lambda ref: account.may("impersonate", ref), asked)
    return tuple(ref.name for ref, yes in zip(asked, allowed, strict=True) if not yes)


LOOK = 900.0
"""Seconds between two looks whether the pods' credential is still good: a tenant at rest sees little of us."""


async def until_refused(access: Access) -> None:
    """Return when the tenant no longer takes the credential. A server that is away has refused nothing."""
    while True:
        await asyncio.sleep(LOOK)
        try:
            async with Cluster(access, budget=TenantBudget()) as cluster:
                await cluster.version()
        except ApiError as error:
            if error.status == 401:
                return
        except ClusterError as error:
            if isinstance(error, Unreachable) and error.untrusted:
                return
