"""The conditions and their reasons, from the code."""

import inspect
import re
from collections.abc import Iterable

from dpu_agent.model.reasons import Reason as AgentReason
from dpu_operator.model.reasons import Reason
from tools.manual.markdown import paragraph, table
from tools.programs.directories import REPOSITORY

_DOCUMENTED_TYPE = re.compile(r'^TYPE = "(\w+)"\n"""(.*?)"""', re.MULTILINE | re.DOTALL)


def render_types() -> str:
    """Return a section for each condition, from the docstring of the constant `TYPE` in its module."""
    sources = (path.read_text(encoding="utf-8") for path in (REPOSITORY / "operator/dpu_operator").rglob("*.py"))
    return "\n\n".join(
        f"### {name}\n\n" + paragraph(f"{meaning} See [its reasons](troubleshooting.md#{name.lower()}).")
        for name, meaning in sorted(each for source in sources for each in _DOCUMENTED_TYPE.findall(source))
    )


def render_reasons(heading: str) -> str:
    """Return the reasons below the comment in `Reason` that starts with this heading."""
    (group,) = (each for each in inspect.getsource(Reason).split("\n    # ") if each.startswith(heading))
    return _table(Reason[name] for name in re.findall(r"^    ([A-Z_]+) = ", group, re.MULTILINE))


def render_agent_reasons() -> str:
    return _table(AgentReason)


def _table(reasons: Iterable[Reason | AgentReason]) -> str:
    return table(("Reason", "Meaning", "What to do"), ((f"`{each}`", each.meaning, each.remedy) for each in reasons))
