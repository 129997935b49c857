"""A Sphinx extension that puts a place first in the search results for the terms in its `<!-- search: TERM … -->`."""

import re

from sphinx.application import Sphinx

_MARKER = re.compile(r"^<!-- search: (.+) -->$", re.MULTILINE)


def setup(app: Sphinx) -> None:
    app.connect("source-read", _replace_markers)


def _replace_markers(_app: Sphinx, _name: str, source: list[str]) -> None:
    source[0] = _MARKER.sub(_index_entries, source[0])


def _index_entries(marker: re.Match[str]) -> str:
    # Only main entries, which begin with "!", rank above the matches in the text.
    return "\n".join(f"```{{index}} ! {term}\n```" for term in marker[1].split())
