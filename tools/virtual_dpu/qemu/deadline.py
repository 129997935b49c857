"""Timeouts for a guest, whose emulated CPU competes with everything else on the machine."""

import time

from tools.programs.waiting import slowness


class Deadline:
    """A deadline that stretches in proportion to the machine's slowness.

    The machine's speed is measured only after the nominal timeout has passed.
    """

    def __init__(self, seconds: float) -> None:
        self._seconds = seconds
        self._slowness = 1.0
        self._began = time.monotonic()

    def over(self) -> bool:
        """Return whether the stretched deadline has passed."""
        waited = time.monotonic() - self._began
        if waited > self._seconds * self._slowness:
            self._slowness = max(self._slowness, slowness())
        return waited > self._seconds * self._slowness
