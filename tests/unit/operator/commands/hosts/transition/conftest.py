"""Runs `dpu-operator hosts` against the clusters of `world`."""

from dataclasses import dataclass

import pytest

from dpu_operator.commands.hosts import host_readiness, hosts
from dpu_operator.commands.hosts import transition as hosts_transition
from dpu_operator.kinds import POD
from dpu_operator.observe.watches import pod_rights
from tests.unit.operator.commands.hosts.transition.world import HOST, World
from tests.unit.operator.hostile_kubeconfigs import with_cluster
from tests.unit.operator.test_cli import CONFIG, run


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
        self._capsys = capsys
        self._history = []
        world.tenant.read_gate = self._observed

    def __call__(self, *options, code=None):
        self._history.clear()
        files = ("-f", CONFIG, "--kubeconfig", "tenant", "--infra", "infra")
        outcome = Outcome(*run(self._capsys, "hosts", *files, *options))
        assert code in (None, outcome.code), outcome
        return outcome

    def hand_over(self, *options, code=0):
        return self("--hand-over", HOST, *options, code=code)

    def take_back(self, *options, code=0):
        return self("--take-back", HOST, *options, code=code)

    def waits(self, option):
        """Return the wait at which the command gets stuck."""
        return self(option, HOST, code=130).last_line

    def interrupt_after(self, writes):
        """Press Ctrl-C once, at the first observation after this many more writes."""
        limit = len(self.world.tenant.writes) + writes

        def interrupt():
            if len(self.world.tenant.writes) >= limit:
                self.meanwhile = lambda: None
                raise KeyboardInterrupt

        self.meanwhile = interrupt

    async def _observed(self, ref):
        if ref.kind != POD:
            return
        self.meanwhile()
        self.world.tick()
        self._history.append(self.world.version())
        assert len(self._history) < 60, "the command never finishes"
        if self._history.count(self._history[-1]) == 6:
            raise KeyboardInterrupt


@pytest.fixture
def bare():
    """Clusters in which `--apply` has not run."""
    return World()


@pytest.fixture
def world(bare):
    bare.prepare()
    return bare


@pytest.fixture
def command(bare, capsys, monkeypatch, tmp_path):
    def connect(access, **_):
        if access.as_user.startswith("system:ovn-node:"):
            return bare.webhook_account
        server = {"infra": bare.infra, "tenant": bare.tenant, "dpus": bare.dpu_account}[access.host.split(".")[1]]
        server.access = access
        return server

    for name in ("infra", "tenant"):
        (tmp_path / name).write_text(with_cluster(server=f"https://api.{name}.example:6443"), encoding="utf-8")
    for module in (hosts, hosts_transition, host_readiness, pod_rights):
        monkeypatch.setattr(module, "Cluster", connect)
    monkeypatch.setattr(hosts_transition, "FIRST_INTERVAL", 0.0)
    monkeypatch.chdir(tmp_path)
    return Command(bare, capsys)
