"""A Sphinx extension that repeats each column's heading in its cells. manual.css shows these on narrow screens."""

import html

from docutils import nodes  # type: ignore[import-untyped]
from sphinx.application import Sphinx


def setup(app: Sphinx) -> None:
    app.connect("doctree-resolved", _label_cells)


def _label_cells(_app: Sphinx, page: nodes.document, _name: str) -> None:
    for table in page.findall(nodes.table):
        header, *rows = table.findall(nodes.row)
        headings = [html.escape(cell.astext()) for cell in header.children]
        for row in rows:
            for heading, cell in zip(headings, row.findall(nodes.entry), strict=True):
                if heading and cell.astext():
                    # The heading is an attribute, so that the search and its excerpts do not see it as text.
                    cell.insert(0, nodes.raw("", f'<span data-column="{heading}"></span>', format="html"))
