"""Tests for the HTTP server over a real socket: many clients, misbehaving clients, and schemathesis's cases."""

import asyncio
import contextlib
import re
import resource
import socket
import stat
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from pathlib import Path

import pytest

from dpu_agent.api import http_server
from dpu_agent.api.address import Address
from dpu_agent.api.address import parse as parse_address
from dpu_agent.api.endpoints import application
from dpu_agent.api.http_server import serve
from dpu_agent.api.listening import listen, listening
from dpu_agent.commands.client import NotListeningError, get
from dpu_agent.model.observation import Observation
from dpu_shared.errors import UserError
from tests.unit.agent import example_machines as w
from tests.unit.agent.api.fake_agent import Agent
from tools.programs.ports import free_port
from tools.programs.waiting import eventually

TIMEOUT = 60.0
"""Seconds to wait before a test is considered to hang."""


class Server:
    """The agent's HTTP server, in a thread with its own event loop."""

    def __init__(self, agent, address):
        self.address = address
        self._app = application(agent)
        self._loop = asyncio.new_event_loop()
        self._thread = threading.Thread(target=self._run, daemon=True)

    def __enter__(self):
        self._thread.start()
        eventually(lambda: responds(self.address))
        return self

    def __exit__(self, *_):
        self._loop.call_soon_threadsafe(self._task.cancel)
        self._thread.join(TIMEOUT)
        assert not self._thread.is_alive()

    def _run(self):
        async def main():
            self._task = asyncio.create_task(self._serve())
            with contextlib.suppress(asyncio.CancelledError):
                await self._task
            await asyncio.sleep(0.05)  # lets the loop finish closing the dropped connections

        with contextlib.closing(self._loop):
            self._loop.run_until_complete(main())

    async def _serve(self):
        async with listening(self.address) as listener:
            await serve(self._app, listener)


def responds(address):
    try:
        get(address, "/livez", timeout=TIMEOUT, limit=1 << 20)
    except (NotListeningError, UserError):
        return False
    return True


@pytest.fixture(autouse=True)
def long_connection_lifetime(monkeypatch):
    """A slow client must not be disconnected, and no test may pass because it was."""
    monkeypatch.setattr(http_server, "_SECONDS", 10 * TIMEOUT)


@pytest.fixture(scope="module")
def agent():
    made = Agent()
    made.saw(w.healthy())
    return made


@pytest.fixture(scope="module")
def server(agent):
    with Server(agent, Address(port=free_port())) as running:
        yield running


def connect(address):
    return socket.create_connection((address.host, address.port), timeout=TIMEOUT)


def ended(client):
    """Wait until the server closes the connection, and return True."""
    client.settimeout(TIMEOUT)
    try:
        while client.recv(65536):
            pass
    except ConnectionResetError:
        pass
    return True


def test_connection_closes_after_response(server):
    with connect(server.address) as client:
        client.sendall(b"GET /readyz HTTP/1.0\r\nHost: 127.0.0.1\r\nConnection: close\r\n\r\n")
        text = b""
        while part := client.recv(65536):
            text += part
    head, _, body = text.partition(b"\r\n\r\n")
    assert head.split(b" ")[1] == b"200"
    assert body == b"The DPU is as configured.\n"


def test_connection_serves_one_request(server):
    with connect(server.address) as client:
        client.sendall(b"GET /livez HTTP/1.1\r\nHost: localhost\r\nConnection: keep-alive\r\n\r\n" * 3)
        text = b""
        while part := client.recv(65536):
            text += part
    assert text.count(b"HTTP/1.1 ") == 1
    assert b"connection: close\r\n" in text


@pytest.mark.exhaustive
def test_serves_200_concurrent_clients(server):
    together = threading.Barrier(200)

    def request(number):
        with connect(server.address) as client:
            together.wait(TIMEOUT)
            client.sendall(b"GET /status HTTP/1.1\r\nHost: localhost\r\n\r\n")
            text = b""
            while part := client.recv(65536):
                text += part
        return int(text.split(b" ")[1])

    with ThreadPoolExecutor(200) as pool:
        assert list(pool.map(request, range(200))) == [200] * 200


@pytest.mark.parametrize(
    "opening",
    [
        pytest.param(b"", id="sends nothing"),
        pytest.param(b"GET /status HTTP/1.1\r\nHost:", id="never ends its request"),
        pytest.param(b"POST /status HTTP/1.1\r\nHost: a\r\nContent-Length: 1000000\r\n\r\n", id="never ends its body"),
    ],
)
def test_incomplete_request_is_disconnected(server, monkeypatch, opening):
    monkeypatch.setattr(http_server, "_SECONDS", 0.3)
    with connect(server.address) as client:
        with contextlib.suppress(ConnectionError):  # the time may be up already
            client.sendall(opening)
        assert ended(client)


def test_clients_that_never_read_do_not_block_others(server, agent):
    before = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss
    with contextlib.ExitStack() as stack:
        for _ in range(100):
            client = stack.enter_context(socket.socket())
            client.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1)
            client.settimeout(TIMEOUT)
            client.connect((server.address.host, server.address.port))
            with contextlib.suppress(OSError):
                client.sendall(b"GET /openapi.json HTTP/1.1\r\nHost: localhost\r\n\r\n" * 500)
        for _ in range(20):
            assert get(server.address, "/livez", timeout=TIMEOUT, limit=1 << 20)[0] == 200
    assert resource.getrusage(resource.RUSAGE_SELF).ru_maxrss - before < 32 << 10


def test_excess_connections_are_closed(server, monkeypatch):
    monkeypatch.setattr(http_server, "_MAX_CONNECTIONS", 20)
    with contextlib.ExitStack() as stack:
        clients = [stack.enter_context(connect(server.address)) for _ in range(40)]
        assert ended(clients[-1])
    eventually(lambda: responds(server.address))


def test_malformed_request_does_not_affect_next_client(server):
    with connect(server.address) as client:
        client.sendall(b"\x16\x03\x01\x02\x00" * 100)
        assert ended(client)
    assert responds(server.address)


def test_second_agent_waits_for_the_port(caplog):
    address = Address(port=free_port())
    agent = Agent()
    agent.saw(w.healthy())
    with socket.socket() as other:
        other.bind((address.host, address.port))
        other.listen()
        with pytest.raises(UserError, match=f"cannot listen on http://127.0.0.1:{address.port}"):
            listen(address)
    with Server(agent, address):
        assert responds(address)


def test_unix_socket_is_private_and_removed_on_exit(agent, tmp_path):
    address = Address(path=str(tmp_path / "run" / "http.sock"))
    with Server(agent, address):
        assert get(address, "/readyz", timeout=TIMEOUT, limit=1 << 20)[0] == 200
        assert stat.S_IMODE(Path(address.path).stat().st_mode) == 0o600
        with pytest.raises(UserError, match="cannot listen"):
            listen(address)
        assert responds(address)
    assert not Path(address.path).exists()
    with pytest.raises(NotListeningError):
        get(address, "/readyz", timeout=1, limit=1)


def test_stale_socket_is_replaced(agent, tmp_path):
    address = Address(path=str(tmp_path / "http.sock"))
    with socket.socket(socket.AF_UNIX) as killed:
        killed.bind(address.path)
    with Server(agent, address):
        assert responds(address)


def test_regular_file_at_socket_path_is_kept(tmp_path):
    path = tmp_path / "http.sock"
    path.write_text("foreign")
    with pytest.raises(UserError, match="cannot listen"):
        listen(Address(path=str(path)))
    assert path.read_text() == "foreign"


@pytest.mark.parametrize("listen", ["0.0.0.0:9917", "192.0.2.7:80", "[::]:9917", "[2001:db8::1]:9917"])
def test_non_loopback_address_is_rejected(listen):
    with pytest.raises(UserError, match="reachable from other machines"):
        parse_address(listen)


@pytest.mark.parametrize(
    ("listen", "message"),
    [
        *((each, f"{each!r} has no valid port.") for each in ("", "x", "127.0.0.1:", ":0", ":65536", ":-1", "1:²")),
        ("localhost:80", "'localhost' is not an IP address."),
    ],
)
def test_invalid_address_is_rejected_with_a_valid_example(listen, message):
    with pytest.raises(UserError) as caught:
        parse_address(listen)
    assert caught.value.message == message
    assert parse_address(caught.value.hint.partition("for example ")[2].rstrip(".")) == Address()


@pytest.mark.parametrize(
    ("listen", "address"),
    [
        ("9917", Address()),
        ("127.0.0.2:80", Address("127.0.0.2", 80)),
        ("[::1]:80", Address("::1", 80)),
    ],
)
def test_loopback_address_forms_are_accepted(listen, address):
    assert parse_address(listen) == address


def test_socket_path_length_is_limited():
    with pytest.raises(UserError, match="too long"):
        parse_address("9917", "/run/" + "x" * 103)
    assert parse_address("9917", "/run/x").path == "/run/x"


# schemathesis tests every endpoint, using the OpenAPI document that the agent serves.

WORLDS = (w.healthy(), w.first_boot(), w.portless(), replace(w.healthy(), platform=w.SERVER), Observation(), None)
"""None stands for an agent that has just started."""


@pytest.mark.exhaustive
@pytest.mark.parametrize("world", WORLDS)
def test_endpoints_match_openapi_document(server, agent, world, tmp_path):
    if world is None:
        agent.snapshot = None
    else:
        agent.saw(world)
    # As a command, because every pytest worker would spend seconds on importing the library.
    command = [Path(sys.executable).with_name("schemathesis"), "run", f"{str(server.address).rstrip('/')}/openapi.json"]
    # 503 is a documented response here. An undocumented status, such as 500, fails a different check.
    options = ["--exclude-checks=not_a_server_error", "--max-examples=15", "--generation-deterministic"]
    done = subprocess.run([*command, *options], cwd=tmp_path, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    assert re.search(r"Selected: (\d+)/\1\s+Tested: \1\b", done.stdout), done.stdout
