"""Tests for which reconcilers a Node change wakes. With a thousand DPUs, Nodes change constantly."""

import pytest

from dpu_operator.model.kinds import MACHINE_CONFIG_POOL, NODE
from dpu_operator.model.objects import Ref
from dpu_operator.report.metrics import Metrics
from dpu_shared import node_report
from dpu_shared.node_report import NodeReport, State
from tests.unit.card_telemetry import card
from tests.unit.operator.controller.infra_changes import second
from tests.unit.operator.example_world import example_config
from tests.unit.operator.operator_stage import opened
from tests.unit.operator.report.scraped_metrics import scraped

DPU = Ref(NODE, None, "dpu-0")
FIRST, SECOND = "tenant-1/cluster", "tenant-2/second"


def note(key, value):
    return lambda node: node["metadata"]["annotations"].update({key: value})


def label(key, value):
    return lambda node: node["metadata"]["labels"].update({key: value})


async def started(stage, monkeypatch):
    """Start two tenants with a pool each; the first has all DPUs. Return a set that collects those woken later."""
    pool = {
        "apiVersion": MACHINE_CONFIG_POOL.api_version,
        "kind": MACHINE_CONFIG_POOL.kind,
        "metadata": {"name": "other"},
        "spec": {"nodeSelector": {"matchLabels": {"other": ""}}},
    }
    stage.infra.put(pool)
    other = second()
    other["spec"]["poolName"] = "other"
    stage.edit(stage.infra, DPU, note(node_report.TIME, "2026-05-20T12:00:00Z"))
    await stage.start(example_config(), other)
    await stage.settled()
    woken = set()
    for each in stage.controller._reconcilers.values():
        monkeypatch.setattr(each, "wake", lambda title=each.title: woken.add(title))
    return woken


async def test_unchanged_heartbeat_wakes_no_reconciler(monkeypatch):
    async with opened(monkeypatch) as stage:
        woken = await started(stage, monkeypatch)
        stage.edit(stage.infra, DPU, note(node_report.TIME, "2026-05-20T12:01:00Z"))
        await stage.quiet()
        assert not woken
        stage.edit(stage.infra, DPU, note(node_report.STATE, "Degraded"))
        await stage.until(lambda: woken)


async def test_first_heartbeat_after_a_silence_wakes_its_reconciler(monkeypatch):
    async with opened(monkeypatch) as stage:
        woken = await started(stage, monkeypatch)
        stage.edit(stage.infra, DPU, note(node_report.TIME, "2026-05-20T12:05:00Z"))
        await stage.until(lambda: woken)


async def test_card_telemetry_reaches_the_metrics_without_a_plan(monkeypatch):
    async with opened(monkeypatch) as stage:
        woken = await started(stage, monkeypatch)
        controller, boot = stage.controller, stage.infra.objects[DPU]["status"]["nodeInfo"]["bootID"]
        metrics = Metrics(controller.records, controller.clock, controller.node)

        def report(flows):
            sent = NodeReport(State.READY, boot_id=boot, time=controller.clock(), card=card(flows=flows))
            stage.edit(stage.infra, DPU, lambda node: node["metadata"]["annotations"].update(sent.to_annotations()))

        report((40, 36))
        await stage.until(lambda: woken)
        woken.clear()
        report((50, 7))
        await stage.until(lambda: scraped(metrics.text()).get("dpu_flows_offloaded") == {(FIRST, "dpu-0"): 7})
        await stage.quiet()
        assert not woken


async def test_first_heartbeat_after_a_host_drain_wakes(monkeypatch):
    async with opened(monkeypatch) as stage:
        stage.edit(stage.infra, DPU, note(node_report.HOST_DRAINED, "ended 2026-05-20T12:00:30Z"))
        woken = await started(stage, monkeypatch)
        stage.edit(stage.infra, DPU, note(node_report.TIME, "2026-05-20T12:01:00Z"))
        await stage.until(lambda: woken)


@pytest.mark.parametrize(
    ("change", "expected"),
    [
        (note(node_report.STATE, "Degraded"), {FIRST}),
        (lambda node: node["spec"].update(unschedulable=True), {FIRST}),
        (label("other", ""), {FIRST, SECOND}),
        (lambda node: node["metadata"].update(labels={"other": ""}), {FIRST, SECOND}),
    ],
    ids=[
        "its agent's report",
        "a cordon",
        "a label that also adds it to another pool",
        "labels that move it to another pool",
    ],
)
async def test_dpu_change_wakes_current_and_former_owners(monkeypatch, change, expected):
    async with opened(monkeypatch) as stage:
        woken = await started(stage, monkeypatch)
        stage.edit(stage.infra, DPU, change)
        await stage.until(lambda: woken >= expected)
        await stage.quiet()
        assert woken == expected


async def test_pool_change_wakes_only_its_resource(monkeypatch):
    async with opened(monkeypatch) as stage:
        woken = await started(stage, monkeypatch)
        pool = Ref(MACHINE_CONFIG_POOL, None, "other")
        stage.edit(stage.infra, pool, lambda each: each.update(status={"unavailableMachineCount": 1}))
        await stage.until(lambda: woken)
        await stage.quiet()
        assert woken == {SECOND}
        woken.clear()
        stage.infra.remove(pool)
        await stage.until(lambda: woken)
        await stage.quiet()
        assert woken == {SECOND}


async def test_unpooled_node_wakes_all_deleted_dpu_its_owner(monkeypatch):
    async with opened(monkeypatch) as stage:
        stage.edit(stage.infra, DPU, lambda node: node["metadata"].update(labels={}))
        woken = await started(stage, monkeypatch)
        stage.edit(stage.infra, DPU, note(node_report.STATE, "Degraded"))
        await stage.until(lambda: woken == {FIRST, SECOND})
        woken.clear()
        stage.infra.remove(Ref(NODE, None, "dpu-1"))
        await stage.until(lambda: woken)
        await stage.quiet()
        assert woken == {FIRST}
