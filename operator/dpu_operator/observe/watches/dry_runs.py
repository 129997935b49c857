"""Tests writes to a resource's hosts as dry runs. Unlike access reviews, these cover the tenant's admission policies.

The operator may not read those policies, so no event shows that a consent was replaced. It repeats the test instead,
with one host at a time. Any host reveals a consent that omits the whole resource. One that omits a single host is found
when the rotation reaches it, or by `dpu-operator check`.
"""

from collections.abc import Callable, Collection, Iterable

from dpu_operator.kube.client import ApiError, Cluster
from dpu_operator.kube.concurrency import map_concurrently
from dpu_operator.model.consent import complete_remedy
from dpu_operator.model.dry_runs import DryRuns, HostWrite, Rejections
from dpu_operator.model.fields import name_of
from dpu_operator.model.kinds import NODE, Obj
from dpu_operator.model.objects import FIELD_MANAGER, Ref
from dpu_operator.observe import once
from dpu_operator.plan.maintenance import taints

INTERVAL = 1200.0
"""Seconds between two dry runs at rest. A tenant's request budget (docs/performance.md) has room for no more."""
BATCH = 3
"""The most hosts in one test. The status waits for it, so it must not grow with the fleet."""
_FORBIDDEN = 403
_INVALID = 422


class HostRotation:
    """Tests rejected hosts first, then new ones, and otherwise the one that was tested longest ago."""

    def __init__(self, find_node: Callable[[str], Obj | None]) -> None:
        self._find_node = find_node
        self._rejected: list[str] = []
        self._queue: list[str] = []
        """The other known hosts."""

    async def try_next(self, cluster: Cluster, wanted: DryRuns) -> Rejections:
        """Test the hosts that are due. If a request raises a ClusterError, they stay due."""
        hosts = {name for names in wanted.hosts.values() for name in names}
        new = sorted(hosts.difference(self._rejected, self._queue))
        urgent = [name for name in (*self._rejected, *new) if name in hosts]
        ordered = urgent + [name for name in self._queue if name in hosts]
        due = urgent[:BATCH] or ordered[:1]
        nodes = [node for name in due if (node := self._find_node(name))]
        results = await map_concurrently(lambda node: _try_host(cluster, node, wanted), nodes)
        self._rejected = [name_of(node) for node, result in zip(nodes, results, strict=True) if result]
        self._queue = ordered[len(due) :] + [name for name in due if name not in self._rejected]
        return _first_of_each(results)


async def try_all(cluster: Cluster, nodes: Iterable[Obj], wanted: DryRuns) -> Rejections:
    """Test every wanted host among `nodes`. Raise a ClusterError if a request fails."""
    return _first_of_each(await map_concurrently(lambda node: _try_host(cluster, node, wanted), list(nodes)))


def _first_of_each(results: Iterable[dict[HostWrite, str]]) -> Rejections:
    messages: dict[HostWrite, str] = {}
    for result in results:
        messages = result | messages
    return Rejections(messages)


async def _try_host(cluster: Cluster, node: Obj, wanted: DryRuns) -> dict[HostWrite, str]:
    """Return the rejected writes. It takes a single request to find that there are none."""
    writes = [write for write, hosts in wanted.hosts.items() if name_of(node) in hosts]
    if len(writes) > 1 and not await _try_patch(cluster, node, writes):
        return {}
    responses = {write: await _try_patch(cluster, node, [write]) for write in writes}
    return {write: message for write, message in responses.items() if message}


async def _try_patch(cluster: Cluster, node: Obj, writes: Collection[HostWrite]) -> str:
    """Return why the tenant would reject these writes, or an empty string."""
    try:
        return await _send_patch(cluster, node, writes)
    except ApiError as error:
        if not error.conflict:
            raise
    current = (await once.seen(cluster, Ref(NODE, None, name_of(node)))).object
    return await _send_patch(cluster, current, writes) if current else ""


async def _send_patch(cluster: Cluster, node: Obj, writes: Collection[HostWrite]) -> str:
    patch: Obj = {}
    if HostWrite.TAINT in writes:
        patch = taints.patch_body(node, {taints.NO_SCHEDULE: cluster.now()}, FIELD_MANAGER)
    if HostWrite.CORDON in writes:
        patch.setdefault("spec", {})["unschedulable"] = True
    try:
        await cluster.merge_patch(Ref(NODE, None, name_of(node)), patch, dry_run=True)
    except ApiError as error:
        # An administrator may withdraw the consent's roles once all hosts have moved. `status.hosts` warns of that.
        is_withdrawn = error.status == _FORBIDDEN and not patch
        if is_withdrawn or error.not_found:
            return ""
        if error.status not in (_FORBIDDEN, _INVALID):
            raise
        return complete_remedy(error.message)
    return ""
