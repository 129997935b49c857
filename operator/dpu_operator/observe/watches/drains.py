"""The pods of single tenant nodes, and who else maintains nodes: watched only while a node is drained, or its DPU has rebooted."""

import asyncio
from collections.abc import Callable, Iterable, Mapping

from dpu_operator.kinds import NODE_MAINTENANCE, POD, Obj
from dpu_operator.kube.client import Cluster
from dpu_operator.kube.link import LinkGate
from dpu_operator.model.clusters import Visibility
from dpu_operator.model.objects import Ref
from dpu_operator.observe.clusters import Listing
from dpu_operator.observe.scope import host_pod, node_maintenance
from dpu_operator.observe.watches.group import WatchGroup

_MAINTENANCES = Ref(NODE_MAINTENANCE, None, "")


class DrainWatches:
    """The pods of single tenant nodes, and the NodeMaintenances of the tenant.

    Args:
        cluster: the tenant's API server; it is not closed here.
        link: that of all watches there.
        on_change: called when any of it changed.

    """

    def __init__(self, cluster: Cluster, link: LinkGate, *, on_change: Callable[[], None]) -> None:
        self._watches = WatchGroup(cluster, link, at_once=True)  # the pods are about to be evicted
        self._on_change = on_change
        self._drained: set[Ref] = set()
        self.asked_at = 0.0
        """When pods of a node were last asked for that was not watched before, by the time of the event loop."""

    def want(self, drained: Iterable[str], rebooted: Iterable[str] = ()) -> None:
        """Watch the pods of these nodes, and of no others any more.

        Args:
            drained: each drain asks anew whether there is an operator for maintenances.
            rebooted: those whose DPU has rebooted; where we may not read their pods, that is asked again seldom.

        """
        drains = {Ref(POD, None, host) for host in drained}
        wanted = drains | {Ref(POD, None, host) for host in rebooted}
        found = self._watches.found()
        ends = found.keys() - wanted - ({_MAINTENANCES} if drains else set())
        # Now more depends on it.
        ends |= {pods for pods in drains - self._drained if found[pods].visibility is Visibility.FORBIDDEN}
        self._watches.end(*ends)
        for pods in wanted:
            self._watches.add(
                Ref(POD, None, ""),
                node=pods.name,
                keep=host_pod,
                on_change=lambda _: self._on_change(),
                optional=pods not in drains,
            )
        if drains:
            self._watches.add(_MAINTENANCES, keep=node_maintenance, on_change=lambda _: self._on_change())
        if wanted - found.keys():
            self.asked_at = asyncio.get_running_loop().time()
        self._drained = drains

    @property
    def settled(self) -> bool:
        """Whether there is an answer about each node."""
        return all(seen is not Visibility.UNSEEN for _, seen in self._pods().values())

    @property
    def workloads(self) -> Mapping[str, tuple[Obj, ...]]:
        """Tenant node that is drained → its pods, where all have been read and it is also known how nodes are drained there."""
        if not self._drained or self._watches.found()[_MAINTENANCES].visibility is Visibility.UNSEEN:
            return {}
        drained = {pods.name for pods in self._drained}
        return {
            host: pods for host, (pods, seen) in self._pods().items() if seen is Visibility.PRESENT and host in drained
        }

    @property
    def host_pods(self) -> Mapping[str, tuple[Obj, ...] | None]:
        """Tenant node → its pods, where all have been read; None where we may not read them."""
        found = self._pods().items()
        return {
            host: pods if seen is Visibility.PRESENT else None
            for host, (pods, seen) in found
            if seen is not Visibility.UNSEEN
        }

    @property
    def maintenances(self) -> tuple[Obj, ...] | None:
        """Every NodeMaintenance; None where there is no operator for them, or we may not read them."""
        found = self._watches.found()[_MAINTENANCES]
        return found.objects if found.visibility is Visibility.PRESENT else None

    @property
    def refused(self) -> frozenset[str]:
        """The nodes to be drained whose pods we may not read."""
        found = self._watches.found()
        return frozenset(pods.name for pods in self._drained if found[pods].visibility is Visibility.FORBIDDEN)

    def _pods(self) -> dict[str, Listing]:
        return {asked.name: found for asked, found in self._watches.found().items() if asked.kind == POD}

    async def close(self) -> None:
        """End all watches."""
        await self._watches.close()
