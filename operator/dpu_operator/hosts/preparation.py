"""Writes the objects that hosts need in the tenant, for `hosts prepare` and for the operator."""

from dpu_operator.hosts.plan.changes import NeededChange
from dpu_operator.kube.client import Cluster


async def write(tenant: Cluster, change: NeededChange) -> None:
    """Apply an object of ours. In any other, write only the fields that differ, so that the rest keep their owners."""
    if change.patch is None:
        await tenant.apply(change.ref, change.object)
    else:
        await tenant.merge_patch(change.ref, change.patch)
