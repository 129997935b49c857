"""Formatting of `--help`: text is printed as written, and rewrapped only if the terminal is too narrow.

A DPU's serial console has 80 columns.
"""

import argparse
import os
import re

_COLUMNS = re.compile(r"( +\S.*?) {2,}(\S.*)")
_SHELL_WORDS = r"""(?:(?:\||-\S+) (?![-|]))?(?:'[^']*'|"[^"]*"|\S)+"""
"""What stays on one line: a word or a quoted string, with the option or pipe before it."""


class HelpFormatter(argparse.RawDescriptionHelpFormatter):
    """The help formatter for all parsers of both programs."""

    def __init__(self, prog: str) -> None:
        try:  # argparse would import `shutil`, and with it three compression libraries, at every start
            columns = int(os.environ.get("COLUMNS") or 0) or os.get_terminal_size().columns or 80
        except (ValueError, OSError):
            columns = 80
        super().__init__(prog, width=columns - 2)

    def _fill_text(self, text: str, width: int, indent: str) -> str:
        """Format a description or epilog. This overrides a private argparse method; test_help_text.py checks it."""
        return "".join(f"{indent}{line}\n" for line in narrowed(text.splitlines(), width - len(indent)))

    def _split_lines(self, text: str, width: int) -> list[str]:
        """Wrap an option's help. argparse's own method would split names such as --dry-run at a hyphen."""
        return _wrap(" ".join(text.split()), width)


def narrowed(lines: list[str], width: int) -> list[str]:
    """Wrap paragraphs, list items, tables of two columns, and the commands below an `examples:` heading."""
    blocks = (_narrow_block(block, width) for block in "\n".join(lines).split("\n\n"))
    return "\n\n".join(blocks).splitlines()


def _narrow_block(block: str, width: int) -> str:
    if all(len(line) <= width for line in block.splitlines()):
        return block
    first, *rest = _unwrap(block)
    if first.endswith("examples:"):
        return f"{first}\n" + "\n\n".join(_format_example(line, width) for line in rest)
    return "\n".join(part for line in (first, *rest) for part in _wrap(line, width))


def _unwrap(block: str) -> list[str]:
    """Join each paragraph, list item, table row and command into one line."""
    found: list[str] = []
    for line in re.sub(r"\\\n +", "", block).splitlines():
        indent = len(line) - len(line.lstrip())
        if found and indent == _text_column(found[-1]) and not line.startswith("- "):
            found[-1] += f" {line.strip()}"
        else:
            found.append(line)
    return found


def _text_column(line: str) -> int:
    """Return the indentation of the lines that continue this one."""
    if columns := _COLUMNS.fullmatch(line):
        return columns.start(2)
    return {"- ": 2, "  ": 4}.get(line[:2], 0)


def _format_example(line: str, width: int) -> str:
    """Put the explanation above the command, as a comment. The result can still be pasted into a shell."""
    command, _, explanation = line.strip().partition("  ")
    lines = [f"  # {part}" for part in _wrap(explanation.strip(), width - 4)]
    first, *words = re.findall(_SHELL_WORDS, command)
    lines.append(f"  {first}")
    for word in words:
        if len(f"{lines[-1]} {word}") <= width:  # the backslash goes into the margin of two columns
            lines[-1] += f" {word}"
        else:
            lines[-1] += " \\"
            lines.append(f"      {word}")
    return "\n".join(lines)


def _wrap(line: str, width: int) -> list[str]:
    import textwrap  # noqa: PLC0415 - only needed for --help

    hang = " " * _text_column(line)
    return textwrap.wrap(line, width, subsequent_indent=hang, break_long_words=False, break_on_hyphens=False)
