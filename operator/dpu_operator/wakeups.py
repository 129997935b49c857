"""When the next reconcile of a resource begins.

| what has happened | it begins |
| --- | --- |
| something changed in infra, or the link to the tenant or a node of it | 0.1 s after the last one has ended |
| a tenant object changed, and its copy is being written the short way | when nothing like that has come for 2 s, after 10 s at the latest |
| the plan names a moment, or a write has failed | then |
| the resource has used up its writes or its planning time (`throttle`) | not before it has paid for them |
| the first answers of a watch are still to come | with each answer |

The first row ends the wait of the second. The resources take turns, with a gap after each plan.
"""

import asyncio
import contextlib
import time
from collections.abc import Callable, Iterator
from typing import Any

PAUSE = 0.1
"""Seconds between two reconciles: several objects that change together are planned together."""
PAUSE_AFTER_COPY = 2.0
"""Seconds without a change that was copied the short way, before what is derived from copies (a rollout) is planned."""
COPYING_LIMIT = 10.0
"""Seconds after which it is planned although the changes do not end."""
GAP = 0.25
"""The time after a plan in which no other begins, in times what it took."""


class Gaps:
    """Time for the watches between the plans of all resources.

    A watch reads a few events in each round of the event loop. If each round also held a plan for each of them, a change of all
    nodes would take a plan for each node, and what happened after it would be heard minutes later.
    """

    def __init__(self) -> None:
        self._queue = asyncio.Lock()
        self._until = 0.0

    async def wait(self) -> None:
        """Until those who came earlier have had their turn, and the gap after the last plan is over."""
        async with self._queue:
            if (rest := self._until - _time()) > 0:
                await asyncio.sleep(rest)

    @contextlib.contextmanager
    def planning(self, charge: Callable[[float], None]) -> Iterator[None]:
        """Time a plan, and pass the processor time that it took to `charge`."""
        began, processor = _time(), time.thread_time()
        try:
            yield
        finally:
            ended = _time()
            self._until = ended + GAP * (ended - began)
            charge(time.thread_time() - processor)


class Wakeups:
    """What has happened since the last reconcile, and how long to wait for more of it."""

    def __init__(self, gaps: Gaps) -> None:
        self._gaps = gaps
        self._any = asyncio.Event()
        self._no_copy = asyncio.Event()
        """Something other than a copy: it does not wait for a flood of these to end."""
        self._copying_since = 0.0
        self._copies_settle_at = 0.0
        self._ended = 0.0

    def changed(self) -> None:
        """Something has changed that has to be planned for."""
        self._no_copy.set()
        self._any.set()

    def copy_changed(self) -> None:
        """A copy, or its tenant object, has changed: the plan that this wakes may wait while more of them come."""
        self._any.set()

    def copying(self) -> None:
        """A copy is being written the short way. A plan would only be in the way of the next."""
        now = _time()
        self._copying_since = self._copying_since or now
        self._copies_settle_at = min(now + PAUSE_AFTER_COPY, self._copying_since + COPYING_LIMIT)

    def ended(self) -> None:
        """A reconcile has ended."""
        self._ended = _time()

    async def wait(self, stop: "asyncio.Future[Any]", at_most: float | None, *, pause: bool, at_least: float) -> None:
        """Until the next reconcile should begin, or `stop`.

        Args:
            stop: ends it at once.
            at_most: seconds after which it begins although nothing has happened.
            pause: whether changes that belong together are waited for.
            at_least: seconds that it waits, whatever happens.

        """
        earliest = _time() + at_least
        await _first_of(self._any, stop, at_most)
        if (rest := earliest - _time()) > 0:
            await asyncio.wait({stop}, timeout=rest)
        rest = self._ended + PAUSE - _time()
        if pause and rest > 0:
            await asyncio.wait({stop}, timeout=rest)
        while not (stop.done() or self._no_copy.is_set()) and (rest := self._copies_settle_at - _time()) > 0:
            await _first_of(self._no_copy, stop, rest)
        if not stop.done():
            await self._gaps.wait()
        self._copying_since = self._copies_settle_at = 0.0
        self._no_copy.clear()
        self._any.clear()


async def _first_of(event: asyncio.Event, stop: "asyncio.Future[Any]", seconds: float | None) -> None:
    happened = asyncio.ensure_future(event.wait())
    try:
        await asyncio.wait({happened, stop}, timeout=seconds, return_when=asyncio.FIRST_COMPLETED)
    finally:
        happened.cancel()


def _time() -> float:
    """Seconds that only go forward; the clock on the wall is for what people read."""
    return asyncio.get_running_loop().time()
