"""The cache of one list-watch."""

import asyncio
import weakref
from typing import Any

import pytest

from dpu_operator.kube.errors import ApiError, Unreachable
from dpu_operator.kube.listwatch import Broken, Changed, Listed
from dpu_operator.model.clusters import Seen, Visibility
from dpu_operator.model.kinds import CONFIG_MAP
from dpu_operator.model.objects import Ref
from dpu_operator.observe.watches import object_store as shelf_room
from dpu_operator.observe.watches.journal import MOST
from dpu_operator.observe.watches.object_store import ObjectStore, is_older

NAMESPACE = "here"


class Source:
    """A list-watch that yields scripted events."""

    def __init__(self, *events):
        self.events_ = list(events)
        self.starts = 0
        self.quiet = asyncio.Event()

    async def events(self, keep):
        self.starts += 1
        while self.events_:
            if isinstance(self.events_[0], Exception):
                raise self.events_.pop(0)
            event = self.events_.pop(0)
            event = Listed(tuple(map(keep, event.items))) if isinstance(event, Listed) else event
            yield event
        self.quiet.set()
        await asyncio.Event().wait()


def obj(name, version, **content):
    return {"metadata": {"namespace": NAMESPACE, "name": name, "resourceVersion": str(version)}, **content}


class FullObject(dict[str, Any]):
    """An object that can be weakly referenced, to check that it is freed."""


def ref(name):
    return Ref(CONFIG_MAP, NAMESPACE, name)


def listed(*items):
    return Listed(items)


def broken(error, *, listing=True):
    return Broken(error, "It cannot be listed: so it is.", listing)


CUT = broken(Unreachable("connection refused"))
FORBIDDEN = broken(ApiError(403, "Forbidden", "no"))
UNSERVED = broken(ApiError(404, "NotFound", "the server could not find the requested resource"))


class Followed:
    """A store and its notifications."""

    def __init__(self, keep=lambda o: o):
        self.notifications = []
        self.source = Source()
        self.store = ObjectStore(
            self.source,
            on_change=lambda o: self.notifications.append(None if o is None else o["metadata"]["name"]),
            keep=keep,
        )

    async def after(self, *events):
        """Feed these events, and return the resulting notifications."""
        self.notifications.clear()
        self.source.events_ += events
        self.source.quiet.clear()
        task = asyncio.create_task(self.store.run())
        async with asyncio.timeout(60):
            await self.source.quiet.wait()
        task.cancel()
        await asyncio.gather(task, return_exceptions=True)
        return list(self.notifications)

    def visibility(self, name):
        return self.store.get(name, NAMESPACE).visibility


async def test_objects_are_unseen_before_the_first_list():
    f = Followed()
    assert (f.visibility("a"), f.store.complete, f.store.settled) == (Visibility.UNSEEN, False, False)
    assert await f.after(CUT) == []
    assert (f.visibility("a"), f.store.settled) == (Visibility.UNSEEN, False)


async def test_list_shows_presence_and_absence():
    f = Followed()
    assert await f.after(listed(obj("a", 5))) == [None]
    assert f.store.get("a", NAMESPACE) == Seen(Visibility.PRESENT, obj("a", 5))
    assert f.visibility("b") is Visibility.ABSENT
    assert (f.store.complete, f.store.settled) == (True, True)


async def test_listed_objects_are_freed_after_reduction():
    f = Followed(keep=lambda o: {"metadata": o["metadata"]})
    full = FullObject(obj("a", 5, status={"images": "many"}))
    there = weakref.ref(full)
    f.source.events_.append(listed(full))
    del full
    task = asyncio.create_task(f.store.run())
    async with asyncio.timeout(60):
        await f.source.quiet.wait()
    assert f.visibility("a") is Visibility.PRESENT
    assert there() is None
    task.cancel()
    await asyncio.gather(task, return_exceptions=True)


async def test_empty_list_settles_the_store():
    f = Followed()
    assert await f.after(listed()) == [None]
    assert f.visibility("a") is Visibility.ABSENT


@pytest.mark.parametrize("failure", [CUT, FORBIDDEN, UNSERVED], ids=["unreachable", "forbidden", "unserved"])
async def test_failures_keep_objects(failure):
    f = Followed()
    await f.after(listed(obj("a", 5)), failure, failure)
    assert f.store.get("a", NAMESPACE) == Seen(Visibility.PRESENT, obj("a", 5))


async def test_absence_survives_an_outage_but_not_a_denial():
    f = Followed()
    await f.after(listed(), CUT)
    assert f.visibility("a") is Visibility.ABSENT
    assert await f.after(FORBIDDEN) == [None]
    assert (f.visibility("a"), f.store.complete, f.store.settled) == (Visibility.FORBIDDEN, False, True)
    assert await f.after(FORBIDDEN) == [], "a repeated denial is not a change"
    assert await f.after(listed()) == [None], "the end of a denial is a change, even with the same objects"
    assert f.visibility("a") is Visibility.ABSENT


@pytest.mark.parametrize(
    ("failure", "visibility"),
    [
        (UNSERVED, Visibility.UNSERVED),
        (FORBIDDEN, Visibility.FORBIDDEN),
        (broken(ApiError(500, "InternalError", "no")), Visibility.UNSEEN),
        (broken(ApiError(403, "Forbidden", "no"), listing=False), Visibility.UNSEEN),
        (broken(ApiError(404, "NotFound", "namespaces", details_kind="namespaces")), Visibility.UNSEEN),
    ],
)
async def test_denied_list_sets_the_visibility(failure, visibility):
    f = Followed()
    await f.after(failure)
    assert f.visibility("a") is visibility


async def test_changes_are_stored_and_reported():
    f = Followed()
    await f.after(listed(obj("a", 5)))
    changes = (
        Changed("ADDED", obj("b", 6)),
        Changed("MODIFIED", obj("a", 7, data="x")),
        Changed("DELETED", obj("b", 8)),
    )
    assert await f.after(*changes) == ["b", "a", "b"]
    assert [o["metadata"]["name"] for o in f.store] == ["a"]
    assert f.store.get("a", NAMESPACE).object == obj("a", 7, data="x")


async def test_only_a_list_or_deletion_removes_an_object():
    f = Followed()
    await f.after(listed(obj("a", 5), obj("b", 6)))
    await f.after(listed(obj("b", 6)))
    assert (f.visibility("a"), f.visibility("b")) == (Visibility.ABSENT, Visibility.PRESENT)
    await f.after(Changed("DELETED", obj("b", 9)))
    assert f.visibility("b") is Visibility.ABSENT


async def test_identical_list_is_not_reported():
    f = Followed()
    await f.after(listed(obj("a", 5)))
    assert await f.after(CUT, listed(obj("a", 5))) == []
    assert await f.after(listed(obj("a", 6))) == [None]


async def test_own_write_is_not_reported():
    f = Followed()
    await f.after(listed())
    f.store.wrote(ref("a"), obj("a", 6))
    assert f.store.get("a", NAMESPACE).object == obj("a", 6)
    assert await f.after(Changed("ADDED", obj("a", 6))) == []
    f.store.wrote(ref("a"), None)
    assert f.visibility("a") is Visibility.ABSENT
    assert await f.after(Changed("DELETED", obj("a", 7))) == []


async def test_foreign_change_after_own_write_is_reported():
    f = Followed()
    await f.after(listed())
    f.store.wrote(ref("a"), obj("a", 6))
    assert await f.after(Changed("ADDED", obj("a", 6)), Changed("MODIFIED", obj("a", 7, data="x"))) == ["a"]


async def test_terminating_object_is_still_present():
    f = Followed()
    await f.after(listed(obj("a", 5)))
    f.store.wrote(ref("a"), None)
    terminating = obj("a", 6, status="terminating")
    assert await f.after(Changed("MODIFIED", terminating)) == ["a"]
    assert f.store.get("a", NAMESPACE).object == terminating


async def test_an_older_version_never_replaces_a_newer_one():
    """The response to our write can overtake the watch's events."""
    f = Followed()
    await f.after(listed(obj("a", 5)))
    f.store.wrote(ref("a"), obj("a", 9, data="ours"))
    assert await f.after(Changed("MODIFIED", obj("a", 7, data="x")), Changed("DELETED", obj("a", 8))) == []
    assert f.store.get("a", NAMESPACE).object == obj("a", 9, data="ours")
    f.store.wrote(ref("a"), obj("a", 6, data="late answer"))
    assert f.store.get("a", NAMESPACE).object == obj("a", 9, data="ours")


async def test_versions_are_compared_as_numbers():
    assert is_older(obj("a", 9), obj("a", 10))
    assert not is_older(obj("a", 10), obj("a", 9))
    assert not is_older(obj("a", 10), obj("a", 10))
    assert not is_older(obj("a", "x"), obj("a", "y"))
    f = Followed()
    await f.after(listed(obj("a", 9)))
    assert await f.after(Changed("MODIFIED", obj("a", 10, data="x"))) == ["a"]


async def test_list_after_a_restore_replaces_newer_versions():
    f = Followed()
    await f.after(listed(obj("a", 500, data="new"), obj("b", 501)))
    assert await f.after(CUT, listed(obj("a", 50, data="old"))) == [None]
    assert f.store.get("a", NAMESPACE).object == obj("a", 50, data="old")
    assert f.visibility("b") is Visibility.ABSENT
    assert await f.after(Changed("MODIFIED", obj("a", 51, data="on"))) == ["a"]


async def test_version_only_change_is_not_reported():
    f = Followed(keep=lambda o: {"metadata": o["metadata"], "kept": o.get("kept")})
    await f.after(listed(obj("a", 5, kept=1, heartbeat=1)))
    assert await f.after(Changed("MODIFIED", obj("a", 6, kept=1, heartbeat=2))) == []
    assert await f.after(Changed("MODIFIED", obj("a", 7, kept=2, heartbeat=2))) == ["a"]
    assert await f.after(Changed("MODIFIED", obj("a", 8, kept=1, heartbeat=2))) == ["a"], "reconnecting is a change too"
    assert await f.after(Changed("DELETED", obj("a", 9, kept=1, heartbeat=2))) == ["a"]


async def test_cluster_wide_objects_have_no_namespace():
    f = Followed()
    await f.after(listed({"metadata": {"name": "node", "resourceVersion": "5"}}))
    assert f.store.get("node").visibility is Visibility.PRESENT


async def test_watch_restarts_after_an_exception(monkeypatch, caplog):
    """If the watch died silently, the operator would keep running without seeing any changes."""
    monkeypatch.setattr(shelf_room, "RESTART_DELAY", 0.01)
    f = Followed()
    await f.after(listed(obj("a", 5)))
    assert await f.after(RuntimeError("surprise"), listed(obj("a", 6))) == [None]
    assert f.store.get("a", NAMESPACE).object == obj("a", 6)
    assert "surprise" in caplog.text


async def test_watch_restarts_after_a_failing_callback(monkeypatch):
    monkeypatch.setattr(shelf_room, "RESTART_DELAY", 0.01)
    source, seen = Source(listed(obj("a", 5)), listed(obj("a", 6))), []

    def fails_once(changed):
        seen.append(changed)
        if len(seen) == 1:
            raise ValueError("defect")

    task = asyncio.create_task(ObjectStore(source, on_change=fails_once).run())
    async with asyncio.timeout(60):
        await source.quiet.wait()
    task.cancel()
    assert len(seen) == 2
    assert source.starts == 2


async def test_journal_records_all_changes_except_heartbeats():
    f = Followed()
    await f.after(listed(*(obj(name, 1) for name in "abcd")))
    journal = f.store.journal()
    await f.after(Changed("MODIFIED", obj("a", 2, v=1)), Changed("MODIFIED", obj("a", 3, v=2)))
    await f.after(Changed("MODIFIED", obj("b", 4)), Changed("DELETED", obj("c", 5)), Changed("ADDED", obj("e", 6)))
    f.store.wrote(ref("d"), obj("d", 7, v=1))
    assert journal.changes == (
        ("a", obj("a", 1), obj("a", 3, v=2)),
        ("c", obj("c", 1), None),
        ("e", None, obj("e", 6)),
        ("d", obj("d", 1), obj("d", 7, v=1)),
    )
    assert f.store.objects == (obj("a", 3, v=2), obj("b", 4), obj("d", 7, v=1), obj("e", 6))


@pytest.mark.parametrize(
    "events",
    [
        [listed(obj("b", 1), obj("a", 1))],
        [Changed("DELETED", obj("a", 2)), Changed("ADDED", obj("a", 3))],
        [Changed("ADDED", obj(str(number), 2)) for number in range(MOST + 1)],
    ],
)
async def test_journal_is_abandoned_on_reordering_or_overflow(events):
    f = Followed()
    await f.after(listed(obj("a", 1), obj("b", 1)))
    journal = f.store.journal()
    await f.after(*events, Changed("MODIFIED", obj("b", 9, v=1)))
    assert journal.changes is None
