"""The summary of a gathering, for its page and for programs."""

from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from dpu_operator.kinds import Obj
from dpu_operator.model.fields import list_at, map_at, name_of, text_at

EVENTS = 2000
"""The newest of these are told; all are in the folders."""


def owner(config: Obj) -> str:
    """How a tenant is called: `<namespace>/<name>` of its OVNKubeConfig."""
    return f"{text_at(config, 'metadata', 'namespace')}/{name_of(config)}"


def tenant(config: Obj) -> dict[str, Any]:
    """A tenant, as its OVNKubeConfig has it."""
    return {
        "name": owner(config),
        "pool": text_at(config, "spec", "poolName"),
        "release": text_at(config, "status", "tenantVersion"),
        "conditions": [
            {
                **{key: text_at(condition, key) for key in ("type", "status", "reason", "message")},
                "since": text_at(condition, "lastTransitionTime"),
            }
            for condition in list_at(config, "status", "conditions")
        ],
    }


def events(found: Iterable[Obj], whose: Mapping[str, str], tenant_name: str = "") -> list[dict[str, Any]]:
    """Events, the newest first.

    Args:
        found: of one cluster.
        whose: the tenant of each namespace and of each DPU.
        tenant_name: that of all of them, where they are a tenant's own.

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
    """The newest events, those first."""
    return sorted(found, key=lambda event: str(event["time"]), reverse=True)[:EVENTS]


def _time(event: Obj) -> str:
    """When it was last seen, in whole seconds: events have their time in one of four places."""
    times = (
        text_at(event, "series", "lastObservedTime"), text_at(event, "lastTimestamp"), text_at(event, "eventTime"),
        text_at(event, "firstTimestamp"), text_at(event, "metadata", "creationTimestamp"),
    )  # fmt: skip
    found = next(filter(None, times), "")
    return f"{found[:19]}Z" if found else ""
