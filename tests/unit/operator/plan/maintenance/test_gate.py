"""Tests for the gate pod on each DPU: the objects that create it, and how its state is read."""

import copy
import dataclasses
import json
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from dpu_operator.model.kinds import DISRUPTION_BUDGET, REPLICA_SET
from dpu_operator.model.objects import Ref
from dpu_operator.plan.maintenance import gate
from dpu_operator.plan.maintenance.gate import FINALIZER, GATE
from tests.unit.operator.example_world import healthy
from tests.unit.operator.plan.maintenance.drain_simulation import DPUS, NAMESPACE, Simulation, pod
from tools.programs.waiting import eventually


@pytest.fixture
def infra():
    return Simulation().observe()[0]


def with_pods(infra, *pods):
    return dataclasses.replace(infra, gate_pods=pods)


def gate_pod(name="gate", *, phase="Running", finalizers=(FINALIZER,), **more):
    made = pod(name, "dpu-0", NAMESPACE, labels={"app": GATE}, finalizers=list(finalizers), **more)
    made["status"]["phase"] = phase
    return made


TERMINATING = {"deletionTimestamp": "2026-05-20T12:00:00Z"}


def test_objects_are_independent_of_input_order(infra):
    nodes = copy.deepcopy(infra.nodes)
    for index, node in enumerate(nodes):
        node["spec"]["taints"] = [{"key": f"team-{key}", "effect": "NoSchedule"} for key in (index, 1, 0)]
    mixed = dataclasses.replace(infra, nodes=nodes[::-1], gate_pods=infra.gate_pods[::-1])
    first, second = gate.objects(infra, nodes), gate.objects(mixed, nodes[::-1])
    assert json.dumps(first) == json.dumps(second)
    assert json.dumps(first) == json.dumps(gate.objects(infra, nodes)), "no state is kept between two calls"


def test_drain_or_reboot_does_not_change_the_replica_set(infra):
    """Otherwise each would cause a write, and tolerating `unschedulable` would block the drain with a new gate."""
    nodes = copy.deepcopy(infra.nodes)
    for name in ("unschedulable", "not-ready", "unreachable"):
        nodes[0]["spec"].setdefault("taints", []).append({"key": f"node.kubernetes.io/{name}", "effect": "NoSchedule"})
    assert gate.objects(infra, nodes) == gate.objects(infra, infra.nodes)


def test_no_gate_is_scheduled_to_a_dpu_that_shuts_down(infra):
    (made,) = gate.objects(infra, infra.nodes)
    tolerations = made["spec"]["template"]["spec"]["tolerations"]
    tolerated = {each.get("key") for each in tolerations if each["effect"] == "NoSchedule"}
    assert "node.kubernetes.io/not-ready" not in tolerated
    assert "node.kubernetes.io/disk-pressure" in tolerated


def test_each_dpu_gets_one_gate_with_a_finalizer(infra):
    (made,) = gate.objects(infra, infra.nodes)
    assert made["spec"]["replicas"] == len(DPUS)
    assert made["spec"]["template"]["metadata"]["finalizers"] == [FINALIZER]
    assert made["spec"]["template"]["spec"]["topologySpreadConstraints"][0]["maxSkew"] == 1


def test_gate_needs_only_python_and_exits_on_sigterm(infra, tmp_path):
    (made,) = gate.objects(infra, infra.nodes)
    (tmp_path / "python3").symlink_to(Path(sys.executable).resolve())
    command = made["spec"]["template"]["spec"]["containers"][0]["command"]
    with subprocess.Popen(command, env={"PATH": str(tmp_path)}) as process:
        try:
            eventually(lambda: "sigtimedwait" in Path(f"/proc/{process.pid}/wchan").read_text(encoding="utf-8"))
            process.send_signal(signal.SIGTERM)
            assert process.wait(60) == 0, "the signal's default action would not stop PID 1"
        finally:
            process.kill()


def test_no_gates_without_a_dpu_or_an_image(infra):
    assert gate.objects(infra, ()) == ()
    for images in ({}, {"agent": "docker://quay.io/x:v1"}):
        assert gate.objects(dataclasses.replace(infra, images=images), infra.nodes) == ()


def test_dpu_leaving_the_pool_keeps_the_others_gates(infra):
    """Its gate pod stays in place, and a scaled-down ReplicaSet could delete any of the pods."""
    infra = dataclasses.replace(infra, nodes=infra.nodes[1:])
    assert [made["spec"]["replicas"] for made in gate.objects(infra, infra.nodes)] == [3]
    gone = with_pods(infra, *(p for p in infra.gate_pods if p["spec"]["nodeName"] != "dpu-0"))
    ended = with_pods(infra, *gone.gate_pods, gate_pod(phase="Failed"))
    for left in (gone, ended):
        assert [made["spec"]["replicas"] for made in gate.objects(left, infra.nodes)] == [2]


@pytest.mark.parametrize(
    ("found", "there"),
    [
        pytest.param(gate_pod(), True, id="one that runs"),
        pytest.param(gate_pod(ready=False), True, id="one that does not run: it is still waited for"),
        pytest.param(gate_pod(**TERMINATING), True, id="one that a drain waits for"),
        pytest.param(gate_pod(phase="Failed"), True, id="one that the kubelet has ended, for which a drain waits, too"),
        pytest.param(gate_pod(finalizers=()), True, id="one from an earlier version, which gets its finalizer"),
        pytest.param(gate_pod(finalizers=(), **TERMINATING), False, id="one that is no longer held"),
        pytest.param(gate_pod(finalizers=(), phase="Failed"), False, id="one that has exited and blocks nothing"),
    ],
)
def test_only_pods_that_block_a_drain_count_as_gates(infra, found, there):
    assert gate.gates(with_pods(infra, found)) == ({"dpu-0": [found]} if there else {})


def test_unscheduled_gate_pods_are_ignored(infra):
    waiting = gate_pod()
    waiting["spec"] = {"nodeName": None}
    assert gate.gates(with_pods(infra, waiting)) == {}


def test_other_finalizers_are_kept():
    other = gate_pod(finalizers=("example.com/other",))
    assert gate.closed(other, "").body["metadata"]["finalizers"] == ["example.com/other", FINALIZER]
    both = gate_pod(finalizers=("example.com/other", FINALIZER))
    assert gate.opened(both, "").body["metadata"]["finalizers"] == ["example.com/other"]
    assert gate.opened(gate_pod(), "").body["metadata"]["finalizers"] is None


def test_old_budget_stays_until_all_gates_have_finalizers(infra):
    """Otherwise a DPU whose drain began before the operator's upgrade could go down during the switch."""
    budget = {Ref(DISRUPTION_BUDGET, NAMESPACE, GATE)}
    assert gate.kept(with_pods(infra, gate_pod(), gate_pod("older", finalizers=()))) == budget
    assert gate.kept(with_pods(infra, gate_pod(), gate_pod("older", finalizers=(), **TERMINATING))) == set()
    assert gate.kept(with_pods(infra, gate_pod())) == set()


def test_replica_set_stays_until_gates_are_listed():
    """After a restart the operator sees the ReplicaSet before its pods. Deleting it would release every DPU."""
    world = healthy()
    world.config["spec"]["maintenance"] = {"drainHosts": "Enabled"}
    world.converge()
    made = [ref for ref in world.server.objects if ref.kind == REPLICA_SET]
    assert len(made) == 1
    assert world.plan().steps == ()
    world.infra_changes["gates_complete"] = False
    assert world.plan().steps == ()
