"""Reads objects once, without a watch, and tells a missing permission or type from other errors."""

from dpu_operator.kube.client import ApiError, Cluster
from dpu_operator.model.clusters import (
    Seen,
    Visibility,
)
from dpu_operator.model.objects import Ref
from dpu_operator.observe.clusters import Listing


async def seen(cluster: Cluster, ref: Ref) -> Seen:
    """The object, or why it is not to be seen."""
    return (await listed(cluster, ref)).one(ref.name)


async def listed(cluster: Cluster, asked: Ref, *, labels: str | None = None, fields: str | None = None) -> Listing:
    """The objects of that name, or with '' all of the kind there; or why they are not to be seen."""
    try:
        found, _ = await cluster.list(
            asked.kind, asked.namespace, name=asked.name or None, label_selector=labels, fields=fields
        )
    except ApiError as error:
        if error.status not in {403, 404}:
            raise
        return Listing((), Visibility.FORBIDDEN if error.status == 403 else Visibility.UNSERVED)
    return Listing(tuple(found), Visibility.PRESENT)
