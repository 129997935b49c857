"""Standard output of the commands."""

from collections.abc import Callable, Mapping
from typing import Any

from dpu_shared import console

Document = Mapping[str, Any]


def show(document: Document, *, output: str, text: Callable[[Document], str]) -> None:
    """Print a document, as `json` or as what `text` makes of it."""
    if output == "json":
        console.show_json(document)
    else:
        console.show_document(text(document))


def exit_code(document: Document) -> int:
    """Of a plan that is shown: 2 where changes are needed, 1 where none of them is to be made but not all is well, else 0."""
    if document["steps"] or document["held"]:
        return 2
    return 1 if document["problems"] else 0
