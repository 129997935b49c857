"""Tests for the steps taken on a host and its DPU in each iteration, and that both are restored afterwards."""

import dataclasses
import datetime as dt

import pytest

from dpu_operator.model.clusters import DrainPermissions
from dpu_operator.model.kinds import NODE, NODE_MAINTENANCE, POD
from dpu_operator.model.objects import OWNER_ANNOTATION, Ref
from dpu_operator.model.planned import Apply, Delete, Evict, HostWork, Patch
from dpu_operator.plan.maintenance import steps
from dpu_operator.plan.maintenance.cases import EMPTIED_FOR, HELD_FOR
from dpu_operator.plan.maintenance.gate import GATE
from dpu_operator.plan.maintenance.pods import DRAINED_SINCE
from dpu_operator.plan.maintenance.steps import AGENT_FORGETS, CORDONED_BEFORE
from dpu_operator.plan.nodes.host_label import DPU_HOST_LABEL, PROGRESS
from dpu_shared.node_report import HOST_DRAINED
from tests.unit.operator.plan.maintenance.drain_simulation import DPUS, NAMESPACE, Simulation, host_name, node
from tests.unit.operator.plan.maintenance.drain_stages import draining, emptied, iterate, returned

HOST, DPU = Ref(NODE, None, "host-0"), Ref(NODE, None, "dpu-0")


def notes(world, ref=HOST):
    return (world.infra if ref == DPU else world.tenant).objects[ref]["metadata"]["annotations"]


def cordoned(world):
    return bool(world.tenant.objects[HOST]["spec"].get("unschedulable"))


def test_host_is_cordoned_and_emptied_before_gate_opens():
    world = draining()
    assert iterate(world) == ["Patch host-0"]
    assert (notes(world)[HELD_FOR], cordoned(world)) == (f"{NAMESPACE}/cluster dpu-0", True)
    assert iterate(world) == ["Evict web-1"]
    assert iterate(world) == [], "a terminating pod is waited for, and not evicted again"
    world.run_event("kubelet", "dpu-0", 0)
    (opened,) = world.plan().steps
    assert isinstance(opened, Patch)
    assert (opened.ref.name, opened.empty_host) == (f"{GATE}-dpu-0", "host-0")


def test_cordon_alone_starts_no_drain():
    world = Simulation()
    world.run_event("drain", "dpu-0", 0)
    assert world.plan() == HostWork()


@pytest.mark.parametrize("part", [slice(1), slice(-1, None)], ids=["the first", "the last"])
def test_one_step_per_plan_makes_progress(part):
    """If the operator is killed after any step, the next one resumes from there."""
    world = Simulation(most=3)
    for dpu in DPUS * 2:
        world.run_event("schedule", dpu, 0)
        world.run_event("drain", dpu, 0)
    for _ in range(200):
        for step in world.plan().steps[part]:
            world.do(step)
        for dpu in DPUS:
            for event in ("kubelet", "gates", "ovnkube", "agent", *(["drain"] if dpu in world.drains else [])):
                world.run_event(event, dpu, 1)
        if not (world.drains or world.leftovers()):
            return
    pytest.fail(f"{world.drains} {world.leftovers()}")


@pytest.mark.parametrize("ended", [False, True], ids=["before its end", "after its end"])
def test_abandoned_drain_releases_host_once_gate_is_back(ended):
    world = emptied() if ended else draining()
    iterate(world)
    world.run_event("uncordon", "dpu-0", 0)
    if ended:
        assert iterate(world) == [], "the next drain would find no gate"
    for _ in range(2):
        world.run_event("gates", "dpu-0", 0)
    assert iterate(world) == ([] if ended else [f"Patch {GATE}-dpu-0"]) + ["Patch host-0"]
    assert (notes(world), cordoned(world), world.leftovers()) == ({}, False, [])


def test_uncordon_before_the_reboot_keeps_the_host_held():
    """By then the machine-config-operator ignores the cordon and reboots anyway, as its annotation shows."""
    world = emptied(mco=True)
    world.run_event("drain", "dpu-0", 1)
    assert world.drains["dpu-0"] == "done"
    world.run_event("uncordon", "dpu-0", 0)
    world.run_event("gates", "dpu-0", 0)
    assert iterate(world) == []
    assert cordoned(world)


def test_host_is_released_only_when_the_gate_is_back():
    """Otherwise an immediate second drain, as the machine-config-operator may start, would find no gate."""
    world = emptied()
    for event in ("drain", "drain", "ovnkube", "agent", "drain"):
        world.run_event(event, "dpu-0", 1)
    assert "dpu-0" not in world.drains
    assert iterate(world) == []
    for _ in range(3):
        world.run_event("gates", "dpu-0", 0)
    assert iterate(world) == ["Patch host-0"]


# manual changes


@pytest.mark.parametrize("before", ["cordoned", ""])
def test_earlier_cordon_state_is_restored(before):
    world = Simulation()
    if before:
        world.run_event("administrator", "dpu-0", 0)
    world.run_event("drain", "dpu-0", 0)
    world.run_event("drain", "dpu-0", 0)
    world.settle()
    assert (notes(world), cordoned(world), world.leftovers()) == ({}, bool(before), [])


def test_manual_uncordon_is_remembered():
    world = Simulation()
    world.run_event("administrator", "dpu-0", 0)
    world.run_event("drain", "dpu-0", 0)
    world.run_event("drain", "dpu-0", 0)
    iterate(world)
    assert notes(world)[CORDONED_BEFORE] == "true"
    world.run_event("administrator", "dpu-0", 0)
    assert iterate(world) == ["Patch host-0"], "the host still needs to be drained"
    assert notes(world)[CORDONED_BEFORE] == "false"
    world.run_event("administrator", "dpu-0", 0)
    world.run_event("uncordon", "dpu-0", 0)
    world.settle()
    assert not cordoned(world)


def test_removed_hold_annotation_is_restored():
    world = draining()
    iterate(world)
    world.tenant.patch_now(HOST, {"metadata": {"annotations": {HELD_FOR: None}}})
    assert iterate(world) == ["Patch host-0"]
    assert notes(world)[CORDONED_BEFORE] == "false"


# pool membership, and disabling drains


def test_dpu_leaving_the_pool_releases_its_gate_but_not_its_host():
    world = draining()
    iterate(world)
    world.run_event("pool", "dpu-0", 0)
    assert iterate(world) == [f"Patch {GATE}-dpu-0"]
    assert cordoned(world)
    world.run_event("drain", "dpu-0", 0)
    assert world.drains["dpu-0"] == "done"
    world.tenant.patch_now(Ref(NODE, None, "host-0"), {"spec": {"unschedulable": None}})
    iterate(world)
    assert (notes(world), cordoned(world)) == ({}, False), "an administrator's uncordon ends the drain"


def test_gate_of_an_earlier_version_gets_a_finalizer():
    world = Simulation()
    gate = Ref(POD, NAMESPACE, f"{GATE}-dpu-0")
    world.infra.patch_now(gate, {"metadata": {"finalizers": None}})
    assert iterate(world) == [f"Patch {gate.name}"]
    assert world.leftovers() == []


def test_host_held_for_a_remapped_dpu_is_released():
    world = emptied()
    hold = {"metadata": {"annotations": {HELD_FOR: f"{NAMESPACE}/cluster dpu-0"}}, "spec": {"unschedulable": True}}
    world.tenant.patch_now(Ref(NODE, None, "host-1"), hold)
    world.settle()
    assert world.leftovers() == []


@pytest.mark.parametrize("dpu_is_leaving", [True, False])
def test_host_that_was_taken_back_is_released_at_once(dpu_is_leaving):
    world = emptied(mco=dpu_is_leaving)
    if not dpu_is_leaving:
        world.infra.patch_now(DPU, {"spec": {"unschedulable": None}})
    iterate(world)
    assert cordoned(world), "the DPU does not serve its host yet"
    world.tenant.patch_now(HOST, {"metadata": {"labels": {DPU_HOST_LABEL: None}}})
    assert "Patch host-0" in iterate(world)
    assert "Patch host-0" not in iterate(world)
    assert (HELD_FOR in notes(world), cordoned(world)) == (False, False)
    assert steps.REMEDIATION not in world.tenant.objects[HOST]["metadata"]["labels"]


def test_disabling_drains_releases_hosts():
    world = Simulation()
    world.run_event("agent", "dpu-0", 0)
    iterate(world)
    assert cordoned(world)
    world.run_event("switch", "dpu-0", 0)
    assert sorted(iterate(world)) == [*(f"Patch {GATE}-{dpu}" for dpu in DPUS), "Patch host-0"]
    assert (notes(world), cordoned(world)) == ({}, False)


@pytest.mark.parametrize(
    "mark", [{HELD_FOR: "tenant-1b/cluster dpu-7"}, {"dpu.openshift.io/host-state": "HandingOver"}]
)
def test_hosts_held_by_another_resource_or_a_hand_over_count(mark):
    world = draining()
    other = node("host-7")
    other["metadata"]["annotations"] = mark
    world.tenant.put(other)
    assert iterate(world) == []
    world.most = 2
    assert iterate(world) == ["Patch host-0"]


def test_host_does_not_wait_for_an_impossible_gate():
    world = emptied()
    for event in ("drain", "drain", "ovnkube", "agent", "drain"):
        world.run_event(event, "dpu-0", 1)
    infra, tenant = world.observe()
    infra = dataclasses.replace(infra, images={})
    found = world.maintenance(infra, tenant)
    assert found is not None
    assert [step.ref for step in steps.work(infra, tenant, found).steps] == [HOST]


# agents that wait for a drain


def permitted():
    """Return a simulation in which an agent has learned that it may make its disruptive change."""
    world = Simulation()
    world.run_event("agent", "dpu-0", 0)
    for _ in range(3):
        iterate(world)
        world.run_event("kubelet", "dpu-0", 0)
    assert notes(world, DPU)[HOST_DRAINED] == world.infra.objects[DPU]["status"]["nodeInfo"]["bootID"]
    world.run_event("agent", "dpu-0", 1)
    return world


def before_hand_over(*, drain_hosts):
    """Return a simulation in which an agent waits, and its host still has its own network."""
    world = Simulation()
    world.wanted = drain_hosts
    world.tenant.patch_now(HOST, {"metadata": {"labels": {DPU_HOST_LABEL: None}}})
    world.run_event("agent", "dpu-0", 0)
    return world


def empty_for_hand_over(world, host=HOST):
    marks = {PROGRESS: "HandingOver", EMPTIED_FOR: "dpu-0"}
    world.tenant.patch_now(host, {"metadata": {"annotations": marks}, "spec": {"unschedulable": True}})


def is_permitted(world):
    iterate(world)
    return notes(world, DPU).get(HOST_DRAINED) == world.infra.objects[DPU]["status"]["nodeInfo"]["bootID"]


@pytest.mark.parametrize("drain_hosts", [False, True])
@pytest.mark.parametrize(
    "end",
    [{"spec": {"unschedulable": None}}, {"metadata": {"annotations": {PROGRESS: "TakingBack"}}}],
    ids=["uncordoned", "taken back"],
)
def test_agent_is_permitted_only_while_a_hand_over_keeps_the_host_empty(drain_hosts, end):
    world = before_hand_over(drain_hosts=drain_hosts)
    assert not is_permitted(world)
    empty_for_hand_over(world)
    assert is_permitted(world)
    assert world.plan().needs_permissions == drain_hosts
    world.tenant.patch_now(HOST, end)
    assert not is_permitted(world)


def test_hand_over_permits_nothing_on_the_dpu_of_another_host():
    world = Simulation()
    world.wanted = False
    world.run_event("agent", "dpu-0", 0)
    empty_for_hand_over(world, Ref(NODE, None, "host-1"))
    assert not is_permitted(world)


def test_agent_must_acknowledge_the_end_of_the_drain():
    world = permitted()
    world.run_event("agent", "dpu-0", 1)  # the agent has made its change
    assert world.waits == set()
    assert iterate(world) == ["Patch dpu-0"]
    assert notes(world, DPU)[HOST_DRAINED].startswith("ended ")
    assert iterate(world) == [], "the agent may still assume that its host is drained"
    world.run_event("agent", "dpu-0", 1)
    assert iterate(world) == ["Patch dpu-0"]
    assert iterate(world) == ["Patch host-0"]
    assert (HOST_DRAINED in notes(world, DPU), notes(world)) == (False, {})


def test_acknowledgement_is_needed_despite_clock_skew():
    world = permitted()
    ahead = (world.now + dt.timedelta(minutes=2)).strftime("%Y-%m-%dT%H:%M:%SZ")
    world.run_event("agent", "dpu-0", 1)
    world.infra.patch_now(DPU, {"metadata": {"annotations": {"dpu.openshift.io/agent-time": ahead}}})
    iterate(world)
    assert iterate(world) == []


def test_silent_agent_is_awaited_until_permission_expires():
    world = permitted()
    world.run_event("agent", "dpu-0", 1)
    iterate(world)
    infra, tenant = world.observe()
    found = world.maintenance(infra, tenant)
    assert found is not None
    (due,) = steps.wake_at(tenant, found, infra.now)
    assert due - infra.now > AGENT_FORGETS
    world.now = due
    assert iterate(world) == ["Patch dpu-0"]


# a tenant with its own node maintenance operator


def maintained(name, phase="Running", *, ours=False, **meta):
    notes = {OWNER_ANNOTATION: f"{NAMESPACE}/cluster"} if ours else {}
    made = {"metadata": {"name": name, "uid": f"uid of {name}", "annotations": notes, **meta}}
    return made | {"spec": {"nodeName": "host-0"}, "status": {"phase": phase}}


def with_maintenances(world, *there):
    infra, tenant = world.observe()
    tenant = dataclasses.replace(tenant, maintenances=there)
    found = world.maintenance(infra, tenant)
    assert found is not None
    return steps.work(infra, tenant, found).steps


def test_drain_is_delegated_to_a_node_maintenance():
    world = draining()
    iterate(world)
    world.plan()
    (requested,) = with_maintenances(world)
    assert isinstance(requested, Apply)
    assert (requested.object["metadata"]["name"], requested.object["spec"]["nodeName"]) == ("dpu-host-0", "host-0")
    assert with_maintenances(world, maintained("dpu-host-0", ours=True)) == ()
    assert with_maintenances(world, maintained("foreign")) == ()


def test_ignored_maintenance_falls_back_to_eviction():
    """The CRD stays in the tenant when its operator is removed."""
    world = draining()
    iterate(world)
    world.plan()
    requested = maintained("dpu-host-0", "", ours=True, creationTimestamp=f"{world.now:%Y-%m-%dT%H:%M:%SZ}")
    assert with_maintenances(world, requested) == ()
    infra, tenant = world.observe()
    found = world.maintenance(infra, tenant)
    (due,) = steps.wake_at(dataclasses.replace(tenant, maintenances=(requested,)), found, infra.now)
    world.now = due
    assert [type(step) for step in with_maintenances(world, requested)] == [Evict]


@pytest.mark.parametrize("before", [False, True])
def test_held_host_is_excluded_from_remediation(before):
    world = draining()
    if before:
        world.tenant.patch_now(HOST, {"metadata": {"labels": {steps.REMEDIATION: "mine"}}})
    iterate(world)
    labels = world.tenant.objects[HOST]["metadata"]["labels"]
    assert labels[steps.REMEDIATION] == ("mine" if before else "true")
    world.settle()
    labels = world.tenant.objects[HOST]["metadata"]["labels"]
    assert labels.get(steps.REMEDIATION) == ("mine" if before else None)


@pytest.mark.parametrize("phase", ["Succeeded", "Failed"])
def test_pods_left_by_an_old_maintenance_are_evicted(phase):
    world = draining()
    iterate(world)
    world.plan()
    (evicted,) = with_maintenances(world, maintained("an old one", phase))
    assert isinstance(evicted, Evict)


def test_our_maintenance_is_deleted_before_the_release():
    """Its operator then uncordons the node, regardless of who cordoned it."""
    world = returned()
    (deleted,) = with_maintenances(world, maintained("dpu-host-0", "Succeeded", ours=True))
    assert isinstance(deleted, Delete)
    assert deleted.ref == Ref(NODE_MAINTENANCE, None, "dpu-host-0")
    terminating = maintained("dpu-host-0", "Succeeded", ours=True, deletionTimestamp="2026-05-20T12:00:00Z")
    assert with_maintenances(world, terminating) == ()


def test_earlier_cordon_is_restored_after_maintenance():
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


def test_host_in_a_foreign_maintenance_stays_cordoned():
    (back,) = with_maintenances(returned(), maintained("foreign", "Succeeded"))
    assert isinstance(back, Patch)
    assert back.body["spec"] == {"unschedulable": True}
    marks = (HELD_FOR, CORDONED_BEFORE, DRAINED_SINCE, steps.EXCLUDED)
    assert back.body["metadata"]["annotations"] == dict.fromkeys(marks)


# the tenant


@pytest.mark.parametrize("missing", [None, ("evict pods",)], ids=["not checked yet", "not granted"])
def test_nothing_starts_without_all_permissions(missing):
    world = draining()
    infra, tenant = world.observe()
    tenant = dataclasses.replace(tenant, drain_permissions=DrainPermissions(missing))
    found = world.maintenance(infra, tenant)
    assert found is not None
    assert steps.work(infra, tenant, found).steps == ()


def test_deletion_releases_only_its_own_hosts():
    world = emptied()
    other = {"metadata": {"annotations": {HELD_FOR: "elsewhere/cluster dpu-1"}}, "spec": {"unschedulable": True}}
    world.tenant.patch_now(Ref(NODE, None, host_name("dpu-1")), other)
    nodes = [obj for ref, obj in world.tenant.objects.items() if ref.kind == NODE]
    assert [step.ref for step in steps.restore_all_hosts(f"{NAMESPACE}/cluster", nodes, ())] == [HOST]


@pytest.mark.parametrize("phase", ["Failed", "Succeeded"])
def test_exited_gate_keeps_its_finalizer_until_it_is_replaced(phase):
    world, exited = Simulation(), Ref(POD, NAMESPACE, f"{GATE}-dpu-0")
    replacement = {**world.infra.objects[exited]}
    world.infra.patch_now(exited, {"status": {"phase": phase}})
    assert iterate(world) == [], "it still blocks a drain"
    metadata = {key: replacement["metadata"][key] for key in ("namespace", "labels", "finalizers")}
    world.infra.put(replacement | {"metadata": metadata | {"name": "replacement"}})
    assert iterate(world) == [f"Patch {exited.name}"]
    assert not world.infra.objects[exited]["metadata"].get("finalizers")
    assert iterate(world) == []
