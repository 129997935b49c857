"""Steps with hosts and gates are done once, refusals are remembered, and everything else is looked at anew."""

import asyncio
import copy
from typing import Any, cast

import pytest

from dpu_operator.apply import drains
from dpu_operator.apply.drains import DrainWorker, give_all_back, is_empty
from dpu_operator.kinds import DISRUPTION_BUDGET, NODE, NODE_MAINTENANCE, POD
from dpu_operator.kube.errors import ApiError, Unreachable
from dpu_operator.model.objects import OWNER_ANNOTATION, Ref
from dpu_operator.model.planned import Apply, Delete, Evict, NodeNote, Patch
from dpu_operator.plan.maintenance.cases import HELD_FOR
from dpu_operator.plan.maintenance.steps import CORDONED_BEFORE
from dpu_operator.reasons import Reason
from tests.unit.operator.plan.maintenance.simulation import NAMESPACE, SHOP, node, pod
from tests.unit.operator.server import ApiServer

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


class Bench:
    """A worker between two servers, and what it has told."""

    def __init__(self, turns=None):
        self.infra = ApiServer([pod("gate", "dpu-0", NAMESPACE, labels={"closed": "yes"})])
        self.tenant = ApiServer([node("host-0"), pod("web", "host-0", SHOP, labels={"app": "web"})])
        self.changes, self.said = 0, list[NodeNote]()
        self.wrote = []
        self.worker = DrainWorker(
            cast("Any", self.infra),
            drains.Turns(asyncio.Lock) if turns is None else turns,
            on_change=self._changed,
            say=self._say,
            wrote=lambda step, obj: self.wrote.append((step.ref, obj)),
        )

    def _changed(self):
        self.changes += 1

    async def _say(self, note, _cluster):
        self.said.append(note)

    def evict(self):
        return Evict(WEB, self.tenant.objects[WEB]["metadata"]["uid"], "Its DPU goes.")

    def offer(self, *steps):
        self.worker.offer(steps, cast("Any", self.tenant))

    async def do(self, *steps):
        """Offer steps, and wait until the next ones would be taken."""
        self.offer(*steps)
        if self.worker._task is not None:
            await self.worker._task


@pytest.fixture
def bench(monkeypatch):
    monkeypatch.setattr(drains, "SETTLING", 0.01)
    monkeypatch.setattr(drains, "AGAIN", 0.01)
    return Bench()


async def test_a_refused_eviction_is_remembered_with_the_servers_words_and_tried_again(bench):
    bench.tenant.put(BUDGET)
    await bench.do(bench.evict())
    assert bench.worker.refusals == {
        bench.evict().uid: "Cannot evict pod as it would violate the pod's disruption budget."
    }
    assert bench.changes == 2, "once for what is said of it, once for the next try"
    await bench.do(bench.evict())
    assert bench.changes == 3, "the same is no news"
    bench.tenant.remove(Ref(DISRUPTION_BUDGET, SHOP, "web"))
    await bench.do(bench.evict())
    assert bench.worker.refusals == {}
    assert "deletionTimestamp" in bench.tenant.objects[WEB]["metadata"]


@pytest.mark.parametrize("most", [1, 2])
async def test_two_resources_of_one_tenant_take_no_more_hosts_together_than_one_may(bench, most):
    other = Bench(bench.worker._turns)
    other.tenant = bench.tenant
    bench.tenant.put(node("host-1"))

    def take(name):
        body = {"metadata": {"annotations": {HELD_FOR: f"x/{name} dpu"}}, "spec": {"unschedulable": True}}
        return Patch(Ref(NODE, None, name), body, "It is drained.", in_tenant=True, most_held=most)

    await asyncio.gather(bench.do(take("host-0")), other.do(take("host-1")))
    nodes = [bench.tenant.objects[Ref(NODE, None, f"host-{index}")] for index in range(2)]
    assert [bool(each["spec"].get("unschedulable")) for each in nodes] == [True, most == 2]


async def test_refusals_are_forgotten_with_the_drain(bench):
    bench.tenant.put(BUDGET)
    await bench.do(bench.evict())
    bench.offer()
    assert bench.worker.refusals == {}


@pytest.mark.parametrize("make", [
    pytest.param(lambda _: Evict(WEB, "another", "x"), id="a pod that has another uid"),
    pytest.param(lambda _: Evict(Ref(POD, SHOP, "gone"), "x", "x"), id="a pod that is gone"),
    pytest.param(lambda _: Patch(HOST, {"metadata": {"resourceVersion": "1"}}, "x", in_tenant=True), id="a node that has changed"),
    pytest.param(lambda _: Delete(Ref(NODE_MAINTENANCE, None, "gone"), "x", "x"), id="a NodeMaintenance that is gone"),
])  # fmt: skip
async def test_what_came_too_late_is_no_refusal(bench, make):
    await bench.do(make(bench))
    assert (bench.worker.refusals, bench.changes, bench.wrote) == ({}, 1, [])


async def test_a_gate_is_opened_only_while_the_host_is_cordoned_and_empty(bench):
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


async def test_a_gate_is_opened_by_an_account_that_may_list_nodes_and_not_get_them(bench):
    """Such are the accounts that `tenant-rbac --maintenance` prints."""
    bench.tenant.refuse = lambda verb, _ref: ApiError(403, "Forbidden", "no") if verb == "get" else None
    bench.tenant.remove(WEB)
    await bench.do(CORDON)
    await bench.do(OPEN)
    assert "closed" not in bench.infra.objects[GATE]["metadata"]["labels"]


async def test_a_tenant_that_does_not_show_whether_a_host_is_empty_is_remembered_with_its_words(bench):
    bench.tenant.refuse = lambda verb, _ref: ApiError(403, "Forbidden", "no pods for you") if verb == "list" else None
    await bench.do(OPEN)
    assert (bench.worker.refusals, bench.worker.forbidden) == ({HOST.name: "no pods for you"}, {HOST.name})
    assert bench.infra.writes == []
    bench.offer()
    assert bench.worker.forbidden == frozenset()


async def test_only_what_is_forbidden_puts_rights_in_doubt(bench):
    bench.tenant.put(BUDGET)
    await bench.do(bench.evict())
    assert (list(bench.worker.refusals), bench.worker.forbidden) == ([bench.evict().uid], frozenset())


async def test_a_host_that_is_gone_or_has_only_pods_that_stay_is_empty(bench):
    tenant = cast("Any", bench.tenant)
    assert await is_empty("gone", tenant)
    bench.tenant.remove(WEB)
    assert not await is_empty("host-0", tenant), "what is not cordoned may have pods in a moment"
    bench.tenant.patch_now(HOST, {"spec": {"unschedulable": True}})
    bench.tenant.put(pod("static", "host-0", SHOP, annotations={"kubernetes.io/config.mirror": "x"}))
    assert await is_empty("host-0", tenant)


@pytest.mark.parametrize("error", [ApiError(403, "Forbidden", "no"), Unreachable("timed out after 10 s", sent=True)])
async def test_a_step_that_fails_with_the_dpu_is_tried_again_after_a_while_and_not_at_once(bench, error, monkeypatch):
    bench.infra.refuse = lambda _verb, _ref: error
    monkeypatch.setattr(drains, "AGAIN", 60.0)
    bench.offer(Patch(GATE, {}, "It must not go."))
    await asyncio.sleep(0.05)
    assert bench.changes == 0
    assert bench.worker.refusals == {}
    await bench.worker.close()


async def test_no_gate_is_opened_without_an_answer_of_the_tenant(bench):
    bench.tenant.cut(Unreachable("connection refused"))
    await bench.do(OPEN)
    assert bench.infra.writes == []


async def test_the_next_plan_knows_what_was_written(bench):
    """Else a second host might be taken before the watch has told of the first."""
    note = NodeNote("host-0", "uid", Reason.HOST_DRAINING, "It is drained.")
    await bench.do(Patch(HOST, CORDON.body, "x", in_tenant=True, note=note))
    ((ref, obj),) = bench.wrote
    assert (ref, obj["spec"]) == (HOST, {"unschedulable": True})
    assert bench.said == [note]


async def test_what_somebody_undoes_at_once_is_done_again_after_a_while(bench, monkeypatch):
    monkeypatch.setattr(drains, "AGAIN", 0.2)
    await bench.do(CORDON)
    bench.offer(CORDON)
    await asyncio.sleep(0.05)
    assert len(bench.tenant.writes) == 1
    assert bench.worker._task is not None
    await bench.worker._task
    assert len(bench.tenant.writes) == 2


async def test_what_is_offered_meanwhile_is_left_to_the_next_plan(bench):
    held = asyncio.Event()
    bench.tenant.gate = lambda _ref: held.wait()
    bench.offer(CORDON)
    await asyncio.sleep(0)
    bench.offer(bench.evict())
    held.set()
    await bench.do()
    assert bench.tenant.written() == [f"patch {HOST}"]
    assert bench.changes == 1


async def test_a_worker_that_is_closed_in_the_middle_leaves_nothing_behind(bench):
    bench.tenant.gate = lambda _ref: asyncio.Event().wait()
    bench.offer(CORDON, bench.evict())
    await asyncio.sleep(0.01)
    await bench.worker.close()
    bench.offer(CORDON)
    await asyncio.sleep(0.01)
    assert [task for task in asyncio.all_tasks() if task is not asyncio.current_task()] == []
    assert (bench.tenant.writes, bench.worker.refusals) == ([], {})


async def test_a_maintenance_that_is_there_already_is_no_refusal(bench):
    made = {"apiVersion": NODE_MAINTENANCE.api_version, "kind": "NodeMaintenance", "metadata": {"name": "dpu-host-0"}}
    step = Apply(Ref(NODE_MAINTENANCE, None, "dpu-host-0"), made | {"spec": {"nodeName": "host-0"}}, "x")
    await bench.do(step)
    await bench.do(step)
    assert bench.worker.refusals == {}
    assert step.ref in bench.tenant.objects


# a resource that goes


class Tenant(ApiServer):
    """The server that `give_all_back` finds."""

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
    monkeypatch.setattr(drains, "PAUSE", 0.0)
    return found


def cordoned(tenant):
    return sorted(ref.name for ref, obj in tenant.objects.items() if obj["spec"].get("unschedulable"))


async def test_each_host_of_a_resource_that_goes_is_as_it_was_and_no_other_is_touched(tenant):
    assert await give_all_back(OWNER, tenant)
    assert cordoned(tenant) == ["host-1", "host-2"]
    assert HELD_FOR in tenant.objects[Ref(NODE, None, "host-2")]["metadata"]["annotations"]
    tenant.writes.clear()
    assert await give_all_back(OWNER, tenant)
    assert tenant.writes == []


async def test_a_heartbeat_in_between_keeps_no_host_cordoned(tenant):
    beats = iter(range(2))

    async def gate(ref):
        if (beat := next(beats, None)) is not None:
            tenant.patch_now(ref, {"status": {"beat": beat}})

    tenant.gate = gate
    assert await give_all_back(OWNER, tenant)
    assert cordoned(tenant) == ["host-1", "host-2"]


async def test_the_tenants_own_operator_lets_go_first(tenant):
    tenant.put(maintenance())
    assert await give_all_back(OWNER, tenant)
    assert tenant.written()[0].startswith("delete ")
    assert cordoned(tenant) == ["host-1", "host-2"]


async def test_a_tenant_that_does_not_answer_keeps_no_resource_from_going(tenant):
    tenant.cut(Unreachable("connection refused"))
    assert not await give_all_back(OWNER, tenant)


async def test_a_maintenance_that_does_not_end_is_waited_for_no_longer_than_a_while(tenant):
    stays = maintenance()
    stays["metadata"]["deletionTimestamp"] = "2026-05-20T12:00:00Z"
    tenant.put(stays)
    assert not await give_all_back(OWNER, tenant)
    assert cordoned(tenant) == ["host-0", "host-1", "host-2"]
