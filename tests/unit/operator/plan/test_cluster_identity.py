"""Tests for a kubeconfig that points to another cluster than the recorded tenant."""

import dataclasses

import pytest

from dpu_operator.model.clusters import Seen, TenantKey, Visibility
from dpu_operator.observe.snapshot import require_tenant
from dpu_operator.plan.cluster_identity import accepting, tenant_id
from dpu_shared.errors import UserError
from tests.unit.operator.example_world import healthy


def swapped(cluster_id):
    """Return a healthy world whose kubeconfig now shows a cluster with this ID, and with another CA."""
    world = healthy()
    world.edit_tenant(TenantKey.CLUSTER_VERSION, lambda version: version["spec"].update(clusterID=cluster_id))
    world.edit_tenant(TenantKey.ROOT_CA, lambda ca: ca["data"].update({"ca.crt": ca["data"]["ca.crt"] * 2}))
    return world


def test_new_ca_is_the_same_tenant():
    recorded = healthy().config["status"]["tenantID"]
    world = swapped(recorded)
    assert recorded == tenant_id(healthy().tenant) != ""
    assert world.plan().steps
    require_tenant(world.tenant, world.infra())


def test_other_cluster_changes_nothing():
    world, recorded = swapped("other"), healthy().config["status"]["tenantID"]
    assert world.report()["Degraded"] == "True"
    assert (world.plan().steps, world.config["status"]["tenantID"]) == ((), recorded)
    found = world.condition("TenantCredentialsValid")
    assert found.reason == "WrongTenant"
    assert "accept-tenant=other. The DPUs then stop serving dpu-host-0, dpu-host-1 and dpu-host-2" in found.message
    with pytest.raises(UserError, match="points to cluster other"):
        require_tenant(world.tenant, world.infra())


@pytest.mark.parametrize(("annotated", "accepted"), [("other", True), ("third", False), ("", False)])
def test_annotation_accepts_only_its_cluster(annotated, accepted):
    world = swapped("other")
    world.config = accepting(world.config, annotated)
    world.report()
    assert (bool(world.plan().steps), world.config["status"]["tenantID"] == "other") == (accepted, accepted)


@pytest.mark.parametrize(
    "version",
    [
        *(Seen(each) for each in Visibility if each is not Visibility.PRESENT),
        *(Seen(Visibility.PRESENT, {"spec": {"clusterID": each}}) for each in ("", 7, "a" * 65, "a; b")),
    ],
)
def test_cluster_without_id_is_used_only_if_none_is_recorded(version):
    world = swapped("other")
    world.tenant_object(TenantKey.CLUSTER_VERSION, version)
    assert world.plan().steps == ()
    with pytest.raises(UserError, match="no readable ID"):
        require_tenant(world.tenant, world.infra())
    del world.config["status"]["tenantID"]
    assert world.plan().steps


def test_infra_is_never_recorded_as_the_tenant():
    world = healthy()
    del world.config["status"]["tenantID"]
    for nodes in ((), world.infra().nodes):
        world.tenant = dataclasses.replace(world.tenant, nodes=tuple(nodes))
        world.report()
        assert world.config["status"]["tenantID"] == ""
    assert "infra cluster itself" in world.condition("TenantCredentialsValid").message
