"""A token bucket, which allows a burst and then limits the average rate."""

import time
from collections.abc import Callable


class TokenBucket:
    """A balance that refills at a constant rate.

    Work is charged when its cost is known, so the balance can become negative. The caller then waits until it is
    paid back.

    Args:
        burst: the initial and the highest balance.
        rate: how much is added each second.
        clock: returns monotonic seconds.

    """

    def __init__(self, *, burst: float, rate: float, clock: Callable[[], float] = time.monotonic) -> None:
        self._burst = burst
        self._rate = rate
        self._clock = clock
        self._balance = burst
        self._updated = clock()

    def charge(self, cost: float) -> None:
        self._refill()
        self._balance -= cost

    def seconds_until(self, balance: float = 0.0) -> float:
        """Return how long it takes to reach this balance, or 0 if it is reached."""
        self._refill()
        return max(0.0, (balance - self._balance) / self._rate)

    def _refill(self) -> None:
        now = self._clock()
        self._balance = min(self._burst, self._balance + (now - self._updated) * self._rate)
        self._updated = now
