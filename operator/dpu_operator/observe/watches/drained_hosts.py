"""Watches a tenant node's pods while it is drained or after its DPU has rebooted, and NodeMaintenances."""

import asyncio
from collections.abc import Callable, Iterable, Mapping

from dpu_operator.kube.client import Cluster
from dpu_operator.kube.link import LinkGate
from dpu_operator.model.clusters import Visibility
from dpu_operator.model.kinds import NODE_MAINTENANCE, POD, Obj
from dpu_operator.model.objects import Ref
from dpu_operator.observe.clusters import Listing
from dpu_operator.observe.scope import host_pod, node_maintenance
from dpu_operator.observe.watches.group import WatchGroup

_MAINTENANCES = Ref(NODE_MAINTENANCE, None, "")


class DrainWatches:
    """The pods of selected tenant nodes, and the tenant's NodeMaintenances.

    Args:
        cluster: the tenant's API server. It is not closed here.
        link: the connection state that all watches of that tenant share.
        on_change: called when any of these objects changes.

    """

    def __init__(self, cluster: Cluster, link: LinkGate, *, on_change: Callable[[], None]) -> None:
        self._watches = WatchGroup(cluster, link, at_once=True)  # the pods are about to be evicted
        self._on_change = on_change
        self._drained: set[Ref] = set()
        self.requested_at = 0.0
        """The event loop time at which the last pod watch was added."""

    def want(self, drained: Iterable[str], rebooted: Iterable[str] = ()) -> None:
        """Watch the pods of exactly these nodes.

        Args:
            drained: the nodes being drained. While there are any, NodeMaintenances are watched too.
            rebooted: the nodes whose DPU has rebooted. If reading their pods is forbidden, it is retried only rarely.

        """
        drains = {Ref(POD, None, host) for host in drained}
        wanted = drains | {Ref(POD, None, host) for host in rebooted}
        found = self._watches.found()
        obsolete = found.keys() - wanted - ({_MAINTENANCES} if drains else set())
        # A drain depends on these pods, so retry a forbidden watch now.
        obsolete |= {pods for pods in drains - self._drained if found[pods].visibility is Visibility.FORBIDDEN}
        self._watches.end(*obsolete)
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
            self.requested_at = asyncio.get_running_loop().time()
        self._drained = drains

    @property
    def settled(self) -> bool:
        """Whether every pod watch has had a response."""
        return all(seen is not Visibility.UNSEEN for _, seen in self._pods().values())

    @property
    def workloads(self) -> Mapping[str, tuple[Obj, ...]]:
        """The pods of each drained node, once they are listed and it is known whether NodeMaintenances are used."""
        if not self._drained or self._watches.found()[_MAINTENANCES].visibility is Visibility.UNSEEN:
            return {}
        drained = {pods.name for pods in self._drained}
        return {
            host: pods for host, (pods, seen) in self._pods().items() if seen is Visibility.PRESENT and host in drained
        }

    @property
    def host_pods(self) -> Mapping[str, tuple[Obj, ...] | None]:
        """The pods of each watched node, once they are listed. None if reading them is forbidden."""
        found = self._pods().items()
        return {
            host: pods if seen is Visibility.PRESENT else None
            for host, (pods, seen) in found
            if seen is not Visibility.UNSEEN
        }

    @property
    def maintenances(self) -> tuple[Obj, ...] | None:
        """All NodeMaintenances. None if the type is not served or reading it is forbidden."""
        found = self._watches.found()[_MAINTENANCES]
        return found.objects if found.visibility is Visibility.PRESENT else None

    @property
    def refused(self) -> frozenset[str]:
        """The nodes to be drained whose pods we are forbidden to read."""
        found = self._watches.found()
        return frozenset(pods.name for pods in self._drained if found[pods].visibility is Visibility.FORBIDDEN)

    def _pods(self) -> dict[str, Listing]:
        return {ref.name: found for ref, found in self._watches.found().items() if ref.kind == POD}

    async def close(self) -> None:
        await self._watches.close()
