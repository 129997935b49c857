"""Markdown for generated sections."""

import re
import textwrap
from collections.abc import Iterable, Sequence

_CODE_OR_MARKUP = re.compile(r"`[^`]*`|((?<![\w-])--[a-z][a-z-]*)|([<*])")


def table(header: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    lines = [header, ["---"] * len(header), *rows]
    return "\n".join("| " + " | ".join(cell.replace("|", r"\|") for cell in line) + " |" for line in lines)


def paragraph(text: str, width: int = 120) -> str:
    return textwrap.fill(" ".join(text.split()), width, break_long_words=False, break_on_hyphens=False)


def list_item(text: str) -> str:
    return "- " + paragraph(text, width=118).replace("\n", "\n  ")


def from_plain(text: str) -> str:
    """Convert plain text to one line of Markdown. Options become code, and placeholders do not become HTML."""

    def replace(found: re.Match[str]) -> str:
        option, markup = found.groups()
        return f"`{option}`" if option else f"\\{markup}" if markup else found[0]

    return _CODE_OR_MARKUP.sub(replace, " ".join(text.split()))


def code_list(names: Iterable[str]) -> str:
    return ", ".join(f"`{name}`" for name in names)
