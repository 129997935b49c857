"""Finds the generated sections of a page, and fills them. They are committed, so that a forge shows them too.

A section lies between the lines `<!-- make reference: GENERATOR ARGUMENT -->` and `<!-- end -->`.
"""

import re
from collections.abc import Callable

from tools.manual import chart, commands, conditions, crd, features, metrics
from tools.programs.directories import REPOSITORY

PAGES = sorted((REPOSITORY / "docs").glob("*.md"))
SECTION = re.compile(r"^(<!-- make reference: (\S+) ?([^\n]*?) -->)\n.*?^<!-- end -->$", re.MULTILINE | re.DOTALL)
GENERATORS: dict[str, Callable[..., str]] = {
    "agent-reasons": conditions.render_agent_reasons,
    "alerts": metrics.render_alerts,
    "commands": commands.render,
    "conditions": conditions.render_types,
    "features": features.render,
    "fields": crd.render,
    "metrics": metrics.render,
    "reasons": conditions.render_reasons,
    "values": chart.render,
}


def regenerate(page: str) -> str:
    """Return the page with the current content in each generated section."""

    def fill(section: re.Match[str]) -> str:
        marker, name, argument = section.groups()
        content = GENERATORS[name](argument) if argument else GENERATORS[name]()
        return f"{marker}\n\n{content}\n\n<!-- end -->"

    return SECTION.sub(fill, page)
