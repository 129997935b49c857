"""Builds the tenants and the Events for summary.json and the HTML page."""

from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from dpu_operator.model.clusters import own_conditions
from dpu_operator.model.fields import full_name, map_at, text_at
from dpu_operator.model.kinds import Obj
from dpu_operator.model.spec import ResourceSpec

EVENTS = 2000
"""The most Events in the summary. The gathered directories contain all of them."""


def tenant(config: Obj) -> dict[str, Any]:
    """Summarize a tenant from its OVNKubeConfig."""
    return {
        "name": full_name(config),
        "pool": ResourceSpec.of(config).pool_name,
        "release": text_at(config, "status", "tenantVersion"),
        "conditions": [
            {
                **{key: text_at(condition, key) for key in ("type", "status", "reason", "message")},
                "since": text_at(condition, "lastTransitionTime"),
            }
            for condition in own_conditions(config)
        ],
    }


def events(found: Iterable[Obj], whose: Mapping[str, str], tenant_name: str = "") -> list[dict[str, Any]]:
    """Summarize the Events of one cluster.

    Each Event gets a tenant: `tenant_name`, or else the one to which `whose` maps its object's name or namespace.
    """
    return [
        {
            "time": _time(event),
            "tenant": tenant_name or whose.get(name) or whose.get(text_at(event, "metadata", "namespace"), ""),
            "object": f"{text_at(event, 'involvedObject', 'kind')} {name}".strip(),
            "type": text_at(event, "type"),
            "reason": text_at(event, "reason"),
            "message": text_at(event, "message") or text_at(event, "note"),
            "count": map_at(event, "series").get("count") or event.get("count") or 1,
        }
        for event in found
        for name in [text_at(event, "involvedObject", "name")]
    ]


def newest(found: Sequence[dict[str, Any]]) -> list[dict[str, Any]]:
    return sorted(found, key=lambda event: str(event["time"]), reverse=True)[:EVENTS]


def _time(event: Obj) -> str:
    """Return when the Event last occurred, in whole seconds. The field depends on the API that created it."""
    times = (
        text_at(event, "series", "lastObservedTime"), text_at(event, "lastTimestamp"), text_at(event, "eventTime"),
        text_at(event, "firstTimestamp"), text_at(event, "metadata", "creationTimestamp"),
    )  # fmt: skip
    found = next(filter(None, times), "")
    return f"{found[:19]}Z" if found else ""
