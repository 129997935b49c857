"""Poll for a condition instead of sleeping, with timeouts that stretch on a slow machine."""

import asyncio
import inspect
import time
from collections.abc import Callable
from typing import Any, TypeVar

from tools.programs.errors import LabError

T = TypeVar("T")

NORMAL_SECONDS = 0.03
"""The seconds that `_work` takes on an idle CPU, measured on a two-core machine."""
SLOWEST = 10.0
"""The upper limit of `slowness`, so that a hang always times out eventually."""
LONGEST_BACKOFF = 0.25
"""Seconds up to which the polling interval of `eventually` grows."""


def slowness() -> float:
    """Return how many times slower than normal this machine is right now, from 1 to `SLOWEST`.

    Use it to scale other deadlines: `timeout=5 * slowness()`. It takes about 30 ms, and longer on a busy machine.
    """
    began = time.perf_counter()
    _work()
    return min(max((time.perf_counter() - began) / NORMAL_SECONDS, 1.0), SLOWEST)


def _work() -> int:
    """Do CPU-bound work, whose wall time shows contention for the CPU."""
    return sum(number * number % 7 for number in range(350_000))


class _Deadline:
    """The timeout of one wait. The machine's speed is measured only after the nominal timeout has passed."""

    def __init__(self, what: str, timeout: float, on_timeout: Callable[[], str] | None) -> None:
        self._what = what
        self._timeout = timeout
        self._on_timeout = on_timeout
        self._slowness = 1.0
        self._began = self._last_probe = time.monotonic()

    def raise_if_expired(self, last: object) -> None:
        """Raise LabError if the wait has timed out. `last` is the probe's latest result."""
        # Count time up to the start of the last probe, so that a process that was itself stalled gets one more try.
        waited = self._last_probe - self._began
        if waited > self._timeout * self._slowness:
            self._slowness = max(self._slowness, slowness())
        if waited > self._timeout * self._slowness:
            detail = self._on_timeout() if self._on_timeout else f"The last result was {last!r}."
            speed = f"The machine is {self._slowness:.1f} times slower than usual."
            raise LabError(f"Timed out after {waited:.1f} s waiting for: {self._what}. {speed}", detail)
        self._last_probe = time.monotonic()


def eventually(
    probe: Callable[[], T | None],
    what: str = "the condition",
    *,
    timeout: float = 30,
    every: float = 0.05,
    retry: tuple[type[Exception], ...] = (),
    on_timeout: Callable[[], str] | None = None,
) -> T:
    """Return the first truthy result of `probe`. Exceptions listed in `retry` count as a false result.

    `timeout` applies at normal machine speed and is multiplied by `slowness`. `every` is the shortest polling interval.
    It grows to a tenth of the time waited so far, because most probes are API requests that compete for CPU with the
    work being waited for.
    """
    deadline = _Deadline(what, timeout, on_timeout)
    began = time.monotonic()
    while True:
        last: object
        try:
            last = result = probe()
            if result:
                return result
        except retry as error:
            last = error
        deadline.raise_if_expired(last)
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
    """Like `eventually`, for asynchronous code. `probe` may be synchronous or asynchronous."""
    deadline = _Deadline(what, timeout, on_timeout)
    while True:
        last: object
        try:
            last = result = probe()
            if inspect.isawaitable(result):
                last = result = await result
            if result:
                return result
        except retry as error:
            last = error
        deadline.raise_if_expired(last)
        await asyncio.sleep(every)
