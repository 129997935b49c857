"""The in-memory cache of one list-watch."""

import asyncio
import logging
import operator
import weakref
from collections.abc import Callable, Container, Iterable, Iterator
from contextlib import aclosing, suppress
from typing import NamedTuple

from dpu_operator.kube.budget import OverBudget, Share, estimate_memory
from dpu_operator.kube.listwatch import Broken, Changed, Event, Listed, ListWatch
from dpu_operator.model.clusters import Seen, Visibility
from dpu_operator.model.kinds import Obj
from dpu_operator.model.objects import Ref
from dpu_operator.observe.watches.journal import Journal

logger = logging.getLogger(__name__)

RESTART_DELAY = 5.0
"""Seconds before a watch is restarted after an unexpected exception."""


def version_of(obj: Obj) -> str:
    """Return the resourceVersion. Equal versions mean identical content."""
    return str(obj["metadata"].get("resourceVersion", ""))


def is_older(obj: Obj, than: Obj) -> bool:
    """Return whether `obj` was written before `than`. Non-numeric versions are never older."""
    mine = version_of(obj)
    other = version_of(than)
    return mine.isdecimal() and other.isdecimal() and int(mine) < int(other)


class ObjectStore:
    """The objects of one list-watch, by (namespace, name).

    A lost connection keeps the objects. Only a complete list or a DELETED event removes one.

    Args:
        source: the list-watch. The store is its only consumer.
        on_change: called with the changed object, or None if several may have changed. Our own writes don't trigger it.
        keep: reduces an object to the needed fields.
        same: returns whether two versions are equivalent, so that no notification is needed.
        routine: returns whether a change is minor, so that only journals that follow this object record it.
        share: the store's share of a tenant's budget. If the objects exceed it, the store stops following the source.

    """

    def __init__(
        self,
        source: ListWatch,
        *,
        on_change: Callable[[Obj | None], None],
        keep: Callable[[Obj], Obj] = lambda obj: obj,
        same: Callable[[Obj, Obj], bool] = operator.eq,
        routine: Callable[[Obj, Obj], bool] = lambda _before, _after: False,
        share: Share | None = None,
    ) -> None:
        self.source = source
        self.share = share
        self._on_change = on_change
        self._keep = keep
        self._same = same
        self._routine = routine
        self._objects: dict[tuple[str, str], Obj] = {}
        self._sizes: dict[tuple[str, str], int] = {}
        """What each object was charged, if there is a share. An estimate takes as long as parsing the object."""
        self._all: tuple[Obj, ...] | None = None
        self._journals: weakref.WeakSet[Journal] = weakref.WeakSet()
        self.visibility = Visibility.UNSEEN

    @property
    def complete(self) -> bool:
        """Whether a complete list has been read, so that a missing object is known to be absent."""
        return self.visibility is Visibility.PRESENT

    @property
    def settled(self) -> bool:
        """Whether there has been a response, even a denial."""
        return self.visibility is not Visibility.UNSEEN

    def __iter__(self) -> Iterator[Obj]:
        return iter(self._objects.values())

    @property
    def objects(self) -> tuple[Obj, ...]:
        """All objects. The tuple is reused until one changes, and the order is stable until one is added or removed."""
        if self._all is None:
            self._all = tuple(self._objects.values())
        return self._all

    def journal(self, followed: Container[str] | None = None) -> Journal:
        """Return a journal of all further changes, including our own writes. It is updated while it is referenced."""
        journal = Journal(followed)
        self._journals.add(journal)
        return journal

    def get(self, name: str, namespace: str = "") -> Seen:
        """Return the named object. It is ABSENT only if a complete list lacks it."""
        obj = self._objects.get((namespace, name))
        if obj is not None:
            return Seen(Visibility.PRESENT, obj)
        return Seen(Visibility.ABSENT if self.complete else self.visibility)

    def wrote(self, ref: Ref, obj: Obj | None) -> None:
        """Record the result of our own write (None for a deletion), so that its watch event is ignored."""
        key = (ref.namespace or "", ref.name)
        known = self._objects.get(key)
        if obj is None or known is None or not is_older(obj, known):
            with suppress(OverBudget):  # the budget has notified its owner
                self._put(key, obj)

    def clear(self) -> None:
        """Free the objects now. A stopped store is part of reference cycles, which are collected only rarely."""
        self._objects = {}
        self._sizes = {}
        self._all = None
        self.visibility = Visibility.UNSEEN

    async def run(self) -> None:
        """Follow the source until cancelled."""
        while True:
            try:
                await self._follow()
            except OverBudget:
                return  # the budget has notified its owner
            except Exception:
                # If this task died silently, the operator would keep running without seeing any changes.
                logger.exception("Watching %s failed. Listing it again. Please report this bug.", self.source)
            await asyncio.sleep(RESTART_DELAY)

    async def _follow(self) -> None:
        async with aclosing(self.source.events(self._keep)) as events:
            async for event in events:
                self._handle(event)

    def _handle(self, event: Event) -> None:
        match event:
            case Listed(items=items):
                self._replace(items)
            case Changed(type=kind, object=obj):
                self._change(kind, obj)
            case Broken(visibility=visibility, message=message):
                logger.debug("%s: %s", self.source, message)
                self._broken(visibility)

    def _replace(self, items: Iterable[Obj]) -> None:
        fresh = {_key(obj): obj for obj in items}
        if self.share:
            self._sizes = {key: estimate_memory(obj) for key, obj in fresh.items()}
            self.share.resize(memory=sum(self._sizes.values()), objects=len(fresh))
        same = self.complete and _versions(fresh) == _versions(self._objects)
        self._objects = fresh
        self._all = None
        for journal in self._journals:
            journal.abandon()
        self.visibility = Visibility.PRESENT
        if not same:
            self._on_change(None)

    def _change(self, kind: str, obj: Obj) -> None:
        key = _key(obj)
        known = self._objects.get(key)
        if kind == "DELETED":
            if known is not None and not is_older(obj, known):
                self._put(key, None)
                self._on_change(obj)
            return
        if known is not None and not is_older(known, obj) and version_of(obj).isdecimal():
            return
        if self._put(key, obj):
            self._on_change(obj)

    def _put(self, key: tuple[str, str], obj: Obj | None) -> bool:
        """Store or remove an object. Return whether its content changed."""
        known = self._objects.get(key)
        kept = None if obj is None else self._keep(obj)
        self._charge(key, kept)
        self._all = None
        if kept is None:
            self._objects.pop(key, None)
        else:
            self._objects[key] = kept
        if known is not None and kept is not None and self._same(_content(known), _content(kept)):
            return False  # a heartbeat moves the resourceVersion of every Node each few minutes
        routine = known is not None and kept is not None and self._routine(known, kept)
        for journal in self._journals:
            journal.note(key[1], known, kept, routine=routine)
        return True

    def _charge(self, key: tuple[str, str], obj: Obj | None) -> None:
        if share := self.share:
            freed = self._sizes.pop(key, 0)
            if obj:
                self._sizes[key] = estimate_memory(obj)
            share.resize(memory=share.memory - freed + self._sizes.get(key, 0), objects=len(self._sizes))

    def _broken(self, visibility: Visibility | None) -> None:
        """Record a denial or an unserved type. That says nothing about the objects, so they are kept."""
        if visibility is not None and visibility is not self.visibility:
            self.visibility = visibility
            self._on_change(None)


class Stores(NamedTuple):
    """The caches whose size grows with the number of DPUs. A field is None if its objects are not watched."""

    nodes: ObjectStore
    pods: ObjectStore
    gate_pods: ObjectStore | None
    tenant_nodes: ObjectStore | None


def _key(obj: Obj) -> tuple[str, str]:
    meta = obj["metadata"]
    return meta.get("namespace", ""), meta["name"]


def _content(obj: Obj) -> Obj:
    return {**obj, "metadata": {**obj["metadata"], "resourceVersion": None}}


def _versions(objects: dict[tuple[str, str], Obj]) -> dict[tuple[str, str], str]:
    return {key: version_of(obj) for key, obj in objects.items()}
