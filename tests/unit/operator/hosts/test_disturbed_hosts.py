"""Whatever disturbs `spec.hosts`, the operator keeps its limit, strands no host, and converges afterwards."""

import random

import pytest

from dpu_operator.hosts.plan.names import SRIOV_CONFIG_REF
from dpu_operator.kube.errors import ApiError, Unreachable
from dpu_operator.model.kinds import NETWORK_STATE, NODE, SRIOV_POLICY
from dpu_operator.plan.nodes.host_label import ATTEMPT, FAILURE, PROGRESS, SINCE
from tests.unit.exhaustive_cases import exhaustive_except
from tests.unit.operator.hosts.hand_over_world import SHOP, pod
from tests.unit.operator.hosts.operator_rig import BACK, MOVING, OVER, RETURNING
from tools.lab.cluster.client import annotations_of, is_ready
from tools.lab.hosts import neighbours, workers
from tools.lab.kubelets import faults

STEPS = 70


@pytest.fixture
def size():
    return 4


class Disturbances:
    """Everything else that happens to the hosts. Each method that does not begin with `_` or `end` is one event."""

    def __init__(self, operator, seed):
        self.operator, self.world, self.random = operator, operator.world, random.Random(seed)
        self.cordoned, self.outage, self.writes_left = set(), 0, None
        self.broken_kind = None
        self.world.tenant.refuse = self._refuse

    def _host(self):
        return self.random.choice(self.world.hosts)

    def _refuse(self, verb, ref):
        if ref.kind == self.broken_kind:
            return ApiError(500, "InternalError", "failed calling webhook")
        if verb in ("patch", "apply", "evict") and self.writes_left is not None:
            self.writes_left -= 1
        is_cut = self.outage or (self.writes_left is not None and self.writes_left < 0)
        return Unreachable("connection refused") if is_cut else None

    def _toggle(self, field):
        self.operator.hosts[field] = sorted({*self.operator.hosts.get(field, ())} ^ {self._host()})

    async def select(self):
        self._toggle("names")

    async def take_back(self):
        self._toggle("takeBack")

    async def pause(self):
        self.operator.hosts["paused"] = self.random.random() < 0.3

    async def limit(self):
        self.operator.hosts["maxUnavailable"] = self.random.choice((1, 2, 3))

    async def attempt(self):
        self.operator.hosts["attempt"] = self.operator.hosts.get("attempt", 1) + 1

    async def restart(self):
        await self.operator.restart()

    async def lose_status(self):
        self.operator.status = {}

    async def cut_off(self):
        self.outage = self.random.randint(1, 3)

    async def cut_off_within_a_pass(self):
        self.writes_left = self.random.randint(0, 2)

    async def break_one_kind(self):
        self.broken_kind = self.random.choice((None, None, NETWORK_STATE, SRIOV_POLICY))

    async def look_like_0_3_0(self):
        for host in self.world.hosts:
            self.world.annotate(host, dict.fromkeys((SINCE, ATTEMPT, FAILURE)))

    async def fail_verification(self):
        self.operator.no_traffic ^= {self._host()}

    async def fail_dpu(self):
        self.world.break_dpu_pod("no uplink", self.world.hosts.index(self._host()))

    async def repair_dpus(self):
        for number in range(len(self.world.hosts)):
            patch = {"metadata": {"annotations": {faults.FAIL: None}}}
            self.world.infra_api.patch("v1/Pod", f"ovnkube-node-{number}", patch, "tenant-1")

    async def fail_check(self):
        self.world.tenant.put(pod("alone", owner=None, node=self._host()))

    async def drift(self):
        plugins = self.random.choice((None, ["mellanox"], ["mellanox"]))
        self.world.tenant.patch_now(SRIOV_CONFIG_REF, {"spec": {"disablePlugins": plugins}})

    async def cordon(self):
        if (host := self._host()) in self.cordoned:
            self.cordoned.remove(host)
            self.world.spec(host, unschedulable=None)
        elif annotations_of(self.world.node(host)).get(PROGRESS) not in (MOVING, RETURNING):
            self.cordoned.add(host)
            self.world.spec(host, unschedulable=True)

    async def end_outage(self):
        self.outage, self.writes_left = max(self.outage - 1, 0), None

    async def end_faults_of_hosts(self):
        self.outage, self.writes_left, self.operator.no_traffic = 0, None, set()
        self.broken_kind = None
        await self.repair_dpus()

    async def end_all(self):
        if self.world.api.find("v1/Pod", "alone", SHOP):
            self.world.api.delete("v1/Pod", "alone", SHOP)
        self.world.tenant.patch_now(SRIOV_CONFIG_REF, {"spec": {"disablePlugins": ["mellanox"]}})
        for host in self.cordoned:
            self.world.spec(host, unschedulable=None)
        self.cordoned.clear()
        self.operator.hosts |= {"paused": False, "timeoutSeconds": 3600}
        await self.attempt()


EVENTS = [name for name in vars(Disturbances) if not name.startswith(("_", "end"))]


def watch_starts(operator, others):
    """Check each write that starts a host, against the cluster as it is at that moment."""
    world, patch_now = operator.world, operator.world.tenant.patch_now

    def checked(ref, body, **options):
        wanted = body.get("metadata", {}).get("annotations", {}).get(PROGRESS) if ref.kind == NODE else None
        notes = {host: annotations_of(world.node(host)) for host in world.hosts}
        result = patch_now(ref, body, **options)
        busy = {host for host in notes if notes[host].get(PROGRESS) in (MOVING, RETURNING)}
        if wanted in (MOVING, RETURNING) and ref.name not in busy:
            hosts = operator.hosts
            assert wanted == RETURNING or len(busy) < hosts.get("maxUnavailable", 1)  # `protection` covers take-backs
            assert not hosts.get("paused")
            assert ref.name not in others.cordoned
            assert (ref.name in hosts.get("takeBack", ())) == (wanted == RETURNING)
            assert wanted == RETURNING or ref.name in hosts["names"]
        return result

    world.tenant.patch_now = checked


def has_network(world, host):
    node = world.node(host)
    return is_ready(node) and neighbours.has_switch(world.api, node) != (
        workers.NETWORK_LABEL in node["metadata"]["labels"]
    )


@pytest.mark.parametrize("seed", exhaustive_except(range(12), 0, 1))
async def test_hosts_survive_and_converge(world, operator, seed):
    others = Disturbances(operator, seed)
    for pool in ("dpu-host", "worker"):
        world.set_pool(pool, maxUnavailable=others.random.choice((1, 4, 4)))
    operator.hosts = {"names": world.hosts, "maxUnavailable": 2, "timeoutSeconds": 300}
    watch_starts(operator, others)
    for _ in range(STEPS):
        if others.random.random() < 0.4:
            await getattr(others, others.random.choice(EVENTS))()
        await operator.step(others.random.choice((2, 2, 2, 2, 100)))
        await others.end_outage()

    # Without a new attempt, and despite pauses, cordons and drift, every host gets a network.
    await others.end_faults_of_hosts()
    operator.hosts["paused"] = True
    await operator.until(lambda: all(has_network(world, host) for host in world.hosts), seconds=30)

    await others.end_all()
    await operator.until(lambda: operator.reason in ("HostsMoved", "NoHostSelected"), seconds=30)
    for host, state in zip(world.hosts, world.states(), strict=True):
        if host in operator.hosts.get("takeBack", ()):
            assert state in (BACK, None)
        elif host in operator.hosts["names"]:
            assert (state, host in operator.admitted(), host in operator.verified) == (OVER, True, True)
        assert (has_network(world, host), world.node(host)["spec"].get("unschedulable")) == (True, None)
