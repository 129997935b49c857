"""Reads objects without a watch. A missing object or type is a result, not an error."""

import json

from dpu_operator.kube.client import ApiError, Cluster
from dpu_operator.kube.responses import Parser
from dpu_operator.model.clusters import Seen, Visibility
from dpu_operator.model.kinds import Obj
from dpu_operator.model.objects import Ref
from dpu_operator.observe.clusters import Listing


async def find(cluster: Cluster, ref: Ref) -> Obj | None:
    """Return the object, or None if it does not exist. A missing permission raises an ApiError."""
    try:
        return await cluster.get(ref)
    except ApiError as error:
        if error.not_found:
            return None
        raise


async def seen(cluster: Cluster, ref: Ref) -> Seen:
    """Return the object, or the reason why it is not visible."""
    return (await listed(cluster, ref)).one(ref.name)


async def listed(
    cluster: Cluster, ref: Ref, *, labels: str | None = None, fields: str | None = None, parse: Parser = json.loads
) -> Listing:
    """List the named object, or all of its kind if the name is empty. A 403 or 404 only sets the visibility."""
    try:
        found, _ = await cluster.list(
            ref.kind, ref.namespace, name=ref.name or None, label_selector=labels, fields=fields, parse=parse
        )
    except ApiError as error:
        if error.status not in {403, 404} and not error.unknown_field:
            raise
        return Listing((), Visibility.FORBIDDEN if error.status == 403 else Visibility.UNSERVED)
    return Listing(tuple(found), Visibility.PRESENT)
