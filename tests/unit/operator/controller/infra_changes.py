"""Resources and changes of DPUs for the operator in `operator_stage.py` to react to."""

from dpu_operator.model.kinds import NODE
from dpu_operator.model.objects import Ref
from dpu_operator.observe.watches.object_store import is_older
from tests.unit.operator.example_world import example_config

DRAINS = "HostDrainProceeds"


def draining_config():
    config = example_config()
    config["spec"]["maintenance"] = {"drainHosts": "Enabled"}
    return config


def drain(stage, dpu="dpu-0"):
    """Mark the DPU as the machine-config-operator does before it drains a node."""

    def change(node):
        node["metadata"].setdefault("annotations", {})["machineconfiguration.openshift.io/desiredDrain"] = "drain-1"
        node.setdefault("spec", {})["unschedulable"] = True

    stage.edit(stage.infra, Ref(NODE, None, dpu), change)


async def change(stage, number, patch):
    """Patch a DPU's Node, and wait until the operator has seen the change."""
    name = f"dpu-{number}"
    written = stage.infra.patch_now(Ref(NODE, None, name), patch)
    await stage.until(lambda: not is_older(stage.controller.infra.nodes.get(name).object, written))


def second(namespace="tenant-2", created="2026-05-20T09:00:00Z"):
    config = example_config()
    config["metadata"] |= {"name": "second", "namespace": namespace, "uid": "uid-2", "creationTimestamp": created}
    return config
