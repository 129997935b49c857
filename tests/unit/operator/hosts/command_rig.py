"""Runs `dpu-operator hosts` against the clusters of `hand_over_world`."""

import asyncio
import signal
from dataclasses import dataclass
from functools import cache

import pytest

from dpu_operator.commands.common import access as kubeconfigs
from dpu_operator.commands.common import resource
from dpu_operator.commands.hosts import prepare_hosts, preview
from dpu_operator.hosts import command_loop, observer, readiness_reader
from dpu_operator.hosts.tenant_reader import POOLS
from dpu_operator.kube.kubeconfig.admin_access import admin_access
from dpu_operator.model.kinds import SRIOV_POLICY
from dpu_operator.model.objects import HOST_LABEL
from dpu_operator.observe.watches import dpu_permissions
from tests.unit.operator.cli_runner import run
from tests.unit.operator.hostile_kubeconfigs import with_cluster
from tests.unit.operator.hosts.hand_over_world import HOST, bare_world, prepared_world
from tests.unit.operator.hosts.operator_rig import Operator


@dataclass
class Outcome:
    code: int
    out: str
    err: str

    @property
    def last_line(self):
        return self.out.splitlines()[-1]


class Command:
    """The clusters advance with each observation. A command that waits while nothing changes gets a Ctrl-C."""

    def __init__(self, world, capsys):
        self.world = world
        self.meanwhile = lambda: None
        """Called before each observation."""
        self.max_idle = 6
        """The number of observations without a change at which Ctrl-C is pressed."""
        self.verify_labels = None
        self.verified = []
        """The hosts whose verification has started, in that order."""
        self.traffic = lambda host: []
        """Returns the lines of a host's verification, or an awaitable for them."""
        self._capsys = capsys
        self._interrupted = False
        self._history = []
        world.tenant.read_gate = self._observed

    def __call__(self, *words, code=None):
        """Run a verb with the kubeconfigs of both clusters."""
        return self.exactly(*words, "--tenant-kubeconfig=tenant", "--infra-kubeconfig=infra", code=code)

    def confirmed(self, *words, code=None):
        return self(*words, "--yes", code=code)

    def exactly(self, *words, code=None):
        self._history.clear()
        outcome = Outcome(*run(self._capsys, "hosts", *words))
        assert code in (None, outcome.code), outcome
        return outcome

    @property
    def observations(self):
        return len(self._history)

    def hand_over(self, *options, code=0):
        return self.confirmed("hand-over", HOST, *options, code=code)

    def take_back(self, *options, code=0):
        return self.confirmed("take-back", HOST, *options, code=code)

    def waits(self, verb):
        """Return the wait at which the command gets stuck."""
        return self.confirmed(verb, HOST, code=130).last_line

    def interrupt_after(self, writes):
        """Press Ctrl-C once, at the first observation after this many more writes."""
        limit = len(self.world.tenant.writes) + writes

        def interrupt():
            if len(self.world.tenant.writes) >= limit:
                self.meanwhile = lambda: None
                self.press_ctrl_c()

        self.meanwhile = interrupt

    def press_ctrl_c(self):
        signal.raise_signal(signal.SIGINT)
        self._interrupted = True

    async def verify(self, seen, host, labels):
        self.verify_labels = labels
        self.verified.append(host)
        lines = self.traffic(host)
        return lines if isinstance(lines, list) else await lines

    async def _observed(self, ref):
        if ref != POOLS:
            return
        self._interrupted = False
        self.meanwhile()
        if self._interrupted:
            return
        # The controllers are deterministic: if they changed nothing in this state before, they would not now.
        if self._history[-2:] != [self.world.version()] * 2:
            self.world.tick()
        self._history.append(self.world.version())
        assert len(self._history) < 30 * len(self.world.hosts), "the command never finishes"
        if self._history.count(self._history[-1]) == self.max_idle:
            self.press_ctrl_c()


@cache
def _cached_access(paths, context):
    return admin_access(paths, context)


def _load_access(paths, context, **options):
    """Load the two kubeconfigs of the `command` fixture only once. They are the same in every test."""
    return _cached_access(paths, context) if paths in ("infra", "tenant") else admin_access(paths, context, **options)


@pytest.fixture
def size():
    return 3


@pytest.fixture
def bare(size):
    """Clusters in which `hosts prepare` has not run."""
    return bare_world(size).copy()


@pytest.fixture
def world(bare, size):
    bare.restore(prepared_world(size))
    return bare


@pytest.fixture(scope="session")
def served_worlds():
    return {}


@pytest.fixture
def served(bare, size, command, served_worlds):
    """Clusters in which the first host has been handed over. The command runs only for the first such test."""
    if size not in served_worlds:
        bare.restore(prepared_world(size))
        command.hand_over()
        served_worlds[size] = bare.copy()
    bare.restore(served_worlds[size])
    return bare


@pytest.fixture
def command(bare, capsys, monkeypatch, tmp_path):
    def connect(access, **options):
        if access.as_user.startswith("system:ovn-node:"):
            return bare.webhook_account
        server = {"infra": bare.infra, "tenant": bare.tenant, "dpus": bare.dpu_account}[access.host.split(".")[1]]
        server.access = access
        if "manager" in options or server is bare.infra:
            server._changed_event = asyncio.Condition()  # each part of a command has its own event loop
        return server

    for name in ("infra", "tenant"):
        (tmp_path / name).write_text(with_cluster(server=f"https://api.{name}.example:6443"), encoding="utf-8")
    for module in (prepare_hosts, preview, observer, resource, readiness_reader, dpu_permissions):
        monkeypatch.setattr(module, "Cluster", connect)
    monkeypatch.setattr(kubeconfigs, "admin_access", _load_access)
    monkeypatch.setattr(command_loop, "FIRST_INTERVAL", 0.0)
    monkeypatch.chdir(tmp_path)
    previous = signal.signal(signal.SIGINT, signal.default_int_handler)  # a background job ignores it
    command = Command(bare, capsys)
    monkeypatch.setattr(observer.Observer, "verify", command.verify)
    yield command
    signal.signal(signal.SIGINT, previous)


@pytest.fixture
async def operator(world, monkeypatch):
    """The operator, in a tenant that has the administrator's settings, but whose hosts are not admitted or prepared."""
    for ref in [ref for ref in world.tenant.objects if ref.kind == SRIOV_POLICY]:
        world.tenant.remove(ref)
    for host in world.hosts:
        world.label(host, **{HOST_LABEL: None})
    running = Operator(world)
    for module in (readiness_reader, dpu_permissions):
        monkeypatch.setattr(module, "Cluster", lambda *_, **__: world.dpu_account)
    monkeypatch.setattr(observer.Observer, "verify", running.verify)
    await running.restart()
    yield running
    await running.close()
