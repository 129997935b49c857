"""An endless list-and-watch loop that lists again whenever it may have missed something.

A stream error, a silent stream, an outage, or a resourceVersion that goes backwards (a restore from backup) all lead to
a complete list, and whatever is missing from that list is gone. So does the deletion of a single named object, which
may have been recreated already. A watch that merely ends or is cut, as load balancers do with idle connections, resumes
from the last resourceVersion without a list.

The loop waits for the `LinkGate`, lists, and yields `Listed`. It then watches and yields `Changed`. After an error it
yields `Broken`, backs off, and starts again.
"""

import asyncio
import random
import time
from collections.abc import AsyncGenerator, Callable
from contextlib import aclosing
from dataclasses import dataclass
from typing import NoReturn

from dpu_operator.kube.client import Cluster
from dpu_operator.kube.errors import ApiError, ClusterError, StreamCut, Unreachable
from dpu_operator.kube.link import LinkGate
from dpu_operator.kube.responses import Stream
from dpu_operator.model.clusters import LinkState, Visibility
from dpu_operator.model.kinds import Obj
from dpu_operator.model.objects import Ref

WATCH_SECONDS = 1800
"""Duration of one watch request. Ten watches then cost one request every three minutes."""
SILENCE = 75.0
"""Seconds without an event after which a stream is considered dead. Servers send a bookmark every minute."""
SETTLED = 10.0
"""Seconds after which a stream counts as successful, which resets the backoff."""

FIRST_WATCH_DELAY = 1.0
"""Seconds between the initial list and its watch, so that the first writes don't compete with a new TLS handshake."""
CUT_DELAY = 2.0
SERVER_ERROR_DELAY = 10.0
REFUSAL_DELAY = 30.0
THROTTLE_LIMIT = 120.0
"""The longest Retry-After that is honoured, in seconds."""


@dataclass(frozen=True, slots=True)
class Listed:
    """A complete list. Any known object that is missing from it has been deleted."""

    items: tuple[Obj, ...]


@dataclass(frozen=True, slots=True)
class Changed:
    """One change; `type` is ADDED, MODIFIED or DELETED. ADDED may be repeated for a known object.

    DELETED is only reported for collections. The deletion of a single named object shows in the next `Listed`.
    """

    type: str
    object: Obj


@dataclass(frozen=True, slots=True)
class Broken:
    """The list or the watch failed, and a new list will follow. Known objects remain valid."""

    error: ClusterError
    message: str
    """A full message for the log. It contains no credential."""
    listing: bool
    """Whether the list failed, rather than the watch after it."""

    @property
    def visibility(self) -> Visibility | None:
        """FORBIDDEN or UNSERVED if the list was denied or its type does not exist. None for any other error."""
        if not self.listing or not isinstance(self.error, ApiError):
            return None
        if self.error.status == 403:
            return Visibility.FORBIDDEN
        if self.error.unknown_field:
            return Visibility.UNSERVED
        return Visibility.UNSERVED if self.error.not_found and not self.error.namespace_missing else None


Event = Listed | Changed | Broken
Keep = Callable[[Obj], Obj]


class ListWatch:
    """Follows one collection, or one named object.

    Args:
        cluster: the client.
        ref: the object. Without a name it means all of its kind, and without a namespace all namespaces.
        link: the cluster's connection state, which all of its list-watches share.
        labels: a label selector.
        node: only the pods on this node.
        fields: a field selector.
        seconds: returns the duration of the next watch. Default: WATCH_SECONDS.
        refusal_delay: maximum seconds before a retry if access is denied or the type is not served.
        sure: confirm with a consistent read that a named object is absent from the initial, cached list.
        at_once: open the initial watch without any delay.

    """

    def __init__(
        self,
        cluster: Cluster,
        ref: Ref,
        *,
        link: LinkGate,
        labels: str | None = None,
        node: str | None = None,
        fields: str | None = None,
        seconds: Callable[[], int] | None = None,
        refusal_delay: float = REFUSAL_DELAY,
        sure: bool = True,
        at_once: bool = False,
    ) -> None:
        self._cluster = cluster
        self._ref = ref
        self._link = link
        self._labels = labels
        self._node = node
        self._fields = fields
        self._seconds = seconds
        self._refusal_delay = refusal_delay
        self._sure = sure
        self._watched = at_once
        """Whether the delay before the initial watch is over or does not apply."""
        self._outages = 0
        self._failed_lists = 0
        self._failed_watches = 0
        self._version = ""
        self._silence_timeout: asyncio.Timeout | None = None
        self._renewed = False

    def renew(self) -> None:
        """Restart the current watch. The server checks credentials and permissions only for new requests."""
        if self._silence_timeout is not None and not self._silence_timeout.expired():
            self._renewed = True
            self._silence_timeout.reschedule(asyncio.get_running_loop().time())

    def __str__(self) -> str:
        name = self._ref.name
        where = f"{self._ref.namespace}/" if self._ref.namespace else ""
        if name:
            return f"{self._ref.kind.kind} {where}{name}"
        return f"{self._ref.kind.plural} {where}*" + (f" on {self._node}" if self._node else "")

    async def run(self, on_event: Callable[[Event], None]) -> NoReturn:
        """Call a function with each event, until cancelled."""
        async with aclosing(self.events()) as events:
            async for event in events:
                on_event(event)
        raise AssertionError("a list-watch has no end")

    async def events(self, keep: Keep = lambda obj: obj) -> AsyncGenerator[Event, None]:
        """Yield events forever. Cluster errors become `Broken` events. Close the generator with `aclosing`.

        Args:
            keep: reduces each listed object to the needed fields, page by page.

        """
        while True:
            listing = True
            try:
                yield await self._list(keep)
                listing = deleted = False
                while not deleted:
                    async with aclosing(self._watch()) as changes:
                        async for change in changes:
                            deleted = bool(self._ref.name) and change.type == "DELETED"
                            if deleted:
                                break
                            yield change
                continue
            except ClusterError as error:
                # The traceback references requests, and this error may be kept for a long time.
                failure = error.with_traceback(None)
            yield Broken(failure, self._describe(failure, listing=listing), listing)
            await self._back_off(failure)

    async def _list(self, keep: Keep) -> Listed:
        async with self._link.listing(), self._link.attempt():
            try:
                # After a failure, read consistently: the next page of an old version may have been compacted.
                first = not (self._version or self._failed_lists)
                items, version = await self._read(keep, cached=first)
                if first and self._sure and self._ref.name and not items:
                    # Confirm the absence with a consistent read, because the object's copy would be deleted.
                    # Without a copy that is unnecessary: the watch delivers anything newer.
                    items, version = await self._read(keep, cached=False)
            except ClusterError as error:
                self._failed_lists += 1
                self._link.failed(error)
                raise
            self._link.succeeded()
        self._failed_lists = 0
        self._version = version
        self._outages = self._link.outages
        return Listed(tuple(items))

    async def _read(self, keep: Keep, *, cached: bool) -> tuple[list[Obj], str]:
        return await self._cluster.list(
            self._ref.kind,
            self._ref.namespace,
            name=self._ref.name or None,
            label_selector=self._labels,
            on_node=self._node,
            fields=self._fields,
            cached=cached,
            keep=keep,
        )

    async def _watch(self) -> AsyncGenerator[Changed, None]:
        """Yield the changes of one watch request."""
        stream = await self._open()
        opened = time.monotonic()
        longest = SERVER_ERROR_DELAY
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
            # Avoid a busy loop with a server that ends every watch at once.
            await self._link.back_off(self._failed_watches - 1, longest=longest)

    async def _open(self) -> Stream:
        if self._watched:
            return await self._request_watch()
        self._watched = True
        await self._link.wait_for_lists()
        await asyncio.sleep(FIRST_WATCH_DELAY)
        async with self._link.slots:
            return await self._request_watch()

    async def _request_watch(self) -> Stream:
        longest = self._seconds() if self._seconds else WATCH_SECONDS
        # Jitter, so that the watches do not all end together.
        seconds = max(1, int(longest * random.uniform(0.9, 1.0)))  # noqa: S311 - no secret
        async with self._link.attempt():
            if self._outages != self._link.outages:
                # It may have been restored from a backup, so list again.
                raise Unreachable("the server was unavailable")
            try:
                stream = await self._cluster.watch(
                    self._ref.kind,
                    self._ref.namespace,
                    name=self._ref.name or None,
                    label_selector=self._labels,
                    on_node=self._node,
                    fields=self._fields,
                    resource_version=self._version,
                    timeout_seconds=seconds,
                )
            except ClusterError as error:
                self._failed_watches += 1
                self._link.failed(error)
                raise
            self._link.succeeded()
        return stream

    async def _next(self, stream: Stream) -> tuple[str, Obj] | None:
        try:
            async with asyncio.timeout(SILENCE) as self._silence_timeout:
                return await anext(stream, None)
        except TimeoutError:
            if self._renewed:
                return None
            silent = Unreachable(f"no event or bookmark for {SILENCE:g} s", sent=True)
        finally:
            self._silence_timeout = None
            self._renewed = False
        raise silent

    def _advance(self, obj: Obj) -> None:
        """Record the resourceVersion. If it goes backwards, the server's data has been replaced."""
        version = str(obj["metadata"].get("resourceVersion", ""))
        if not version:
            raise ClusterError("the server sent an object without a resourceVersion")
        if version.isdecimal() and self._version.isdecimal() and int(version) < int(self._version):
            raise ClusterError("the server went back to an older resourceVersion")
        self._version = version

    async def _back_off(self, error: ClusterError) -> None:
        """Wait before the next list, unless the cluster is down: `LinkGate` then delays the next attempt itself."""
        if isinstance(error, ApiError) and error.retry_after is not None:
            jitter = random.uniform(1.0, 1.1)  # noqa: S311 - no secret
            await self._link.pause(min(error.retry_after, THROTTLE_LIMIT) * jitter)
        elif self._link.link.state not in (LinkState.DOWN, LinkState.REFUSED):
            attempts = max(0, self._failed_lists - 1, self._failed_watches - 1)
            await self._link.back_off(attempts, longest=self._longest_delay(error))

    def _describe(self, error: ClusterError, *, listing: bool) -> str:
        what = "cannot be listed" if listing else "is no longer watched"
        return f"{self} {what}: {str(error).rstrip('.')}."

    def _longest_delay(self, error: ClusterError) -> float:
        if not isinstance(error, ApiError) or error.status == 410:
            return CUT_DELAY
        return SERVER_ERROR_DELAY if error.status >= 500 or error.status == 429 else self._refusal_delay
