"""Standard output of the commands."""

from collections.abc import Callable, Mapping
from typing import Any

from dpu_shared import console

Document = Mapping[str, Any]


def show(document: Document, *, output: str, text: Callable[[Document], str]) -> None:
    """Print a document as JSON, or as formatted by `text`."""
    if output == "json":
        console.show_json(document)
    else:
        console.show_document(text(document))


def exit_code(document: Document) -> int:
    """Return the exit code for a plan: 2 if changes are needed, 1 if there are only problems, and 0 otherwise."""
    if document["steps"] or document["held"]:
        return 2
    return 1 if document["problems"] else 0
