"""Parse Markdown into sections, tables and fenced blocks, for the tests that compare the docs with the code."""

import re
import textwrap
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
FENCED = re.compile(r"^( *)```(\w*)\n(.*?)^\1```$", re.MULTILINE | re.DOTALL)


def page(name):
    return (ROOT / "docs" / name).read_text()


def section(text, heading):
    """Return the text under a heading, up to the next heading of the same or a higher level.

    A single `#` does not count as a heading, because it also starts a shell comment.
    """
    level = len(heading.split(" ", maxsplit=1)[0])
    _, found, below = text.partition(f"{heading}\n")
    assert found, heading
    return re.split(rf"^#{{2,{level}}} ", below, maxsplit=1, flags=re.MULTILINE)[0]


def without(text, heading):
    """Return the text without the section under this heading, if there is one."""
    level = len(heading.split(" ", maxsplit=1)[0])
    return re.sub(rf"^{heading}\n.*?(?=^#{{1,{level}}} |\Z)", "", text, flags=re.MULTILINE | re.DOTALL)


def rows(text):
    """Return the cells of a section's tables, without the header rows."""
    lines = text.splitlines()
    found = []
    for before, line in zip(["", *lines], lines, strict=False):
        is_rule = bool(re.fullmatch(r"[|\s:-]+", line))
        if line.startswith("| ") and not is_rule:
            found.append([cell.strip() for cell in line.strip("|").split(" | ")])
        elif is_rule and before.startswith("|"):
            found.pop()
    return found


def prose(text):
    """Return the text without its fenced blocks."""
    return FENCED.sub("", text)


def code_spans(text):
    """Return the inline code spans of the prose, each joined into one line."""
    return [" ".join(found.split()) for found in re.findall(r"`([^`]+)`", prose(text))]


def blocks(text):
    """Return the language and content of each fenced block."""
    for found in FENCED.finditer(text):
        yield found[2], textwrap.dedent(found[3])


def anchors(path):
    """Return the anchors of a page's headings, as GitHub generates them."""
    heads = re.findall(r"^#+ (.+)$", prose(path.read_text()), re.MULTILINE)
    return {re.sub(r"[^\w -]", "", head.lower()).replace(" ", "-") for head in heads}
