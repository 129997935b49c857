"""Checks whether the operator's kubeconfig has the permissions to drain a tenant's host."""

from dpu_operator.kube.client import Cluster
from dpu_operator.kube.concurrency import map_concurrently
from dpu_operator.kube.permissions import Permissions
from dpu_operator.model.clusters import DrainPermissions, Visibility
from dpu_operator.model.kinds import NODE, NODE_MAINTENANCE, POD, Kind
from dpu_operator.model.objects import Ref
from dpu_operator.observe.once import listed
from dpu_operator.plan.maintenance.reboots import EVICT

Permission = tuple[str, Kind, str]
"""Verb, kind and subresource."""

_ALWAYS: tuple[tuple[str, Permission], ...] = (
    ("read nodes", ("list", NODE, "")),
    ("read nodes", ("watch", NODE, "")),
    ("cordon nodes", ("patch", NODE, "")),
    ("watch pods", ("list", POD, "")),
    ("watch pods", ("watch", POD, "")),
    (EVICT, ("create", POD, "eviction")),
)
"""Each purpose, with a permission that it needs."""
_MAINTENANCES: tuple[Permission, ...] = tuple((verb, NODE_MAINTENANCE, "") for verb in ("watch", "create", "delete"))
"""Needed if the tenant has a node maintenance operator that we can see, because drains are then delegated to it."""


async def read(cluster: Cluster) -> DrainPermissions:
    """Return the permissions that a drain needs and the client's account lacks.

    Raises:
        ClusterError: a request failed.

    """
    account = Permissions(cluster)

    async def may(permission: Permission) -> bool:
        verb, kind, subresource = permission
        return await account.may(verb, Ref(kind, None, ""), subresource=subresource)

    allowed = await map_concurrently(may, [permission for _, permission in _ALWAYS])
    missing = [what for (what, _), yes in zip(_ALWAYS, allowed, strict=True) if not yes]
    if await may(("list", NODE_MAINTENANCE, "")):
        granted = await map_concurrently(may, _MAINTENANCES)
        served = (await listed(cluster, Ref(NODE_MAINTENANCE, None, ""))).visibility is Visibility.PRESENT
        if served and not all(granted):
            missing.append("manage NodeMaintenances")
    return DrainPermissions(tuple(dict.fromkeys(missing)))
