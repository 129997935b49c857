"""A list-watch misses nothing, whatever the server does: one test for each way in which it can misbehave."""

import asyncio
import contextlib
import json
import time

import pytest

from dpu_operator.kube import listwatch
from dpu_operator.kube.errors import ApiError
from dpu_operator.kube.listwatch import Changed
from dpu_operator.model.clusters import LinkState, Visibility
from dpu_operator.model.kinds import CONFIG_MAP
from tests.wire.client_settings import SHORT_TIMEOUT
from tests.wire.scripted_server import bookmark, config_map, hang, refusing

pytestmark = pytest.mark.usefixtures("virtual_time")


async def watching(server, recorder, count=1):
    """Start a list-watch, and wait for its list and its open stream."""
    for _ in range(count):
        recorder.watch()
    await server.until(lambda: len(server.streams) == count)
    assert len(recorder.listed) == count


async def test_list_is_followed_by_changes(server, recorder):
    server.items = [config_map("a", 90)]
    await watching(server, recorder)
    await server.emit("MODIFIED", config_map("a", 101, key="new"))
    await server.emit("DELETED", config_map("a", 102))
    await recorder.until(lambda: len(recorder.changed) == 2)
    assert recorder.listed[0].items == (config_map("a", 90),)
    assert [(change.type, change.object["metadata"]["resourceVersion"]) for change in recorder.changed] == [
        ("MODIFIED", "101"),
        ("DELETED", "102"),
    ]
    assert recorder.states == [LinkState.UP]
    assert recorder.broken == []


async def test_named_object_uses_a_field_selector(server, recorder):
    recorder.watch(name="ovn-ca")
    await server.until(lambda: len(server.streams) == 1)
    for request in server.requests:
        assert request.path == "/api/v1/namespaces/tenant/configmaps"
        assert request.query["fieldSelector"] == "metadata.name=ovn-ca"
    assert server.watches[0].query["allowWatchBookmarks"] == "true"
    assert server.watches[0].query["resourceVersion"] == "100"
    assert 90 <= int(server.watches[0].query["timeoutSeconds"]) <= 100


async def test_first_list_is_served_from_the_cache(server, recorder):
    server.items = [config_map("a", 90)]
    recorder.watch(name="a")
    await server.until(lambda: len(server.streams) == 1)
    server.on_watch.append(refusing(410, "Expired"))
    server.cut_streams()
    await recorder.until(lambda: len(recorder.listed) == 2)
    assert [request.query.get("resourceVersion") for request in server.lists] == ["0", None]


async def test_expired_cached_list_falls_back_to_a_consistent_read(server, recorder):
    server.on_list.append(refusing(410, "Expired"))
    await watching(server, recorder)
    assert [request.query.get("resourceVersionMatch") for request in server.lists] == ["NotOlderThan", None]


async def test_absence_is_confirmed_by_a_consistent_read(server, recorder):
    recorder.watch(name="a")
    await server.until(lambda: len(server.streams) == 1)
    assert [request.query.get("resourceVersion") for request in server.lists] == ["0", None]
    assert [listed.items for listed in recorder.listed] == [()]


async def test_optional_object_needs_only_one_list(server, recorder):
    recorder.watch(name="a", sure=False)
    await server.until(lambda: len(server.streams) == 1)
    assert [request.query.get("resourceVersion") for request in server.lists] == ["0"]
    await server.emit("ADDED", config_map("a", 105))
    await recorder.until(lambda: len(recorder.changed) == 1)


async def test_deletion_of_a_named_object_is_confirmed_by_a_list(server, recorder):
    server.items = [config_map("a", 90)]
    recorder.watch(name="a")
    await server.until(lambda: len(server.streams) == 1)
    await server.emit("DELETED", config_map("a", 102))
    await recorder.until(lambda: len(recorder.listed) == 2)
    assert recorder.listed[1].items == ()
    assert recorder.changed == []
    assert recorder.broken == []
    await server.until(lambda: len(server.watches) == 2)


async def test_ended_watch_resumes_from_the_last_bookmark(server, recorder):
    await watching(server, recorder)
    await server.emit("ADDED", config_map("a", 105))
    await server.emit("BOOKMARK", bookmark(150))
    await recorder.until(lambda: len(recorder.changed) == 1)
    await server.end_streams()
    await server.until(lambda: len(server.streams) == 1 and len(server.watches) == 2)
    assert server.watches[1].query["resourceVersion"] == "150"
    assert len(server.lists) == 1
    assert recorder.broken == []


async def test_immediately_ending_watches_back_off(server, recorder):
    async def end_at_once(exchange):
        await exchange.start_stream()
        await exchange.end()

    server.on_watch.extend([end_at_once] * 1000)
    recorder.delays(SETTLED=60.0, FIRST_DELAY=0.1)
    recorder.watch()
    await server.until(lambda: len(server.watches) >= 3)
    began, already = time.monotonic(), len(server.watches)
    await asyncio.sleep(0.5)
    # By now the backoff is at least 0.4 s. Without it there would be hundreds of watches.
    assert len(server.watches) - already <= 1 + (time.monotonic() - began) / 0.3
    assert len(server.lists) == 1


async def test_earlier_list_failures_do_not_delay_the_watch(server, recorder, monkeypatch):
    pauses = []

    async def pause(seconds):
        pauses.append(seconds)

    monkeypatch.setattr(recorder.gate, "pause", pause)
    server.on_list.extend([refusing(404, "NotFound")] * 8)
    recorder.delays(SETTLED=60.0, FIRST_DELAY=1.0)
    recorder.watch()
    await server.until(lambda: len(server.streams) == 1)
    await server.end_streams()
    await server.until(lambda: len(server.watches) == 2)
    assert len(pauses) == 9
    assert pauses[7] > 10
    assert pauses[8] <= 1


async def test_an_error_410_in_the_stream_leads_to_a_new_list(server, recorder):
    await watching(server, recorder)
    server.version = 900
    expired = {
        "kind": "Status",
        "code": 410,
        "reason": "Expired",
        "message": "too old resource version",
        "metadata": {},
    }
    await server.streams[0].event("ERROR", expired)
    await recorder.until(lambda: len(recorder.listed) == 2)
    await server.until(lambda: len(server.watches) == 2)
    assert isinstance(recorder.broken[0].error, ApiError)
    assert recorder.broken[0].error.status == 410
    assert server.watches[1].query["resourceVersion"] == "900"
    assert LinkState.DOWN not in recorder.states


async def test_a_status_410_leads_to_a_new_list(server, recorder):
    server.on_watch.append(refusing(410, "Expired", "too old resource version"))
    recorder.watch()
    await server.until(lambda: len(server.streams) == 1)
    assert len(server.lists) == 2
    assert [broken.visibility for broken in recorder.broken] == [None]
    assert "is no longer watched: HTTP 410 Expired: too old resource version." in recorder.broken[0].message


@pytest.mark.exhaustive
async def test_repeated_410_backs_off(server, recorder):
    server.on_watch.extend([refusing(410, "Expired")] * 1000)
    recorder.delays(SETTLED=60.0, FIRST_DELAY=0.1)
    recorder.watch()
    await server.until(lambda: len(server.watches) >= 3)
    began, already = time.monotonic(), len(server.watches)
    await asyncio.sleep(0.5)
    assert len(server.watches) - already <= 1 + (time.monotonic() - began) / 0.3


async def test_cut_mid_line_resumes_from_the_previous_object(server, recorder):
    await watching(server, recorder)
    await server.emit("ADDED", config_map("a", 101))
    await recorder.until(lambda: len(recorder.changed) == 1)
    line = json.dumps({"type": "ADDED", "object": config_map("b", 102)}).encode()
    await server.streams[0].chunk(line[: len(line) // 2])
    server.cut_streams()
    await server.until(lambda: len(server.watches) == 2)
    assert server.watches[1].query["resourceVersion"] == "101"
    assert len(recorder.changed) == 1


async def test_clean_end_mid_line_causes_a_relist(server, recorder):
    await watching(server, recorder)
    await server.streams[0].chunk(b'{"type": "ADDED", ')
    await server.end_streams()
    await recorder.until(lambda: len(recorder.listed) == 2)
    assert "in the middle of a line" in recorder.broken[0].message


async def test_load_balancer_cuts_cause_no_relist(server, recorder):
    await watching(server, recorder)
    for number in range(1, 4):
        await server.emit("BOOKMARK", bookmark(100 + number))
        server.cut_streams()
        await server.until(lambda number=number: len(server.watches) == 1 + number)
    assert len(recorder.listed) == 1
    assert recorder.broken == []
    assert LinkState.DOWN not in recorder.states


async def test_cut_with_an_expired_version_causes_a_relist(server, recorder):
    await watching(server, recorder)
    server.on_watch.append(refusing(410, "Expired"))
    server.cut_streams()
    await recorder.until(lambda: len(recorder.listed) == 2)


async def test_a_refused_account_is_noticed_by_the_next_watch(server, recorder):
    await watching(server, recorder)
    server.on_watch.append(refusing(401, "Unauthorized"))
    await server.end_streams()
    await recorder.until(lambda: LinkState.REFUSED in recorder.states)


async def test_missed_deletion_shows_in_the_next_list(server, recorder):
    server.items = [config_map("a", 90), config_map("b", 91)]
    await watching(server, recorder)
    await server.stop()
    server.items, server.version = [config_map("b", 91)], 130
    await recorder.until(lambda: recorder.gate.link.state is LinkState.DOWN)
    assert len(recorder.listed) == 1
    assert [event for event in recorder.events if isinstance(event, Changed)] == []
    await server.start()
    await recorder.until(lambda: len(recorder.listed) == 2)
    assert recorder.listed[1].items == (config_map("b", 91),)


async def test_silence_leads_to_a_new_list(server, recorder):
    recorder.delays(SILENCE=0.2)
    await watching(server, recorder)
    await recorder.until(lambda: len(recorder.listed) == 2)
    assert "no event or bookmark for 0.2 s" in recorder.broken[0].message
    assert LinkState.DOWN not in recorder.states


@pytest.mark.exhaustive
async def test_bookmarks_keep_the_stream_alive(server, recorder):
    recorder.delays(SILENCE=0.6)
    await watching(server, recorder)
    for version in range(200, 220):
        await server.emit("BOOKMARK", bookmark(version))
        await asyncio.sleep(0.05)
    assert len(server.requests) == 2
    assert len(recorder.events) == 1


@pytest.mark.exhaustive
async def test_an_idle_watch_makes_no_requests(server, recorder):
    await watching(server, recorder, count=8)
    already = len(server.requests)
    await asyncio.sleep(0.7)
    assert already == 16
    assert len(server.requests) == already


async def test_older_version_in_an_event_causes_a_relist(server, recorder):
    await watching(server, recorder)
    await server.emit("MODIFIED", config_map("a", 40))
    await recorder.until(lambda: len(recorder.listed) == 2)
    assert recorder.changed == []
    assert "went back to an older resourceVersion" in recorder.broken[0].message


async def test_older_version_in_a_bookmark_causes_a_relist(server, recorder):
    server.items, server.version = [config_map("a", 480), config_map("b", 490)], 500
    await watching(server, recorder)
    server.items, server.version = [config_map("a", 80)], 100
    await server.end_streams()
    await server.until(lambda: len(server.streams) == 1)
    assert server.watches[1].query["resourceVersion"] == "500"
    await server.emit("BOOKMARK", bookmark(100))
    await recorder.until(lambda: len(recorder.listed) == 2)
    assert recorder.listed[1].items == (config_map("a", 80),)
    await server.until(lambda: len(server.watches) == 3)
    assert server.watches[2].query["resourceVersion"] == "100"


async def test_non_numeric_versions_are_not_compared(server, recorder):
    await watching(server, recorder)
    obj = config_map("a", 1)
    obj["metadata"]["resourceVersion"] = "opaque"
    await server.streams[0].event("MODIFIED", obj)
    await server.streams[0].event("MODIFIED", config_map("a", 1))
    await recorder.until(lambda: len(recorder.changed) == 2)
    assert recorder.broken == []


async def test_duplicate_event_is_passed_on(server, recorder):
    server.items = [config_map("a", 100)]
    await watching(server, recorder)
    await server.emit("ADDED", config_map("a", 100))
    await server.emit("ADDED", config_map("a", 101))
    await recorder.until(lambda: len(recorder.changed) == 2)
    assert len(server.lists) == 1


@pytest.mark.parametrize(
    "line",
    [
        b"<html>",
        b"[]",
        b"null",
        b'{"type": "ADDED"}',
        b'{"type": "ADDED", "object": {"kind": "ConfigMap"}}',
        b'{"type": "ADDED", "object": {"metadata": {"name": "a"}}}',
        b'{"type": "SURPRISE", "object": {"metadata": {"resourceVersion": "101"}}}',
        b'{"type": "ADDED", "object": []}',
        b"[" * 100_000,
        b'{"type": "ERROR", "object": {"code": "x", "message": null}}',
    ],
    ids=["HTML", "a list", "null", "not an object", "no metadata", "no version", "a new type", "not a mapping",
     "depth", "ERROR"],
)  # fmt: skip
async def test_garbage_in_the_stream_leads_to_a_new_list(server, recorder, line):
    await watching(server, recorder)
    await server.streams[0].chunk(line + b"\n")
    await recorder.until(lambda: len(recorder.listed) == 2)
    assert recorder.changed == []
    assert len(recorder.broken) == 1


@pytest.mark.parametrize(
    "body",
    [b"no JSON", b"[]", b"{}", b'{"kind": "ConfigMapList", "metadata": {}}', b'{"metadata": {}, "items": []}',
     b'{"kind": "ConfigMapList", "items": []}', b'{"kind": "ConfigMapList", "metadata": {}, "items": [1]}',
     b'{"kind": "ConfigMapList", "metadata": {}, "items": {"a": 1}}', b"[" * 99_999],
    ids=["text", "a list", "nothing", "no items", "no kind", "no metadata", "no objects", "a mapping", "depth"],
)  # fmt: skip
async def test_garbage_instead_of_a_list_is_not_an_empty_list(server, recorder, body):
    async def garbage(exchange):
        await exchange.respond(200, body)

    server.on_list.append(garbage)
    recorder.watch()
    await recorder.until(lambda: len(recorder.listed) == 1)
    assert recorder.states == [LinkState.DOWN, LinkState.UP]
    assert len(recorder.broken) == 1


async def test_3_mb_object_passes_through_list_and_watch(server, recorder):
    large = config_map("a", 100, value="x" * 3_000_000)
    server.items = [large]
    await watching(server, recorder)
    large = config_map("a", 101, value="y" * 3_000_000)
    await server.emit("MODIFIED", large)
    await recorder.until(lambda: len(recorder.changed) == 1)
    assert len(recorder.listed[0].items[0]["data"]["value"]) == 3_000_000
    assert recorder.changed[0].object == large


async def test_endless_line_is_abandoned(server, recorder):
    await watching(server, recorder)
    stream = server.streams[0]
    with contextlib.suppress(OSError):  # the client hangs up while we still send
        for _ in range(64):
            await stream.chunk(b"x" * (1 << 20))
    await recorder.until(lambda: len(recorder.listed) == 2)
    assert "longer than 16 MiB" in recorder.broken[0].message


async def test_403_on_list_means_forbidden_with_the_link_up(server, recorder):
    server.on_list.append(refusing(403, "Forbidden", 'configmaps "x" is forbidden'))
    recorder.watch()
    await recorder.until(lambda: len(recorder.listed) == 1)
    assert [broken.visibility for broken in recorder.broken] == [Visibility.FORBIDDEN]
    assert recorder.broken[0].message == (
        'configmaps tenant/* cannot be listed: HTTP 403 Forbidden: configmaps "x" is forbidden.'
    )
    assert recorder.states == [LinkState.UP]


async def test_403_on_watch_keeps_the_listed_objects(server, recorder):
    server.on_watch.append(refusing(403, "Forbidden", "watch is not allowed"))
    recorder.watch()
    await server.until(lambda: len(server.streams) == 1)
    assert [broken.visibility for broken in recorder.broken] == [None]
    assert recorder.states == [LinkState.UP]


async def test_404_for_the_resource_type_means_unserved(server, recorder):
    async def not_served(exchange):
        await exchange.respond(404, b"404 page not found\n", content_type="text/plain; charset=utf-8")

    server.on_list.append(not_served)
    recorder.watch()
    await recorder.until(lambda: len(recorder.listed) == 1)
    assert [broken.visibility for broken in recorder.broken] == [Visibility.UNSERVED]
    assert "404 page not found" in recorder.broken[0].message
    assert recorder.states == [LinkState.UP]


async def test_404_for_the_namespace_leaves_objects_unknown(server, recorder):
    server.on_list.append(refusing(404, "NotFound", 'namespaces "tenant" not found', kind="namespaces", name="tenant"))
    recorder.watch()
    await recorder.until(lambda: len(recorder.listed) == 1)
    assert [broken.visibility for broken in recorder.broken] == [None]
    assert recorder.states == [LinkState.UP]


async def test_429_honours_retry_after(server, recorder):
    server.on_list.append(refusing(429, "TooManyRequests", "later", {"Retry-After": "1"}))
    began = time.monotonic()
    recorder.watch()
    await recorder.until(lambda: len(recorder.listed) == 1)
    assert time.monotonic() - began >= 1
    assert recorder.states == [LinkState.UP]


async def test_500_is_retried_with_the_link_up(server, recorder):
    server.on_list.append(refusing(500, "InternalError", "etcdserver: leader changed"))
    recorder.watch()
    await recorder.until(lambda: len(recorder.listed) == 1)
    assert recorder.states == [LinkState.UP]
    assert recorder.broken[0].visibility is None


@SHORT_TIMEOUT
async def test_slow_list_times_out(server, recorder):
    async def drip(exchange):
        await exchange.start_stream()
        while True:
            await exchange.chunk(b" ")
            await asyncio.sleep(0.05)

    server.on_list.append(drip)
    recorder.watch()
    await recorder.until(lambda: len(recorder.listed) == 1)
    assert recorder.links[0].state is LinkState.DOWN
    assert recorder.links[0].message == "timed out after 0.4 s"


@SHORT_TIMEOUT
async def test_frozen_server_is_detected(server, recorder):
    server.on_list.append(server.listing)
    server.on_list.append(hang)
    recorder.delays(SILENCE=0.2)
    await watching(server, recorder)
    await recorder.until(lambda: len(recorder.listed) == 2)
    assert recorder.states == [LinkState.UP, LinkState.DOWN, LinkState.UP]


async def test_closing_the_events_closes_the_connection(server, recorder):
    task = recorder.watch()
    await server.until(lambda: len(server.streams) == 1)
    task.cancel()
    await server.until(lambda: len(server.streams) == 0)


@pytest.mark.parametrize(
    ("status", "longest"),
    [
        (410, listwatch.CUT_DELAY),
        (429, listwatch.SERVER_ERROR_DELAY),
        (500, listwatch.SERVER_ERROR_DELAY),
        (403, listwatch.REFUSAL_DELAY),
        (404, listwatch.REFUSAL_DELAY),
    ],
)
def test_retry_delay_depends_on_the_error(status, longest):
    source = listwatch.ListWatch(None, CONFIG_MAP, link=None)
    assert source._longest_delay(ApiError(status, "", "")) == longest
