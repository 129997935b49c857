"""Tests for deleting a resource that drains hosts. If the operator exits midway, the next one resumes the removal."""

import asyncio

import pytest

from dpu_operator.model.kinds import MACHINE_CONFIG_POOL, NODE
from dpu_operator.model.objects import Ref
from dpu_operator.plan.maintenance.cases import HELD_FOR
from dpu_operator.plan.maintenance.gate import FINALIZER
from dpu_operator.plan.maintenance.host_drains import SKIP_WAIT_ANNOTATION
from dpu_operator.plan.nodes.host_label import DPU_HOST_LABEL
from tests.unit.operator.controller.gated_removal import GATES, HELD, HOST, MACHINES, deleted, removed
from tests.unit.operator.controller.infra_changes import DRAINS, drain
from tests.unit.operator.operator_stage import CONFIG, opened

DPUS = ("dpu-0", "dpu-1", "dpu-2")
_MCO = "machineconfiguration.openshift.io/"


def drop_machine_config(stage, *dpus):
    """Render the pool without our MachineConfig, and mark the given DPUs as rebooted into that configuration."""
    configuration = {"name": "rendered-dpu-without", "source": []}
    pool = Ref(MACHINE_CONFIG_POOL, None, "dpu")
    stage.edit(stage.infra, pool, lambda obj: obj["spec"].update(configuration=configuration))
    marks = dict.fromkeys((f"{_MCO}currentConfig", f"{_MCO}desiredConfig"), configuration["name"])
    for dpu in dpus:
        stage.edit(stage.infra, Ref(NODE, None, dpu), lambda obj: obj["metadata"]["annotations"].update(marks))


@pytest.mark.parametrize("restarted", [False, True], ids=["by one operator", "by the next one"])
async def test_host_stays_drained_until_it_has_its_own_network(monkeypatch, restarted):
    async with opened(monkeypatch) as first:
        await deleted(first)
        assert await first.remove()
        await first.until(lambda: MACHINES not in first.infra.objects)
        assert GATES in first.infra.objects
        if not restarted:
            await through(first)
            return
        infra, tenant = first.infra, first.tenant
    async with opened(monkeypatch) as second:
        second.infra.objects, second.infra._version = dict(infra.objects), infra._version
        second.tenant.objects, second.tenant._version = dict(tenant.objects), tenant._version
        await second.start(infra.objects[CONFIG])
        await second.stop()
        await through(second)


async def through(stage):
    drop_machine_config(stage)
    drain(stage)
    stage.edit(stage.infra, HELD, lambda obj: obj["metadata"].update(deletionTimestamp="2026-05-20T12:00:00Z"))
    async with asyncio.timeout(60):
        while HELD in stage.infra.objects:
            assert await stage.remove()
            await asyncio.sleep(0.005)
    host = stage.tenant.objects[HOST]
    assert (host["spec"]["unschedulable"], HELD_FOR in host["metadata"]["annotations"]) == (True, True)
    drop_machine_config(stage, *DPUS)
    await stage.until(lambda: stage.condition(DRAINS) == ("False", "HostWithoutNetwork"))
    assert await stage.remove()
    stage.edit(stage.tenant, HOST, lambda obj: obj["metadata"]["labels"].pop(DPU_HOST_LABEL))
    await removed(stage)
    host = stage.tenant.objects[HOST]
    assert ("unschedulable" in host["spec"], HELD_FOR in host["metadata"]["annotations"]) == (False, False)
    assert GATES not in stage.infra.objects


async def test_skip_wait_annotation_opens_all_gates(monkeypatch):
    async with opened(monkeypatch) as stage:
        await deleted(stage)
        drain(stage)
        assert await stage.remove()
        await stage.until(lambda: HELD_FOR in stage.tenant.objects[HOST]["metadata"]["annotations"])
        assert FINALIZER in stage.infra.objects[HELD]["metadata"]["finalizers"]
        stage.edit(stage.infra, CONFIG, lambda obj: obj["metadata"].update(annotations={SKIP_WAIT_ANNOTATION: "true"}))
        await removed(stage)
        assert not stage.infra.objects[HELD]["metadata"].get("finalizers")
        assert GATES not in stage.infra.objects


async def test_shutdown_during_removal_leaks_no_task(monkeypatch):
    async with opened(monkeypatch) as stage:
        before = asyncio.all_tasks()
        await deleted(stage)
        assert await stage.remove()
        await stage.until(lambda: MACHINES not in stage.infra.objects)
        await stage.close()
        await asyncio.sleep(0)
        assert asyncio.all_tasks() - before == set()
