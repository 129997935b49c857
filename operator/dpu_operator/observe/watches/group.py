"""A set of watches on one API server that are stopped together."""

import asyncio
import operator
from collections import defaultdict
from collections.abc import Callable

from dpu_operator.kube.budget import MEMORY_PER_HOST, Share
from dpu_operator.kube.client import Cluster
from dpu_operator.kube.concurrency import cancel_and_wait
from dpu_operator.kube.link import LinkGate
from dpu_operator.kube.listwatch import REFUSAL_DELAY, ListWatch
from dpu_operator.model.clusters import UNSEEN, Seen
from dpu_operator.model.kinds import Obj
from dpu_operator.model.objects import Ref
from dpu_operator.observe.clusters import Listing, Source
from dpu_operator.observe.watches.object_store import ObjectStore

OPTIONAL_DELAY = 600.0
"""Seconds before a denied optional watch is retried. It is long to keep the load on an idle tenant low."""


class WatchGroup:
    """Several watches on one API server, and their cached objects.

    Args:
        cluster: the API server. It is not closed here.
        link: the connection state that all watches of that server share.
        at_once: open each watch right after its first list, instead of waiting for the other lists.

    """

    def __init__(self, cluster: Cluster, link: LinkGate, *, at_once: bool = False) -> None:
        self.cluster = cluster
        self.link = link
        self._at_once = at_once
        self._stores: dict[Ref, ObjectStore] = {}
        self._tasks: dict[Ref, asyncio.Task[None]] = {}

    def add(
        self,
        target: Ref,
        *,
        on_change: Callable[[Obj | None], None],
        labels: str | None = None,
        node: str | None = None,
        fields: str | None = None,
        keep: Callable[[Obj], Obj] = lambda obj: obj,
        same: Callable[[Obj, Obj], bool] = operator.eq,
        routine: Callable[[Obj, Obj], bool] = lambda _before, _after: False,
        optional: bool = False,
        seconds: Callable[[], int] | None = None,
    ) -> ObjectStore:
        """Watch an object, or all of its kind if it has no name. An existing watch is left unchanged.

        An optional watch is retried only rarely after a denial, and trusts a cached list that lacks its object. `keep`
        reduces each object to the needed fields. `same` and `routine` compare two versions of it: the first suppresses
        the notification, the second marks the change as minor. `seconds` returns the duration of each watch request.
        """
        key = Ref(target.kind, target.namespace, target.name or labels or node or "")
        if key not in self._stores:
            delay = OPTIONAL_DELAY if optional else REFUSAL_DELAY
            source = ListWatch(
                self.cluster,
                target,
                labels=labels,
                node=node,
                fields=fields,
                link=self.link,
                seconds=seconds,
                refusal_delay=delay,
                sure=not optional,
                at_once=self._at_once,
            )
            budget = self.cluster.budget
            share = Share(budget.stored, str(source), extra_memory=MEMORY_PER_HOST if node else 0) if budget else None
            store = ObjectStore(source, on_change=on_change, keep=keep, same=same, routine=routine, share=share)
            self._stores[key] = store
            self._tasks[key] = asyncio.create_task(store.run(), name=f"{self.cluster.access.host} {source}")
        return self._stores[key]

    def found(self) -> Source:
        """Return the current objects of all watches."""
        found = {target: Listing(store.objects, store.visibility) for target, store in self._stores.items()}
        return defaultdict(Listing, found)

    def get(self, ref: Ref) -> Seen:
        """Return an object, whether it is watched by name or as part of its collection."""
        store = self._stores.get(ref) or self._stores.get(Ref(ref.kind, ref.namespace, ""))
        return store.get(ref.name, ref.namespace or "") if store else UNSEEN

    def renew(self, target: Ref) -> None:
        """Restart the watch of this target, so that the server checks its credential and permissions again."""
        self._stores[target].source.renew()

    def wrote(self, ref: Ref, obj: Obj | None) -> None:
        """Record the result of our own write in the stores that cover the object."""
        place = (ref.kind, ref.namespace)
        for target, store in self._stores.items():
            known = not target.name or store.get(ref.name, ref.namespace or "").object
            if (target.kind, target.namespace) == place and known:
                store.wrote(ref, obj)

    @property
    def settled(self) -> bool:
        """Whether every watch has had a response."""
        return all(store.settled for store in self._stores.values())

    def end(self, *refs: Ref) -> None:
        """Stop these watches and discard their objects."""
        for each in refs:
            if share := self._stores.pop(each).share:
                share.close()
            self._tasks.pop(each).cancel()

    async def close(self) -> None:
        """Stop all watches, and free their objects."""
        await cancel_and_wait(*self._tasks.values())
        for store in self._stores.values():
            store.clear()
