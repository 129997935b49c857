"""Deletes a resource while one of its DPUs has a drain gate."""

import asyncio

from dpu_operator.model.kinds import MACHINE_CONFIG, NODE, POD, REPLICA_SET
from dpu_operator.model.objects import Ref
from dpu_operator.plan.delivery.machineconfig import machine_config_name
from dpu_operator.plan.maintenance.gate import FINALIZER, GATE
from tests.unit.operator.controller.infra_changes import draining_config
from tests.unit.operator.example_world import NAMESPACE
from tests.unit.operator.operator_stage import CONFIG

MACHINES = Ref(MACHINE_CONFIG, None, machine_config_name("dpu"))
GATES = Ref(REPLICA_SET, NAMESPACE, GATE)
HELD = Ref(POD, NAMESPACE, f"{GATE}-0")
HOST = Ref(NODE, None, "dpu-host-0")


def gate_pod():
    meta = {"name": HELD.name, "namespace": NAMESPACE, "labels": {"app": GATE}, "finalizers": [FINALIZER]}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": meta, "spec": {"nodeName": "dpu-0"}}


async def deleted(stage):
    """Reconcile the resource, give the first DPU its gate pod, and then delete the resource."""
    await stage.start(draining_config())
    await stage.until(lambda: GATES in stage.infra.objects)
    stage.infra.put(gate_pod())
    stage.edit(stage.infra, CONFIG, lambda obj: obj["metadata"].update(deletionTimestamp="2026-05-20T12:00:00Z"))
    await stage.until(lambda: stage.session.watches.config["metadata"].get("deletionTimestamp"))
    await stage.stop()


async def removed(stage, while_it_waits=lambda: None):
    """Call the delete handler repeatedly, as kopf does, until the removal is complete."""
    async with asyncio.timeout(60):
        while await stage.remove():
            while_it_waits()
            await asyncio.sleep(0.005)
