"""The link state that all watches of a cluster share, and the cost of an outage."""

import asyncio
import datetime as dt
import time

import pytest

from dpu_operator.kube.client import Cluster
from dpu_operator.kube.errors import ApiError, ClusterError, Unreachable
from dpu_operator.kube.link import LinkGate, backoff
from dpu_operator.model.clusters import LinkState
from tests.wire.client_settings import SHORT_TIMEOUT, TOKEN
from tests.wire.scripted_server import config_map, hang, refusing
from tests.wire.watch_recorder import WatchRecorder

pytestmark = pytest.mark.usefixtures("virtual_time")


async def test_dead_server_gets_one_attempt_at_a_time(server, recorder):
    server.hang_up = True
    for _ in range(8):
        recorder.watch()
    await server.until(lambda: server.accepted >= 4)
    began, already = time.monotonic(), server.accepted
    await asyncio.sleep(0.6)
    # At most one attempt per 75 ms (the 0.1 s delay minus 25% jitter). Uncoordinated watches would make eight.
    assert server.accepted - already <= 2 + (time.monotonic() - began) / 0.075
    assert recorder.states == [LinkState.DOWN]
    server.hang_up = False
    await recorder.until(lambda: len(recorder.listed) == 8)
    assert recorder.states == [LinkState.DOWN, LinkState.UP]


@SHORT_TIMEOUT
async def test_hanging_server_gets_one_request_at_a_time(server, recorder):
    server.on_list.extend([hang] * 2)
    for _ in range(8):
        recorder.watch()
    await recorder.until(lambda: len(recorder.listed) == 8)
    first, second, third = server.lists[:3]
    assert len({first.connection, second.connection, third.connection}) == 3
    assert recorder.states == [LinkState.DOWN, LinkState.UP]
    assert recorder.links[0].message == "timed out after 0.4 s"


@SHORT_TIMEOUT
async def test_one_watch_probes_after_all_streams_break(server, recorder):
    for _ in range(8):
        recorder.watch()
    await server.until(lambda: len(server.streams) == 8)
    server.on_watch.append(hang)
    already = len(server.requests)
    server.cut_streams()
    await server.until(lambda: len(server.requests) == already + 1)
    await asyncio.sleep(0.2)
    assert len(server.requests) == already + 1
    # the server may have been restored from a backup, so each watch lists again
    await recorder.until(lambda: len(recorder.listed) == 16)
    assert recorder.states == [LinkState.UP, LinkState.DOWN, LinkState.UP]


async def test_one_broken_stream_keeps_the_link_up(server, recorder):
    for _ in range(3):
        recorder.watch()
    await server.until(lambda: len(server.streams) == 3)
    server.streams.pop(1).cut()
    await server.until(lambda: len(server.watches) == 4)
    assert recorder.states == [LinkState.UP]
    assert recorder.broken == []
    await server.emit("ADDED", config_map("a", 101))
    await recorder.until(lambda: len(recorder.changed) >= 2)


async def test_link_goes_down_and_recovers(server, recorder):
    recorder.watch()
    await server.until(lambda: len(server.streams) == 1)
    stopped = dt.datetime.now(dt.UTC)
    await server.stop()
    await recorder.until(lambda: recorder.gate.link.state is LinkState.DOWN)
    down = recorder.gate.link
    assert down.message == "connection refused"
    assert down.server == "api"
    assert down.since is not None
    assert stopped <= down.since <= dt.datetime.now(dt.UTC)
    await server.start()
    await recorder.until(lambda: recorder.gate.link.state is LinkState.UP)
    assert recorder.gate.link.since is not None
    assert recorder.gate.link.since > down.since
    assert recorder.gate.link.message == ""


async def test_wrong_certificate_is_down_and_gets_no_request(server, certificates, monkeypatch):
    from dpu_operator.kube.access import Access

    access = Access(server=f"https://127.0.0.1:{server.port}", ca_pem=certificates.other.cert, token=TOKEN)
    async with Cluster(access, request_timeout=1.0) as cluster:
        recorder = WatchRecorder(cluster, monkeypatch)
        recorder.watch()
        await recorder.until(lambda: len(recorder.links) >= 1)
        await recorder.close()
    assert recorder.gate.link.state is LinkState.DOWN
    assert recorder.gate.link.message.startswith("certificate verify failed: ")
    assert server.requests == []


async def test_rejected_credential_is_refused_not_down(server, recorder):
    server.on_list.extend([refusing(401, "Unauthorized", "Unauthorized")] * 3)
    for _ in range(4):
        recorder.watch()
    await recorder.until(lambda: len(recorder.listed) == 4)
    assert recorder.states == [LinkState.REFUSED, LinkState.UP]
    assert recorder.links[0].message == "HTTP 401 Unauthorized: Unauthorized"
    assert len(server.lists) == 3 + 4


async def test_401_of_a_watch_is_refused_too(server, recorder):
    server.on_watch.append(refusing(401, "Unauthorized"))
    recorder.watch()
    await server.until(lambda: len(server.streams) == 1)
    assert recorder.states == [LinkState.UP, LinkState.REFUSED, LinkState.UP]


async def test_three_server_errors_mark_the_link_down(server, recorder):
    server.on_list.extend([refusing(503, "ServiceUnavailable", "no etcd")] * 3)
    recorder.watch()
    await recorder.until(lambda: len(recorder.listed) == 1)
    assert recorder.states == [LinkState.DOWN, LinkState.UP]
    assert recorder.links[0].message == "HTTP 503 ServiceUnavailable: no etcd"


async def test_server_errors_are_ignored_while_streams_are_open(server, recorder):
    recorder.watch()
    await server.until(lambda: len(server.streams) == 1)
    server.on_list.extend([refusing(500, "InternalError")] * 5)
    recorder.watch()
    await recorder.until(lambda: len(recorder.listed) == 2)
    assert len(recorder.broken) == 5
    assert recorder.states == [LinkState.UP]


async def test_retry_now_ends_every_wait(server, recorder):
    recorder.delays(FIRST_DELAY=300.0, REFUSED_DELAY=600.0)
    server.on_list.append(refusing(401, "Unauthorized"))
    server.on_list.append(refusing(403, "Forbidden"))
    recorder.watch()
    await recorder.until(lambda: recorder.gate.link.state is LinkState.REFUSED)
    recorder.gate.retry_now()
    await recorder.until(lambda: len(recorder.broken) == 2)
    await asyncio.sleep(0)  # its own backoff starts after the event
    recorder.gate.retry_now()
    await recorder.until(lambda: len(recorder.listed) == 1)


async def test_cancelled_probe_hands_over(server, recorder):
    server.on_list.append(hang)
    first = recorder.watch()
    await server.until(lambda: len(server.lists) == 1)
    recorder.watch()
    waiting = recorder.watch()
    await asyncio.sleep(0.05)
    waiting.cancel()
    first.cancel()
    await recorder.until(lambda: len(recorder.listed) == 1)


async def test_cancelled_waiting_probe_hands_over(server, recorder):
    recorder.delays(FIRST_DELAY=300.0, DOWN_DELAY=300.0)
    await server.stop()
    first = recorder.watch()
    await recorder.until(lambda: recorder.gate.link.state is LinkState.DOWN)
    await asyncio.sleep(0.05)
    recorder.watch()
    await asyncio.sleep(0.05)
    first.cancel()
    await server.start()
    await asyncio.sleep(0.05)
    recorder.gate.retry_now()
    await recorder.until(lambda: len(recorder.listed) == 1)


async def test_change_is_reported_once(server, recorder):
    await server.stop()
    for _ in range(3):
        recorder.watch()
    await recorder.until(lambda: bool(recorder.states))
    await asyncio.sleep(0.4)
    assert recorder.states == [LinkState.DOWN]


@pytest.mark.parametrize(
    ("error", "state"),
    [
        (Unreachable("x"), LinkState.DOWN),
        (ApiError(401, "Unauthorized", "x"), LinkState.REFUSED),
        (ApiError(403, "Forbidden", "x"), LinkState.UP),
        (ApiError(404, "NotFound", "x"), LinkState.UP),
        (ApiError(410, "Expired", "x"), LinkState.UP),
        (ApiError(429, "TooManyRequests", "x"), LinkState.UP),
        (ApiError(500, "InternalError", "x"), LinkState.UNTRIED),
        (ClusterError("x"), LinkState.UP),
    ],
    ids=str,
)
async def test_state_after_each_kind_of_first_failure(error, state):
    gate = LinkGate()
    gate.failed(error)
    assert gate.link.state is state


def test_new_message_keeps_the_transition_time():
    reported = []
    gate = LinkGate(on_change=reported.append)
    gate.failed(Unreachable("connection refused"))
    gate.failed(Unreachable("connection refused"))
    gate.failed(Unreachable("timed out after 10 s"))
    assert [link.message for link in reported] == ["connection refused", "timed out after 10 s"]
    assert reported[0].since == reported[1].since


def test_backoff_is_capped_and_jittered():
    waits = [[backoff(attempt, first=0.2, longest=2.0) for attempt in range(40)] for _ in range(5)]
    for run in waits:
        assert 0.15 <= run[0] <= 0.2
        assert all(1.5 <= wait <= 2.0 for wait in run[4:])
    assert len({run[10] for run in waits}) > 1


async def test_recovery_wakes_watches_in_backoff(server, recorder):
    """One watch is in a long backoff while the others see the server fail and recover."""
    recorder.delays(SERVER_ERROR_DELAY=300.0)
    waits = asyncio.Event()

    async def broken(exchange):
        await exchange.status(500, "InternalError", "no")
        waits.set()

    recorder.watch()
    await server.until(lambda: len(server.streams) == 1)
    server.on_list.append(broken)
    recorder.delays(FIRST_DELAY=300.0)
    recorder.watch()
    await waits.wait()
    await recorder.until(lambda: len(recorder.broken) == 1)
    await server.stop()
    await recorder.until(lambda: recorder.gate.link.state is LinkState.DOWN)
    await server.start()
    await recorder.until(lambda: len(recorder.listed) == 3)


async def test_close_aborts_a_pending_watch(server, recorder, cluster):
    server.on_watch.append(hang)
    recorder.watch()
    await server.until(lambda: len(server.watches) == 1)
    await cluster.close()
    await recorder.until(lambda: recorder.gate.link.message == "the client was closed")
    assert len(recorder.listed) == 1


async def test_close_aborts_an_open_watch(server, recorder, cluster):
    recorder.delays(SILENCE=1.0)
    recorder.watch()
    await server.until(lambda: len(server.streams) == 1)
    await server.emit("ADDED", config_map("a", 101))
    await recorder.until(lambda: len(recorder.changed) == 1)
    await cluster.close()
    await recorder.until(lambda: len(recorder.broken) > 0)
    assert "no event or bookmark" not in recorder.broken[0].message
