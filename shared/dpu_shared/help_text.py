"""Formatting of `--help`: text is printed as written, and rewrapped only if the terminal is too narrow.

A DPU's serial console has 80 columns.
"""

import argparse
import os
import re

_COLUMNS = re.compile(r"( +\S.*?) {2,}(\S.*)")


class HelpFormatter(argparse.RawDescriptionHelpFormatter):
    """The help formatter for all parsers of both programs."""

    def __init__(self, prog: str) -> None:
        try:  # argparse would import `shutil`, and with it three compression libraries, at every start
            columns = int(os.environ.get("COLUMNS", "")) or os.get_terminal_size().columns
        except (ValueError, OSError):
            columns = 80
        super().__init__(prog, width=columns - 2)

    def _fill_text(self, text: str, width: int, indent: str) -> str:
        """Format a description or epilog. This overrides a private argparse method; test_help_text.py checks it."""
        return "".join(f"{indent}{line}\n" for line in narrowed(text.splitlines(), width - len(indent)))


def narrowed(lines: list[str], width: int) -> list[str]:
    """Wrap lines to `width`. Example commands are never wrapped, so that they can be copied."""
    if all(len(line) <= width for line in lines):
        return lines
    found: list[str] = []
    for line in _paragraphs(lines):
        if len(line) <= width:
            found.append(line)
        elif columns := _COLUMNS.fullmatch(line):
            found += [columns[1], *_wrap(f"      {columns[2]}", width)]
        elif line.startswith("  "):
            found.append(line)
        else:
            found += _wrap(line, width)
    return found


def _paragraphs(lines: list[str]) -> list[str]:
    """Join each paragraph and each list item into one line. Leave examples and tables unchanged."""
    found: list[str] = []
    for line in lines:
        before = found[-1] if found else ""
        continues = line.startswith("  ") if before.startswith("- ") else before and not before.startswith(" ")
        if (
            continues
            and line
            and not line.startswith("- ")
            and not before.endswith(":")
            and not _COLUMNS.fullmatch(line)
        ):
            found[-1] = f"{before} {line.strip()}"
        else:
            found.append(line)
    return found


def _wrap(line: str, width: int) -> list[str]:
    import textwrap  # noqa: PLC0415 - for narrow terminals only

    margin = re.match(r" *(?:- )?", line)
    hang = " " * len(margin[0] if margin else "")
    return textwrap.wrap(line, width, subsequent_indent=hang, break_long_words=False, break_on_hyphens=False)
