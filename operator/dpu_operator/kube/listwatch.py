"""A list and then a watch, for ever, in which any doubt leads to a new list.

Nothing else is trusted to find out what was missed: an error in a stream, silence, a server that does not answer, or a
resourceVersion that went back (a restore from backup) all end in a complete list, so that what is not in it is gone.
Only the end of a watch is no doubt, be it regular or a cut, as load balancers cut what is idle for a minute: where the
server answers at once, the next watch goes on from the last resourceVersion, without a list.
That a single named object was deleted is a doubt too: it may be there again by now, and a list tells.

So it goes from state to state: it waits for its turn to ask (`LinkGate`); lists, and tells `Listed`; waits for the first
lists of the others; watches, and tells `Changed`; at the end of a watch it watches on, after a pause if that came early; in
doubt it tells `Broken`, where that is an error, pauses, and begins again.
"""

import asyncio
import random
import time
from collections.abc import AsyncGenerator, Callable
from contextlib import aclosing
from dataclasses import dataclass
from typing import NoReturn

from dpu_operator.kinds import Obj
from dpu_operator.kube.client import Cluster
from dpu_operator.kube.errors import ApiError, ClusterError, StreamCut, Unreachable
from dpu_operator.kube.link import LinkGate
from dpu_operator.kube.stream import Stream
from dpu_operator.kube.turns import Lull, Pace
from dpu_operator.model.clusters import LinkState, Visibility
from dpu_operator.model.objects import Ref

WATCH_SECONDS = 1800
"""Length of one watch. Ten watches of half an hour are a request in three minutes."""
SILENCE = 75.0
"""Seconds: a server sends a bookmark each minute, so after this the stream is dead, whatever TCP says."""
SETTLED = 10.0
"""Seconds after which a stream counts as a success, and the next failure as the first."""

FIRST_WATCH_DELAY = 1.0
"""Seconds between the first list and the first watch, which takes a connection of its own: whoever waited for the list writes meanwhile,
and the watch goes on from the list's version."""
FIRST_LISTS = Lull()
"""Those of all clusters. While they come, tenants still wait for their first plan, which handshakes would take the processor from."""
FIRST_LISTS_LIMIT = 10.0
"""Seconds that a first watch waits at most for their end."""
OPENINGS = Pace(0.015)
"""When first watches are opened, of all clusters. With twenty tenants there are hundreds, and while all of them shake hands no plan is made."""
CUT_DELAY = 2.0
SERVER_ERROR_DELAY = 10.0
REFUSAL_DELAY = 30.0
THROTTLE_LIMIT = 120.0
"""Seconds of a Retry-After that are obeyed at most."""


@dataclass(frozen=True, slots=True)
class Listed:
    """A complete list: what was known before and is not in it does not exist any more."""

    items: tuple[Obj, ...]


@dataclass(frozen=True, slots=True)
class Changed:
    """One change; `type` is ADDED, MODIFIED or DELETED. An ADDED may come for an object that is known already.

    DELETED is told of the objects of a collection only; that a single named object is gone, the next `Listed` tells.
    """

    type: str
    object: Obj


@dataclass(frozen=True, slots=True)
class Broken:
    """The list or the watch failed; a new list follows when it can. What is known stays what it was."""

    error: ClusterError
    sentence: str
    """For people, with a full stop; nothing of a credential is in it."""
    listing: bool
    """Whether the list failed, rather than the watch after it."""

    @property
    def visibility(self) -> Visibility | None:
        """What the failed list says about the objects: FORBIDDEN or UNSERVED; None: nothing, keep what was seen."""
        if not self.listing or not isinstance(self.error, ApiError):
            return None
        if self.error.status == 403:
            return Visibility.FORBIDDEN
        return Visibility.UNSERVED if self.error.not_found and not self.error.namespace_missing else None


Event = Listed | Changed | Broken
Keep = Callable[[Obj], Obj]


class ListWatch:
    """One collection, or one named object of it, kept in view.

    Args:
        cluster: where.
        asked: an object; or all of a kind, where it has no name, and with no namespace those of all.
        link: the gate that all list-watches of this cluster share.
        labels: only objects with these, as Kubernetes spells it.
        node: only the pods on this one.
        seconds: gives the length of the next watch, where that is not WATCH_SECONDS.
        refusal_delay: seconds at most until a server that refused, or does not serve the type, is asked again.
        sure: whether it matters that a named object is really absent, so that the first list is not taken at its word.
        urgent: whether it is listed and watched before what is not.
        at_once: whether changes matter already that come right after the first list.

    """

    def __init__(
        self,
        cluster: Cluster,
        asked: Ref,
        *,
        link: LinkGate,
        labels: str | None = None,
        node: str | None = None,
        seconds: Callable[[], int] | None = None,
        refusal_delay: float = REFUSAL_DELAY,
        sure: bool = True,
        urgent: bool = False,
        at_once: bool = False,
    ) -> None:
        self._cluster = cluster
        self._asked = asked
        self._link = link
        self._labels = labels
        self._node = node
        self._seconds = seconds
        self._refusal_delay = refusal_delay
        self._sure = sure
        self._urgent = urgent
        self._watched = at_once
        """Whether the first watch was opened, which others come before."""
        self._outages = 0
        self._failed_lists = 0
        self._failed_watches = 0
        self._version = ""
        self._patience: asyncio.Timeout | None = None
        self._renewed = False

    def renew(self) -> None:
        """End the running watch as the server would: only a new request tells whether we still may."""
        if self._patience is not None and not self._patience.expired():
            self._renewed = True
            self._patience.reschedule(asyncio.get_running_loop().time())

    def __str__(self) -> str:
        name = self._asked.name
        where = f"{self._asked.namespace}/" if self._asked.namespace else ""
        if name:
            return f"{self._asked.kind.kind} {where}{name}"
        return f"{self._asked.kind.plural} {where}*" + (f" on {self._node}" if self._node else "")

    async def run(self, on_event: Callable[[Event], None]) -> NoReturn:
        """Hand each event to a function, until cancelled."""
        async with aclosing(self.events()) as events:
            async for event in events:
                on_event(event)
        raise AssertionError("a list-watch has no end")

    async def events(self, keep: Keep = lambda obj: obj) -> AsyncGenerator[Event, None]:
        """The events, without end. Raises nothing of the cluster's; close it with `aclosing`.

        Args:
            keep: reduces each object of a list to what is needed, page by page.

        """
        while True:
            listing = True
            try:
                yield await self._list(keep)
                listing = deleted = False
                while not deleted:
                    async with aclosing(self._watch()) as changes:
                        async for change in changes:
                            deleted = bool(self._asked.name) and change.type == "DELETED"
                            if deleted:
                                break
                            yield change
                continue
            except ClusterError as error:
                # frames hold requests, and a broken stream may be shown for a long time
                failure = error.with_traceback(None)
            yield Broken(failure, self._sentence(failure, listing=listing), listing)
            await self._back_off(failure)

    async def _list(self, keep: Keep) -> Listed:
        async with self._link.listing(urgent=self._urgent), self._link.turn():
            try:
                # After a failure the newest: the next page of an old version may be gone for good.
                first = not (self._version or self._failed_lists)
                items, version = await self._read(keep, cached=first)
                if first and self._sure and self._asked.name and not items:
                    # That something is not there is believed of the newest data only: its copy would be deleted.
                    # Where there is no copy, the watch from this version on brings what is newer.
                    items, version = await self._read(keep, cached=False)
            except ClusterError as error:
                self._failed_lists += 1
                self._link.failed(error)
                raise
            self._link.answered()
        if not self._watched:
            FIRST_LISTS.disturb()
        self._failed_lists = 0
        self._version = version
        self._outages = self._link.outages
        return Listed(tuple(items))

    async def _read(self, keep: Keep, *, cached: bool) -> tuple[list[Obj], str]:
        return await self._cluster.list(
            self._asked.kind,
            self._asked.namespace,
            name=self._asked.name or None,
            label_selector=self._labels,
            on_node=self._node,
            cached=cached,
            keep=keep,
        )

    async def _watch(self) -> AsyncGenerator[Changed, None]:
        """The changes of one watch; returns at its end."""
        stream = await self._open()
        opened, longest = time.monotonic(), SERVER_ERROR_DELAY
        try:
            with self._link.streaming():
                async with aclosing(stream):
                    while (event := await self._next(stream)) is not None:
                        kind, obj = event
                        self._advance(obj)
                        if kind != "BOOKMARK":
                            yield Changed(kind, obj)
        except StreamCut:
            self._link.stream_broke()
            longest = CUT_DELAY
        except ClusterError:
            self._link.stream_broke()
            raise
        finally:
            self._failed_watches = 0 if time.monotonic() - opened >= SETTLED else self._failed_watches + 1
        if self._failed_watches:
            # who ends watches at once would otherwise be asked without a pause
            await self._link.back_off(self._failed_watches - 1, longest=longest)

    async def _open(self) -> Stream:
        if not self._watched:
            self._watched = True
            await self._link.wait_for_lists()
            await asyncio.sleep(FIRST_WATCH_DELAY)
            if not self._urgent:
                await FIRST_LISTS.wait(FIRST_WATCH_DELAY, at_most=FIRST_LISTS_LIMIT)
            await OPENINGS.next()
        longest = self._seconds() if self._seconds else WATCH_SECONDS
        # up to a tenth shorter, so that they do not end together
        seconds = max(1, int(longest * random.uniform(0.9, 1.0)))  # noqa: S311 - no secret
        async with self._link.turn():
            if self._outages != self._link.outages:
                # it may have come back with older data, from a backup
                raise Unreachable("the server was away")
            try:
                stream = await self._cluster.watch(
                    self._asked.kind,
                    self._asked.namespace,
                    name=self._asked.name or None,
                    label_selector=self._labels,
                    on_node=self._node,
                    resource_version=self._version,
                    timeout_seconds=seconds,
                )
            except ClusterError as error:
                self._failed_watches += 1
                self._link.failed(error)
                raise
            self._link.answered()
        return stream

    async def _next(self, stream: Stream) -> tuple[str, Obj] | None:
        try:
            async with asyncio.timeout(SILENCE) as self._patience:
                return await anext(stream, None)
        except TimeoutError:
            if self._renewed:
                return None
            silent = Unreachable(f"no sign of life for {SILENCE:g} s", sent=True)
        finally:
            self._patience, self._renewed = None, False
        raise silent

    def _advance(self, obj: Obj) -> None:
        """Remember how far we are; a step back means that the server's data is not the one that we knew."""
        version = str(obj["metadata"].get("resourceVersion", ""))
        if not version:
            raise ClusterError("the server sent an object without a resourceVersion")
        if version.isdecimal() and self._version.isdecimal() and int(version) < int(self._version):
            raise ClusterError("the server went back to an older resourceVersion")
        self._version = version

    async def _back_off(self, error: ClusterError) -> None:
        """Wait before the next list, unless the gate does the waiting for all."""
        if isinstance(error, ApiError) and error.retry_after is not None:
            await self._link.pause(min(error.retry_after, THROTTLE_LIMIT) * random.uniform(1.0, 1.1))  # noqa: S311 - no secret
        elif self._link.link.state not in (LinkState.DOWN, LinkState.REFUSED):
            attempts = max(0, self._failed_lists - 1, self._failed_watches - 1)
            await self._link.back_off(attempts, longest=self._longest_delay(error))

    def _sentence(self, error: ClusterError, *, listing: bool) -> str:
        what = "cannot be listed" if listing else "is no longer watched"
        return f"{self} {what}: {str(error).rstrip('.')}."

    def _longest_delay(self, error: ClusterError) -> float:
        if not isinstance(error, ApiError) or error.status == 410:
            return CUT_DELAY
        return SERVER_ERROR_DELAY if error.status >= 500 or error.status == 429 else self._refusal_delay
