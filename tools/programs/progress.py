"""Progress of long tasks, on stderr: one line that is redrawn on a terminal, or a line now and then in a log."""

import shutil
import sys
import threading
import time
from collections import deque
from typing import ClassVar, Self

# Seconds between updates. In a log, all tasks of a process share the interval.
TERMINAL_INTERVAL = 0.5
LOG_INTERVAL = 30.0

RATE_WINDOW = 120.0
"""The estimate is based on the progress of this many seconds, so that it follows a change of the machine's load."""
_BAR_WIDTH = 20


def clear() -> None:
    """Erase the progress line on a terminal. Call it before printing anything while a task is shown."""
    if sys.stderr.isatty():
        print("\r\x1b[K", end="", file=sys.stderr, flush=True)


class Progress:
    """Shows a task for the duration of a `with` block.

    A task that ends within half a second is not shown.

    Args:
        what: the task, such as "downloading etcd".
        quiet: a log gets no line for this task until it has run for the interval.
    """

    _logged_at: ClassVar[float] = float("-inf")
    _active: ClassVar[list["Progress"]] = []
    """Of nested tasks, only the innermost is shown."""

    def __init__(self, what: str, *, quiet: bool = False) -> None:
        self.what = what
        self._started = time.monotonic()
        self._quiet_until = self._started + (LOG_INTERVAL if quiet else 0)
        self._samples: deque[tuple[float, float]] = deque()
        self._on_terminal = sys.stderr.isatty()
        self._over = threading.Event()
        self._thread = threading.Thread(target=self._run, name="progress", daemon=True)

    def __enter__(self) -> Self:
        self._active.append(self)
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._over.set()
        self._thread.join()
        self._active.remove(self)
        clear()

    def update(self, share: float) -> None:
        """Record the completed fraction, from 0 to 1. A task that never does so has no bar and no estimate."""
        now = time.monotonic()
        self._samples.append((now, min(share, 1.0)))
        while self._samples[0][0] < now - RATE_WINDOW:
            self._samples.popleft()

    def line(self) -> str:
        """Return the elapsed time and the task, with a bar and an estimate as far as they are known."""
        now = time.monotonic()
        elapsed = f"{now - self._started:6.0f} s  "
        if not self._samples:
            return f"{elapsed}… {self.what}"
        (since, before) = self._samples[0]
        (_, share) = self._samples[-1]
        bar = ("#" * int(share * _BAR_WIDTH)).ljust(_BAR_WIDTH, ".")
        left = ""
        if now - since >= 5 and before < share < 1:
            seconds = (1 - share) * (now - since) / (share - before)
            left = f", about {seconds:.0f} s left" if seconds < 90 else f", about {seconds / 60:.0f} min left"
        return f"{elapsed}[{bar}] {self.what}{left}"

    def _run(self) -> None:
        while not self._over.wait(TERMINAL_INTERVAL):
            if self._active[-1] is self:
                self._show()

    def _show(self) -> None:
        now = time.monotonic()
        if self._on_terminal:
            # A line that wraps could not be redrawn.
            line = self.line()[: shutil.get_terminal_size().columns - 1]
            print(f"\r\x1b[K{line}", end="", file=sys.stderr, flush=True)
        elif now >= max(Progress._logged_at + LOG_INTERVAL, self._quiet_until):
            Progress._logged_at = now
            print(self.line(), file=sys.stderr, flush=True)
