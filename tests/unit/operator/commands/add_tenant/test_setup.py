"""Tests for what `add-tenant` plans. tests/cluster/test_add_tenant.py runs the command."""

import dataclasses

import pytest

from dpu_operator.commands.add_tenant import kubeconfigs, plan
from dpu_operator.commands.common.snapshot import Installed
from dpu_operator.kube.access import Access
from dpu_operator.model.clusters import Seen, TenantKey, Visibility
from dpu_shared.errors import UserError
from tests.unit.operator.worlds import NAMESPACE, healthy
from tools.lab.stage import config

HOSTS = ("dpu-host-0", "dpu-host-1", "dpu-host-2")
RUNNING = Installed(lease=Visibility.PRESENT, holder="pod x", may_not_read=("secrets",), may_pull=True, refusal="")
WEBHOOK = Seen(Visibility.PRESENT, {"webhooks": [{"name": "node.network-node-identity.openshift.io"}]})
ADMIN = Access("https://api.tenant.example.com:6443", "CA")


def clusters(webhook=WEBHOOK, hosts=HOSTS, **changes):
    world = healthy()
    objects = {**world.tenant.objects, TenantKey.IDENTITY_WEBHOOK: webhook}
    nodes = tuple(node for node in world.tenant.nodes if node["metadata"]["name"] in hosts)
    tenant = dataclasses.replace(world.tenant, objects=objects, nodes=nodes)
    return dataclasses.replace(plan.Clusters(world.infra(), RUNNING, tenant), **changes)


def setup(found):
    return plan.setup(config(NAMESPACE), found)


def names(objects):
    return {(obj["kind"], obj["metadata"]["name"]) for obj in objects}


def test_mapped_hosts_are_admitted():
    result = setup(clusters())
    assert (result.hosts, result.new_hosts) == (HOSTS, HOSTS)


def test_host_that_does_not_exist_is_not_admitted():
    assert setup(clusters(hosts=HOSTS[:2])).hosts == HOSTS[:2]


def test_admitted_hosts_keep_their_permission():
    role = {"rules": [{"resources": ["users"], "resourceNames": ["system:node:other", f"system:node:{HOSTS[0]}", "x"]}]}
    result = setup(clusters(dpu_role=role))
    assert (result.hosts, result.new_hosts) == ((*HOSTS, "other"), HOSTS[1:])


def test_tenant_without_node_identity_gets_no_impersonation():
    result = setup(clusters(webhook=Seen(Visibility.ABSENT)))
    assert (result.node_identity, result.hosts) == (False, ())
    assert ("ClusterRole", "dpu-ovnkube") not in names(result.in_tenant)


@pytest.mark.parametrize("drain_hosts", ["Enabled", "Disabled"])
def test_drain_permissions_follow_the_live_resource(drain_hosts):
    result = setup(clusters(resource=config(maintenance={"drainHosts": drain_hosts})))
    assert (("ClusterRole", "dpu-operator-maintenance") in names(result.in_tenant)) == (drain_hosts == "Enabled")


@pytest.mark.parametrize(("may_not_read", "bound"), [((), False), (("secrets",), True), (None, True)])
def test_working_binding_is_left_alone(may_not_read, bound):
    result = setup(clusters(installed=dataclasses.replace(RUNNING, may_not_read=may_not_read)))
    assert (("RoleBinding", "dpu-network-operator-tenant") in names(result.in_infra)) == bound


def test_exported_resource_is_applied_without_server_fields():
    exported = config(NAMESPACE) | {"status": {}}
    exported["metadata"] |= {"resourceVersion": "7", "uid": "u"}
    assert plan.setup(exported, clusters()).resource == config(NAMESPACE)


def test_operators_own_namespace_is_rejected():
    with pytest.raises(UserError, match="would admit privileged pods"):
        setup(clusters(installed=dataclasses.replace(RUNNING, namespace=NAMESPACE)))


@pytest.mark.parametrize(("exists", "blocked"), [(False, ["operator"]), (True, [])])
def test_missing_prerequisite_blocks_only_a_new_tenant(exists, blocked):
    found = clusters(installed=dataclasses.replace(RUNNING, holder=""), resource=config() if exists else None)
    assert [line.name for line in plan.blockers(found)] == blocked


def test_rejected_resource_blocks_a_renewal():
    found = clusters(installed=dataclasses.replace(RUNNING, refusal="poolName is immutable"), resource=config())
    assert [line.name for line in plan.blockers(found)] == ["resource"]


@pytest.mark.parametrize(
    ("stated", "message"),
    [
        (config(""), "no metadata.namespace"),
        (config(kubeConfigFile="one", nodeKubeConfigFile="one"), "only one Secret"),
        (config() | {"spec": {"kubeConfigFile": "one"}}, "only one Secret"),
    ],
)
def test_unsuitable_resource_is_rejected(stated, message):
    with pytest.raises(UserError, match=message):
        plan.accounts(stated)


def test_changed_and_removed_fields_are_shown():
    live, predicted = config(ovnKubeImage="a", tenantNamespace="b"), config(tenantNamespace="c")
    (change,) = plan.resource_changes(config(), live, predicted)
    assert change.fields == ('spec.tenantNamespace is "c", was "b"', "spec.ovnKubeImage is removed")
    assert plan.resource_changes(config(), live, live) == ()


def test_another_address_needs_the_server_option():
    stored = Access("https://api-int.tenant.example.com:6443", "old", proxy_url="http://proxy.example.com:3128")
    with pytest.raises(UserError, match="points to api-int"):
        kubeconfigs.endpoint(ADMIN, None, stored)
    assert kubeconfigs.endpoint(ADMIN, stored.server, stored)["proxy-url"] == stored.proxy_url
    assert kubeconfigs.endpoint(ADMIN, ADMIN.server, stored) == {
        "server": ADMIN.server,
        "certificate-authority-data": "Q0E=",
    }


def test_administrators_proxy_is_not_copied():
    assert "proxy-url" not in kubeconfigs.endpoint(
        dataclasses.replace(ADMIN, proxy_url="http://localhost:3128"), None, None
    )


@pytest.mark.parametrize("changes", [{"insecure": True}, {"server": "http://localhost:8001"}])
def test_unverified_server_is_rejected(changes):
    with pytest.raises(UserError, match="does not verify"):
        kubeconfigs.endpoint(dataclasses.replace(ADMIN, **changes), None, None)
