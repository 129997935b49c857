"""Progress output for long tasks: a line every few seconds, or one line that is redrawn on a terminal."""

import sys
import time

PROGRESS_INTERVAL = 8.0
"""Seconds between progress lines. A silent build looks hung."""
WIDTH = 24
"""The width of a progress bar in characters."""


class Progress:
    """Prints progress lines for one task to stderr, each with the elapsed seconds."""

    def __init__(self, label: str) -> None:
        self._label = label
        self._started = time.monotonic()

    def say(self, what: str) -> None:
        print(f"dpu-lab: {self._seconds():5.0f} s  {self._label} {what}", file=sys.stderr, flush=True)

    def _seconds(self) -> float:
        return time.monotonic() - self._started


class Bar(Progress):
    """A progress bar. On a terminal it is redrawn in place every second."""

    def __init__(self, what: str) -> None:
        super().__init__("")
        self._what = what
        self._redraws = sys.stderr.isatty()
        self.every = 1.0 if self._redraws else PROGRESS_INTERVAL

    def draw(self, share: float) -> None:
        """Draw the bar. `share` is the completed fraction, from 0 to 1."""
        full = int(min(max(share, 0.0), 1.0) * WIDTH)
        line = f"dpu-lab: {self._seconds():5.0f} s  [{'#' * full}{'.' * (WIDTH - full)}] {self._what}"
        print(
            f"\r\x1b[K{line}" if self._redraws else line, end="" if self._redraws else "\n", file=sys.stderr, flush=True
        )

    def close(self) -> None:
        """Finish the bar's line."""
        if self._redraws:
            print(file=sys.stderr)
