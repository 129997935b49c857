"""Who comes when, where many would begin at once."""

import asyncio
import heapq
import itertools
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable
from contextlib import asynccontextmanager
from typing import TypeVar

Question = TypeVar("Question")
Answer = TypeVar("Answer")

AT_ONCE = 8
"""Each question at once takes a connection of its own, and connections that are made at once wait for one another: of thirty, the last
takes longer on a busy machine than any may.
"""


async def few_at_once(ask: Callable[[Question], Awaitable[Answer]], questions: Iterable[Question]) -> list[Answer]:
    """The answers, in the order of the questions; the first error is raised."""
    turns = asyncio.Semaphore(AT_ONCE)

    async def in_turn(question: Question) -> Answer:
        async with turns:
            return await ask(question)

    return await asyncio.gather(*map(in_turn, questions))


class Places:
    """So many at once as there are places; who is urgent gets the next one, and then who has waited longest."""

    def __init__(self, number: int) -> None:
        self._free = number
        self._waiting: list[tuple[bool, int, asyncio.Future[None]]] = []
        self._arrivals = itertools.count()

    @asynccontextmanager
    async def one(self, *, urgent: bool) -> AsyncIterator[None]:
        """Have a place."""
        turn: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        heapq.heappush(self._waiting, (not urgent, next(self._arrivals), turn))
        self._let_in()
        try:
            await turn
            yield
        finally:
            self._free += not turn.cancelled()  # else it was given up before there was a place
            self._let_in()

    def _let_in(self) -> None:
        while self._free and self._waiting:
            turn = heapq.heappop(self._waiting)[2]
            if not turn.done():
                turn.set_result(None)
                self._free -= 1


class Lull:
    """A time in which something has not happened. What hangs does not happen, so that it holds up nobody."""

    def __init__(self) -> None:
        self._last = float("-inf")

    def disturb(self) -> None:
        """It has happened now."""
        self._last = time.monotonic()

    async def wait(self, seconds: float, *, at_most: float) -> None:
        """Until it has not happened for so many seconds."""
        deadline = time.monotonic() + at_most
        while (rest := min(self._last + seconds, deadline) - time.monotonic()) > 0:  # noqa: ASYNC110 - to a known moment
            await asyncio.sleep(rest)


class Pace:
    """Moments that are so many seconds apart. Nobody holds one, so that who hangs holds up no other."""

    def __init__(self, seconds: float) -> None:
        self._seconds = seconds
        self._last = float("-inf")

    async def next(self) -> None:
        """Wait for the next moment that nobody has yet."""
        now = time.monotonic()
        self._last = max(now, self._last + self._seconds)
        await asyncio.sleep(self._last - now)
