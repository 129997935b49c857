"""Fixtures: a server that misbehaves on demand, a client for it, and a recorder of list-watch events."""

import asyncio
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

from dpu_operator.kube import link as link_module
from dpu_operator.kube import listwatch
from dpu_operator.kube.access import Access
from dpu_operator.kube.client import Cluster
from dpu_operator.kube.link import LinkGate
from dpu_operator.kube.listwatch import Broken, Changed, Listed, ListWatch
from dpu_operator.model.kinds import CONFIG_MAP
from dpu_operator.model.objects import Ref
from tests.clocks import virtual_time  # noqa: F401 - a fixture
from tests.wire.scripted_server import TIMEOUT, Server
from tools.lab.cluster.pki import Authority, Pair
from tools.programs.waiting import until

TOKEN = "t0ken-that-must-not-leak"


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
    client = authority.client("somebody", lifetime=dt.timedelta(days=1))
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


SHORT_TIMEOUT = pytest.mark.parametrize("request_timeout", [0.4])
"""Use it with `virtual_time`, or a healthy request may time out too."""


@pytest_asyncio.fixture
async def cluster(access, request_timeout):
    async with Cluster(access, request_timeout=request_timeout, connect_timeout=TIMEOUT) as made:
        yield made


class WatchRecorder:
    """Runs list-watches, and records their events and the link's states."""

    def __init__(self, cluster, monkeypatch):
        self.cluster = cluster
        self._monkeypatch = monkeypatch
        self.delays(FIRST_DELAY=0.02, DOWN_DELAY=0.1, REFUSED_DELAY=0.2, SILENCE=60.0, SETTLED=0.0)
        self.links = []
        self.gate = LinkGate(server="api", on_change=self._link)
        self.events = []
        self._tasks = []

    def delays(self, **seconds):
        """Set the constants of list-watches and their link."""
        for name, value in seconds.items():
            self._monkeypatch.setattr(listwatch if hasattr(listwatch, name) else link_module, name, value)

    def watch(self, kind=CONFIG_MAP, *, name="", seconds=100, sure=True):
        """Start a list-watch."""
        ref = Ref(kind, "tenant", name)
        made = ListWatch(self.cluster, ref, link=self.gate, seconds=lambda: seconds, sure=sure)
        task = asyncio.create_task(made.run(self._event))
        self._tasks.append(task)
        return task

    @property
    def listed(self):
        return [event for event in self.events if isinstance(event, Listed)]

    @property
    def changed(self):
        return [event for event in self.events if isinstance(event, Changed)]

    @property
    def broken(self):
        return [event for event in self.events if isinstance(event, Broken)]

    @property
    def states(self):
        return [link.state for link in self.links]

    async def until(self, condition):
        """Wait until a condition on the recorded events is true."""
        await until(condition, on_timeout=lambda: f"The link was {self.links}, and the events are {self.events[-20:]}.")

    async def close(self):
        for task in self._tasks:
            task.cancel()
        for task in self._tasks:
            with contextlib.suppress(asyncio.CancelledError):
                await task

    def _event(self, event):
        self.events.append(event)

    def _link(self, link):
        self.links.append(link)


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
