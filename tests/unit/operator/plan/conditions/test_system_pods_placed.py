"""Both clusters' own pods need nodes that are neither DPUs nor hosts, and must not block a DPU's drain."""

import dataclasses
import datetime as dt

import pytest

from dpu_operator.commands.check.plan import prerequisites
from dpu_operator.model.clusters import Seen, TenantKey, Visibility
from dpu_operator.model.kinds import DAEMON_SET
from tests.unit.operator.example_world import GOOD, NOW, healthy
from tests.unit.operator.plan.conditions.condition_changes import first_node, misplaced, untainted
from tools.lab.cluster import mco_rules

PLACED, APPLIED = "SystemPodsPlaced", "MachineConfigApplied"
CORDON = "node.kubernetes.io/unschedulable"


def leave_nodes(world, cluster, topology, taints):
    """Give a cluster one control plane node for each taint, or for each empty string, and no ordinary worker."""
    nodes = [
        {
            "apiVersion": "v1",
            "kind": "Node",
            "metadata": {"name": f"master-{index}", "labels": {"node-role.kubernetes.io/master": ""}},
            "spec": {"taints": [{"key": key, "effect": "NoSchedule"}] if key else []},
        }
        for index, key in enumerate(taints)
    ]
    infrastructure = Seen(Visibility.PRESENT, {"status": {"infrastructureTopology": topology}})
    if cluster == "infra":
        world.infra_changes["infrastructure"] = infrastructure
        for node in nodes:
            world.server.put(node)
    else:
        hosts = [node for node in world.tenant.nodes if "dpu-host" in node["metadata"]["name"]]
        world.tenant = dataclasses.replace(world.tenant, nodes=(*hosts, *nodes))
        world.tenant_object(TenantKey.INFRASTRUCTURE, infrastructure)


def missing(world):
    lines = prerequisites.infra_lines(world.infra(), prerequisites.Installed())
    lines += prerequisites.tenant_lines(world.infra(), world.tenant)
    return {line.name for line in lines if line.result == "missing"} - {"namespace"}


@pytest.mark.parametrize(("cluster", "line"), [("infra", "other nodes"), ("tenant", "workers")])
@pytest.mark.parametrize(
    ("topology", "taints", "enough"),
    [
        ("HighlyAvailable", ["", ""], True),
        ("HighlyAvailable", ["", CORDON], True),
        ("HighlyAvailable", ["", "node-role.kubernetes.io/infra"], True),
        ("HighlyAvailable", ["", "node-role.kubernetes.io/master"], False),
        ("SingleReplica", [""], True),
        ("SingleReplica", ["node-role.kubernetes.io/master"], False),
    ],
)
def test_topology_decides_how_many_nodes_are_needed(cluster, line, topology, taints, enough):
    world = healthy()
    leave_nodes(world, cluster, topology, taints)
    assert world.condition(PLACED).reason == ("Placed" if enough else "TooFewNodes")
    assert missing(world) == (set() if enough else {line})


def test_tenant_topology_is_read_only_if_it_matters():
    world = healthy()
    assert TenantKey.INFRASTRUCTURE not in world.plan().tenant_keys
    leave_nodes(world, "tenant", "SingleReplica", [""])
    assert TenantKey.INFRASTRUCTURE in world.plan().tenant_keys
    world.tenant_object(TenantKey.INFRASTRUCTURE, Seen(Visibility.FORBIDDEN))
    assert "run `dpu-operator add-tenant` again" in world.condition(PLACED).message


def test_site_in_service_is_only_warned():
    world = healthy()
    untainted(world)
    misplaced(world)
    leave_nodes(world, "infra", "HighlyAvailable", [""])
    assert world.report() == GOOD | {PLACED: "False", "Degraded": "True"}
    assert "Stalled" not in {each["type"] for each in world.config["status"]["conditions"]}
    assert world.plan().steps == ()
    assert missing(world) == {"DPU taint", "DPU pods", "other nodes"}
    for remedy in ("kubectl taint", "kubectl delete pod", "Add a worker"):
        assert remedy in world.condition(PLACED).message


def test_other_distributions_need_no_taint():
    world = healthy()
    untainted(world)
    world.infra_changes["delivery"] = DAEMON_SET
    assert world.condition(PLACED).reason == "Placed"


def test_pod_of_another_pool_is_not_reported():
    world = healthy()
    misplaced(world, node="dpu-9")
    assert world.condition(PLACED).reason == "Placed"


def test_unreadable_pods_are_not_healthy():
    world = healthy()
    world.infra_changes["misplaced_pods_visibility"] = Visibility.FORBIDDEN
    assert world.condition(PLACED).status == "Unknown"


def draining(seconds):
    world = healthy()
    first_node(world, **{mco_rules.CURRENT: "old", mco_rules.STATE: "Working", mco_rules.DRAIN: "drain-new"})
    taint = {"key": CORDON, "effect": "NoSchedule", "timeAdded": (NOW - dt.timedelta(seconds=seconds)).isoformat()}
    world.edit(world.nodes()[0], lambda node: node["spec"]["taints"].append(taint))
    return world


@pytest.mark.parametrize(
    ("owner", "timeout", "cause"),
    [("StatefulSet", 60, "has not evicted pod openshift-monitoring/a"), ("DaemonSet", 600, "has not finished")],
)
def test_blocked_drain_stalls_the_pool(owner, timeout, cause):
    world = draining(timeout - 1)
    misplaced(world, owner=owner)
    assert world.condition(APPLIED).reason == "Updating"
    assert world.plan().wake_at == NOW + dt.timedelta(seconds=1)

    world.infra_changes["now"] = world.plan().wake_at
    assert world.condition("Degraded").reason == "PoolStalled"
    assert f"The drain of dpu-0 {cause}" in world.condition(APPLIED).message

    first_node(world, **{mco_rules.DRAINED: "drain-new"})
    assert world.condition(APPLIED).reason == "Updating"


def test_drain_that_may_wait_for_a_host_does_not_stall_the_pool():
    world = draining(601)
    world.config["spec"]["maintenance"] = {"drainHosts": "Enabled"}
    assert world.condition(APPLIED).reason == "Updating"
