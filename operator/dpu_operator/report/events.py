"""Kubernetes Events: for conditions that changed, on the resource that they are about, and on the Nodes of DPUs."""

import datetime as dt
import hashlib

from dpu_operator.kinds import Obj
from dpu_operator.model.objects import FIELD_MANAGER
from dpu_operator.model.planned import Condition, NodeNote
from dpu_operator.plan.conditions.summary import is_failing
from dpu_operator.reasons import Course

NODE_EVENTS_NAMESPACE = "default"
"""Where the API server wants Events about what has no namespace."""
MESSAGE_LIMIT = 1024
"""Bytes that the API server takes at most."""
_TIME = "%Y-%m-%dT%H:%M:%SZ"


def is_bad(condition: Condition) -> bool:
    """Whether a person should look at this: the polarity of each condition type, and nothing that mostly passes.

    What is usual for a while, as a DPU that reboots, is bad when it lasts: Degraded turns true then, and is an Event of its own.
    """
    if condition.reason.course in (Course.PASSES, Course.PLANNED) or condition.type == "Progressing":
        return False
    return is_failing(condition) and (condition.reason.course is not Course.SLOW or condition.type == "Degraded")


def event_for(condition: Condition, config: Obj, now: dt.datetime) -> Obj:
    """A core/v1 Event; its message is the condition's sentence."""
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
    """A core/v1 Event on a Node, with a name that only the Node and the sentence make: the same one is not made twice."""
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
    """Mark a cut: a command that ends in half a name could otherwise look complete."""
    raw = message.encode()
    if len(raw) <= MESSAGE_LIMIT:
        return message
    return raw[: MESSAGE_LIMIT - len("…".encode())].decode(errors="ignore") + "…"
