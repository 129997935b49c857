"""Tests for a deletion that drains hosts: what is removed first, what stays, and what it waits for."""

import copy
import dataclasses

import pytest

from dpu_operator.model.clusters import DrainPermissions, LinkState, Seen, TenantKey, Visibility
from dpu_operator.model.kinds import DAEMON_SET
from dpu_operator.model.objects import OWNER_ANNOTATION
from dpu_operator.plan.delivery.machineconfig import ref_of
from dpu_operator.plan.maintenance import host_drains
from dpu_operator.plan.maintenance.cases import HELD_FOR
from dpu_operator.plan.maintenance.host_drains import SKIP_WAIT_ANNOTATION, retired
from dpu_operator.plan.nodes.host_label import DPU_HOST_LABEL
from dpu_operator.plan.removal import drained_removal
from tests.unit.operator.example_world import config_map, healthy

TERMINATING = {"deletionTimestamp": "2026-05-20T12:00:00Z"}
SKIP_HINT = f"To skip the wait: `oc annotate ovnkubeconfig cluster -n tenant-1 {SKIP_WAIT_ANNOTATION}=true`."


def deleted():
    """Return a healthy world with host drains enabled, whose resource has just been deleted."""
    world = healthy()
    world.config["spec"]["maintenance"] = {"drainHosts": "Enabled"}
    world.converge()
    world.config["metadata"] |= TERMINATING
    return world


def removal(world):
    return drained_removal(world.infra(), world.tenant)


def without_machine_config(world):
    world.do(removal(world)[0].steps)
    world.machine_config_operator()
    return world


def hold(world, *, label):
    """Cordon the first host for its DPU. `label` is whether it keeps the DPU host label."""
    nodes = copy.deepcopy(world.tenant.nodes)
    host = next(node for node in nodes if node["metadata"]["name"] == "dpu-host-0")
    host["metadata"]["annotations"][HELD_FOR] = "tenant-1/cluster dpu-0"
    host["spec"] = {"unschedulable": True}
    if not label:
        del host["metadata"]["labels"][DPU_HOST_LABEL]
    known = {"workloads": {"dpu-host-0": ()}, "drain_permissions": DrainPermissions(())}
    world.tenant = dataclasses.replace(world.tenant, nodes=nodes, **known)


def condition(world, kind):
    return next(c for c in removal(world)[0].conditions if c.type == kind)


def test_machine_config_is_deleted_but_pods_and_gates_stay():
    world = deleted()
    assert host_drains.in_removal(world.infra())
    plan, waits = removal(world)
    assert [step.ref for step in plan.steps] == [ref_of(world.infra())]
    assert waits
    assert plan.host_work.steps == ()


def test_waits_for_every_machine_then_every_host():
    world = deleted()
    world.do(removal(world)[0].steps)
    assert removal(world)[1].endswith(SKIP_HINT)
    assert retired(world.infra()) == frozenset()
    world.machine_config_operator()
    assert retired(world.infra()) == {"dpu-0", "dpu-1", "dpu-2"}
    assert removal(world)[1] == ""
    hold(world, label=True)
    waits = removal(world)[1]
    assert (
        waits
        == f"The MachineConfig is removed from the DPUs, but these hosts are still cordoned: dpu-host-0. {SKIP_HINT}"
    )


def test_no_dpu_is_retired_while_its_resource_exists():
    world = without_machine_config(deleted())
    del world.config["metadata"]["deletionTimestamp"]
    assert retired(world.infra()) == frozenset()


def test_host_stays_cordoned_until_its_label_is_removed():
    world = without_machine_config(deleted())
    hold(world, label=True)
    assert removal(world)[0].host_work.steps == ()
    drain_condition = condition(world, "HostDrainProceeds")
    assert (str(drain_condition.status), drain_condition.reason) == ("False", "HostWithoutNetwork")
    assert "take-back --tenant-kubeconfig ADMIN dpu-host-0`" in drain_condition.message
    assert drain_condition.message in condition(world, "MachineConfigApplied").message, (
        "`dpu-operator delete-all` prints that one"
    )
    hold(world, label=False)
    (back,) = removal(world)[0].host_work.steps
    assert (back.ref.name, back.body["spec"]) == ("dpu-host-0", {"unschedulable": None})
    drain_condition = condition(world, "HostDrainProceeds")
    assert (
        f"{drain_condition.status} {drain_condition.message}"
        == "True The host dpu-host-0 no longer needs dpu-0, and is about to be uncordoned."
    )


def test_certificate_renewed_during_removal_is_copied():
    world = without_machine_config(deleted())
    assert removal(world)[0].steps == ()
    world.edit_tenant(TenantKey.ROOT_CA, lambda obj: obj["data"].update({"ca.crt": "another CA"}))
    assert [step.ref for step in removal(world)[0].steps] == [config_map("tenant-cluster-ca.crt")]
    world.do(removal(world)[0].steps)
    assert removal(world)[0].steps == ()


def test_unreachable_tenant_is_reported_with_the_override():
    world = deleted()
    world.do(removal(world)[0].steps)
    assert str(condition(world, "TenantClusterApiServerUnreachable").status) == "False"
    world.link(LinkState.DOWN, "connection refused")
    assert str(condition(world, "TenantClusterApiServerUnreachable").status) == "True"
    assert SKIP_HINT in condition(world, "MachineConfigApplied").message


def test_gates_are_left_alone_if_the_pool_is_unreadable():
    world = deleted()
    pod = {"metadata": {"name": "g", "namespace": "tenant-1", "finalizers": ["dpu.openshift.io/drain-gate"]}}
    world.infra_changes = {"pool": Seen(Visibility.FORBIDDEN), "gate_pods": (pod | {"spec": {"nodeName": "dpu-0"}},)}
    assert removal(world)[0].host_work is None


def theirs(world):
    world.edit(ref_of(world.infra()), lambda obj: obj["metadata"]["annotations"].update({OWNER_ANNOTATION: "a/b"}))


@pytest.mark.parametrize(
    "change",
    [
        lambda world: world.config["spec"].update(maintenance={"drainHosts": "Disabled"}),
        lambda world: world.config["metadata"].update(annotations={SKIP_WAIT_ANNOTATION: "true"}),
        lambda world: world.infra_changes.update(namespace_object=Seen(Visibility.PRESENT, {"metadata": TERMINATING})),
        lambda world: world.infra_changes.update(delivery=DAEMON_SET),
        lambda world: world.infra_changes.update(pool=Seen(Visibility.ABSENT)),
        theirs,
    ],
    ids=["not wanted", "skipped", "namespace", "DaemonSet", "no pool", "foreign"],
)
def test_no_drain_if_deletion_skips_reboot_or_wait(change):
    world = deleted()
    assert host_drains.in_removal(world.infra())
    change(world)
    assert not host_drains.in_removal(world.infra())
