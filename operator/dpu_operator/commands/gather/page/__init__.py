"""The fleet as one HTML file for people: it opens offline, asks nobody for anything, and needs no other file.

`page.html` is its frame. What is essential is in its text, from `overview.py`; scripts add the list, the picture and the events, from
the data that `packed.py` leaves in it. Nothing but the page's own style and scripts can run, by the policy in its head.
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
"""In the order in which they need each other."""


def page(summary: Mapping[str, Any]) -> str:
    """The whole page.

    Args:
        summary: `made`, `version`, `hidden`, and the lists `tenants`, `dpus` (as `dpu-operator status -o json` has them), `events`
            and `missing`.

    """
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
    # Half a surrogate pair, as a program's broken output may have it, can't be written to a file.
    return text.encode("utf-8", "replace").decode("utf-8")


def _file(name: str) -> str:
    return resources.files(__package__).joinpath(name).read_text(encoding="utf-8")


def _hash(text: str) -> str:
    return f"sha256-{base64.b64encode(hashlib.sha256(text.encode()).digest()).decode()}"


def _inside_a_script(data: Any) -> str:
    """JSON in which nothing can end the element that it is in."""
    text = json.dumps(data, ensure_ascii=False, separators=(",", ":"))
    return text.replace("<", "\\u003c").replace("\u2028", "\\u2028").replace("\u2029", "\\u2029")
