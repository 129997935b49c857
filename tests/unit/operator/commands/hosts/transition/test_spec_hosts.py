"""What the operator does for `spec.hosts`, given the state of the Nodes, and how it yields to a command."""

import asyncio
import dataclasses

import pytest

from dpu_operator.hosts import observer, session
from dpu_operator.hosts.plan import agenda
from dpu_operator.hosts.plan.agenda import Agenda, Stop
from dpu_operator.hosts.plan.settings import HostsSettings
from dpu_operator.hosts.plan.survey import Direction, rules_of, survey
from dpu_operator.model.kinds import NODE, OVN_KUBE_CONFIG
from dpu_operator.model.objects import Ref
from dpu_operator.plan.maintenance.cases import HELD_FOR
from dpu_operator.plan.nodes.host_label import DPU_HOST_LABEL, EVICTED, FAILED_CHECKS, MOVED_BY, POOL_LABEL, PROGRESS
from dpu_shared.errors import UserError
from dpu_shared.node_report import State
from tests.unit.operator.commands.hosts.transition.world import HOST
from tools.lab.cluster import mco

OWNER, OVER, BACK = "tenant-1/cluster", Direction.HAND_OVER, Direction.TAKE_BACK
SERVED = {DPU_HOST_LABEL: "", POOL_LABEL: ""}
SELECTED, LISTED = {"names": [HOST]}, {"takeBack": [HOST]}


def mark(world, progress=None, *, labels=None, by=None, host=HOST, **more):
    annotations = {PROGRESS: progress, MOVED_BY: by, **more}
    world.api.patch("v1/Node", host, {"metadata": {"labels": labels or {}, "annotations": annotations}})


def observed(world, hosts):
    infra, side = world.observe()
    config = infra.config | {"spec": infra.spec | {"hosts": hosts}}
    return dataclasses.replace(infra, config=config), side.tenant


def planned(world, hosts, stops=None):
    infra, tenant = observed(world, hosts)
    return Agenda(HostsSettings.from_spec(infra.spec), survey(infra, tenant), stops or {})


def moves(found):
    return {host: direction for direction in Direction for host in found.hosts(direction)}


CASES = {
    "selected by name": ({}, SELECTED, OVER, "HandingOver"),
    "selected by label": ({"labels": {"rack": "7"}}, {"selector": {"matchLabels": {"rack": "7"}}}, OVER, "HandingOver"),
    "not selected": ({}, {"selector": {"matchLabels": {"rack": "7"}}}, None, "NoHostSelected"),
    "paused": ({}, SELECTED | {"paused": True}, None, "HostsPaused"),
    "served": ({"progress": "HandedOver", "labels": SERVED}, SELECTED, None, "HostsMoved"),
    "served by an earlier release": ({"labels": SERVED}, SELECTED, None, "HostsMoved"),
    "served, and no longer selected": (
        {"progress": "HandedOver", "labels": SERVED, "by": OWNER},
        {},
        None,
        "NoHostSelected",
    ),
    "under way, and no longer selected": ({"progress": "HandingOver", "by": OWNER}, {}, OVER, "HandingOver"),
    "under way, and paused": (
        {"progress": "HandingOver", "by": OWNER},
        SELECTED | {"paused": True},
        OVER,
        "HandingOver",
    ),
    "its workloads have not returned": (
        {"progress": "HandedOver", "labels": SERVED, "by": OWNER, EVICTED: "a"},
        {},
        OVER,
        "HandingOver",
    ),
    "listed for a take-back": ({"progress": "HandedOver", "labels": SERVED}, SELECTED | LISTED, BACK, "TakingBack"),
    "listed, with its own network": ({}, SELECTED | LISTED, None, "HostsMoved"),
    "half taken back, and no longer listed": ({"progress": "TakingBack", "by": OWNER}, SELECTED, BACK, "TakingBack"),
    "taken back, and no longer listed": ({"progress": "TakenBack", "by": OWNER}, SELECTED, OVER, "HandingOver"),
    "taken back by a command": ({"progress": "TakenBack"}, SELECTED, None, "MovedByCommand"),
    "moved by a command": ({"progress": "HandingOver"}, SELECTED, None, "MovedByCommand"),
    "moved by another resource": ({"progress": "HandingOver", "by": "a/b"}, LISTED, None, "MovedByCommand"),
}


@pytest.mark.parametrize("case", CASES)
def test_node_and_spec_decide_the_move(world, case):
    node, hosts, direction, reason = CASES[case]
    mark(world, **node)
    found = planned(world, hosts)
    assert (moves(found), found.report().condition.reason) == ({HOST: direction} if direction else {}, reason)


def test_host_without_a_ready_dpu_holds_up_no_other(world):
    world.report(state=State.BLOCKED)
    found = planned(world, {"names": [*world.hosts[:2], "not-yet"]})
    assert moves(found) == {world.hosts[1]: OVER}
    waits = {each["name"]: each["message"] for each in found.report().status["pending"]}
    assert ("dpu-0 is not ready" in waits[HOST], waits["not-yet"]) == (True, "The tenant has no node not-yet.")


STOP = Stop(HOST, OVER, 1, "No traffic.")


@pytest.fixture
def stopped(world):
    """The first host has failed its verification, the second is under way, and the third has not started."""
    mark(world, "HandingOver", by=OWNER, **{FAILED_CHECKS: "worker"})
    mark(world, "HandingOver", by=OWNER, host=world.hosts[1])
    return world


def test_agenda_after_a_failure_has_only_the_other_hosts_under_way(stopped):
    selected = {"names": stopped.hosts}
    assert moves(planned(stopped, selected)) == dict.fromkeys(stopped.hosts, OVER)
    assert moves(planned(stopped, selected, {OVER: STOP})) == {stopped.hosts[1]: OVER}


def test_failure_is_the_reason_of_the_condition(stopped):
    assert planned(stopped, {"names": stopped.hosts}, {OVER: STOP}).report().condition.reason == "HostMoveFailed"


def test_failure_can_be_read_back_from_the_status(stopped):
    status = planned(stopped, {"names": stopped.hosts}, {OVER: STOP}).report().status
    assert Stop.from_status({"status": {"hosts": status}}) == [STOP]


def test_failure_stays_in_the_status_while_the_tenant_is_unknown(stopped):
    status = planned(stopped, {"names": stopped.hosts}, {OVER: STOP}).report().status
    assert agenda.unknown({}, [STOP], "it is unreachable").status["failures"] == status["failures"]


def test_agenda_has_the_take_back_of_the_failed_host(stopped):
    """The agenda only selects hosts. Whether one gets a slot is decided by the session."""
    assert moves(planned(stopped, {"names": stopped.hosts} | LISTED, {OVER: STOP}))[HOST] is BACK


def test_command_takes_a_host_from_the_operator(world, command):
    command.interrupt_after(2)
    command.hand_over(code=130)
    world.annotate(HOST, {MOVED_BY: OWNER})
    rules = rules_of(*observed(world, SELECTED))
    assert rules.permits(world.node(), OVER)
    command.interrupt_after(1)
    command.hand_over(code=130)
    assert not rules.permits(world.node(), OVER)


def test_command_does_not_hand_over_a_listed_host(world, command):
    world.infra.patch_now(Ref(OVN_KUBE_CONFIG, "tenant-1", "cluster"), {"spec": {"hosts": LISTED}})
    assert "spec.hosts.takeBack" in command.hand_over(code=3).err


def run_session(world, hosts, until=lambda transitions: False):
    """Run one session of the operator, and return its last transitions."""
    infra, tenant = observed(world, hosts | {"verification": "Disabled"})
    mover, seen = session.OperatorMover(rules_of(infra, tenant), OVER, asyncio.Lock()), []

    def report(transitions):
        seen[:] = transitions
        if until(transitions):
            raise StopAsyncIteration

    async def run():
        access = world.tenant.access
        async with observer.connect(infra.config, access, world.infra.access) as clusters:
            await session.run(clusters, hosts["names"], mover, report)

    try:
        asyncio.run(run())
    except StopAsyncIteration:
        assert until(seen)
    return seen


@pytest.fixture
def connected(world, command, monkeypatch):
    async def nothing_missing(*_, **__):
        return []

    command("list", code=0)  # gives both servers their addresses
    command.max_idle = 1000
    monkeypatch.setattr(session.permissions, "missing", nothing_missing)
    return world


def test_drained_host_counts_against_the_limit(connected):
    drained = connected.hosts[1]
    connected.set_pool("dpu-host", maxUnavailable=3)
    connected.api.patch("v1/Node", drained, {"spec": {"unschedulable": True}})
    connected.annotate(drained, {HELD_FOR: "other/cluster dpu-9"})
    (waiting,) = run_session(connected, SELECTED, lambda found: f"{drained} to return" in "".join(found[0].lines))
    assert (waiting.is_under_way, connected.cordoned()) == (False, False)
    run_session(connected, SELECTED | {"maxUnavailable": 2})
    assert (connected.states()[0], connected.annotations()[MOVED_BY]) == ("HandedOver", OWNER)


def test_nothing_is_prepared_before_the_administrators_settings(connected):
    connected.api.delete(mco.POOL, "dpu-host")
    before = len(connected.tenant.writes)
    with pytest.raises(UserError, match=r"dpu-host is missing .* `dpu-operator hosts manifests"):
        run_session(connected, SELECTED)
    assert not [ref for _, ref, _ in connected.tenant.writes[before:] if ref.kind == NODE]
