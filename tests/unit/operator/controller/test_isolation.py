"""Tests for isolation from a misbehaving tenant: budgets, throttling, failed plans and the write guard."""

import asyncio
import copy
import re

import pytest

from dpu_operator.controller.planner import Planner
from dpu_operator.kube import budget, throttle
from dpu_operator.model.clusters import TenantKey
from dpu_operator.model.kinds import NODE
from dpu_operator.model.objects import Ref
from dpu_operator.observe import scope
from dpu_operator.observe.watches import resource_watches
from dpu_operator.plan.nodes.host_label import BGP_LABEL
from dpu_operator.plan.nodes.mac_addresses import GATEWAY_ANNOTATION
from tests.unit.docpages import ROOT
from tests.unit.operator.controller.infra_changes import DRAINS, drain, draining_config
from tests.unit.operator.example_world import TENANT_NAMESPACE, config_map
from tests.unit.operator.operator_stage import opened

SYNCED = "TenantObjectsSynced"
SOURCE = TenantKey.OVNKUBE_CONFIG.ref(TENANT_NAMESPACE)
COPY = config_map("ovnkube-config")
SMALL = {"tenant_memory": budget.MIB}


def node(name, **annotations):
    return {"apiVersion": "v1", "kind": "Node", "metadata": {"name": name, "annotations": annotations}}


def large_nodes(annotation):
    return [node(f"large-{number}", **{annotation: "x" * 250_000}) for number in range(5)]


def message(stage, kind):
    return next(each["message"] for each in stage.status()["conditions"] if each["type"] == kind)


def change_source(stage, value):
    stage.edit(stage.tenant, SOURCE, lambda obj: obj["data"].update(value=value))


def copied(stage):
    return stage.infra.objects[COPY]["data"].get("value", "")


async def test_tenant_over_budget_keeps_its_objects_and_recovers(monkeypatch):
    monkeypatch.setattr(resource_watches, "SUSPENSION", 0.2)
    async with opened(monkeypatch, options=SMALL) as stage:
        await stage.start()
        await stage.settled()
        writes, nodes = stage.writes(), stage.session.watches.tenant.nodes
        for each in large_nodes(GATEWAY_ANNOTATION):
            stage.tenant.put(each)
        await stage.until(lambda: stage.condition(SYNCED) == ("False", "OverBudget"))
        assert "more than 1 MiB of memory, mostly nodes" in message(stage, SYNCED)
        assert stage.status()["state"] == "OverBudget"
        assert nodes.objects == (), "its objects are freed at once"

        reports = len(stage.reports())
        await stage.until(lambda: len(stage.feeds) >= 4)
        assert {report["state"] for report in stage.reports()[reports:]} <= {"OverBudget"}, "retries do not flap"

        for each in large_nodes(GATEWAY_ANNOTATION):
            stage.tenant.remove(Ref(NODE, None, each["metadata"]["name"]))
        await stage.until(lambda: stage.condition(SYNCED) == ("True", "Synced"))
        assert stage.writes() == writes


async def test_tenant_over_budget_from_the_start_gets_no_machine_config(monkeypatch):
    async with opened(monkeypatch, options=SMALL) as stage:
        for each in large_nodes(GATEWAY_ANNOTATION):
            stage.tenant.put(each)
        await stage.start()
        await stage.until(lambda: stage.condition(SYNCED) == ("False", "OverBudget"))
        assert stage.writes() == []


async def test_too_many_objects_exceed_the_budget(monkeypatch):
    monkeypatch.setattr(budget, "OBJECTS", 40)
    async with opened(monkeypatch) as stage:
        await stage.start()
        await stage.settled()
        for number in range(40):
            stage.tenant.put(node(f"extra-{number}"))
        await stage.until(lambda: stage.condition(SYNCED) == ("False", "OverBudget"))
        assert "more than 40 objects" in message(stage, SYNCED)


async def test_unread_annotations_and_deleted_nodes_use_no_budget(monkeypatch):
    async with opened(monkeypatch, options=SMALL) as stage:
        await stage.start()
        await stage.settled()
        for each in large_nodes("k8s.ovn.org/not-read"):
            stage.tenant.put(each)
        for each in large_nodes(GATEWAY_ANNOTATION):
            stage.tenant.put(each)
            stage.tenant.remove(Ref(NODE, None, each["metadata"]["name"]))
        stage.tenant.put(node("last"))
        await stage.until(lambda: stage.session.watches.tenant.nodes.get("last").object)
        assert "OverBudget" not in stage.reasons()


def test_ovn_annotations_used_by_the_plan_are_kept():
    plan = ROOT / "operator/dpu_operator/plan"
    sources = [path for folder in ("conditions", "nodes", "pods", "tenant") for path in (plan / folder).glob("*.py")]
    named = {name for path in sources for name in re.findall(r'"(k8s\.ovn\.org/[\w.-]+)"', path.read_text())}
    assert GATEWAY_ANNOTATION in named
    assert named - {BGP_LABEL} <= scope.TENANT_NODE_ANNOTATIONS


def test_cpu_feature_labels_are_not_kept():
    kept = {"feature.node.kubernetes.io/dpu-enabled": "true", "node-role.kubernetes.io/worker": ""}
    dropped = {"feature.node.kubernetes.io/cpu-cpuid.AVX": "true", "cpu-model.node.kubevirt.io/EPYC": "true"}
    assert scope.tenant_node({"metadata": {"name": "a", "labels": kept | dropped}})["metadata"]["labels"] == kept


async def flood(stage):
    """Change the tenant's ConfigMap 40 times, 100 kB each."""
    await stage.start()
    await stage.settled()
    for number in range(40):
        change_source(stage, f"{number:<100000}")
        await stage.quiet(0.005)


async def test_writes_stop_when_the_burst_is_used_up(monkeypatch):
    for name, value in (("WRITE_BURST", 500_000), ("WRITE_RESERVE", 200_000), ("WRITE_RATE", 1)):
        monkeypatch.setattr(throttle, name, value)
    async with opened(monkeypatch) as stage:
        await flood(stage)
        await stage.until(lambda: stage.condition(SYNCED) == ("False", "WritesThrottled"))
        assert stage.writes().count(f"apply {COPY}") <= 8


async def test_last_change_is_copied_after_throttling(monkeypatch):
    for name, value in (("WRITE_BURST", 100_000), ("WRITE_RESERVE", 200_000), ("WRITE_RATE", 500_000)):
        monkeypatch.setattr(throttle, name, value)
    async with opened(monkeypatch) as stage:
        await flood(stage)
        await stage.until(lambda: copied(stage).strip() == "39" and stage.condition(SYNCED) == ("True", "Synced"))


async def test_planning_is_delayed_after_a_burst():
    balances = throttle.Throttle()
    balances.charge_planning(throttle.PLANNING_BURST - 1)
    assert balances.delay == 0
    balances.charge_planning(3)
    assert balances.delay == pytest.approx(2 / throttle.PLANNING_SHARE)


async def test_failed_plan_shows_in_the_status_until_it_succeeds(monkeypatch):
    def fail(*_):
        raise OverflowError("a credential")

    async with opened(monkeypatch) as stage:
        await stage.start()
        await stage.settled()
        before = copy.deepcopy(stage.status())
        with monkeypatch.context() as broken:
            broken.setattr(Planner, "plan", fail)
            stage.session.wake()
            await stage.until(lambda: stage.status()["state"] == "ReconcileFailed")
            statuses = {each["type"]: each["status"] for each in stage.status()["conditions"]}
            unknown = {each["type"]: "Unknown" for each in before["conditions"] if each["type"] != "Reconciling"}
            assert statuses == unknown | {"Degraded": "True", "Stalled": "True"}
            assert "OverflowError" in message(stage, "Degraded")
            assert "a credential" not in message(stage, "Degraded")
            assert stage.status()["relatedObjects"] == before["relatedObjects"]
        stage.session.wake()
        await stage.until(lambda: stage.status()["state"] == before["state"])


async def test_tenant_is_not_written_without_the_leaders_permit(monkeypatch):
    active, requested = asyncio.Event(), asyncio.Event()

    async def permit():
        requested.set()
        await active.wait()

    async with opened(monkeypatch, options={"permit": permit}) as stage:
        await stage.start(draining_config())
        await stage.until(lambda: stage.condition(DRAINS) == ("True", "NoDrain"))
        drain(stage)
        await stage.until(requested.is_set)
        assert stage.tenant.writes == []
        active.set()
        await stage.until(lambda: stage.tenant.objects[Ref(NODE, None, "dpu-host-0")]["spec"].get("unschedulable"))


async def test_suspension_that_ends_during_a_reconcile_is_lifted(monkeypatch):
    monkeypatch.setattr(resource_watches, "SUSPENSION", 0.01)
    async with opened(monkeypatch, options=SMALL) as stage:
        await stage.start()
        await stage.settled()
        write = stage.session.status.write

        async def slow_write(*arguments):
            await write(*arguments)
            await asyncio.sleep(2 * resource_watches.SUSPENSION)

        monkeypatch.setattr(stage.session.status, "write", slow_write)
        for each in large_nodes(GATEWAY_ANNOTATION):
            stage.tenant.put(each)
        await stage.until(lambda: len(stage.feeds) >= 6)
