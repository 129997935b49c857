"""Concurrent API requests, and the end of background tasks."""

import asyncio
from collections.abc import Awaitable, Callable, Iterable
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
