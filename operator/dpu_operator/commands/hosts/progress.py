"""Shows the progress of a rollout: as plain lines for one host or a script, and as a live table on a terminal."""

import os
import shutil
import sys
import textwrap
from collections.abc import Callable, Iterator, Sequence

from dpu_operator.hosts.command_loop import Rollout, Status
from dpu_operator.hosts.transition import Transition
from dpu_shared import console
from dpu_shared.safe_text import printable

_BAR_WIDTH = 20
_FINISHED = (Status.DONE, Status.FAILED)


def can_redraw() -> bool:
    return sys.stdout.isatty() and os.environ.get("TERM") != "dumb"


class PlainLines:
    """Prints each host's lines once, when they change.

    Args:
        rollout: what to show.
        show: prints lines.
        several: start each line with the host's name, and report failures on standard error when they happen.

    """

    def __init__(self, rollout: Rollout, show: Callable[..., None], *, several: bool) -> None:
        self._rollout = rollout
        self._show = show
        self._several = several
        self._current: dict[str, Sequence[str]] = {}
        self._stopping = False

    def update(self) -> None:
        for each in self._rollout.transitions:
            previous = self._current.get(each.name, ())
            self._current[each.name] = each.lines
            if new := [line for line in each.lines if line not in previous]:
                self._print(each, new)
        if self._several and self._rollout.first_failure and not self._stopping and self._rollout.in_flight():
            self._stopping = True
            self._show("After this failure no further host starts. Those under way are finished first.")

    def close(self) -> None:
        """Leave the output ready for the final messages."""

    def _print(self, transition: Transition, new: Sequence[str]) -> None:
        if self._several and transition.failure:
            self.close()
            console.warn(*(f"{transition.name}: {line}" for line in transition.lines))
        elif self._several:
            self._show(*(f"{transition.name}: {line}" for line in new))
        elif not transition.failure:
            self._show(*new)


class LiveTable(PlainLines):
    """Keeps a table of the hosts in progress and a progress bar below the results of the finished hosts."""

    def __init__(self, rollout: Rollout) -> None:
        super().__init__(rollout, self._show_above, several=True)
        self._drawn: list[str] = []

    def update(self) -> None:
        super().update()
        table = list(self._table(*shutil.get_terminal_size()))
        if table != self._drawn:
            self.close()
            self._drawn = table
            console.show(*table)

    def close(self) -> None:
        console.erase(len(self._drawn))
        self._drawn = []

    def _print(self, transition: Transition, new: Sequence[str]) -> None:
        if self._rollout.status(transition) in _FINISHED:
            super()._print(transition, new)

    def _show_above(self, *lines: str) -> None:
        self.close()
        console.show(*lines)

    def _table(self, columns: int, height: int) -> Iterator[str]:
        """Yield lines that fit the terminal. A line that wrapped or scrolled away could not be erased."""
        everything = self._rollout.transitions
        shown = [each for each in everything if self._rollout.status(each) not in _FINISHED and each.lines]
        room = max(height - 3, 1)
        width = max(len(printable(each.name)) for each in everything)
        lines = [f"{'HOST':<{width}}  STATUS"]
        for each in shown[:room]:
            lines += textwrap.wrap(
                printable(" ".join(each.lines)),
                max(columns - 1, width + 12),
                initial_indent=f"{printable(each.name):<{width}}  ",
                subsequent_indent=" " * (width + 2),
                max_lines=max(room // len(shown), 1),
                placeholder=" ...",
                break_on_hyphens=False,
            )
        filled = _BAR_WIDTH * len(self._rollout.with_status(Status.DONE)) // len(everything)
        lines.append(f"[{'#' * filled:-<{_BAR_WIDTH}}] {totals(self._rollout)}")
        return (line[: columns - 1] for line in lines)


def totals(rollout: Rollout) -> str:
    """Return a text such as `12 of 100 hosts done, 10 in progress, 78 not started`."""
    words = {Status.IN_PROGRESS: "in progress", Status.FAILED: "failed", Status.NOT_STARTED: "not started"}
    others = [f"{len(found)} {word}" for status, word in words.items() if (found := rollout.with_status(status))]
    return ", ".join([f"{len(rollout.with_status(Status.DONE))} of {len(rollout.transitions)} hosts done", *others])
