"""Host and gate steps run once, rejections are recorded, and everything else is left to the next plan."""

import asyncio
import copy
from typing import Any, cast

import pytest

from dpu_operator.apply import drain_worker
from dpu_operator.apply.drain_worker import DrainWorker, is_empty, restore_all_hosts
from dpu_operator.kube.errors import ApiError, Unreachable
from dpu_operator.model.budget import Budget
from dpu_operator.model.kinds import DISRUPTION_BUDGET, NODE, NODE_MAINTENANCE, POD
from dpu_operator.model.objects import OWNER_ANNOTATION, Ref
from dpu_operator.model.planned import Apply, Delete, Evict, NodeNote, Patch
from dpu_operator.model.reasons import Reason
from dpu_operator.plan.maintenance.cases import HELD_FOR
from dpu_operator.plan.maintenance.steps import CORDONED_BEFORE
from tests.unit.operator.api_server import ApiServer
from tests.unit.operator.plan.maintenance.drain_simulation import NAMESPACE, SHOP, node, pod

HOST, GATE, WEB = Ref(NODE, None, "host-0"), Ref(POD, NAMESPACE, "gate"), Ref(POD, SHOP, "web")
OWNER = f"{NAMESPACE}/cluster"
BUDGET = {
    "apiVersion": "policy/v1",
    "kind": "PodDisruptionBudget",
    "metadata": {"name": "web", "namespace": SHOP},
    "spec": {"selector": {"matchLabels": {"app": "web"}}},
}
OPEN = Patch(GATE, {"metadata": {"labels": {"closed": None}}}, "It is empty.", empty_host=HOST.name)
CORDON = Patch(HOST, {"spec": {"unschedulable": True}}, "It is drained.", in_tenant=True)


class Harness:
    """A worker with fake infra and tenant servers, and the callbacks that it made."""

    def __init__(self, locks=None):
        self.infra = ApiServer([pod("gate", "dpu-0", NAMESPACE, labels={"closed": "yes"})])
        self.tenant = ApiServer([node("host-0"), pod("web", "host-0", SHOP, labels={"app": "web"})])
        self.changes, self.recorded_notes = 0, list[NodeNote]()
        self.wrote = []
        self.worker = DrainWorker(
            cast("Any", self.infra),
            drain_worker.DrainSlots(asyncio.Lock) if locks is None else locks,
            on_change=self._changed,
            post_event=self._say,
            wrote=lambda step, obj: self.wrote.append((step.ref, obj)),
        )

    def _changed(self):
        self.changes += 1

    async def _say(self, note, _cluster):
        self.recorded_notes.append(note)

    def evict(self):
        return Evict(WEB, self.tenant.objects[WEB]["metadata"]["uid"], "Its DPU goes.")

    def offer(self, *steps):
        self.worker.offer(steps, cast("Any", self.tenant))

    async def do(self, *steps):
        """Offer steps, and wait until the worker is idle."""
        self.offer(*steps)
        for task in self.worker.tasks:
            await task


@pytest.fixture
def bench(monkeypatch):
    monkeypatch.setattr(drain_worker, "SETTLING", 0.01)
    monkeypatch.setattr(drain_worker, "AGAIN", 0.01)
    return Harness()


async def test_rejected_eviction_is_recorded_and_retried(bench):
    bench.tenant.put(BUDGET)
    await bench.do(bench.evict())
    assert bench.worker.refusals == {
        bench.evict().uid: "The disruption budget web needs 1 healthy pods and has 1 currently"
    }
    assert bench.changes == 2, "once to report it, once for the retry"
    await bench.do(bench.evict())
    assert bench.changes == 3, "an unchanged result is not a change"
    bench.tenant.remove(Ref(DISRUPTION_BUDGET, SHOP, "web"))
    await bench.do(bench.evict())
    assert bench.worker.refusals == {}
    assert "deletionTimestamp" in bench.tenant.objects[WEB]["metadata"]


@pytest.mark.parametrize("error", [
    ApiError(429, "TooManyRequests", 'Eviction triggered evacuation of VMI "shop/vm-1"'),
    ApiError(403, "Forbidden", "forbidden", causes={"NamespaceTerminating": "namespace shop is being terminated"}),
])  # fmt: skip
async def test_pod_that_leaves_by_itself_is_not_a_rejection(bench, error):
    """An administrator who followed the override advice would disconnect a VM during its migration."""
    bench.tenant.refuse = lambda _verb, _ref: error
    await bench.do(bench.evict())
    assert (bench.worker.refusals, bench.worker.forbidden, bench.changes) == ({}, frozenset(), 1)


@pytest.mark.parametrize("most", [1, 2])
async def test_resources_of_one_tenant_share_the_cordon_limit(bench, most):
    other = Harness(bench.worker._locks)
    other.tenant = bench.tenant
    bench.tenant.put(node("host-1"))

    def take(name):
        body = {"metadata": {"annotations": {HELD_FOR: f"x/{name} dpu"}}, "spec": {"unschedulable": True}}
        return Patch(Ref(NODE, None, name), body, "It is drained.", in_tenant=True, budget=Budget(most, {}))

    await asyncio.gather(bench.do(take("host-0")), other.do(take("host-1")))
    nodes = [bench.tenant.objects[Ref(NODE, None, f"host-{index}")] for index in range(2)]
    assert [bool(each["spec"].get("unschedulable")) for each in nodes] == [True, most == 2]


async def test_rejections_are_cleared_when_the_drain_ends(bench):
    bench.tenant.put(BUDGET)
    await bench.do(bench.evict())
    bench.offer()
    assert bench.worker.refusals == {}


@pytest.mark.parametrize("make", [
    pytest.param(lambda _: Evict(WEB, "another", "x"), id="a pod that has another uid"),
    pytest.param(lambda _: Evict(Ref(POD, SHOP, "gone"), "x", "x"), id="a pod that is gone"),
    pytest.param(lambda _: Patch(HOST, {"metadata": {"resourceVersion": "1"}}, "x", in_tenant=True),
     id="a node that has changed"),
    pytest.param(lambda _: Delete(Ref(NODE_MAINTENANCE, None, "gone"), "x", "x"), id="a NodeMaintenance that is gone"),
])  # fmt: skip
async def test_stale_step_is_not_a_rejection(bench, make):
    await bench.do(make(bench))
    assert (bench.worker.refusals, bench.changes, bench.wrote) == ({}, 1, [])


async def test_gate_opens_only_for_a_cordoned_empty_host(bench):
    def is_open():
        return "closed" not in bench.infra.objects[GATE]["metadata"]["labels"]

    await bench.do(OPEN)
    assert not is_open()
    await bench.do(CORDON)
    await bench.do(OPEN)
    assert not is_open()
    bench.tenant.remove(WEB)
    await bench.do(OPEN)
    assert is_open()


async def test_gate_opens_without_permission_to_get_nodes(bench):
    """`tenant-rbac --maintenance` prints accounts like this."""
    bench.tenant.refuse = lambda verb, _ref: ApiError(403, "Forbidden", "no") if verb == "get" else None
    bench.tenant.remove(WEB)
    await bench.do(CORDON)
    await bench.do(OPEN)
    assert "closed" not in bench.infra.objects[GATE]["metadata"]["labels"]


async def test_failed_emptiness_check_is_recorded(bench):
    bench.tenant.refuse = lambda verb, _ref: ApiError(403, "Forbidden", "no pods for you") if verb == "list" else None
    await bench.do(OPEN)
    assert (bench.worker.refusals, bench.worker.forbidden) == ({HOST.name: "no pods for you"}, {HOST.name})
    assert bench.infra.writes == []
    bench.offer()
    assert bench.worker.forbidden == frozenset()


async def test_only_403_counts_as_forbidden(bench):
    bench.tenant.put(BUDGET)
    await bench.do(bench.evict())
    assert (list(bench.worker.refusals), bench.worker.forbidden) == ([bench.evict().uid], frozenset())


async def test_missing_host_or_one_without_evictable_pods_is_empty(bench):
    tenant = cast("Any", bench.tenant)
    assert await is_empty("gone", tenant)
    bench.tenant.remove(WEB)
    assert not await is_empty("host-0", tenant), "a host that is not cordoned can get pods at any time"
    bench.tenant.patch_now(HOST, {"spec": {"unschedulable": True}})
    bench.tenant.put(pod("static", "host-0", SHOP, annotations={"kubernetes.io/config.mirror": "x"}))
    assert await is_empty("host-0", tenant)


@pytest.mark.parametrize("error", [ApiError(403, "Forbidden", "no"), Unreachable("timed out after 10 s", sent=True)])
async def test_failed_infra_step_is_retried_after_a_delay(bench, error, monkeypatch):
    bench.infra.refuse = lambda _verb, _ref: error
    monkeypatch.setattr(drain_worker, "AGAIN", 60.0)
    bench.offer(Patch(GATE, {}, "It must not go."))
    await asyncio.sleep(0.05)
    assert bench.changes == 0
    assert bench.worker.refusals == {}
    await bench.worker.close()


async def test_gate_stays_closed_while_tenant_is_unreachable(bench):
    bench.tenant.cut(Unreachable("connection refused"))
    await bench.do(OPEN)
    assert bench.infra.writes == []


async def test_write_is_visible_to_the_next_plan(bench):
    """Otherwise a second host might be cordoned before the watch reports the first."""
    note = NodeNote("host-0", "uid", Reason.HOST_DRAINING, "It is drained.")
    await bench.do(Patch(HOST, CORDON.body, "x", in_tenant=True, note=note))
    ((ref, obj),) = bench.wrote
    assert (ref, obj["spec"]) == (HOST, {"unschedulable": True})
    assert bench.recorded_notes == [note]


async def test_reverted_step_is_repeated_after_a_delay(bench, monkeypatch):
    monkeypatch.setattr(drain_worker, "AGAIN", 0.2)
    await bench.do(CORDON)
    bench.offer(CORDON)
    await asyncio.sleep(0.05)
    assert len(bench.tenant.writes) == 1
    (pausing,) = bench.worker.tasks
    await pausing
    assert len(bench.tenant.writes) == 2


async def test_offer_to_a_busy_worker_is_dropped(bench):
    held = asyncio.Event()
    bench.tenant.gate = lambda _ref: held.wait()
    bench.offer(CORDON)
    await asyncio.sleep(0)
    bench.offer(bench.evict())
    held.set()
    await bench.do()
    assert bench.tenant.written() == [f"patch {HOST}"]
    assert bench.changes == 1


async def test_close_cancels_running_steps(bench):
    bench.tenant.gate = lambda _ref: asyncio.Event().wait()
    bench.offer(CORDON, bench.evict())
    await asyncio.sleep(0.01)
    await bench.worker.close()
    bench.offer(CORDON)
    await asyncio.sleep(0.01)
    assert [task for task in asyncio.all_tasks() if task is not asyncio.current_task()] == []
    assert (bench.tenant.writes, bench.worker.refusals) == ([], {})


async def test_existing_maintenance_is_not_a_rejection(bench):
    made = {"apiVersion": NODE_MAINTENANCE.api_version, "kind": "NodeMaintenance", "metadata": {"name": "dpu-host-0"}}
    step = Apply(Ref(NODE_MAINTENANCE, None, "dpu-host-0"), made | {"spec": {"nodeName": "host-0"}}, "x")
    await bench.do(step)
    await bench.do(step)
    assert bench.worker.refusals == {}
    assert step.ref in bench.tenant.objects


# Deletion of the resource


class Tenant(ApiServer):
    """The server that `restore_all_hosts` finds."""

    async def __aenter__(self):
        return self

    async def __aexit__(self, *_):
        await self.close()


def held(name, *, owner=OWNER, before="false"):
    made = copy.deepcopy(node(name))
    made["metadata"]["annotations"] = {HELD_FOR: f"{owner} {name}", CORDONED_BEFORE: before}
    made["spec"]["unschedulable"] = True
    return made


def maintenance():
    meta = {"name": "dpu-host-0", "annotations": {OWNER_ANNOTATION: OWNER}}
    return {
        "apiVersion": NODE_MAINTENANCE.api_version,
        "kind": "NodeMaintenance",
        "metadata": meta,
        "spec": {"nodeName": "host-0"},
    }


@pytest.fixture
def tenant(monkeypatch):
    others = held("host-1", before="true"), held("host-2", owner="other/cluster"), node("host-3")
    found = Tenant([held("host-0"), *others])
    monkeypatch.setattr(drain_worker, "PAUSE", 0.0)
    return found


def cordoned(tenant):
    return sorted(ref.name for ref, obj in tenant.objects.items() if obj["spec"].get("unschedulable"))


async def test_deletion_restores_only_its_own_hosts(tenant):
    assert await restore_all_hosts(OWNER, tenant)
    assert cordoned(tenant) == ["host-1", "host-2"]
    assert HELD_FOR in tenant.objects[Ref(NODE, None, "host-2")]["metadata"]["annotations"]
    tenant.writes.clear()
    assert await restore_all_hosts(OWNER, tenant)
    assert tenant.writes == []


async def test_uncordon_survives_a_concurrent_heartbeat(tenant):
    beats = iter(range(2))

    async def gate(ref):
        if (beat := next(beats, None)) is not None:
            tenant.patch_now(ref, {"status": {"beat": beat}})

    tenant.gate = gate
    assert await restore_all_hosts(OWNER, tenant)
    assert cordoned(tenant) == ["host-1", "host-2"]


async def test_maintenance_operator_releases_the_host_first(tenant):
    tenant.put(maintenance())
    assert await restore_all_hosts(OWNER, tenant)
    assert tenant.written()[0].startswith("delete ")
    assert cordoned(tenant) == ["host-1", "host-2"]


async def test_unreachable_tenant_does_not_block_deletion(tenant):
    tenant.cut(Unreachable("connection refused"))
    assert not await restore_all_hosts(OWNER, tenant)


async def test_waiting_for_a_stuck_maintenance_times_out(tenant):
    stays = maintenance()
    stays["metadata"]["deletionTimestamp"] = "2026-05-20T12:00:00Z"
    tenant.put(stays)
    assert not await restore_all_hosts(OWNER, tenant)
    assert cordoned(tenant) == ["host-0", "host-1", "host-2"]


@pytest.mark.parametrize("dpu_is", ["unchanged", "changed", "deleted", "unreadable"])
async def test_host_is_evicted_only_if_its_dpu_is_still_as_planned(bench, dpu_is):
    ref = Ref(NODE, None, "dpu-0")
    bench.infra.put(node(ref.name))
    step = Patch(
        HOST, CORDON.body, "It is down.", in_tenant=True, unchanged_dpu=copy.deepcopy(bench.infra.objects[ref])
    )
    if dpu_is == "changed":
        bench.infra.patch_now(ref, {"spec": {"unschedulable": True}})
    elif dpu_is == "deleted":
        bench.infra.remove(ref)
    elif dpu_is == "unreadable":
        bench.infra.refuse = lambda _verb, _ref: Unreachable("The connection timed out.")
    await bench.do(step)
    assert bool(bench.wrote) == (dpu_is == "unchanged")
