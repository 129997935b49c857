"""Lists that are known beforehand come on one connection without waiting for each other, and are asked alone where that fails."""

import asyncio
import dataclasses

import pytest

from dpu_operator.kinds import CONFIG_MAP
from dpu_operator.kube import pipeline, transport
from dpu_operator.kube.client import Cluster
from dpu_operator.kube.errors import ApiError
from dpu_operator.model.objects import Ref
from dpu_operator.observe.watches.tenant import TenantWatches
from tests.wire.conftest import TOKEN
from tests.wire.server import PATIENCE, config_map, hang, refusing
from tests.wire.test_client import cut
from tests.wire.test_identity import tunnel

NAMES = ("a", "b", "c", "d")


@pytest.fixture(autouse=True)
def _patient(monkeypatch):
    monkeypatch.setattr(pipeline, "PATIENCE", PATIENCE)


@pytest.fixture(autouse=True)
def _each_by_its_name(server):
    async def listing(exchange):
        await exchange.answer(200, page(exchange))

    server.listing = listing


def name_in(request):
    return request.query.get("fieldSelector", "").removeprefix("metadata.name=")


def page(exchange, **data):
    items = [config_map(name_in(exchange.request), 7, **data)]
    return {"kind": "ConfigMapList", "metadata": {"resourceVersion": "7"}, "items": items}


def expecting(cluster):
    cluster.expect_lists(Ref(CONFIG_MAP, "tenant", name) for name in NAMES)
    return cluster


async def listed(cluster, *names, cached=True):
    found = [await cluster.list(CONFIG_MAP, "tenant", name=name, cached=cached) for name in names]
    return tuple(item["metadata"]["name"] for items, _ in found for item in items)


def asked(server):
    """Each request, by its name and the number of its connection."""
    return [f"{name_in(request)}{request.connection}" for request in server.requests]


async def test_the_others_follow_the_first_before_they_are_asked_for_and_the_connection_serves_on(server, cluster):
    assert await listed(expecting(cluster), "a") == ("a",)
    await server.until(lambda: len(server.requests) == len(NAMES))
    assert await listed(cluster, "d", "b", "c", "e") == ("d", "b", "c", "e")
    assert asked(server) == ["a1", "b1", "c1", "d1", "e1"]
    assert all(request.headers == server.requests[0].headers for request in server.requests)


async def test_an_answer_serves_once_and_never_for_the_newest(server, cluster):
    await listed(expecting(cluster), "a", "d")
    await listed(cluster, "b", cached=False)
    await listed(cluster, "d")
    assert asked(server) == ["a1", "b1", "c1", "d1", "b1", "d1"]


async def test_a_server_that_refuses_the_first_is_sent_no_other(server, cluster):
    server.on_list.append(refusing(401, "Unauthorized"))
    with pytest.raises(ApiError):
        await listed(expecting(cluster), "a")
    assert await listed(cluster, "d", "c") == ("d", "c")
    assert asked(server) == ["a1", "d1", "c1"]


async def test_a_refusal_is_the_answer_of_that_list_alone(server, cluster):
    server.on_list.extend([server.listing, refusing(403, "Forbidden")])
    await listed(expecting(cluster), "a")
    with pytest.raises(ApiError, match="Forbidden"):
        await listed(cluster, "b")
    assert await listed(cluster, "c", "d") == ("c", "d")
    assert asked(server) == ["a1", "b1", "c1", "d1"]


async def test_an_answer_that_is_larger_than_the_buffer_holds_up_none(server, cluster):
    async def large(exchange):
        await exchange.answer(200, page(exchange, text="x" * 3 * transport.READ_BUFFER))

    server.on_list.extend([server.listing, large, large])
    assert await listed(expecting(cluster), *NAMES) == NAMES
    assert asked(server) == ["a1", "b1", "c1", "d1"]


async def half(exchange):
    await exchange.raw(b"HTTP/1.1 200 OK\r\nContent-Type: application/json\r\nContent-Length: 99\r\n\r\n{")
    exchange.cut()


async def garbage(exchange):
    await exchange.raw(b"no HTTP\r\n\r\n")


async def interim(exchange):
    await exchange.raw(b"HTTP/1.1 103 Early Hints\r\n\r\n")
    await exchange.answer(200, page(exchange))


async def endless(exchange):
    await exchange.start_stream()
    while True:
        await exchange.chunk(b" " * (1 << 16))


@pytest.mark.parametrize("before", [1, 2, 3])
@pytest.mark.parametrize("fault", [cut, half, garbage, interim, endless, hang, refusing(401, "Unauthorized")])
async def test_what_has_no_answer_is_asked_alone(server, cluster, monkeypatch, fault, before):
    monkeypatch.setattr(transport, "BODY_LIMIT", 1 << 20)
    if fault is hang:
        monkeypatch.setattr(pipeline, "PATIENCE", 0.1)

    async def on_the_first_connection(exchange):
        broken = exchange.request.connection == 1 and name_in(exchange.request) == NAMES[before]
        await (fault(exchange) if broken else exchange.answer(200, page(exchange)))

    server.listing = on_the_first_connection
    assert await listed(expecting(cluster), *NAMES) == NAMES
    assert {f"{name}2" for name in NAMES[before:]} <= set(asked(server))


async def test_who_stops_waiting_takes_no_answer_from_the_others(server, cluster):
    go_on = asyncio.Event()

    async def late(exchange):
        await go_on.wait()
        await server.listing(exchange)

    server.on_list.extend([server.listing, late])
    await listed(expecting(cluster), "a")
    waiting = asyncio.create_task(listed(cluster, "b"))
    await server.until(lambda: len(server.requests) == 2)
    waiting.cancel()
    go_on.set()
    assert await listed(cluster, "c", "d") == ("c", "d")
    assert asked(server) == ["a1", "b1", "c1", "d1"]


async def test_a_client_that_is_closed_waits_for_no_answer(server, access):
    server.on_list.extend([server.listing, hang])
    async with Cluster(access) as cluster:
        await listed(expecting(cluster), "a")
        await server.until(lambda: len(server.requests) == 2)
    assert "pipelined requests" not in {task.get_name() for task in asyncio.all_tasks()}


async def test_through_a_proxy_all_go_in_the_one_tunnel(server, access):
    heads = []
    proxy = await asyncio.start_server(lambda reader, writer: tunnel(reader, writer, heads), "127.0.0.1", 0)
    url = f"http://user:pass@127.0.0.1:{proxy.sockets[0].getsockname()[1]}"
    async with Cluster(dataclasses.replace(access, proxy_url=url, trusted=True)) as cluster:
        assert await listed(expecting(cluster), *NAMES) == NAMES
    proxy.close()
    assert asked(server) == ["a1", "b1", "c1", "d1"]
    assert len(heads) == 1
    assert TOKEN.encode() not in heads[0]
    assert all(request.headers == server.requests[0].headers for request in server.requests)


async def test_a_new_tenant_is_asked_for_each_list_once_on_one_connection_and_for_what_is_copied_first(server, access):
    watches = TenantWatches(access, namespace="tenant", on_change=lambda *_: None)
    await server.until(lambda: watches.settled)
    await watches.close()
    assert len(server.lists) == len({(request.path, name_in(request)) for request in server.lists}) == 9
    assert {request.connection for request in server.lists} == {1}
    assert [name_in(request) for request in server.lists[:2]] == ["ovnkube-config", "kube-root-ca.crt"]
