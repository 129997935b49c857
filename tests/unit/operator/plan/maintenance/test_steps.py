"""What is done to a host and to its DPU, one look after the other, and that each is left as it was."""

import dataclasses
import datetime as dt

import pytest

from dpu_operator.kinds import NODE, NODE_MAINTENANCE, POD
from dpu_operator.model.clusters import DrainRights
from dpu_operator.model.objects import OWNER_ANNOTATION, Ref
from dpu_operator.model.planned import Apply, Delete, Evict, HostWork, Patch
from dpu_operator.plan.maintenance import steps
from dpu_operator.plan.maintenance.cases import HELD_FOR
from dpu_operator.plan.maintenance.gate import GATE
from dpu_operator.plan.maintenance.pods import DRAINED_SINCE
from dpu_operator.plan.maintenance.steps import AGENT_FORGETS, CORDONED_BEFORE
from dpu_operator.plan.nodes.host_label import DPU_HOST_LABEL
from dpu_shared.node_report import HOST_DRAINED
from tests.unit.operator.plan.maintenance.simulation import DPUS, NAMESPACE, Simulation, host_of, node

HOST, DPU = Ref(NODE, None, "host-0"), Ref(NODE, None, "dpu-0")


def draining(dpu="dpu-0", *, mco=False):
    """Somebody drains a DPU, and waits for its gate."""
    world = Simulation()
    for _ in range(2 + mco):
        world.happens("drain", dpu, int(mco))
    return world


def turn(world):
    """One turn of the operator: what it does, and to what."""
    todo = world.plan().steps
    for step in todo:
        world.do(step)
    return [f"{type(step).__name__} {step.ref.name}" for step in todo]


def emptied(*, mco=False):
    """The DPU's host is held and empty, and the DPU may go."""
    world = draining(mco=mco)
    for _ in range(3):
        turn(world)
        world.happens("kubelet", "dpu-0", 0)
    assert world.plan().steps == ()
    return world


def notes(world, ref=HOST):
    return (world.infra if ref == DPU else world.tenant).objects[ref]["metadata"]["annotations"]


def cordoned(world):
    return bool(world.tenant.objects[HOST]["spec"].get("unschedulable"))


def test_a_host_is_cordoned_then_emptied_and_then_its_dpu_may_go():
    world = draining()
    assert turn(world) == ["Patch host-0"]
    assert (notes(world)[HELD_FOR], cordoned(world)) == (f"{NAMESPACE}/cluster dpu-0", True)
    assert turn(world) == ["Evict web-1"]
    assert turn(world) == [], "a pod that ends is waited for, and not evicted again"
    world.happens("kubelet", "dpu-0", 0)
    (opened,) = world.plan().steps
    assert isinstance(opened, Patch)
    assert (opened.ref.name, opened.empty_host) == (f"{GATE}-dpu-0", "host-0")


def test_nothing_is_done_for_a_dpu_that_is_only_cordoned():
    world = Simulation()
    world.happens("drain", "dpu-0", 0)
    assert world.plan() == HostWork()


@pytest.mark.parametrize("part", [slice(1), slice(-1, None)], ids=["the first", "the last"])
def test_of_each_plan_one_step_is_enough_to_get_on(part):
    """Whoever is killed after it, the next one goes on from there."""
    world = Simulation(most=3)
    for dpu in DPUS * 2:
        world.happens("schedule", dpu, 0)
        world.happens("drain", dpu, 0)
    for _ in range(200):
        for step in world.plan().steps[part]:
            world.do(step)
        for dpu in DPUS:
            for event in ("kubelet", "gates", "ovnkube", "agent", *(["drain"] if dpu in world.drains else [])):
                world.happens(event, dpu, 1)
        if not (world.drains or world.left_over()):
            return
    pytest.fail(f"{world.drains} {world.left_over()}")


@pytest.mark.parametrize("ended", [False, True], ids=["before its end", "after its end"])
def test_a_drain_that_is_given_up_gives_the_host_back_when_its_dpu_has_a_gate(ended):
    world = emptied() if ended else draining()
    turn(world)
    world.happens("uncordon", "dpu-0", 0)
    if ended:
        assert turn(world) == [], "the next drain would find no gate"
    for _ in range(2):
        world.happens("gates", "dpu-0", 0)
    assert turn(world) == ([] if ended else [f"Patch {GATE}-dpu-0"]) + ["Patch host-0"]
    assert (notes(world), cordoned(world), world.left_over()) == ({}, False, [])


def test_a_dpu_that_is_uncordoned_between_its_drain_and_its_reboot_reboots_all_the_same():
    """The machine-config-operator looks at the cordon no more by then, and says that in its annotation."""
    world = emptied(mco=True)
    world.happens("drain", "dpu-0", 1)
    assert world.drains["dpu-0"] == "done"
    world.happens("uncordon", "dpu-0", 0)
    world.happens("gates", "dpu-0", 0)
    assert turn(world) == []
    assert cordoned(world)


def test_a_host_comes_back_when_its_dpu_would_wait_for_it_again():
    """Whoever drains the DPU at once, as the machine-config-operator may, would find no gate."""
    world = emptied()
    for event in ("drain", "drain", "ovnkube", "agent", "drain"):
        world.happens(event, "dpu-0", 1)
    assert "dpu-0" not in world.drains
    assert turn(world) == []
    for _ in range(3):
        world.happens("gates", "dpu-0", 0)
    assert turn(world) == ["Patch host-0"]


# people


@pytest.mark.parametrize("before", ["cordoned", ""])
def test_a_host_is_cordoned_afterwards_as_it_was_before(before):
    world = Simulation()
    if before:
        world.happens("administrator", "dpu-0", 0)
    world.happens("drain", "dpu-0", 0)
    world.happens("drain", "dpu-0", 0)
    world.settle()
    assert (notes(world), cordoned(world), world.left_over()) == ({}, bool(before), [])


def test_whoever_uncordons_a_held_host_does_not_find_it_cordoned_afterwards():
    world = Simulation()
    world.happens("administrator", "dpu-0", 0)
    world.happens("drain", "dpu-0", 0)
    world.happens("drain", "dpu-0", 0)
    turn(world)
    assert notes(world)[CORDONED_BEFORE] == "true"
    world.happens("administrator", "dpu-0", 0)
    assert turn(world) == ["Patch host-0"], "it is still to be emptied"
    assert notes(world)[CORDONED_BEFORE] == "false"
    world.happens("administrator", "dpu-0", 0)
    world.happens("uncordon", "dpu-0", 0)
    world.settle()
    assert not cordoned(world)


def test_a_host_whose_mark_somebody_has_taken_off_is_held_again_and_not_taken_for_cordoned_before():
    world = draining()
    turn(world)
    world.tenant.patch_now(HOST, {"metadata": {"annotations": {HELD_FOR: None}}})
    assert turn(world) == ["Patch host-0"]
    assert notes(world)[CORDONED_BEFORE] == "false"


# the pool, and the switch


def test_a_dpu_that_leaves_the_pool_is_held_back_no_more_and_its_host_is_given_back():
    world = draining()
    turn(world)
    world.happens("pool", "dpu-0", 0)
    assert sorted(turn(world)) == [f"Patch {GATE}-dpu-0", "Patch host-0"]
    assert (notes(world), cordoned(world)) == ({}, False)
    world.happens("drain", "dpu-0", 0)
    assert world.drains["dpu-0"] == "done"


def test_a_gate_of_an_earlier_version_holds_from_now_on_by_itself():
    world = Simulation()
    gate = Ref(POD, NAMESPACE, f"{GATE}-dpu-0")
    world.infra.patch_now(gate, {"metadata": {"finalizers": None}})
    assert turn(world) == [f"Patch {gate.name}"]
    assert world.left_over() == []


def test_a_host_that_is_held_for_a_dpu_with_another_one_is_given_back():
    world = emptied()
    hold = {"metadata": {"annotations": {HELD_FOR: f"{NAMESPACE}/cluster dpu-0"}}, "spec": {"unschedulable": True}}
    world.tenant.patch_now(Ref(NODE, None, "host-1"), hold)
    world.settle()
    assert world.left_over() == []


@pytest.mark.parametrize("dpu_is_leaving", [True, False])
def test_host_that_was_taken_back_is_released_at_once(dpu_is_leaving):
    world = emptied(mco=dpu_is_leaving)
    if not dpu_is_leaving:
        world.infra.patch_now(DPU, {"spec": {"unschedulable": None}})
    turn(world)
    assert cordoned(world), "the DPU does not serve its host yet"
    world.tenant.patch_now(HOST, {"metadata": {"labels": {DPU_HOST_LABEL: None}}})
    assert "Patch host-0" in turn(world)
    assert "Patch host-0" not in turn(world)
    assert (HELD_FOR in notes(world), cordoned(world)) == (False, False)
    assert steps.REMEDIATION not in world.tenant.objects[HOST]["metadata"]["labels"]


def test_without_maintenance_hosts_are_given_back_though_agents_still_wait():
    world = Simulation()
    world.happens("agent", "dpu-0", 0)
    turn(world)
    assert cordoned(world)
    world.happens("switch", "dpu-0", 0)
    assert sorted(turn(world)) == [*(f"Patch {GATE}-{dpu}" for dpu in DPUS), "Patch host-0"]
    assert (notes(world), cordoned(world)) == ({}, False)


def test_hosts_that_another_resource_has_taken_from_the_tenant_count():
    world = draining()
    other = node("host-7")
    other["metadata"]["annotations"] = {HELD_FOR: "tenant-1b/cluster dpu-7"}
    world.tenant.put(other)
    assert turn(world) == []
    world.most = 2
    assert turn(world) == ["Patch host-0"]


def test_where_no_gate_can_be_made_a_host_does_not_wait_for_one():
    world = emptied()
    for event in ("drain", "drain", "ovnkube", "agent", "drain"):
        world.happens(event, "dpu-0", 1)
    infra, tenant = world.look()
    infra = dataclasses.replace(infra, images={})
    found = world.maintenance(infra, tenant)
    assert found is not None
    assert [step.ref for step in steps.work(infra, tenant, found).steps] == [HOST]


# agents that wait


def permitted():
    """An agent may do what it waits with, and knows it."""
    world = Simulation()
    world.happens("agent", "dpu-0", 0)
    for _ in range(3):
        turn(world)
        world.happens("kubelet", "dpu-0", 0)
    assert notes(world, DPU)[HOST_DRAINED] == world.infra.objects[DPU]["status"]["nodeInfo"]["bootID"]
    world.happens("agent", "dpu-0", 1)
    return world


def test_an_agent_is_told_that_its_host_is_empty_and_has_to_hear_that_this_ends():
    world = permitted()
    world.happens("agent", "dpu-0", 1)  # it has done it
    assert world.waits == set()
    assert turn(world) == ["Patch dpu-0"]
    assert notes(world, DPU)[HOST_DRAINED].startswith("ended ")
    assert turn(world) == [], "it may believe still that its host is empty"
    world.happens("agent", "dpu-0", 1)
    assert turn(world) == ["Patch dpu-0"]
    assert turn(world) == ["Patch host-0"]
    assert (HOST_DRAINED in notes(world, DPU), notes(world)) == (False, {})


def test_an_agent_whose_clock_is_ahead_has_to_hear_it_too():
    world = permitted()
    ahead = (world.now + dt.timedelta(minutes=2)).strftime("%Y-%m-%dT%H:%M:%SZ")
    world.happens("agent", "dpu-0", 1)
    world.infra.patch_now(DPU, {"metadata": {"annotations": {"dpu.openshift.io/agent-time": ahead}}})
    turn(world)
    assert turn(world) == []


def test_an_agent_that_reports_no_more_is_waited_for_until_it_has_forgotten():
    world = permitted()
    world.happens("agent", "dpu-0", 1)
    turn(world)
    infra, tenant = world.look()
    found = world.maintenance(infra, tenant)
    assert found is not None
    (due,) = steps.wake_at(tenant, found, infra.now)
    assert due - infra.now > AGENT_FORGETS
    world.now = due
    assert turn(world) == ["Patch dpu-0"]


# a tenant whose own operator drains nodes


def maintained(name, phase="Running", *, ours=False, **meta):
    notes = {OWNER_ANNOTATION: f"{NAMESPACE}/cluster"} if ours else {}
    made = {"metadata": {"name": name, "uid": f"uid of {name}", "annotations": notes, **meta}}
    return made | {"spec": {"nodeName": "host-0"}, "status": {"phase": phase}}


def with_maintenances(world, *there):
    infra, tenant = world.look()
    tenant = dataclasses.replace(tenant, maintenances=there)
    found = world.maintenance(infra, tenant)
    assert found is not None
    return steps.work(infra, tenant, found).steps


def test_the_tenants_own_operator_is_asked_to_drain_and_waited_for():
    world = draining()
    turn(world)
    world.plan()
    (asked,) = with_maintenances(world)
    assert isinstance(asked, Apply)
    assert (asked.object["metadata"]["name"], asked.object["spec"]["nodeName"]) == ("dpu-host-0", "host-0")
    assert with_maintenances(world, maintained("dpu-host-0", ours=True)) == ()
    assert with_maintenances(world, maintained("somebody's")) == ()


def test_where_nobody_takes_up_a_maintenance_the_operator_drains_by_itself():
    """The type stays in the tenant when the operator for it is removed."""
    world = draining()
    turn(world)
    world.plan()
    asked = maintained("dpu-host-0", "", ours=True, creationTimestamp=f"{world.now:%Y-%m-%dT%H:%M:%SZ}")
    assert with_maintenances(world, asked) == ()
    infra, tenant = world.look()
    found = world.maintenance(infra, tenant)
    (due,) = steps.wake_at(dataclasses.replace(tenant, maintenances=(asked,)), found, infra.now)
    world.now = due
    assert [type(step) for step in with_maintenances(world, asked)] == [Evict]


@pytest.mark.parametrize("before", [False, True])
def test_health_checks_of_the_tenant_leave_a_held_host_alone(before):
    world = draining()
    if before:
        world.tenant.patch_now(HOST, {"metadata": {"labels": {steps.REMEDIATION: "mine"}}})
    turn(world)
    labels = world.tenant.objects[HOST]["metadata"]["labels"]
    assert labels[steps.REMEDIATION] == ("mine" if before else "true")
    world.settle()
    labels = world.tenant.objects[HOST]["metadata"]["labels"]
    assert labels.get(steps.REMEDIATION) == ("mine" if before else None)


@pytest.mark.parametrize("phase", ["Succeeded", "Failed"])
def test_pods_that_an_old_maintenance_has_left_are_evicted(phase):
    world = draining()
    turn(world)
    world.plan()
    (evicted,) = with_maintenances(world, maintained("an old one", phase))
    assert isinstance(evicted, Evict)


def returned():
    """The DPU serves again, and its host is still held."""
    world = emptied()
    for event in ("drain", "drain", "ovnkube", "agent", "drain", "gates", "gates", "gates"):
        world.happens(event, "dpu-0", 1)
    return world


def test_our_own_maintenance_ends_before_the_host_is_given_back():
    """Its operator uncordons the node then, whoever had cordoned it."""
    world = returned()
    (deleted,) = with_maintenances(world, maintained("dpu-host-0", "Succeeded", ours=True))
    assert isinstance(deleted, Delete)
    assert deleted.ref == Ref(NODE_MAINTENANCE, None, "dpu-host-0")
    going = maintained("dpu-host-0", "Succeeded", ours=True, deletionTimestamp="2026-05-20T12:00:00Z")
    assert with_maintenances(world, going) == ()


def test_a_host_that_was_cordoned_before_is_cordoned_again_when_the_end_of_our_maintenance_has_uncordoned_it():
    world, ours = returned(), maintained("dpu-host-0", "Succeeded", ours=True)
    world.tenant.patch_now(HOST, {"metadata": {"annotations": {CORDONED_BEFORE: "true"}}})
    (noted,) = with_maintenances(world, ours)
    assert isinstance(noted, Patch)
    world.tenant.patch_now(HOST, noted.body)
    (deleted,) = with_maintenances(world, ours)
    assert isinstance(deleted, Delete)
    world.tenant.patch_now(HOST, {"spec": {"unschedulable": None}})
    (back,) = with_maintenances(world)
    assert isinstance(back, Patch)
    assert back.body["spec"] == {"unschedulable": True}


def test_a_host_that_somebody_else_maintains_by_then_stays_cordoned():
    (back,) = with_maintenances(returned(), maintained("somebody's", "Succeeded"))
    assert isinstance(back, Patch)
    assert back.body["spec"] == {"unschedulable": True}
    marks = (HELD_FOR, CORDONED_BEFORE, DRAINED_SINCE, steps.EXCLUDED)
    assert back.body["metadata"]["annotations"] == dict.fromkeys(marks)


# the tenant


@pytest.mark.parametrize("missing", [None, ("evict pods",)], ids=["not asked yet", "not granted"])
def test_without_the_rights_for_all_of_it_nothing_is_begun(missing):
    world = draining()
    infra, tenant = world.look()
    tenant = dataclasses.replace(tenant, drain_rights=DrainRights(missing))
    found = world.maintenance(infra, tenant)
    assert found is not None
    assert steps.work(infra, tenant, found).steps == ()


def test_a_resource_that_goes_gives_back_its_own_hosts_and_no_others():
    world = emptied()
    other = {"metadata": {"annotations": {HELD_FOR: "elsewhere/cluster dpu-1"}}, "spec": {"unschedulable": True}}
    world.tenant.patch_now(Ref(NODE, None, host_of("dpu-1")), other)
    nodes = [obj for ref, obj in world.tenant.objects.items() if ref.kind == NODE]
    assert [step.ref for step in steps.give_all_back(f"{NAMESPACE}/cluster", nodes, ())] == [HOST]
