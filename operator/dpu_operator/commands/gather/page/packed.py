"""Compresses the page's data, which `data.js` unpacks.

Each string is stored once. Strings that differ only in the name of a DPU or host share one entry.
"""

import datetime as dt
from collections.abc import Mapping
from typing import Any

from dpu_operator.commands.gather.page.causes import CSS_CLASSES, cause_link, explanation, state_of
from dpu_operator.commands.status.plan.tenant import in_words
from dpu_operator.model.course import USUALLY_RESOLVES
from dpu_operator.model.health import State
from dpu_operator.plan.maintenance.gate import GATE

_NAMES = ("\x01", "\x02")
"""The placeholders for the name of the DPU (or of an Event's object), and for the name of the host."""
_EXPLAINED = (State.UNHEALTHY, State.CHANGING, State.WAITING)
"""The states for which the scripts get an explanation of each reason."""


class _Texts:
    """Interns strings and tuples: each distinct value gets an index in a table."""

    def __init__(self) -> None:
        self.numbers: dict[Any, int] = {}

    def number(self, what: Any) -> int:
        return self.numbers.setdefault(what, len(self.numbers))


def packed(summary: Mapping[str, Any]) -> dict[str, Any]:
    """Return the DPUs and Events of a summary as indexes, with the tables that they refer to."""
    texts = _Texts()
    links = _Texts()
    dpus = []
    causes: list[Mapping[str, Any]] = []
    for dpu in summary["dpus"]:
        names = (dpu["dpu"], dpu["host"])

        def number(link: Mapping[str, Any], names: tuple[str, str] = names) -> int:
            messages = (_without(names, link[key]) for key in ("message", "remedy"))
            return links.number(
                tuple(map(texts.number, (link["name"], CSS_CLASSES[state_of(link)], link["reason"], *messages)))
            )

        chain = [number(link) for link in dpu["links"]]
        own = cause_link(dpu)
        shared = _of_tenant(dpu)
        causes += filter(None, (own, shared))
        numbers = (number(each) if each else -1 for each in (own, shared))
        dpus.append([texts.number(dpu["tenant"]), *names, texts.number(dpu["release"]), chain, *numbers])
    events = _events(summary["events"], texts)
    return {
        "tenants": [tenant["name"] for tenant in summary["tenants"]],
        "reasons": {
            reason: (in_words(reason), *(" ".join(explanation(reason, state)) for state in _EXPLAINED))
            for reason in sorted({each["reason"] for each in causes})
        },
        "resolves": USUALLY_RESOLVES,
        "texts": list(texts.numbers),
        "links": list(links.numbers),
        "dpus": dpus,
        "events": events,
    }


def _of_tenant(dpu: Mapping[str, Any]) -> Mapping[str, Any] | None:
    """Return the DPU's first cause if that is a problem of the whole tenant, otherwise None."""
    cause = dpu.get("cause")
    own = cause_link(dpu) or {}
    if not cause or (own.get("reason"), own.get("message")) == (cause["reason"], cause["message"]):
        return None
    return {"name": "tenant", **cause}


def _is_warning(event: Mapping[str, Any]) -> bool:
    """Return whether to highlight an Event. It is normal that a drain gate pod can't be scheduled during a drain."""
    ours = str(event["object"]).startswith(f"Pod {GATE}-")
    return event["type"] == "Warning" and not (ours and event["reason"] == "FailedScheduling")


def _events(given: list[Mapping[str, Any]], texts: _Texts) -> list[int]:
    """Encode the Events, newest first, as seven numbers each. The first is the seconds before the previous Event."""
    timed = sorted(((seconds(event["time"]), event) for event in given), key=lambda pair: pair[0], reverse=True)
    numbers = []
    before = 0
    for time, event in timed:
        name = str(event["object"]).partition(" ")[2]
        numbers += [
            before - time,
            texts.number(event["tenant"]),
            texts.number(event["object"]),
            int(_is_warning(event)),
            texts.number(event["reason"]),
            texts.number(_without((name, ""), event["message"])),
            int(event["count"] or 1),
        ]
        before = time
    return numbers


def seconds(time: str | None) -> int:
    """Convert a Kubernetes timestamp to Unix time, or 0 if it is missing or invalid."""
    try:
        found = dt.datetime.fromisoformat(time or "")
    except ValueError:
        return 0
    return int((found if found.tzinfo else found.replace(tzinfo=dt.UTC)).timestamp())


def _without(names: tuple[str, str], text: str) -> str:
    """Replace the names with placeholders. The longer name goes first, because it may contain the other."""
    for sign in _NAMES:
        text = text.replace(sign, "\ufffd")
    for name, sign in sorted(zip(names, _NAMES, strict=True), key=lambda pair: len(pair[0]), reverse=True):
        text = text.replace(name, sign) if name else text
    return text
