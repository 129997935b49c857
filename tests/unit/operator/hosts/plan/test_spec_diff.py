"""Where each host of `spec.hosts` stands, given its Node, and how the operator shares hosts with a command."""

import dataclasses
import datetime as dt
import json
from pathlib import Path

import pytest
import yaml

from dpu_operator.hosts.plan.schedule import Direction
from dpu_operator.hosts.plan.spec_diff import diff_spec
from dpu_operator.hosts.plan.status_report import StatusBuilder
from dpu_operator.model.kinds import OVN_KUBE_CONFIG
from dpu_operator.model.objects import Ref
from dpu_operator.plan.maintenance.steps import CORDONED_BEFORE
from dpu_operator.plan.nodes.host_label import DPU_HOST_LABEL, EVICTED, MOVED_BY, POOL_LABEL, PROGRESS, SINCE
from dpu_shared.node_report import State
from tests.unit.operator.example_world import NOW, example_config
from tests.unit.operator.hosts.hand_over_world import HOST, pod
from tests.unit.operator.hosts.operator_rig import OWNER
from tools.lab.cluster import mco, mco_rules
from tools.lab.hosts.workers import MGMT_PORT

OVER, BACK = Direction.HAND_OVER, Direction.TAKE_BACK
LABELS = {DPU_HOST_LABEL: "", POOL_LABEL: ""}
TAINTED = {"taints": [{"key": "dpu.openshift.io/host", "effect": "NoSchedule"}]}
BOOTED = {mco_rules.CURRENT: "rendered-dpu-host-0a", mco_rules.DESIRED: "rendered-dpu-host-0a"}
SERVED = {"labels": LABELS, "spec": TAINTED, MGMT_PORT: "{}", **BOOTED}
SELECTED, LISTED = {"names": [HOST]}, {"takeBack": [HOST]}
RECENTLY, LONG_AGO = ({SINCE: (NOW - dt.timedelta(minutes=minutes)).isoformat()} for minutes in (59, 61))
FENCED = {"spec": {"taints": [{"key": "medik8s.io/remediation", "effect": "NoExecute"}]}}
CORDONED = {"spec": {"unschedulable": True}}


def mark(world, progress=None, *, labels=None, spec=None, by=None, **more):
    annotations = {PROGRESS: progress, MOVED_BY: by, **more}
    patch = {"metadata": {"labels": labels or {}, "annotations": annotations}, "spec": spec or {}}
    world.api.patch("v1/Node", HOST, patch)


def planned(world, hosts):
    infra, side = world.observe()
    infra = dataclasses.replace(infra, now=NOW, config=infra.config | {"spec": infra.config["spec"] | {"hosts": hosts}})
    return StatusBuilder(diff_spec(infra, side.tenant))


RACK = {"selector": {"matchLabels": {"rack": "7"}}}
CASES = {
    "selected by name": ({}, SELECTED, OVER, "HandingOver"),
    "selected by label": ({"labels": {"rack": "7"}}, RACK, OVER, "HandingOver"),
    "not selected": ({}, RACK, None, "NoHostSelected"),
    "paused": ({}, SELECTED | {"paused": True}, OVER, "HostsPaused"),
    "served": (SERVED | {"progress": "HandedOver"}, SELECTED, None, "HostsMoved"),
    "served by the first release": (SERVED, SELECTED, None, "HostsMoved"),
    "only labelled": ({"labels": LABELS}, SELECTED, OVER, "HandingOver"),
    "joined with labels and taint": (SERVED | {MGMT_PORT: None}, SELECTED, OVER, "HandingOver"),
    "in service without a taint, and paused": (SERVED | {"spec": {}}, SELECTED | {"paused": True}, OVER, "HostsPaused"),
    "joined, and paused": (BOOTED, SELECTED | {"paused": True}, OVER, "HandingOver"),
    "served, and no longer selected": (SERVED | {"progress": "HandedOver", "by": OWNER}, {}, None, "NoHostSelected"),
    "under way, and no longer selected": ({"progress": "HandingOver", "by": OWNER}, {}, OVER, "HandingOver"),
    "under way, and paused": ({"progress": "HandingOver", "by": OWNER}, {"paused": True}, OVER, "HandingOver"),
    "its pods are missing": (SERVED | {"progress": "HandedOver", "by": OWNER, EVICTED: "a"}, {}, OVER, "HandingOver"),
    "listed for a take-back": (SERVED | {"progress": "HandedOver"}, SELECTED | LISTED, BACK, "TakingBack"),
    "listed, with its own network": ({}, SELECTED | LISTED, None, "HostsMoved"),
    "half taken back, and no longer listed": ({"progress": "TakingBack", "by": OWNER}, SELECTED, BACK, "TakingBack"),
    "taken back, and no longer listed": ({"progress": "TakenBack", "by": OWNER}, SELECTED, OVER, "HandingOver"),
    "taken back by a command": ({"progress": "TakenBack"}, SELECTED, None, "MovedByCommand"),
    "taken back by another resource": ({"progress": "TakenBack", "by": "a/b"}, SELECTED, None, "MovedByCommand"),
    "moved by a command": ({"progress": "HandingOver"} | RECENTLY, SELECTED, None, "MovedByCommand"),
    "abandoned by a command": ({"progress": "HandingOver"} | LONG_AGO | CORDONED, SELECTED, OVER, "HandingOver"),
    "abandoned in the other direction": ({"progress": "TakingBack"} | LONG_AGO, SELECTED, None, "MovedByCommand"),
    "moved by another resource": ({"progress": "HandingOver", "by": "a/b"}, LISTED, None, "MovedByCommand"),
    "cordoned": (CORDONED, SELECTED, None, "HostCordoned"),
    "fenced": (FENCED, SELECTED, None, "HostCordoned"),
    "cordoned, and listed": (SERVED | CORDONED, LISTED, None, "HostCordoned"),
    "drained for its DPU, and listed": (SERVED | CORDONED | {CORDONED_BEFORE: "false"}, LISTED, BACK, "TakingBack"),
}  # fmt: skip


@pytest.mark.parametrize("case", CASES)
def test_node_and_spec_decide_the_move(world, case):
    node, hosts, direction, reason = CASES[case]
    mark(world, **node)
    found = planned(world, hosts)
    moves = [move.direction for move in found.moves if not move.held]
    assert (moves, found.report().condition.reason) == ([direction] if direction else [], reason)


def test_host_without_a_ready_dpu_holds_up_no_other(world):
    world.report(state=State.BLOCKED)
    found = planned(world, {"names": [*world.hosts[:2], "not-yet"]})
    assert [move.host for move in found.moves if move.waits] == [world.hosts[1]]
    waits = {each["name"]: each["message"] for each in found.report().status["pending"]}
    assert ("dpu-0 is not ready" in waits[HOST], waits["not-yet"]) == (True, "The tenant has no node not-yet.")


@pytest.mark.parametrize(
    ("node", "hosts", "reason"),
    [
        ({}, SELECTED, "HandingOver"),
        ({}, SELECTED | {"paused": True}, "HostsPaused"),
        ({}, {"names": ["typo"]}, "HostNotFound"),
        (CORDONED, SELECTED, "HostCordoned"),
        (SERVED, LISTED, "TakingBack"),
    ],
)
def test_pending_host_has_its_reason(world, node, hosts, reason):
    mark(world, **node)
    assert [each["reason"] for each in planned(world, hosts).report().status["pending"]] == [reason]


UNUSABLE = {
    "'team=Net Ops', which is not a valid label": {"verificationLabels": {"team": "Net Ops"}},
    "privileged pods": {"verificationLabels": {"pod-security.kubernetes.io/enforce": "privileged"}},
    "'rack id=7'": {"selector": {"matchLabels": {"rack id": "7"}}},
    "'rack=r7,r8'": {"selector": {"matchExpressions": [{"key": "rack", "operator": "In", "values": ["r7,r8"]}]}},
    "CPU and kernel features": {
        "selector": {"matchExpressions": [{"key": "feature.node.kubernetes.io/cpu-x", "operator": "DoesNotExist"}]}
    },
}


@pytest.mark.parametrize("cause", UNUSABLE)
def test_label_that_cannot_work_starts_no_host(world, command, cause):
    found = planned(world, SELECTED | UNUSABLE[cause])
    condition = found.report().condition
    assert (condition.reason, cause in condition.message) == ("HostsInvalid", True)
    assert not [move for move in found.moves if not move.held]
    assert cause in preview(command, SELECTED | UNUSABLE[cause], code=1).err


def preview(command, hosts, *options, code=0):
    config = example_config()
    Path("resource.yaml").write_text(yaml.safe_dump(config | {"spec": config["spec"] | {"hosts": hosts}}), "utf-8")
    return command("preview", "-f", "resource.yaml", *options, code=code)


def test_preview_shows_the_findings_of_every_host(world, command):
    for host in world.hosts[:2]:
        world.tenant.put(pod(f"alone-{host[-1]}", owner=None, node=host))
    world.tenant.put(pod("csi", owner="DaemonSet", node=world.hosts[2]))
    world.spec(world.hosts[1], unschedulable=True)
    found = json.loads(preview(command, {"names": world.hosts}, "-o", "json").out)
    assert [each["waits"] for each in found["hosts"]] == [True, True, False]
    for result, host, text in (("failed", 0, "alone-0"), ("failed", 1, "alone-1"), ("warning", 2, "shop/csi")):
        first = next(each for each in found["checks"] if text in each["message"])
        assert (first["result"], first["names"]) == (result, [world.hosts[host]])
    assert world.tenant.writes == []


def test_preview_does_not_report_what_the_operator_prepares(bare, command):
    for each in bare.plan().objects_for(()):
        bare.api.apply(each)
    bare.settle()
    outcome = preview(command, {"names": bare.hosts})
    assert outcome.err == "3 hosts would move, 0 would wait, and 0 need no change.\n"


def test_preview_names_the_missing_consent(world, command):
    world.api.delete(mco.POOL, "dpu-host")
    world.set_release("4.23.1")
    assert "dpu-host-0 and 2 other hosts: MachineConfigPool dpu-host is missing" in (
        error := preview(command, {"names": world.hosts}).err
    )
    assert ("hosts manifests -f FILE --release 4.23`" in error, "hosts prepare" in error) == (True, False)


def test_preview_rejects_a_control_plane_node(world, command):
    world.label(HOST, **{"node-role.kubernetes.io/control-plane": ""})
    assert "is a control plane node" in preview(command, SELECTED).last_line


def test_command_takes_a_host_from_the_operator(world, command):
    command.interrupt_after(2)
    command.hand_over(code=130)
    world.annotate(HOST, {MOVED_BY: OWNER})
    assert planned(world, SELECTED).moves[0].under_way
    command.interrupt_after(1)
    command.hand_over(code=130)
    assert planned(world, SELECTED).moves[0].held == "MovedByCommand"


def test_command_does_not_hand_over_a_listed_host(world, command):
    world.infra.patch_now(Ref(OVN_KUBE_CONFIG, "tenant-1", "cluster"), {"spec": {"hosts": LISTED}})
    assert "spec.hosts.takeBack" in command.hand_over(code=3).err
