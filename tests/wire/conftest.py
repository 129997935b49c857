"""Fixtures: a server that misbehaves on demand, a client for it, and a recorder of list-watch events."""

import contextlib
import dataclasses
import datetime as dt
import ipaddress
import os
import socket
import ssl
from pathlib import Path

import pytest
import pytest_asyncio

from dpu_operator.kube import listwatch
from dpu_operator.kube.access import Access
from dpu_operator.kube.client import Cluster
from tests.clocks import virtual_time  # noqa: F401 - a fixture
from tests.wire.client_settings import TOKEN
from tests.wire.scripted_server import TIMEOUT, Server
from tests.wire.watch_recorder import WatchRecorder
from tools.lab.cluster.pki import Authority, Pair


@dataclasses.dataclass(frozen=True)
class Certificates:
    """A CA with a server and a client certificate, and an unrelated CA."""

    authority: Authority
    server: Pair
    other: Authority
    client: Pair


@pytest.fixture(autouse=True)
def no_system_authorities(monkeypatch):
    """Loading the system's CAs takes 40 ms per TLS context."""
    monkeypatch.setenv("SSL_CERT_FILE", os.devnull)


@pytest.fixture(autouse=True)
def short_first_watch_delay(monkeypatch):
    """Otherwise every test of a watch would begin by waiting for a second."""
    monkeypatch.setattr(listwatch, "FIRST_WATCH_DELAY", 0.01)


@pytest.fixture
def loopback_only(monkeypatch):
    """For tests of an address guard: if the guard is broken, the test fails instead of connecting anywhere."""
    connect = socket.socket.connect

    def checked(sock, address):
        assert isinstance(address, str) or ipaddress.ip_address(address[0]).is_loopback, f"connects to {address}"
        return connect(sock, address)

    monkeypatch.setattr(socket.socket, "connect", checked)


@pytest.fixture(scope="session")
def certificates():
    authority = Authority.make("tenant")
    client = authority.client("test-user", lifetime=dt.timedelta(days=1))
    return Certificates(authority, authority.server(), Authority.make("other"), client)


@pytest.fixture(scope="session")
def server_context(certificates, tmp_path_factory):
    cert, key = certificates.server.write(tmp_path_factory.mktemp("pki"), "server")
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(cert, key)
    return context


@pytest_asyncio.fixture
async def server(server_context):
    async with Server(server_context).running() as made:
        yield made


@pytest.fixture
def access(server, certificates):
    return Access(server=f"https://127.0.0.1:{server.port}", ca_pem=certificates.authority.cert, token=TOKEN)


@pytest.fixture
def request_timeout():
    """Long enough for a busy machine; `SHORT_TIMEOUT` is for the tests in which a request must time out."""
    return TIMEOUT


@pytest_asyncio.fixture
async def cluster(access, request_timeout):
    async with Cluster(access, request_timeout=request_timeout, connect_timeout=TIMEOUT) as made:
        yield made


@pytest_asyncio.fixture
async def recorder(cluster, monkeypatch):
    made = WatchRecorder(cluster, monkeypatch)
    yield made
    await made.close()


@pytest.fixture
def no_memory_files():
    """Check that no in-memory file with a client certificate stays open."""

    def open_ones():
        targets = []
        for entry in Path("/proc/self/fd").iterdir():
            with contextlib.suppress(OSError):
                targets.append(str(entry.readlink()))
        return [target for target in targets if "memfd" in target]

    assert open_ones() == []
    yield
    assert open_ones() == []
