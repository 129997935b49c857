"""The task that runs the passes beside the reconcile loop: when it runs, and which Events it posts."""

import asyncio
import dataclasses
import datetime as dt
from types import SimpleNamespace

import pytest

from dpu_operator.apply.drain_worker import DrainSlots
from dpu_operator.hosts import command_loop, operator_checks, operator_loop
from dpu_operator.hosts.plan.names import SRIOV_CONFIG_REF
from dpu_operator.kube.errors import ApiError
from dpu_operator.model.clusters import LinkState, TenantLink
from dpu_operator.model.kinds import SRIOV_POLICY
from dpu_operator.plan.conditions import summary
from tests.unit.operator.hosts.hand_over_world import HOST, pod

ACCESS = SimpleNamespace(host="api.tenant.example:6443", fingerprint="first")


class Reconciler:
    """Offers the clusters to a real worker, as the reconcile loop does."""

    def __init__(self, operator):
        self.operator, self.world, self.events, self.clients = operator, operator.world, [], []
        self.access, self.link, self.report = ACCESS, TenantLink(LinkState.UP), None
        context = SimpleNamespace(drain_slots=DrainSlots(asyncio.Lock), tenant_client=self._connect)
        self.worker = operator_loop.HostsWorker(context, operator.view, on_change=lambda: None)

    def _connect(self, _access, over_budget, **_):
        self.clients.append(over_budget)
        self.world.tenant.closed = False
        return self.world.tenant

    async def until(self, is_done):
        async with asyncio.timeout(120):
            while True:
                self.world.tick()
                self.operator.now += dt.timedelta(seconds=0.5)
                tenant = dataclasses.replace(self.operator.tenant(), link=self.link)
                self.report = self.worker.offer(await self.operator.infra(), tenant, self.access, frozenset())
                self.events += [(each.reason, each.message) for each in self.worker.take_notes()]
                if is_done():
                    return
                await asyncio.sleep(0.01)

    async def reaches(self, reason, **hosts):
        self.operator.hosts = self.operator.hosts | hosts
        await self.until(lambda: self.report.condition.reason == reason)

    def standard(self):
        overall = summary.summary(())
        return [each.type for each in summary.standard(summary.with_condition(overall, self.report.condition))]


@pytest.fixture
async def loop(operator, monkeypatch):
    monkeypatch.setattr(command_loop, "FIRST_INTERVAL", 0.001)
    monkeypatch.setattr(command_loop, "LONGEST_INTERVAL", 0.01)
    monkeypatch.setattr(operator_checks, "FIRST_RECHECK", 0.01)
    running = Reconciler(operator)
    yield running
    await running.worker.close()


async def test_each_host_and_finding_has_one_event_by_the_time_of_the_result(world, loop):
    world.tenant.put(pod("csi", owner="DaemonSet"))
    await loop.reaches("HandingOver", names=[HOST])
    assert loop.standard() == ["Reconciling"]
    await loop.reaches("HostsMoved")
    assert [reason for reason, message in loop.events if "shop/csi" in message] == ["HostWarning"]
    assert [message for reason, message in loop.events if reason == "HandingOver"] == [
        f"The hand-over of {HOST} is in progress.",
        f"dpu-0 provides the network of {HOST}.",
    ]
    assert loop.standard() == []


async def test_failure_is_an_event_and_stalls_the_resource(operator, loop):
    operator.no_traffic = {HOST}
    await loop.reaches("HostMoveFailed", names=[HOST])
    assert (
        "HostMoveFailed",
        f"The hand-over of {HOST} has failed. Check worker: No traffic from {HOST}.",
    ) in loop.events
    assert loop.standard() == ["Stalled"]


async def test_edit_keeps_the_task_and_a_new_kubeconfig_replaces_it(loop):
    await loop.reaches("HostsPaused", names=[HOST], paused=True)
    await loop.until(lambda: loop.clients)
    assert loop.standard() == []
    await loop.reaches("HandingOver", paused=False)
    await loop.until(lambda: loop.world.states()[0])
    assert len(loop.clients) == 1
    loop.access = SimpleNamespace(host=ACCESS.host, fingerprint="renewed")
    await loop.reaches("HostsMoved")
    assert len(loop.clients) == 2


async def test_outage_closes_the_client_until_the_tenant_is_back(world, loop):
    await loop.reaches("HandingOver", names=[HOST])
    await loop.until(lambda: world.states()[0])
    loop.link = TenantLink(LinkState.DOWN)
    await loop.until(lambda: world.tenant.closed)
    assert (loop.report.condition.reason, loop.standard()) == ("HostsUnknown", ["Reconciling"])
    loop.link = TenantLink(LinkState.UP)
    await loop.reaches("HostsMoved")


async def test_watch_wakes_the_resting_worker(world, loop):
    await loop.reaches("HostsMoved", names=[HOST])
    await loop.until(lambda: not loop.worker._findings.messages and not loop.worker._changed.is_set())
    world.tenant.patch_now(SRIOV_CONFIG_REF, {"spec": {"disablePlugins": None}})
    await loop.reaches("HostsDrifted")


async def test_rejected_policy_is_reported(world, loop, monkeypatch):
    monkeypatch.setattr(operator_loop, "TOLERATED", 0.0)
    denied = ApiError(400, "BadRequest", "no supported NIC")
    world.tenant.refuse = lambda verb, ref: denied if (verb, ref.kind) == ("apply", SRIOV_POLICY) else None
    await loop.reaches("HostCheckFailed", names=[HOST])
    assert "no supported NIC" in loop.report.condition.message


async def test_server_error_is_a_warning_and_stalls_nothing(world, loop):
    await loop.reaches("HandingOver", names=[HOST])
    await loop.until(lambda: world.states()[0])
    world.tenant.refuse = lambda _verb, _ref: ApiError(503, "ServiceUnavailable", "etcd has no leader")
    await loop.until(lambda: "etcd has no leader" in str(loop.report.status["checks"]))
    assert loop.standard() == ["Reconciling"]


async def test_exceeded_budget_is_reported_and_closes_the_client(world, loop):
    await loop.reaches("HandingOver", names=[HOST])
    await loop.until(lambda: loop.clients)
    loop.clients[0]("Its pods need too much memory")
    await loop.until(lambda: world.tenant.closed)
    assert "TENANT_MEMORY_BUDGET_MIB" in loop.report.condition.message
