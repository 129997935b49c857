"""Concurrency and rate limits for API requests, and the end of background tasks."""

import asyncio
import heapq
import itertools
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable
from contextlib import asynccontextmanager
from typing import Any, TypeVar

Item = TypeVar("Item")
Result = TypeVar("Result")

AT_ONCE = 8
"""Concurrent requests. Each needs its own connection, and thirty TLS handshakes at once time out on a busy machine."""


async def map_concurrently(
    request: Callable[[Item], Awaitable[Result]], items: Iterable[Item], at_once: int = AT_ONCE
) -> list[Result]:
    """Call `request` for each item, `at_once` at a time. Return the results in order, or raise the first error."""
    slots = asyncio.Semaphore(at_once)

    async def limited(item: Item) -> Result:
        async with slots:
            return await request(item)

    return await asyncio.gather(*map(limited, items))


async def cancel_and_wait(*tasks: "asyncio.Future[Any] | None") -> None:
    """Cancel the tasks, and wait until each has finished its cleanup. None and the tasks' errors are ignored."""
    running = [task for task in tasks if task is not None]
    for task in running:
        task.cancel()
    await asyncio.gather(*running, return_exceptions=True)


class PrioritySemaphore:
    """A semaphore that serves urgent callers first, and otherwise in order of arrival."""

    def __init__(self, number: int) -> None:
        self._free = number
        self._waiting: list[tuple[bool, int, asyncio.Future[None]]] = []
        self._arrivals = itertools.count()

    @asynccontextmanager
    async def slot(self, *, urgent: bool) -> AsyncIterator[None]:
        """Wait for a free slot and hold it."""
        waiter: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        heapq.heappush(self._waiting, (not urgent, next(self._arrivals), waiter))
        self._wake()
        try:
            await waiter
            yield
        finally:
            self._free += not waiter.cancelled()  # a cancelled waiter never had a slot
            self._wake()

    def _wake(self) -> None:
        while self._free and self._waiting:
            waiter = heapq.heappop(self._waiting)[2]
            if not waiter.done():
                waiter.set_result(None)
                self._free -= 1


class Debouncer:
    """Waits for a pause in a series of events. A request that hangs triggers nothing, so it blocks no one."""

    def __init__(self) -> None:
        self._last = float("-inf")

    def trigger(self) -> None:
        self._last = time.monotonic()

    async def wait(self, seconds: float, *, at_most: float) -> None:
        """Wait until there has been no event for `seconds`."""
        deadline = time.monotonic() + at_most
        while (rest := min(self._last + seconds, deadline) - time.monotonic()) > 0:  # noqa: ASYNC110 - not polling
            await asyncio.sleep(rest)


class RateLimiter:
    """Lets callers proceed at a fixed interval. Nothing is held, so a caller that hangs does not block the others."""

    def __init__(self, seconds: float) -> None:
        self._seconds = seconds
        self._last = float("-inf")

    async def wait(self) -> None:
        """Wait for the next free time slot."""
        now = time.monotonic()
        self._last = max(now, self._last + self._seconds)
        await asyncio.sleep(self._last - now)
