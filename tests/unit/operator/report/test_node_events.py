"""Tests for Events on the DPUs' Nodes: each is posted once, sequentially, and not again after a restart."""

import asyncio
import copy
import dataclasses
import datetime as dt
import itertools

from dpu_operator.kube.client import ApiError, Unreachable
from dpu_operator.model.kinds import EVENT, Obj
from dpu_operator.model.planned import NodeNote, Problem
from dpu_operator.model.reasons import Reason
from dpu_operator.plan.nodes.events import node_notes
from dpu_operator.plan.nodes.mapping import Assignment, MappedNode, NodeMapping
from dpu_operator.report import node_events as notes_room
from dpu_operator.report.events import node_event
from dpu_operator.report.node_events import NodeNotes

NOW = dt.datetime(2026, 5, 20, 12, 0, tzinfo=dt.UTC)
NODES = tuple({"metadata": {"name": f"dpu-{n}", "uid": f"uid-{n}"}} for n in range(3))
NOTE = NodeNote("dpu-0", "uid-0", "NotMapped", "dpu-0 has no tenant node. Annotate it.", warning=True)


@dataclasses.dataclass
class Server:
    """A fake API server that implements only what Events need."""

    events: dict[str, Obj] = dataclasses.field(default_factory=dict)
    failure: Exception | None = None
    at_once: int = 0
    most_at_once: int = 0
    posts: int = 0

    async def create(self, kind, namespace, obj):
        assert kind is EVENT
        assert namespace == "default"
        self.posts += 1
        self.at_once += 1
        self.most_at_once = max(self.most_at_once, self.at_once)
        await asyncio.sleep(0)
        self.at_once -= 1
        if self.failure:
            raise self.failure
        if obj["metadata"]["name"] in self.events:
            raise ApiError(409, "AlreadyExists", "it exists")
        self.events[obj["metadata"]["name"]] = obj
        return obj

    async def merge_patch(self, ref, patch, **_):
        self.events[ref.name] |= patch
        return self.events[ref.name]


class Harness:
    """A NodeNotes on a fake server. Its pauses are recorded and take no time."""

    def __init__(self, server=None):
        self.server = server or Server()
        self.pauses = []
        minutes = itertools.count(len(self.server.events))
        self.notes = NodeNotes(
            self.server,
            clock=lambda: NOW + dt.timedelta(minutes=next(minutes)),
            pause=self._pause,
        )

    async def _pause(self, seconds):
        self.pauses.append(seconds)

    async def say(self, *notes):
        self.notes.offer(notes)
        for task in self.notes.tasks:
            await task


async def test_unchanged_note_is_posted_once():
    harness = Harness()
    for _ in range(3):
        await harness.say(NOTE)
    (event,) = harness.server.events.values()
    assert harness.server.posts == 1
    assert event["involvedObject"] == {"apiVersion": "v1", "kind": "Node", "name": "dpu-0", "uid": "uid-0"}
    assert (event["type"], event["reason"], event["message"]) == ("Warning", "NotMapped", NOTE.message)


async def test_recurring_note_increments_its_event():
    harness = Harness()
    await harness.say(NOTE)
    await harness.say()
    await harness.say(NOTE)
    (event,) = harness.server.events.values()
    assert event["count"] == 2
    assert event["lastTimestamp"] > event["firstTimestamp"]


async def test_restart_does_not_repeat_events():
    first = Harness()
    await first.say(NOTE)
    before = copy.deepcopy(first.server.events)
    second = Harness(first.server)
    await second.say(NOTE)
    assert second.server.events == before
    assert second.server.posts == 2


async def test_new_message_or_node_uid_is_a_new_event():
    others = [dataclasses.replace(NOTE, message="x. Y."), dataclasses.replace(NOTE, uid="new")]
    assert len({node_event(note, NOW)["metadata"]["name"] for note in [NOTE, *others]}) == 3
    long = node_event(dataclasses.replace(NOTE, node="a." * 120 + "b", message="ü" * 4000), NOW)
    assert len(long["metadata"]["name"]) <= 253
    assert ".." not in long["metadata"]["name"]
    assert len(long["message"].encode()) <= 1024


async def test_thousand_dpus_cause_no_burst():
    harness = Harness()
    await harness.say(*(dataclasses.replace(NOTE, node=f"dpu-{n}") for n in range(1000)))
    assert len(harness.server.events) == 1000
    assert harness.server.most_at_once == 1
    assert harness.pauses == [notes_room.PACE] * 1000


async def test_backlog_is_bounded(monkeypatch):
    monkeypatch.setattr(notes_room, "BACKLOG", 10)
    monkeypatch.setattr(notes_room, "_REMEMBERED", 15)
    harness = Harness()
    await harness.say(*(dataclasses.replace(NOTE, node=f"dpu-{n}") for n in range(100)))
    await harness.say(*(dataclasses.replace(NOTE, node=f"other-{n}") for n in range(100)))
    assert len(harness.server.events) == 20
    assert len(harness.notes._times) == 15


async def test_outage_stops_posting_until_the_next_offer():
    harness = Harness()
    harness.server.failure = Unreachable("connection refused")
    notes = [dataclasses.replace(NOTE, node=f"dpu-{n}") for n in range(100)]
    await harness.say(*notes)
    assert harness.server.posts == 1
    harness.server.failure = None
    await harness.say(*notes)
    assert len(harness.server.events) == 100


async def test_rejection_honours_retry_after_and_continues():
    harness = Harness()
    harness.server.failure = ApiError(429, "TooManyRequests", "slowly", retry_after=5.0)
    await harness.say(NOTE, dataclasses.replace(NOTE, node="dpu-1"))
    assert harness.server.posts == 2
    assert harness.pauses == [5.0, 5.0]


async def test_nothing_is_posted_after_close():
    harness = Harness()
    harness.notes.offer([NOTE])
    await harness.notes.close()
    await harness.say(NOTE)
    assert harness.server.events == {}


# which notes a plan produces


def test_problems_and_new_mappings_are_noted_per_node():
    mapping = NodeMapping(
        entries={"dpu-0": MappedNode("a", "annotation"), "dpu-1": MappedNode("b", "mac-address", "0c:42:a1:00:00:01")},
        problems={"dpu-2": Problem(Reason.TENANT_NODE_UNKNOWN, "dpu-2 sits nowhere. Say where.")},
        remarks={"dpu-0": "By annotation, dpu-0 sits in a. Or not."},
    )
    found = node_notes(NODES, mapping, {"dpu-0": Assignment("c")})
    assert [(note.node, note.uid, note.reason, note.warning) for note in found] == [
        ("dpu-0", "uid-0", "TenantNodeDoubtful", True),
        ("dpu-0", "uid-0", "TenantNodeChanged", False),
        ("dpu-1", "uid-1", "Mapped", False),
        ("dpu-2", "uid-2", "TenantNodeUnknown", True),
    ]
    assert "to the tenant's node a (annotation) instead of c." in found[1].message
    assert "b (MAC address 0c:42:a1:00:00:01). If that is wrong, annotate the Node" in found[2].message
    assignments = {"dpu-0": Assignment("a"), "dpu-1": Assignment("b")}
    assert [n.reason for n in node_notes(NODES, mapping, assignments)] == ["TenantNodeDoubtful", "TenantNodeUnknown"]


def test_no_notes_while_tenant_nodes_are_unknown():
    mapping = NodeMapping(entries={"dpu-0": MappedNode("a", "annotation")}, unknown="They have not been read. Wait.")
    assert node_notes(NODES, mapping, {}) == ()
