"""The proxy's handling of connections, without a cluster behind it."""

import asyncio
import contextlib
import gc
import socket

import pytest

from tools.lab.cluster.proxy import ProxyServer
from tools.programs.ports import free_port


@pytest.fixture
def target():
    with socket.create_server(("127.0.0.1", 0)) as listener:
        listener.setblocking(False)  # noqa: FBT003 - positional only
        yield listener


@pytest.fixture
async def proxy(target):
    server = ProxyServer(free_port(), target.getsockname()[1])
    await server.open()
    yield server
    await server.shut()


def connect(proxy):
    client = socket.create_connection(("127.0.0.1", proxy.port))
    client.setblocking(False)  # noqa: FBT003 - positional only
    return client


async def read_all(connection):
    received = b""
    async with asyncio.timeout(30):
        with contextlib.suppress(ConnectionResetError):
            while chunk := await asyncio.get_running_loop().sock_recv(connection, 65536):
                received += chunk
    return received


@pytest.mark.parametrize("iterations", range(10))
async def test_cut_closes_a_connection_at_any_stage(proxy, iterations):
    with connect(proxy) as client:
        for _ in range(iterations):
            await asyncio.sleep(0)  # one iteration of the event loop
        await proxy.set("cut")
        assert await read_all(client) == b""
    assert proxy.state().open == 0
    gc.collect()  # a socket that was left open would warn now, which fails the test


async def test_response_arrives_whole_before_the_close(proxy, target):
    loop, response = asyncio.get_running_loop(), bytes(range(256)) * 40_000
    with connect(proxy) as client:
        upstream, _ = await loop.sock_accept(target)
        reading = asyncio.create_task(read_all(client))
        with upstream:
            await loop.sock_sendall(upstream, response)
        assert await reading == response
