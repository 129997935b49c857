"""Builds the Events for changed conditions of an OVNKubeConfig, and those for Nodes."""

import datetime as dt
import hashlib

from dpu_operator.model.course import Course
from dpu_operator.model.kinds import Obj
from dpu_operator.model.objects import FIELD_MANAGER
from dpu_operator.model.planned import Condition, NodeNote
from dpu_operator.plan.conditions.summary import is_failing

NODE_EVENTS_NAMESPACE = "default"
"""The namespace that the API server requires for Events about cluster-scoped objects."""
MESSAGE_LIMIT = 1024
"""The API server's limit, in bytes."""
_TIME = "%Y-%m-%dT%H:%M:%SZ"


def is_bad(condition: Condition) -> bool:
    """Return whether a condition deserves a Warning.

    Transient states, such as a rebooting DPU, do not. If they persist, Degraded becomes true and gets its own Event.
    """
    if condition.reason.course in (Course.TRANSIENT, Course.PLANNED) or condition.type == "Progressing":
        return False
    return is_failing(condition) and (condition.reason.course is not Course.SLOW or condition.type == "Degraded")


def event_for(condition: Condition, config: Obj, now: dt.datetime) -> Obj:
    meta = config["metadata"]
    message = f"{condition.type}={condition.status}: {condition.message}"
    time = now.strftime(_TIME)
    return {
        "apiVersion": "v1",
        "kind": "Event",
        "metadata": {"generateName": f"{meta['name']}.", "namespace": meta["namespace"]},
        "involvedObject": {
            "apiVersion": config["apiVersion"],
            "kind": config["kind"],
            "name": meta["name"],
            "namespace": meta["namespace"],
            "uid": meta["uid"],
        },
        "type": "Warning" if is_bad(condition) else "Normal",
        "reason": condition.reason,
        "message": _fit(message),
        "source": {"component": FIELD_MANAGER},
        "firstTimestamp": time,
        "lastTimestamp": time,
        "count": 1,
    }


def node_event(note: NodeNote, now: dt.datetime, times: int = 1) -> Obj:
    """Build an Event on a Node. Its name is a hash of the Node and the message, which prevents duplicates."""
    digest = hashlib.sha256(f"{note.node}\n{note.uid}\n{note.reason}\n{note.message}".encode()).hexdigest()[:16]
    time = now.strftime(_TIME)
    return {
        "apiVersion": "v1",
        "kind": "Event",
        "metadata": {"name": f"{note.node[:200].rstrip('.-')}.{digest}", "namespace": NODE_EVENTS_NAMESPACE},
        "involvedObject": {"apiVersion": "v1", "kind": "Node", "name": note.node, "uid": note.uid},
        "type": "Warning" if note.warning else "Normal",
        "reason": note.reason,
        "message": _fit(note.message),
        "source": {"component": FIELD_MANAGER},
        "firstTimestamp": time,
        "lastTimestamp": time,
        "count": times,
    }


def _fit(message: str) -> str:
    """Truncate a message with an ellipsis. Otherwise a suggested command that was cut off could look complete."""
    raw = message.encode()
    if len(raw) <= MESSAGE_LIMIT:
        return message
    return raw[: MESSAGE_LIMIT - len("…".encode())].decode(errors="ignore") + "…"
