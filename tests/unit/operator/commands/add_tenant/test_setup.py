"""Tests for what `add-tenant` plans. tests/cluster/test_add_tenant.py runs the command."""

import dataclasses

import pytest

from dpu_operator.commands.add_tenant import desired_state
from dpu_operator.commands.add_tenant.admission import Consent
from dpu_operator.model.clusters import Seen, TenantKey, Visibility
from dpu_operator.plan.cluster_identity import ACCEPT_ANNOTATION, tenant_id
from dpu_operator.plan.field_owners import STATED
from dpu_shared.errors import UserError
from tests.unit.operator.commands.add_tenant.add_tenant_rig import RUNNING
from tests.unit.operator.example_world import NAMESPACE, healthy
from tools.lab.stage import config

HOSTS = ("dpu-host-0", "dpu-host-1", "dpu-host-2")
WEBHOOK = Seen(Visibility.PRESENT, {"webhooks": [{"name": "node.network-node-identity.openshift.io"}]})


def clusters(webhook=WEBHOOK, hosts=HOSTS, **changes):
    world = healthy()
    objects = {**world.tenant.objects, TenantKey.IDENTITY_WEBHOOK: webhook}
    nodes = tuple(node for node in world.tenant.nodes if node["metadata"]["name"] in hosts)
    tenant = dataclasses.replace(world.tenant, objects=objects, nodes=nodes)
    return dataclasses.replace(desired_state.Clusters(world.infra(), RUNNING, tenant), **changes)


def setup(found):
    return desired_state.setup(config(NAMESPACE), found, Consent(confirms_new=True))


def names(objects):
    return {(obj["kind"], obj["metadata"]["name"]) for obj in objects}


def test_mapped_hosts_are_admitted():
    result = setup(clusters())
    assert (result.admission.hosts, result.admission.new, result.warnings) == (HOSTS, HOSTS, ())


def test_tenant_without_node_identity_gets_no_impersonation():
    result = setup(clusters(webhook=Seen(Visibility.ABSENT)))
    assert (result.node_identity, result.admission.hosts) == (False, ())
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
    assert desired_state.setup(exported, clusters(), Consent()).resource == config(NAMESPACE)


def test_exported_record_of_fields_is_not_applied():
    exported = config(NAMESPACE)
    exported["metadata"]["annotations"] = {STATED: "[]", "team": "network"}
    assert desired_state.setup(exported, clusters(), Consent()).resource["metadata"]["annotations"] == {
        "team": "network"
    }


def test_operators_own_namespace_is_rejected():
    with pytest.raises(UserError, match="would admit privileged pods"):
        setup(clusters(installed=dataclasses.replace(RUNNING, namespace=NAMESPACE)))


@pytest.mark.parametrize(("exists", "blocked"), [(False, ["operator"]), (True, [])])
def test_missing_prerequisite_blocks_only_a_new_tenant(exists, blocked):
    found = clusters(installed=dataclasses.replace(RUNNING, holder=""), resource=config() if exists else None)
    assert [line.name for line in desired_state.blockers(found)] == blocked


def test_rejected_resource_blocks_a_renewal():
    found = clusters(installed=dataclasses.replace(RUNNING, refusal="poolName is immutable"), resource=config())
    assert [line.name for line in desired_state.blockers(found)] == ["resource"]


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
        desired_state.accounts(stated)


def test_rebuilt_tenant_is_accepted_by_annotation():
    found = clusters()
    assert "annotations" not in setup(found).resource["metadata"]
    found.infra.config["status"]["tenantID"] = "old"
    assert setup(found).resource["metadata"]["annotations"] == {ACCEPT_ANNOTATION: tenant_id(found.tenant)}


def test_host_that_another_resource_serves_is_reported():
    (warning,) = setup(clusters(served_by_others={HOSTS[1]: "other/cluster", "far": "other/cluster"})).warnings
    assert f"{HOSTS[1]}, which a DPU of other/cluster serves" in warning
