"""Tests for DrainGateReady and HostDrainProceeds: what blocks a drain, and what an administrator can do."""

import dataclasses
import datetime as dt
from collections.abc import Callable

import pytest

from dpu_operator.model.clusters import DrainPermissions, InfraCluster, Seen, TenantCluster, Visibility
from dpu_operator.model.kinds import NODE, POD
from dpu_operator.model.objects import Ref
from dpu_operator.plan.conditions import drain_gate_ready, host_drain_proceeds
from dpu_operator.plan.health import drains as drain_facts
from dpu_operator.plan.maintenance.gate import GATE
from dpu_operator.plan.nodes.host_label import POOL_LABEL
from tests.unit.operator.plan.maintenance.drain_simulation import NAMESPACE, Simulation, evaluate_drains, pod
from tests.unit.operator.plan.maintenance.drain_stages import draining, emptied, iterate, returned

Change = Callable[[InfraCluster, TenantCluster], tuple[InfraCluster, TenantCluster]]


def drain_conditions(world, change=lambda infra, tenant: (infra, tenant)):
    infra, tenant = change(*world.observe())
    return {c.type: c for c in evaluate_drains(infra, tenant, world.maintenance(infra, tenant))}


def drains(world, change=lambda infra, tenant: (infra, tenant)):
    condition = drain_conditions(world, change)[host_drain_proceeds.TYPE]
    return f"{condition.status} {condition.message}"


def test_idle_state_has_both_conditions_true():
    found = drain_conditions(Simulation())
    assert [str(c.status) for c in found.values()] == ["True", "True"]
    assert (
        found[drain_gate_ready.TYPE].message == "If one of the 3 DPUs is drained, it will wait until its host is empty."
    )


def test_disabled_drains_report_only_held_hosts():
    """The condition tells the operator that it must contact the tenant when the resource is deleted."""
    world = Simulation()
    world.run_event("switch", "dpu-0", 0)
    iterate(world)
    assert drain_conditions(world) == {}
    world = emptied()
    world.run_event("switch", "dpu-0", 0)
    assert list(drain_conditions(world)) == [host_drain_proceeds.TYPE]


def test_dpu_without_a_gate_is_named_unless_it_is_down():
    world = Simulation()
    world.infra.remove(Ref(POD, NAMESPACE, f"{GATE}-dpu-1"))
    found = drain_conditions(world)[drain_gate_ready.TYPE]
    assert (str(found.status), found.message.partition(":")[0]) == ("False", "dpu-1")
    world.infra.remove(Ref(POD, NAMESPACE, f"{GATE}-dpu-2"))
    assert drain_conditions(world)[drain_gate_ready.TYPE].message.endswith(" Neither would dpu-2.")
    world = emptied()
    world.run_event("drain", "dpu-0", 0)
    assert str(drain_conditions(world)[drain_gate_ready.TYPE].status) == "True"


def test_host_waiting_only_for_a_gate_is_reported():
    world = returned()
    world.infra.remove(Ref(POD, NAMESPACE, f"{GATE}-dpu-0"))
    assert str(drain_conditions(world)[drain_gate_ready.TYPE].status) == "False"
    assert iterate(world) == []


def test_unknown_before_gates_are_listed_or_without_dpus():
    unlisted = drain_conditions(
        Simulation(), lambda infra, tenant: (dataclasses.replace(infra, gates_complete=False), tenant)
    )
    assert str(unlisted[drain_gate_ready.TYPE].status) == "Unknown"
    world = Simulation()
    world.members = []
    assert str(drain_conditions(world)[drain_gate_ready.TYPE].status) == "Unknown"


def test_each_phase_of_a_drain_is_reported():
    world = draining()
    assert drains(world) == "True dpu-0 is about to go down, and its host host-0 is being drained."
    assert drains(emptied(mco=True)) == "True dpu-0 may go down: its host host-0 is empty."
    assert drains(returned()) == "True The host host-0 is cordoned until its DPU dpu-0 serves it again."


def test_rejected_eviction_has_message_and_override():
    world = draining()
    iterate(world)
    world.plan()
    uid = next(o["metadata"]["uid"] for r, o in world.tenant.objects.items() if r.name == "web-1")

    def refused(infra, tenant):
        return infra, dataclasses.replace(tenant, refusals={uid: "It would violate the budget."})

    assert drains(world, refused) == (
        "False dpu-0 is waiting to go down, because pod shop/web-1 can't be evicted from its host host-0 "
        "(It would violate the budget). "
        "For a PodDisruptionBudget, add a replica elsewhere, or relax the budget. "
        f"To let dpu-0 go down anyway: `kubectl patch pod -n {NAMESPACE} {GATE}-dpu-0 --type=merge "
        """-p '{"metadata":{"finalizers":null}}'`."""
    )


def refused_host(infra, tenant):
    return infra, dataclasses.replace(tenant, refusals={"host-0": "Access denied."})


def test_failed_cordon_is_not_reported_as_draining():
    assert drains(draining(), refused_host).startswith(
        "False dpu-0 is waiting to go down, because its host host-0 is not drained (Access denied)."
    )


def test_dpu_waits_if_host_emptiness_is_unknown():
    assert drains(emptied(mco=True), refused_host).startswith(
        "False dpu-0 is waiting to go down, because the tenant does not report whether its host host-0 is "
        "empty (Access denied)."
    )


@pytest.mark.parametrize(("missing", "status"), [((), "True"), (("evict pods",), "False")])
def test_missing_permissions_are_named(missing, status):
    found = drains(
        Simulation(),
        lambda infra, tenant: (infra, dataclasses.replace(tenant, drain_permissions=DrainPermissions(missing))),
    )
    assert found.startswith(status)
    assert ("may not evict pods" in found) is bool(missing)


def test_wait_for_tenant_or_other_hosts_is_reported():
    world = draining()
    world.run_event("network", "dpu-0", 0)
    assert drains(world).startswith(
        "False dpu-0 is waiting to go down, because the tenant's API server does not respond."
    )
    world = draining()
    world.run_event("administrator", "dpu-1", 0)
    assert "because other hosts are unavailable: host-1 (it is cordoned)." in drains(world)


def evicting():
    """Return a drain that waits for pod web-1, and that pod's UID."""
    world = draining()
    iterate(world)
    world.plan()
    return world, next(o["metadata"]["uid"] for r, o in world.tenant.objects.items() if r.name == "web-1")


def with_tenant_fields(**known):
    return lambda infra, tenant: (infra, dataclasses.replace(tenant, **known))


def test_node_maintenance_error_is_reported():
    world, _ = evicting()
    stuck = {
        "metadata": {"name": "x"},
        "spec": {"nodeName": "host-0"},
        "status": {"lastError": "a budget is in the way"},
    }
    assert drains(world, with_tenant_fields(maintenances=(stuck,))).startswith(
        "False dpu-0 is waiting to go down, because its host host-0 is not drained (a budget is in the way)."
    )


def test_host_that_stays_occupied_is_reported_later():
    world, _ = evicting()
    infra, tenant = world.observe()
    named, due = drain_facts.deadlines(world.maintenance(infra, tenant), infra.now)
    world.now = named
    assert drains(world).endswith("is being drained. Pod shop/web-1 is still there.")
    world.now = due
    assert drains(world).startswith("True")
    world.now = due + dt.timedelta(seconds=1)
    assert drain_conditions(world)[host_drain_proceeds.TYPE].reason == "HostNotEmpty"
    assert "because pod shop/web-1 does not terminate on its host host-0" in drains(world)


def test_dpu_waiting_for_another_drain_is_reported():
    """Usually the other DPU stays drained for a repair, or its agent does not come back."""
    world = emptied()
    for _ in range(2):
        world.run_event("drain", "dpu-1", 0)
    assert drains(world).startswith(
        "False dpu-1 is waiting to go down, because other hosts are unavailable: host-0 (it is drained for its DPU)."
    )


def test_gates_are_ineffective_on_single_replica():
    world = Simulation()
    topology = "machineconfiguration.openshift.io/controlPlaneTopology"
    for value, status in (("HighlyAvailable", "True"), ("SingleReplica", "False")):
        world.infra.patch_now(Ref(NODE, None, "dpu-1"), {"metadata": {"annotations": {topology: value}}})
        found = drain_conditions(world)[drain_gate_ready.TYPE]
        assert (str(found.status), "reboots dpu-1 while its host is in use" in found.message) == (
            status,
            status == "False",
        )


@pytest.mark.parametrize(("at_once", "most", "warned"), [(1, 1, False), (2, 1, True), (2, 2, False)])
def test_pool_exceeding_max_unavailable_is_reported(at_once, most, warned):
    pool = Seen(Visibility.PRESENT, {"spec": {"nodeSelector": {"matchLabels": {"dpu": ""}}, "maxUnavailable": at_once}})
    found = drain_conditions(
        Simulation(most=most), lambda infra, tenant: (dataclasses.replace(infra, pool=pool), tenant)
    )
    gates = found[drain_gate_ready.TYPE]
    assert (str(gates.status), "The pool updates 2 DPUs at once" in gates.message) == ("True", warned)


def deleted():
    """Return a deletion in progress: the first DPU has rebooted, and the second one is being drained."""
    world = emptied(mco=True)
    world.run_event("delete", "dpu-0", 0)
    for _ in range(3):
        world.run_event("drain", "dpu-0", 1)
    for _ in range(3):
        world.run_event("drain", "dpu-1", 1)
    return world


def test_deletion_waits_for_previous_hosts_network():
    world = deleted()
    assert drains(world) == (
        "False The host host-0 has no network: dpu-0 no longer serves it, but it is still labelled as a DPU host. "
        "Run `dpu-operator hosts take-back --tenant-kubeconfig ADMIN host-0`. dpu-1 waits for that. "
        f"To let dpu-1 go down anyway: `kubectl patch pod -n {NAMESPACE} {GATE}-dpu-1 --type=merge "
        """-p '{"metadata":{"finalizers":null}}'`."""
    )
    assert iterate(world) == []
    world.tenant.patch_now(Ref(NODE, None, "host-0"), {"metadata": {"labels": {POOL_LABEL: ""}}})
    assert "take-back --tenant-kubeconfig ADMIN host-0`." in drains(world), "its own Open vSwitch is off"
    world.run_event("label", "dpu-0", 0)
    assert iterate(world) == ["Patch host-0"]
    assert iterate(world) == ["Patch host-1"]
    assert drains(world) == "True dpu-1 is about to go down, and its host host-1 is being drained."


def test_deletion_counts_host_without_network_as_down():
    """Its DPU was released by hand, so the host was never cordoned."""
    world = Simulation()
    world.run_event("delete", "dpu-0", 0)
    world.run_event("let_go", "dpu-0", 0)
    for _ in range(5):
        world.run_event("drain", "dpu-0", 1)
    for _ in range(3):
        world.run_event("drain", "dpu-1", 1)
    assert drains(world).startswith("False The host host-0 has no network: dpu-0 no longer serves it")
    assert iterate(world) == []
    world.run_event("label", "dpu-0", 0)
    assert iterate(world) == ["Patch host-1"]


def test_pod_pinned_to_the_host_is_named_and_blocks_nothing():
    world = emptied(mco=True)
    taint = {"key": "node.kubernetes.io/unschedulable", "timeAdded": f"{world.now:%Y-%m-%dT%H:%M:%SZ}"}
    world.tenant.patch_now(Ref(NODE, None, "host-0"), {"spec": {"taints": [taint]}})
    world.now += dt.timedelta(seconds=11)
    born, owner = f"{world.now:%Y-%m-%dT%H:%M:%SZ}", {"kind": "ReplicaSet", "controller": True}
    world.tenant.put(pod("pinned", "host-0", "shop", creationTimestamp=born, ownerReferences=[owner]))
    assert iterate(world) == []
    assert drains(world).endswith("is empty. Pod shop/pinned has arrived despite the cordon, and is left alone.")
