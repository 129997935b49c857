"""DPUs that have just rebooted, and the pods on their hosts."""

import dataclasses
import datetime as dt

from dpu_operator.model.clusters import Visibility
from dpu_operator.observe.scope import host_pod
from dpu_operator.plan.maintenance.reboots import BY_DPU
from dpu_shared import node_report
from tests.unit.operator.example_world import NAMESPACE, NOW

BOOT = NOW - dt.timedelta(minutes=20)
VF = "openshift.io/podvf"


def pod(name, *, since=BOOT - dt.timedelta(days=1), owner="ReplicaSet", space="shop", **changes):
    """Return a pod that uses a virtual function of its host."""
    made = {
        "metadata": {
            "name": name,
            "namespace": space,
            "uid": f"uid-{name}",
            "annotations": {BY_DPU: "{}"},
            "ownerReferences": [{"kind": owner, "controller": True}] if owner else [],
        },
        "spec": {"containers": [{"resources": {"requests": {VF: "1", "cpu": "1"}}}]},
        "status": {
            "phase": "Running",
            "conditions": [
                {
                    "type": "PodReadyToStartContainers",
                    "status": "True",
                    "lastTransitionTime": f"{since:%Y-%m-%dT%H:%M:%SZ}",
                }
            ],
        },
    }
    for part, change in changes.items():
        made[part] |= change
    return host_pod(made)


def operand(name):
    ready = {
        "type": "Ready",
        "status": "True",
        "lastTransitionTime": f"{NOW - dt.timedelta(minutes=15):%Y-%m-%dT%H:%M:%SZ}",
    }
    return {
        "metadata": {
            "name": f"ovnkube-node-{name}",
            "namespace": NAMESPACE,
            "creationTimestamp": "2026-05-20T11:00:00Z",
        },
        "spec": {"nodeName": name},
        "status": {"conditions": [ready]},
    }


def rebooted(world, pods):
    """Make the world's DPUs serve their hosts again after a reboot, with `pods` on those hosts."""
    world.infra_changes |= {
        "pods": tuple(operand(ref.name) for ref in world.nodes()),
        "pods_visibility": Visibility.PRESENT,
    }
    annotations = {node_report.BOOT_TIME: BOOT.isoformat(), node_report.TIME: NOW.isoformat()}
    for ref in world.nodes():
        world.edit(ref, lambda node: node["metadata"]["annotations"].update(annotations))
    nodes = [{**node, "status": {**node["status"], "allocatable": {VF: "8"}}} for node in world.tenant.nodes]
    world.tenant = dataclasses.replace(world.tenant, nodes=tuple(nodes), host_pods=pods)
