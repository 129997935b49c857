"""Renders the gathered summary as one self-contained HTML file that works offline.

`page.html` is the template. `overview` renders the essential content as static HTML, grouped by `causes`. Scripts add
the DPU list, the diagram and the Events from the data that `packed` embeds. A Content Security Policy allows only the
page's own style and scripts, because the data contains untrusted text.
"""

import base64
import hashlib
import json
from collections.abc import Mapping
from importlib import resources
from string import Template
from typing import Any

from dpu_operator.commands.gather.page import overview
from dpu_operator.commands.gather.page.packed import packed

__all__ = ["page"]

_SCRIPTS = ("data.js", "elements.js", "view.js", "fleet.js", "events.js", "dpu.js", "start.js")
"""In dependency order."""


def page(summary: Mapping[str, Any]) -> str:
    """Return the HTML for the contents of summary.json."""
    style = _file("page.css")
    script = "\n".join(_file(name) for name in _SCRIPTS)
    text = Template(_file("page.html")).substitute(
        policy=f"default-src 'none'; style-src '{_hash(style)}'; script-src '{_hash(script)}'; base-uri 'none'; "
        "form-action 'none'; require-trusted-types-for 'script'; trusted-types 'none'",
        title=overview.title(summary),
        headline=overview.headline(summary),
        missing=overview.missing(summary),
        faults=overview.faults(summary),
        tenants=overview.tenants(summary),
        style=style,
        script=script,
        data=_inside_a_script(packed(summary)),
    )
    # Broken program output can contain lone surrogates, which cannot be written as UTF-8.
    return text.encode("utf-8", "replace").decode("utf-8")


def _file(name: str) -> str:
    return resources.files(__package__).joinpath(name).read_text(encoding="utf-8")


def _hash(text: str) -> str:
    return f"sha256-{base64.b64encode(hashlib.sha256(text.encode()).digest()).decode()}"


def _inside_a_script(data: Any) -> str:
    """Return JSON that is escaped so that it cannot close its script element."""
    text = json.dumps(data, ensure_ascii=False, separators=(",", ":"))
    return text.replace("<", "\\u003c").replace("\u2028", "\\u2028").replace("\u2029", "\\u2029")
