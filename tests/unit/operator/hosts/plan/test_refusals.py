"""Setups that would leave a tenant's pods or a host without a network are rejected with a remedy; safe ones pass."""

import pytest

from dpu_operator.model.clusters import TenantKey
from dpu_operator.model.kinds import INFRASTRUCTURE, MACHINE_CONFIG_POOL, NODE
from dpu_shared.node_report import NodeReport, State
from tests.unit.operator.example_world import TENANT_NAMESPACE, central
from tests.unit.operator.hosts.unprepared_clusters import HOST_LABEL, HOSTS, Clusters, obj

TAINT = {"key": "node-role.kubernetes.io/master", "effect": "NoSchedule"}
MASTERS = ("master-0", "master-1", "master-2")


@pytest.fixture
def clusters():
    """Clusters whose control plane nodes are tainted against workloads."""
    prepared = Clusters()
    for master in MASTERS:
        prepared.spec(master, taints=[TAINT])
    return prepared


def tenant_rejection(clusters):
    """Check that the plan has no objects at all, and return its obstacles' messages."""
    found = clusters.plan()
    assert found.objects == ()
    return " ".join(obstacle.message for obstacle in found.obstacles)


def host_rejection(clusters, host):
    """Check that only this host is blocked, and return its obstacle's message."""
    found = clusters.plan()
    (obstacle,) = found.obstacles
    assert obstacle.node == host
    assert [each.name for each in found.hosts] == [name for name in HOSTS if name != host]
    labelled = {each["metadata"]["name"] for each in found.objects if each["kind"] == "Node"}
    assert labelled == set(HOSTS) - {host}
    return obstacle.message


def test_example_has_no_obstacles(clusters):
    assert clusters.plan().obstacles == ()


def test_control_plane_node_is_rejected(clusters):
    clusters.label("dpu-host-0", **{"node-role.kubernetes.io/master": ""})
    assert "control plane" in host_rejection(clusters, "dpu-host-0")


def test_tenants_only_node_is_rejected(clusters):
    clusters.remove_nodes(*MASTERS, "worker-0", *HOSTS[1:])
    for dpu in ("dpu-1", "dpu-2"):
        clusters.annotate_dpu(dpu, **{"dpu.openshift.io/tenant-node": ""})
    clusters.tenant.put(obj(INFRASTRUCTURE, "cluster", status={"controlPlaneTopology": "SingleReplica"}))
    assert "dpu-host-0 is the tenant's only node" in tenant_rejection(clusters)


def test_last_worker_without_a_dpu_is_required(clusters):
    clusters.remove_nodes("worker-0")
    assert "Add a worker without a DPU" in tenant_rejection(clusters)


@pytest.mark.parametrize("how", [{"unschedulable": True}, {"taints": [{"key": "x", "effect": "NoExecute"}]}])
def test_unschedulable_worker_does_not_count(clusters, how):
    clusters.spec("worker-0", **how)
    assert "No node would be left" in tenant_rejection(clusters)


def test_host_of_another_resource_does_not_count(clusters):
    clusters.label("worker-0", **{"dpu.openshift.io/host": "ens1f0-8"})
    assert "No node would be left" in tenant_rejection(clusters)


def test_single_remaining_worker_is_a_warning(clusters):
    pair = "has only worker-0 left"
    assert any(pair in note for note in clusters.plan().notes)
    clusters.spec("master-0", taints=None)  # a schedulable control plane node counts too
    assert not any(pair in note for note in clusters.plan().notes)


@pytest.mark.parametrize("label", ["network.operator.openshift.io/dpu", "network.operator.openshift.io/smart-nic"])
def test_node_labelled_as_a_dpu_is_rejected(clusters, label):
    clusters.label("dpu-host-1", **{label: ""})
    assert f"`kubectl label node dpu-host-1 {label}-`" in host_rejection(clusters, "dpu-host-1")


def test_host_labelled_too_early_gets_take_back_advice(clusters):
    clusters.label("dpu-host-2", **{HOST_LABEL: ""})
    assert "take-back --tenant-kubeconfig ADMIN dpu-host-2" in host_rejection(clusters, "dpu-host-2")
    clusters.annotate_dpu("dpu-2", **NodeReport(State.READY).to_annotations())
    assert clusters.plan().obstacles == ()


def test_node_in_another_custom_pool_is_rejected(clusters):
    clusters.tenant.put(
        obj(MACHINE_CONFIG_POOL, "infra", spec={"nodeSelector": {"matchLabels": {"node-role.kubernetes.io/infra": ""}}})
    )
    assert clusters.plan().obstacles == ()
    clusters.label("dpu-host-0", **{"node-role.kubernetes.io/infra": ""})
    assert "is in MachineConfigPool infra" in host_rejection(clusters, "dpu-host-0")


def test_only_the_dpf_injector_webhook_is_rejected(clusters):
    clusters.webhook("network-resources-injector-config.k8s.io")
    assert clusters.plan().obstacles == ()
    clusters.webhook("ovn.dpu.nvidia.com")
    assert "two virtual functions" in tenant_rejection(clusters)


def test_unsupported_release_is_rejected(clusters):
    older = central()
    for key in TenantKey:
        ref = key.ref(TENANT_NAMESPACE)
        clusters.tenant.remove(ref)
        if existing := older.object(key):
            clusters.tenant.put(
                {
                    **obj(ref.kind, ref.name, ref.namespace),
                    **existing,
                    "metadata": {**existing["metadata"], "namespace": ref.namespace},
                }
            )
    assert "Upgrade the tenant to 4.20" in tenant_rejection(clusters)


def test_unmapped_dpu_does_not_block_the_others(clusters):
    clusters.annotate_dpu("dpu-1", **{"dpu.openshift.io/tenant-node": ""})
    found = clusters.plan()
    assert [obstacle.what for obstacle in found.obstacles] == ["dpu-1 has no tenant node."]
    assert [host.name for host in found.hosts] == ["dpu-host-0", "dpu-host-2"]


def test_without_any_dpu_there_is_nothing_to_prepare(clusters):
    for dpu in [ref for ref in clusters.infra.objects if ref.kind == NODE]:
        clusters.infra.remove(dpu)
    assert "The pool dpu has no DPU" in tenant_rejection(clusters)
