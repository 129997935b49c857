"""All console output of both programs, and how a command exits when its output can't be written.

Output quotes tenants, DPUs, logs and registries. The functions here escape control characters, so that text can't
repaint a terminal or start a line of its own. Commands must not write to the standard streams in any other way.
"""

import errno
import io
import json
import os
import sys
from collections.abc import Callable, Iterable
from typing import TextIO

from dpu_shared.errors import hidden_origin
from dpu_shared.safe_text import printable

_FULL = (errno.ENOSPC, errno.EDQUOT, errno.EFBIG)
_COLORS = {"red": 31, "green": 32, "yellow": 33}


def show(*lines: str, file: TextIO | None = None, red: bool = False) -> None:
    """Write each argument as exactly one line, by default to standard output. `red` applies only on a terminal."""
    file = file or sys.stdout
    start, end = ("\033[31m", "\033[0m") if red and file.isatty() and "NO_COLOR" not in os.environ else ("", "")
    file.write("".join(f"{start}{printable(line)}{end}\n" for line in lines))
    file.flush()


def show_colored(*lines: Iterable[tuple[str, str]]) -> None:
    """Write lines that consist of strings with their colors, such as `green`. Colors apply only on a terminal."""
    codes = _COLORS if sys.stdout.isatty() and "NO_COLOR" not in os.environ else {}

    def colored(text: str, color: str) -> str:
        return f"\033[{codes[color]}m{printable(text)}\033[0m" if color in codes else printable(text)

    sys.stdout.write("".join("".join(colored(*part) for part in line) + "\n" for line in lines))
    sys.stdout.flush()


def warn(*lines: str) -> None:
    """Write each argument as exactly one line to standard error."""
    show(*lines, file=sys.stderr)


def progress(line: str) -> None:
    """Replace the line of progress on standard error, if that is a terminal. An empty line removes it."""
    if sys.stderr.isatty() and os.environ.get("TERM") != "dumb":
        width = os.get_terminal_size(sys.stderr.fileno()).columns or 80
        sys.stderr.write(f"\r\033[K{printable(line)[: width - 1]}")
        sys.stderr.flush()


def erase(count: int) -> None:
    """Erase the last lines of standard output, which must be a terminal, so that they can be drawn again."""
    if count:
        sys.stdout.write(f"\r\033[{count}A\033[J")
        sys.stdout.flush()


def show_document(text: str) -> None:
    """Write JSON, YAML or a script to standard output, with its line feeds and tabs.

    The serializer must have escaped all other control characters in its own syntax, or the data is changed here.
    A pipe or a file gets UTF-8 in every locale, because kubectl expects that.
    """
    if isinstance(sys.stdout, io.TextIOWrapper) and not sys.stdout.isatty():
        sys.stdout.reconfigure(encoding="utf-8", errors=sys.stdout.errors)
    sys.stdout.write("\n".join("\t".join(map(printable, line.split("\t"))) for line in text.split("\n")))
    sys.stdout.flush()


def show_json(data: object) -> None:
    show_document(f"{json.dumps(data, indent=2)}\n")


def show_traceback(error: BaseException) -> None:
    """Write a traceback to standard error, with the message of each exception on one line."""
    import traceback  # noqa: PLC0415 - importing it slows down the agent's start

    for part in traceback.format_exception(error):
        is_frame = part.startswith("  ")
        warn(*(part.rstrip("\n").split("\n") if is_frame else [part.strip("\n")]))
    if origin := hidden_origin(error):
        warn(
            "", "The original errors, oldest first. Their messages are omitted, as they may quote credentials:", *origin
        )


def confirm(question: str) -> bool:
    """Prompt on standard error, and return whether the user typed yes."""
    sys.stderr.write(f"{printable(question)} Type yes: ")
    sys.stderr.flush()
    return sys.stdin.readline().strip().lower() in ("y", "yes")


def is_full(error: BaseException) -> bool:
    """Return whether the error means that the disk or quota is full, which is not a bug in the program."""
    return isinstance(error, OSError) and error.errno in _FULL


def finish(command: Callable[[], int]) -> int:
    """Run a command, flush its output, and return its exit code."""
    code = 0
    sys.excepthook = lambda _kind, error, _trace: show_traceback(error)
    if isinstance(sys.stdout, io.TextIOWrapper) and sys.stdout.errors == "strict":
        # A Latin-1 console cannot encode an ellipsis, for example. Print an escape sequence instead of failing.
        sys.stdout.reconfigure(errors="backslashreplace")
    try:
        try:
            code = command()
        finally:
            sys.stdout.flush()
    except BrokenPipeError:  # the reader (`| head`) has closed the pipe
        _discard_output()
    except KeyboardInterrupt:
        return 130
    except OSError as error:
        if not is_full(error):
            raise
        _discard_output()
        warn(
            f"error: The output is incomplete ({error.strerror}).",
            "Free some space, or write the output elsewhere.",
        )
        return 1
    return code


def _discard_output() -> None:
    """Redirect standard output to /dev/null, because Python flushes it at exit and would fail again."""
    os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
