"""The link state that all watches of a cluster share, and the cost of an outage."""

import asyncio
import datetime as dt
import time

import pytest

from dpu_operator.kube.client import Cluster
from dpu_operator.kube.errors import ApiError, ClusterError, Unreachable
from dpu_operator.kube.link import LinkGate, backoff
from dpu_operator.model.clusters import LinkState
from tests.wire.conftest import IMPATIENT, TOKEN, Witness
from tests.wire.server import config_map, hang, refusing


async def test_dead_server_gets_one_attempt_at_a_time(server, witness):
    server.hang_up = True
    for _ in range(8):
        witness.watch()
    await server.until(lambda: server.accepted >= 4)
    began, already = time.monotonic(), server.accepted
    await asyncio.sleep(0.6)
    # At most one attempt per 75 ms (the 0.1 s delay minus 25% jitter). Uncoordinated watches would make eight.
    assert server.accepted - already <= 2 + (time.monotonic() - began) / 0.075
    assert witness.states == [LinkState.DOWN]
    server.hang_up = False
    await witness.until(lambda: len(witness.listed) == 8)
    assert witness.states == [LinkState.DOWN, LinkState.UP]


@IMPATIENT
async def test_hanging_server_gets_one_request_at_a_time(server, witness):
    server.on_list.extend([hang] * 2)
    for _ in range(8):
        witness.watch()
    await witness.until(lambda: len(witness.listed) == 8)
    first, second, third = server.lists[:3]
    assert len({first.connection, second.connection, third.connection}) == 3
    assert witness.states == [LinkState.DOWN, LinkState.UP]
    assert witness.links[0].message == "timed out after 0.4 s"


@IMPATIENT
async def test_one_watch_probes_after_all_streams_break(server, witness):
    for _ in range(8):
        witness.watch()
    await server.until(lambda: len(server.streams) == 8)
    server.on_watch.append(hang)
    already = len(server.requests)
    server.cut_streams()
    await server.until(lambda: len(server.requests) == already + 1)
    await asyncio.sleep(0.2)
    assert len(server.requests) == already + 1
    # the server may have been restored from a backup, so each watch lists again
    await witness.until(lambda: len(witness.listed) == 16)
    assert witness.states == [LinkState.UP, LinkState.DOWN, LinkState.UP]


async def test_one_broken_stream_keeps_the_link_up(server, witness):
    for _ in range(3):
        witness.watch()
    await server.until(lambda: len(server.streams) == 3)
    server.streams.pop(1).cut()
    await server.until(lambda: len(server.watches) == 4)
    assert witness.states == [LinkState.UP]
    assert witness.broken == []
    await server.emit("ADDED", config_map("a", 101))
    await witness.until(lambda: len(witness.changed) >= 2)


async def test_link_goes_down_and_recovers(server, witness):
    witness.watch()
    await server.until(lambda: len(server.streams) == 1)
    await server.stop()
    await witness.until(lambda: witness.gate.link.state is LinkState.DOWN)
    down = witness.gate.link
    assert down.message == "connection refused"
    assert down.server == "api"
    assert down.since is not None
    assert dt.datetime.now(dt.UTC) - down.since < dt.timedelta(seconds=5)
    await server.start()
    await witness.until(lambda: witness.gate.link.state is LinkState.UP)
    assert witness.gate.link.since is not None
    assert witness.gate.link.since > down.since
    assert witness.gate.link.message == ""


async def test_wrong_certificate_is_down_and_gets_no_request(server, certificates, monkeypatch):
    from dpu_operator.kube.access import Access

    access = Access(server=f"https://127.0.0.1:{server.port}", ca_pem=certificates.other.cert, token=TOKEN)
    async with Cluster(access, request_timeout=1.0) as cluster:
        witness = Witness(cluster, monkeypatch)
        witness.watch()
        await witness.until(lambda: len(witness.links) >= 1)
        await witness.close()
    assert witness.gate.link.state is LinkState.DOWN
    assert witness.gate.link.message.startswith("certificate verify failed: ")
    assert server.requests == []


async def test_rejected_credential_is_refused_not_down(server, witness):
    server.on_list.extend([refusing(401, "Unauthorized", "Unauthorized")] * 3)
    for _ in range(4):
        witness.watch()
    await witness.until(lambda: len(witness.listed) == 4)
    assert witness.states == [LinkState.REFUSED, LinkState.UP]
    assert witness.links[0].message == "HTTP 401 Unauthorized: Unauthorized"
    assert len(server.lists) == 3 + 4


async def test_401_of_a_watch_is_refused_too(server, witness):
    server.on_watch.append(refusing(401, "Unauthorized"))
    witness.watch()
    await server.until(lambda: len(server.streams) == 1)
    assert witness.states == [LinkState.UP, LinkState.REFUSED, LinkState.UP]


async def test_three_server_errors_mark_the_link_down(server, witness):
    server.on_list.extend([refusing(503, "ServiceUnavailable", "no etcd")] * 3)
    witness.watch()
    await witness.until(lambda: len(witness.listed) == 1)
    assert witness.states == [LinkState.DOWN, LinkState.UP]
    assert witness.links[0].message == "HTTP 503 ServiceUnavailable: no etcd"


async def test_server_errors_are_ignored_while_streams_are_open(server, witness):
    witness.watch()
    await server.until(lambda: len(server.streams) == 1)
    server.on_list.extend([refusing(500, "InternalError")] * 5)
    witness.watch()
    await witness.until(lambda: len(witness.listed) == 2)
    assert len(witness.broken) == 5
    assert witness.states == [LinkState.UP]


async def test_retry_now_ends_every_wait(server, witness):
    witness.delays(FIRST_DELAY=300.0, REFUSED_DELAY=600.0)
    server.on_list.append(refusing(401, "Unauthorized"))
    server.on_list.append(refusing(403, "Forbidden"))
    witness.watch()
    await witness.until(lambda: witness.gate.link.state is LinkState.REFUSED)
    witness.gate.retry_now()
    await witness.until(lambda: len(witness.broken) == 2)
    await asyncio.sleep(0)  # its own backoff starts after the event
    witness.gate.retry_now()
    await witness.until(lambda: len(witness.listed) == 1)


async def test_cancelled_probe_hands_over(server, witness):
    server.on_list.append(hang)
    first = witness.watch()
    await server.until(lambda: len(server.lists) == 1)
    witness.watch()
    waiting = witness.watch()
    await asyncio.sleep(0.05)
    waiting.cancel()
    first.cancel()
    await witness.until(lambda: len(witness.listed) == 1)


async def test_cancelled_waiting_probe_hands_over(server, witness):
    witness.delays(FIRST_DELAY=300.0, DOWN_DELAY=300.0)
    await server.stop()
    first = witness.watch()
    await witness.until(lambda: witness.gate.link.state is LinkState.DOWN)
    await asyncio.sleep(0.05)
    witness.watch()
    await asyncio.sleep(0.05)
    first.cancel()
    await server.start()
    await asyncio.sleep(0.05)
    witness.gate.retry_now()
    await witness.until(lambda: len(witness.listed) == 1)


async def test_change_is_reported_once(server, witness):
    await server.stop()
    for _ in range(3):
        witness.watch()
    await witness.until(lambda: bool(witness.states))
    await asyncio.sleep(0.4)
    assert witness.states == [LinkState.DOWN]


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


async def test_recovery_wakes_watches_in_backoff(server, witness):
    """One watch is in a long backoff while the others see the server fail and recover."""
    witness.delays(SERVER_ERROR_DELAY=300.0)
    waits = asyncio.Event()

    async def broken(exchange):
        await exchange.status(500, "InternalError", "no")
        waits.set()

    witness.watch()
    await server.until(lambda: len(server.streams) == 1)
    server.on_list.append(broken)
    witness.delays(FIRST_DELAY=300.0)
    witness.watch()
    await waits.wait()
    await witness.until(lambda: len(witness.broken) == 1)
    await server.stop()
    await witness.until(lambda: witness.gate.link.state is LinkState.DOWN)
    await server.start()
    await witness.until(lambda: len(witness.listed) == 3)


async def test_close_aborts_a_pending_watch(server, witness, cluster):
    server.on_watch.append(hang)
    witness.watch()
    await server.until(lambda: len(server.watches) == 1)
    await cluster.close()
    await witness.until(lambda: witness.gate.link.message == "the client was closed")
    assert len(witness.listed) == 1


async def test_close_aborts_an_open_watch(server, witness, cluster):
    witness.delays(SILENCE=1.0)
    witness.watch()
    await server.until(lambda: len(server.streams) == 1)
    await server.emit("ADDED", config_map("a", 101))
    await witness.until(lambda: len(witness.changed) == 1)
    await cluster.close()
    await witness.until(lambda: len(witness.broken) > 0)
    assert "no event or bookmark" not in witness.broken[0].message
