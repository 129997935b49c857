"""A healthy infra cluster, which each test breaks in one way."""

import copy
import dataclasses
import datetime as dt

from dpu_operator.model.clusters import Seen, Visibility
from dpu_operator.plan.delivery import machineconfig as mc
from dpu_shared.host_config import HostConfig
from tests.unit.operator.plan.plan_inputs import infra_with

NOW = dt.datetime(2026, 11, 24, 12, 0, tzinfo=dt.UTC)
ROLE = "machineconfiguration.openshift.io/role"
NODE_LABEL = "node-role.kubernetes.io/dpu"
IMAGE = "registry.example.com/dpu-agent@sha256:" + "a1" * 32
TREE = {
    "/etc/systemd/system/dpu-agent.service": mc.TreeFile(
        0o644, b"[Unit]\nDescription=x\n[Service]\nExecStart=/bin/true\n[Install]\nWantedBy=multi-user.target\n"
    ),
    "/usr/local/bin/dpu-agent": mc.TreeFile(0o755, b"#!/bin/sh\nexit 0\n"),
}
TARGET = "rendered-dpu-1"
OLD = "rendered-dpu-0"


def seen(obj):
    return Seen(Visibility.PRESENT, obj)


def config(name="cluster", namespace="tenant-1", pool="dpu", **metadata):
    born = {"creationTimestamp": "2026-11-01T00:00:00Z", "uid": f"uid-{namespace}-{name}"}
    return {
        "apiVersion": "dpu.openshift.io/v1",
        "kind": "OVNKubeConfig",
        "metadata": {"name": name, "namespace": namespace, **born, **metadata},
        "spec": {"kubeConfigFile": "tenant-kubeconfig", "poolName": pool},
    }


def ours(infra=None, host=None):
    world = infra or infra_with(config())
    return mc.machine_config(world, tree=TREE, host_config=host or HostConfig(), agent_image=IMAGE)


def configuration(name, *sources):
    return {"name": name, "source": [{"kind": "MachineConfig", "name": source} for source in sources]}


def pool(name="dpu"):
    carried = configuration(TARGET, "00-worker", f"99-{name}-dpu-network-operator")
    return {
        "metadata": {"name": name, "generation": 3},
        "spec": {
            "machineConfigSelector": {
                "matchExpressions": [{"key": ROLE, "operator": "In", "values": ["worker", name]}]
            },
            "nodeSelector": {"matchLabels": {NODE_LABEL: ""}},
            "configuration": carried,
        },
        "status": {
            "observedGeneration": 3,
            "machineCount": 3,
            "updatedMachineCount": 3,
            "degradedMachineCount": 0,
            "configuration": carried,
            "conditions": [{"type": "Updated", "status": "True"}, {"type": "RenderDegraded", "status": "False"}],
        },
    }


def node(name, current=TARGET, desired=TARGET, state="Done", **more):
    prefix = "machineconfiguration.openshift.io/"
    marks = {f"{prefix}currentConfig": current, f"{prefix}desiredConfig": desired, f"{prefix}state": state}
    return {
        "metadata": {"name": name, "labels": {NODE_LABEL: ""}, "annotations": {**marks, **more}},
        "status": {"nodeInfo": {"bootID": f"boot-{name}"}},
    }


def rendered(*configs, name=TARGET):
    """Render MachineConfigs as the machine-config-operator does: merged, and in a newer Ignition version."""
    files = [file for each in configs for file in each["spec"]["config"]["storage"]["files"]]
    units = [unit for each in configs for unit in each["spec"]["config"]["systemd"]["units"]]
    other = {"path": "/etc/motd", "mode": 420, "contents": {"source": "data:,hello", "compression": ""}}
    merged = {"ignition": {"version": "3.5.0"}, "storage": {"files": [other, *files]}, "systemd": {"units": units}}
    return {"metadata": {"name": name}, "spec": {"config": merged}}


def healthy_infra():
    """Return a cluster in which our MachineConfig is applied on every node."""
    own_config = ours()
    return infra_with(
        config(),
        pool=seen(pool()),
        nodes=tuple(node(f"dpu-{i}") for i in range(3)),
        nodes_visibility=Visibility.PRESENT,
        rendered=seen(rendered(own_config)),
        live={mc.ref_of(infra_with(config())): own_config},
        live_complete=True,
        now=NOW,
    )


def edited(infra, edit):
    """Return a copy of the cluster with an edited pool."""
    changed = copy.deepcopy(infra.pool.object)
    assert changed is not None
    edit(changed)
    return dataclasses.replace(infra, pool=seen(changed))


def with_live(infra, obj):
    """Return a copy of the cluster in which our MachineConfig is replaced by `obj`, or absent if it is None."""
    live = {} if obj is None else {mc.ref_of(infra): obj}
    return dataclasses.replace(infra, live=live)
