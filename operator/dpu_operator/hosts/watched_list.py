"""A collection that is listed once, and then kept current with a watch."""

import asyncio
from collections.abc import Callable
from contextlib import aclosing, suppress

from dpu_operator.kube.budget import Share, estimate_memory
from dpu_operator.kube.client import ApiError, Cluster, ClusterError
from dpu_operator.kube.concurrency import cancel_and_wait
from dpu_operator.kube.listwatch import SILENCE, WATCH_SECONDS
from dpu_operator.kube.responses import Stream
from dpu_operator.model.clusters import Visibility
from dpu_operator.model.fields import full_name
from dpu_operator.model.kinds import Obj
from dpu_operator.model.objects import Ref
from dpu_operator.observe.clusters import Listing

_RELIST_DELAY = 30.0
"""Seconds. Without it, a proxy that cuts every watch would cause one list after the other."""


class WatchedList:
    """The objects of one kind, in one namespace or in all, or only the named one. It must be closed.

    The operator's `ListWatch` retries in the background and keeps old objects meanwhile. A command has to report an
    outage instead, so here a watch that ends for any reason makes the next `read` list again, and raise the error.
    `on_change` is called when an object differs in what `relevant` returns, and soon after the watch has ended.
    """

    def __init__(
        self,
        cluster: Cluster,
        ref: Ref,
        *,
        labels: str | None = None,
        keep: Callable[[Obj], Obj] = lambda obj: obj,
        relevant: Callable[[Obj], object] = lambda obj: obj,
    ) -> None:
        self.on_change: Callable[[], None] = lambda: None
        self._relevant = relevant
        self._cluster = cluster
        self._ref = ref
        self._name = ref.name or None
        self._labels = labels
        self._keep = keep
        self._objects: dict[str, Obj] = {}
        self._share = Share(cluster.budget.stored, ref.kind.plural) if cluster.budget else None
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
            if self._share:
                self._share.resize(memory=estimate_memory(objects), objects=len(objects))
            await self._start_watch(version)
        return Listing(tuple(self._objects.values()), Visibility.PRESENT)

    async def aclose(self) -> None:
        if self._share:
            self._share.close()
        await cancel_and_wait(self._watch)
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
                    if event != "BOOKMARK":
                        self._store(full_name(obj), None if event == "DELETED" else self._keep(obj))
        asyncio.get_running_loop().call_later(_RELIST_DELAY, self.on_change)

    def _store(self, name: str, obj: Obj | None) -> None:
        before = self._objects.get(name)
        if obj is None:
            self._objects.pop(name, None)
        else:
            self._objects[name] = obj
        if before is None or obj is None or self._relevant(before) != self._relevant(obj):
            self.on_change()
        if share := self._share:
            growth = estimate_memory(obj or {}) - estimate_memory(before or {})
            share.resize(memory=share.memory + growth, objects=len(self._objects))
