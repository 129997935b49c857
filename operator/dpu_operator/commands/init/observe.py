"""Reads what `init` needs from the infra cluster."""

from collections.abc import Iterable

from dpu_operator.commands.init.plan.model import InfraSite
from dpu_operator.kube.client import ApiError, Cluster
from dpu_operator.kube.concurrency import map_concurrently
from dpu_operator.model.fields import name_of
from dpu_operator.model.kinds import MACHINE_CONFIG_POOL, NODE, OVN_KUBE_CONFIG, POD, Kind, Obj
from dpu_operator.observe import once
from dpu_operator.observe.scope import INFRASTRUCTURE_REF


async def read_site(cluster: Cluster, dpus: Iterable[str]) -> InfraSite:
    """Read the cluster. A missing permission raises an ApiError, because an unread object could be an obstacle."""
    nodes = await _by_name(cluster, NODE) or {}
    existing = [dpu for dpu in dpus if dpu in nodes]
    pods = await map_concurrently(lambda dpu: pods_on(cluster, dpu), existing)
    return InfraSite(
        nodes=nodes,
        pools=await _by_name(cluster, MACHINE_CONFIG_POOL),
        pods=dict(zip(existing, pods, strict=True)),
        configs=tuple(await _list(cluster, OVN_KUBE_CONFIG) or ()),
        infrastructure=(await once.seen(cluster, INFRASTRUCTURE_REF)).object,
    )


async def pods_on(cluster: Cluster, dpu: str) -> tuple[Obj, ...]:
    found, _ = await cluster.list(POD, on_node=dpu)
    return tuple(found)


async def _by_name(cluster: Cluster, kind: Kind) -> dict[str, Obj] | None:
    found = await _list(cluster, kind)
    return None if found is None else {name_of(each): each for each in found}


async def _list(cluster: Cluster, kind: Kind) -> list[Obj] | None:
    """Return all objects of a kind, or None if the cluster does not have that type."""
    try:
        found, _ = await cluster.list(kind)
    except ApiError as error:
        if error.not_found:
            return None
        raise
    return found
