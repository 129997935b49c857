"""Waiting for a thing to be true, by asking it: there are no fixed sleeps, and a slow machine is given more time."""

import asyncio
import inspect
import time
from collections.abc import Callable
from typing import Any, TypeVar

from tools.programs.errors import LabError

T = TypeVar("T")

ORDINARY = 0.03
"""Seconds that `_work` takes where a processor is free for it: measured on the two-core machine that runs the tests."""
SLOWEST = 10.0
"""The most that `slowness` answers: what hangs must come to an end on any machine."""
LONGEST_BACKOFF = 0.25
"""Seconds up to which the polling interval of `eventually` grows."""


def slowness() -> float:
    """How many times longer than ordinary this machine takes for a piece of work right now, from 1 to `SLOWEST`.

    For deadlines of one's own too: `timeout=5 * slowness()`. Takes some 30 ms, and longer on a busy machine.
    """
    began = time.perf_counter()
    _work()
    return min(max((time.perf_counter() - began) / ORDINARY, 1.0), SLOWEST)


def _work() -> int:
    """Pure Python that waits for nothing but a processor, so that whoever else wants one shows in its wall time."""
    return sum(number * number % 7 for number in range(350_000))


class _Patience:
    """What is left of one wait's time. The machine is measured only once that has run out."""

    def __init__(self, what: str, timeout: float, on_timeout: Callable[[], str] | None) -> None:
        self._what = what
        self._timeout = timeout
        self._on_timeout = on_timeout
        self._slowness = 1.0
        self._began = self._before_look = time.monotonic()

    def go_on(self, last: object) -> None:
        """Return if there may be another look after this one, whose answer was `last`, and raise if not."""
        # Time counts up to the look and not after it: a process that was kept waiting itself looks once more.
        waited = self._before_look - self._began
        if waited > self._timeout * self._slowness:
            self._slowness = max(self._slowness, slowness())
        if waited > self._timeout * self._slowness:
            detail = self._on_timeout() if self._on_timeout else f"The last answer was {last!r}."
            pace = f"The machine takes {self._slowness:.1f} times as long as usual."
            raise LabError(f"Waited {waited:.1f} s in vain for: {self._what}. {pace}", detail)
        self._before_look = time.monotonic()


def eventually(
    probe: Callable[[], T | None],
    what: str = "the condition",
    *,
    timeout: float = 30,
    every: float = 0.05,
    retry: tuple[type[Exception], ...] = (),
    on_timeout: Callable[[], str] | None = None,
) -> T:
    """The first truthy answer of `probe`; exceptions named in `retry` count as "not yet".

    `timeout` is for a machine at its ordinary speed. A slower one gets as many times more as it is slower.

    `every` is the shortest polling interval. It grows to a tenth of the time waited so far, because most probes are API
    requests that compete for the CPU with the work that is waited for.
    """
    patience = _Patience(what, timeout, on_timeout)
    began = time.monotonic()
    while True:
        last: object
        try:
            last = answer = probe()
            if answer:
                return answer
        except retry as error:
            last = error
        patience.go_on(last)
        time.sleep(max(every, min((time.monotonic() - began) / 10, LONGEST_BACKOFF)))


async def until(
    probe: Callable[[], Any],
    what: str = "the condition",
    *,
    timeout: float = 30,
    every: float = 0.005,
    retry: tuple[type[Exception], ...] = (),
    on_timeout: Callable[[], str] | None = None,
) -> Any:
    """`eventually` for asynchronous code: other tasks go on between two looks. `probe` may be asynchronous or not."""
    patience = _Patience(what, timeout, on_timeout)
    while True:
        last: object
        try:
            last = answer = probe()
            if inspect.isawaitable(answer):
                last = answer = await answer
            if answer:
                return answer
        except retry as error:
            last = error
        patience.go_on(last)
        await asyncio.sleep(every)
