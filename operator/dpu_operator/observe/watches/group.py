"""Several watches of one API server, which end together, and all that they have told."""

import asyncio
import operator
from collections import defaultdict
from collections.abc import Callable

from dpu_operator.kinds import Obj
from dpu_operator.kube.budget import MEMORY_PER_HOST, Share
from dpu_operator.kube.client import Cluster
from dpu_operator.kube.link import LinkGate
from dpu_operator.kube.listwatch import REFUSAL_DELAY, ListWatch
from dpu_operator.model.clusters import UNSEEN, Seen
from dpu_operator.model.objects import Ref
from dpu_operator.observe.clusters import Listing, Source
from dpu_operator.observe.watches.object_store import ObjectStore

OPTIONAL_DELAY = 600.0
"""Seconds until something that is only good to know is asked for again after a refusal: an idle tenant sees little of us."""


class WatchGroup:
    """The watches, by what they look for; see `clusters.Source`.

    Args:
        cluster: the API server; it is not closed here.
        link: whether it answers; one for all that is watched there.
        at_once: see `ListWatch`.

    """

    def __init__(self, cluster: Cluster, link: LinkGate, *, at_once: bool = False) -> None:
        self.cluster = cluster
        self.link = link
        self._at_once = at_once
        self._stores: dict[Ref, ObjectStore] = {}
        self._tasks: dict[Ref, asyncio.Task[None]] = {}

    def add(
        self,
        asked: Ref,
        *,
        on_change: Callable[[Obj | None], None],
        labels: str | None = None,
        node: str | None = None,
        keep: Callable[[Obj], Obj] = lambda obj: obj,
        same: Callable[[Obj, Obj], bool] = operator.eq,
        routine: Callable[[Obj, Obj], bool] = lambda _before, _after: False,
        optional: bool = False,
        seconds: Callable[[], int] | None = None,
        urgent: bool = False,
    ) -> ObjectStore:
        """Watch an object, or all of a kind where it has no name; what is watched already stays as it is.

        Labels choose among them, and for pods a node. What is optional is only good to know: a refusal is believed for long,
        and a first answer at once. For all else see `ObjectStore` and `ListWatch`.
        """
        key = Ref(asked.kind, asked.namespace, asked.name or labels or node or "")
        if key not in self._stores:
            delay = OPTIONAL_DELAY if optional else REFUSAL_DELAY
            source = ListWatch(
                self.cluster,
                asked,
                labels=labels,
                node=node,
                link=self.link,
                seconds=seconds,
                refusal_delay=delay,
                sure=not optional,
                urgent=urgent,
                at_once=self._at_once,
            )
            budget = self.cluster.budget
            share = Share(budget.stored, str(source), extra_memory=MEMORY_PER_HOST if node else 0) if budget else None
            store = ObjectStore(source, on_change=on_change, keep=keep, same=same, routine=routine, share=share)
            self._stores[key] = store
            self._tasks[key] = asyncio.create_task(store.run(), name=f"{self.cluster.access.host} {source}")
        return self._stores[key]

    def found(self) -> Source:
        """All that is known now."""
        found = {asked: Listing(store.objects, store.visibility) for asked, store in self._stores.items()}
        return defaultdict(Listing, found)

    def get(self, ref: Ref) -> Seen:
        """An object, whether it is watched by its name or with all others."""
        store = self._stores.get(ref) or self._stores.get(Ref(ref.kind, ref.namespace, ""))
        return store.get(ref.name, ref.namespace or "") if store else UNSEEN

    def renew(self, asked: Ref) -> None:
        """See `ListWatch`."""
        self._stores[asked].source.renew()

    def wrote(self, ref: Ref, obj: Obj | None) -> None:
        """Note the answer to a write of our own, where the object is known or would be."""
        place = (ref.kind, ref.namespace)
        for asked, store in self._stores.items():
            known = not asked.name or store.get(ref.name, ref.namespace or "").object
            if (asked.kind, asked.namespace) == place and known:
                store.wrote(ref, obj)

    @property
    def settled(self) -> bool:
        """Whether each watch has an answer."""
        return all(store.settled for store in self._stores.values())

    def end(self, *asked: Ref) -> None:
        """End these watches, and forget what they have told."""
        for each in asked:
            if share := self._stores.pop(each).share:
                share.close()
            self._tasks.pop(each).cancel()

    async def close(self) -> None:
        """Stop all watches, and free their objects."""
        for task in self._tasks.values():
            task.cancel()
        await asyncio.gather(*self._tasks.values(), return_exceptions=True)
        for store in self._stores.values():
            store.clear()
