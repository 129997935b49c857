"""Escaping of control characters in text from other systems, for terminals, logs, conditions and Events."""

import re

CONTROL = re.compile(r"[\x00-\x1f\x7f-\x9f\u061c\u200e\u200f\u2028-\u202e\u2066-\u2069\ud800-\udfff\ufffe\uffff]")
"""C0, DEL, C1, line separators and bidirectional controls change what a reader sees. Surrogates can't be encoded,
and YAML does not allow the last two."""


def printable(text: str) -> str:
    """Return the text as one line, with a visible escape sequence in place of each control character.

    Backslashes are left alone, so escaping twice changes nothing.
    """
    if text.isprintable():
        return text
    return CONTROL.sub(lambda match: match[0].encode("unicode_escape").decode(), text)


def bounded(text: str, limit: int) -> str:
    """Return `printable(text)` with at most `limit` characters. An ellipsis marks a cut."""
    text = printable(text[: limit + 1])
    return text if len(text) <= limit else f"{text[: limit - 1]}…"
