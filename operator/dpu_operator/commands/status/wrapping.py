"""Fits messages to the width of a terminal."""

import os
import re
import sys

from dpu_shared.safe_text import printable

_WORD = re.compile(r"(?:`[^`]*`|\S)+")
"""A command in backticks counts as one word, because a line break would keep it from being pasted."""


def is_terminal() -> bool:
    """Return whether a person reads standard output on a screen that can be redrawn."""
    return sys.stdout.isatty() and os.environ.get("TERM") != "dumb"


def terminal_width() -> int:
    import shutil  # noqa: PLC0415 - it imports three compression libraries

    return shutil.get_terminal_size().columns


def wrap(message: str, width: int, *, first: str = "", indent: int = 0) -> list[str]:
    """Return the lines of a message. The first begins with `first`, and the others with `indent` spaces."""
    lines: list[str] = []
    for word in _WORD.findall(printable(message)):
        if not lines:
            lines.append(f"{first}{word}")
        elif len(lines[-1]) + 1 + len(word) <= width:
            lines[-1] += f" {word}"
        else:
            lines.append(f"{' ' * indent}{word}")
    return lines or [first.rstrip()]
