"""A Sphinx extension that takes the navigation from the lists in docs/index.md, so that pages stay plain Markdown."""

import re

from sphinx.application import Sphinx


def setup(app: Sphinx) -> None:
    app.connect("source-read", _add_navigation)


def _add_navigation(app: Sphinx, name: str, source: list[str]) -> None:
    if name != app.config.root_doc:
        return
    title, *sections = source[0].split("\n## ")
    for section in sections:
        entries = [f"{text} <{page}>" for text, page in re.findall(r"(?m)^- \[(.+?)\]\((.+?)\.md\)", section)]
        title += "\n".join(["\n```{toctree}", ":hidden:", f":caption: {section.splitlines()[0]}", *entries, "```\n"])
    source[0] = "\n## ".join([title, *sections])
