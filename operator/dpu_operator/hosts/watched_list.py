"""A collection that a long-running command lists once, and then keeps current with a watch."""

import asyncio
from collections.abc import Callable
from contextlib import aclosing, suppress

from dpu_operator.kinds import Obj
from dpu_operator.kube.client import ApiError, Cluster, ClusterError
from dpu_operator.kube.listwatch import SILENCE, WATCH_SECONDS
from dpu_operator.kube.stream import Stream
from dpu_operator.model.clusters import Visibility
from dpu_operator.model.fields import full_name
from dpu_operator.model.objects import Ref
from dpu_operator.observe.clusters import Listing


class WatchedList:
    """The objects of one kind, in one namespace or in all, or only the named one. It must be closed.

    The operator's `ListWatch` retries in the background and keeps old objects meanwhile. A command has to report an
    outage instead, so here a watch that ends for any reason makes the next `read` list again, and raise the error.
    """

    def __init__(
        self, cluster: Cluster, ref: Ref, *, labels: str | None = None, keep: Callable[[Obj], Obj] = lambda obj: obj
    ) -> None:
        self._cluster = cluster
        self._ref = ref
        self._name = ref.name or None
        self._labels = labels
        self._keep = keep
        self._objects: dict[str, Obj] = {}
        self._stream: Stream | None = None
        self._watch: asyncio.Task[None] | None = None

    async def read(self) -> Listing:
        """Return the current objects. As in `once.listed`, a 403 or 404 only sets the visibility."""
        if self._watch is None or self._watch.done():
            try:
                objects, version = await self._cluster.list(
                    self._ref.kind, self._ref.namespace, name=self._name, label_selector=self._labels, keep=self._keep
                )
            except ApiError as error:
                if error.status not in {403, 404}:
                    raise
                return Listing((), Visibility.FORBIDDEN if error.status == 403 else Visibility.UNSERVED)
            self._objects = {full_name(obj): obj for obj in objects}
            await self._start_watch(version)
        return Listing(tuple(self._objects.values()), Visibility.PRESENT)

    async def aclose(self) -> None:
        if self._watch is not None:
            self._watch.cancel()
            await asyncio.wait([self._watch])
        if self._stream is not None:
            await self._stream.aclose()  # a task that is cancelled before it starts does not close it

    async def _start_watch(self, version: str) -> None:
        with suppress(ClusterError):
            self._stream = await self._cluster.watch(
                self._ref.kind,
                self._ref.namespace,
                name=self._name,
                label_selector=self._labels,
                resource_version=version,
                timeout_seconds=WATCH_SECONDS,
            )
            self._watch = asyncio.create_task(self._follow(self._stream))

    async def _follow(self, stream: Stream) -> None:
        with suppress(ClusterError, TimeoutError):
            async with aclosing(stream), asyncio.timeout(SILENCE) as silence:
                async for event, obj in stream:
                    silence.reschedule(asyncio.get_running_loop().time() + SILENCE)
                    if event == "DELETED":
                        self._objects.pop(full_name(obj), None)
                    elif event != "BOOKMARK":
                        self._objects[full_name(obj)] = self._keep(obj)
