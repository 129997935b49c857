"""Changes the infra cluster for `init`.

The order matters. The taint comes before the evictions, so that no pod returns. The labels come last, so that a pod
whose budget delays its eviction keeps its network meanwhile.
"""

import asyncio
from collections.abc import Collection, Sequence

from dpu_operator.apply.eviction import evict
from dpu_operator.commands.init import observe
from dpu_operator.commands.init.plan import nodes, pods
from dpu_operator.commands.init.plan.compose import InitPlan
from dpu_operator.kube.client import ApiError, Cluster
from dpu_operator.kube.concurrency import map_concurrently
from dpu_operator.model.fields import full_name, uid_of
from dpu_operator.model.kinds import MACHINE_CONFIG_POOL, NODE, Obj
from dpu_operator.model.objects import Ref, ref_of
from dpu_operator.plan.maintenance.pods import is_terminating
from dpu_shared import console

_POLL_SECONDS = 2.0
_TAINT_TRIES = 5


async def apply(cluster: Cluster, plan: InitPlan, dpus: Sequence[str], *, seconds: int) -> list[str]:
    """Make the changes. If pods are left after `seconds`, label no DPU, and return why each pod is still there."""
    if plan.new_pool:
        await cluster.create(MACHINE_CONFIG_POOL, None, plan.new_pool)
    for dpu in plan.to_taint:
        await _taint(cluster, Ref(NODE, None, dpu))
    if left := await _empty(cluster, dpus, set(map(uid_of, plan.to_evict)), seconds):
        return left
    for dpu, patch in plan.to_label.items():
        await cluster.merge_patch(Ref(NODE, None, dpu), patch)
    return []


async def _taint(cluster: Cluster, ref: Ref) -> None:
    for tries_left in reversed(range(_TAINT_TRIES)):
        node = await cluster.get(ref)
        try:
            if nodes.lacks_taint(node):
                await cluster.merge_patch(ref, nodes.taint_patch(node))
        except ApiError as error:
            if not (error.conflict and tries_left):
                raise
        else:
            return


async def _empty(cluster: Cluster, dpus: Sequence[str], planned: Collection[str], seconds: int) -> list[str]:
    """Evict pods until none is left. They are listed again, because one may have arrived just before the taint."""
    clock = asyncio.get_running_loop().time
    deadline = clock() + seconds
    shown: set[str] = set()
    while True:
        found = await map_concurrently(lambda dpu: _leaving(cluster, dpu, planned), dpus)
        blocked = {full_name(pod): await _evict(cluster, pod) for of_dpu in found for pod in of_dpu}
        waits = [f"Waiting for pod {name}: {why or 'It is terminating.'}" for name, why in blocked.items()]
        if not waits or (seconds and clock() >= deadline):
            console.progress("")
            return waits
        for (name, why), wait in zip(blocked.items(), waits, strict=True):
            if why and name not in shown:
                shown.add(name)
                console.progress("")
                console.warn(wait)
        console.progress(waits[0])
        await asyncio.sleep(_POLL_SECONDS)


async def _leaving(cluster: Cluster, dpu: str, planned: Collection[str]) -> list[Obj]:
    node = await cluster.get(Ref(NODE, None, dpu))
    return pods.still_leaving(await observe.pods_on(cluster, dpu), node, planned=planned)


async def _evict(cluster: Cluster, pod: Obj) -> str:
    """Try once, and return what blocks the eviction, or an empty string."""
    if is_terminating(pod):
        return ""
    if pods.is_unmanaged(pod):
        return "It has no controller and would not be recreated. Delete it to continue."
    result = await evict(cluster, ref_of(pod), uid=uid_of(pod))
    return result.message
