"""Decides when the next reconcile of a resource starts.

| event | the reconcile starts |
| --- | --- |
| an infra object, a tenant node or the tenant connection changed | 0.1 s after the previous one ended |
| a tenant object changed, and `CopySync` is copying it | after 2 s without such a change, at most after 10 s |
| a rollout of `ovnkube-node` made progress | as in the first row, but as in the second while tenant objects change |
| the plan has a deadline, or a write failed | at the deadline, or after the backoff |
| the resource exceeded its budget for writes or planning (`Throttle`) | not before the budget has recovered |
| a watch is still waiting for its first list | after each response |

An event in the first row ends the wait in the second. Resources plan one at a time, with a gap after each plan.
"""

import asyncio
import contextlib
import time
from collections.abc import Callable, Iterator
from typing import Any

PAUSE = 0.1
"""Seconds between two reconciles: several objects that change together are planned together."""
PAUSE_AFTER_COPY = 2.0
"""Seconds without a new copy before the objects that depend on copies are planned, which may start a rollout."""
COPYING_LIMIT = 10.0
"""Seconds after which a plan is made even if copies keep changing."""
GAP = 0.25
"""The gap after a plan, as a fraction of the plan's duration."""


class Gaps:
    """Leaves time for the watches between the plans of all resources.

    A watch reads only a few events in each iteration of the event loop. If every iteration also ran a plan, a change to
    all nodes would cause one plan for each node, and later events would be delayed by minutes.
    """

    def __init__(self) -> None:
        self._queue = asyncio.Lock()
        self._until = 0.0

    async def wait(self) -> None:
        """Wait for earlier callers, and for the end of the gap after the last plan."""
        async with self._queue:
            if (rest := self._until - _time()) > 0:
                await asyncio.sleep(rest)

    @contextlib.contextmanager
    def planning(self, charge: Callable[[float], None]) -> Iterator[None]:
        """Time a plan, and pass the processor time that it took to `charge`."""
        began = _time()
        processor = time.thread_time()
        try:
            yield
        finally:
            ended = _time()
            self._until = ended + GAP * (ended - began)
            charge(time.thread_time() - processor)


class Wakeups:
    """Debounces the changes that trigger the next reconcile."""

    def __init__(self, gaps: Gaps) -> None:
        self._gaps = gaps
        self._any = asyncio.Event()
        self._urgent = asyncio.Event()
        """Set by a change that does not wait for a burst of copies to end."""
        self._copying_since = 0.0
        self._copies_settle_at = 0.0
        self._ended = 0.0

    def changed(self) -> None:
        """Request a reconcile."""
        self._urgent.set()
        self._any.set()

    def after_copies(self) -> None:
        """Request a reconcile that is delayed while more copies follow."""
        self._any.set()

    def copying(self) -> None:
        """Postpone planning while `CopySync` writes a copy, because a plan would delay the next copy."""
        now = _time()
        self._copying_since = self._copying_since or now
        self._copies_settle_at = min(now + PAUSE_AFTER_COPY, self._copying_since + COPYING_LIMIT)

    def ended(self) -> None:
        """Record that a reconcile has ended."""
        self._ended = _time()

    async def wait(self, stop: "asyncio.Future[Any]", at_most: float | None, *, pause: bool, at_least: float) -> None:
        """Wait until the next reconcile should start.

        Args:
            stop: ends the wait immediately.
            at_most: seconds after which to start even if nothing has changed.
            pause: whether to wait for related changes.
            at_least: the minimum wait in seconds.
        """
        earliest = _time() + at_least
        await _first_of(self._any, stop, at_most)
        if (rest := earliest - _time()) > 0:
            await asyncio.wait({stop}, timeout=rest)
        rest = self._ended + PAUSE - _time()
        if pause and rest > 0:
            await asyncio.wait({stop}, timeout=rest)
        while not (stop.done() or self._urgent.is_set()) and (rest := self._copies_settle_at - _time()) > 0:
            await _first_of(self._urgent, stop, rest)
        if not stop.done():
            await self._gaps.wait()
        self._copying_since = self._copies_settle_at = 0.0
        self._urgent.clear()
        self._any.clear()


async def _first_of(event: asyncio.Event, stop: "asyncio.Future[Any]", seconds: float | None) -> None:
    happened = asyncio.ensure_future(event.wait())
    try:
        await asyncio.wait({happened, stop}, timeout=seconds, return_when=asyncio.FIRST_COMPLETED)
    finally:
        happened.cancel()


def _time() -> float:
    return asyncio.get_running_loop().time()
