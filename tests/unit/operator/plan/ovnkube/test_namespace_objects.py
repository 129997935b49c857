"""Tests for the full set of a tenant's objects, and for what happens to them when an input is unknown."""

import copy
import dataclasses
import random

import pytest
from hypothesis import given
from hypothesis import strategies as st

from dpu_operator.model.clusters import UNSEEN_TENANT, Credential, Seen, TenantKey, Visibility
from dpu_operator.model.objects import FIELD_MANAGER, HASH_ANNOTATION, MANAGED_BY_LABEL
from dpu_operator.plan.diff import is_ours
from dpu_operator.plan.objects import content_hash, manifest, meta, stamp
from dpu_operator.plan.ovnkube.namespace_objects import possible_objects
from dpu_operator.plan.ovnkube.script_map import scripts_name
from tests.unit.operator.plan.plan_inputs import (
    ABSENT,
    FORBIDDEN,
    at_release,
    central_tenant,
    changed,
    example_infra,
    example_tenant,
    has_problem_and_hint,
    planned,
    with_object,
)

INTERCONNECT = [
    "ServiceAccount/ovn-kubernetes-node",
    "RoleBinding/ovn-kubernetes-node-privileged",
    "ConfigMap/ovnkube-config",
    "ConfigMap/tenant-cluster-ca.crt",
    "ConfigMap/ovnkube-config-dpu",
    f"ConfigMap/{scripts_name()}",
    "ConfigMap/ovnkube-node-env",
    "Secret/ovnkube-node-bootstrap",
    "DaemonSet/ovnkube-node",
]


def kept(plan):
    return {f"{ref.kind.kind}/{ref.name}" for ref in plan.desired.keep}


def test_example_gives_all_objects_in_apply_order():
    plan = planned()
    assert plan.names == INTERCONNECT
    assert (plan.desired.problems, plan.desired.keep) == ((), frozenset())
    assert [why.split(":")[0] for why in plan.desired.omitted] == ["egressip-node-healthcheck-port"]


def test_central_adds_the_database_ca_and_certificate():
    plan = planned(central_tenant(), example_infra(ovnKubeImage="image"))
    assert set(plan.names) == {*INTERCONNECT, "ConfigMap/ovn-ca", "Secret/ovn-cert"}
    assert plan.names[-1] == "DaemonSet/ovnkube-node"


def test_every_object_has_our_marks_and_a_hash():
    for obj in planned(central_tenant(), example_infra(ovnKubeImage="image")).desired.objects:
        found = obj["metadata"]
        assert found["namespace"] == "tenant-1"
        assert found["labels"][MANAGED_BY_LABEL] == FIELD_MANAGER
        assert is_ours(obj, "tenant-1/cluster")
        assert found["ownerReferences"][0]["controller"] is True
        assert found["ownerReferences"][0]["blockOwnerDeletion"] is False
        assert stamp(obj) == obj
        changed_obj = {**obj, "more": "x"}
        assert stamp(changed_obj)["metadata"]["annotations"][HASH_ANNOTATION] != found["annotations"][HASH_ANNOTATION]


def test_every_object_reference_is_known_in_advance():
    known = {f"{ref.kind.kind}/{ref.name}" for ref in possible_objects("tenant-1")}
    assert known == {*INTERCONNECT, "ConfigMap/ovn-ca", "Secret/ovn-cert", "Secret/ovnkube-node-bootstrap"}


def test_pod_account_is_bound_only_to_our_cluster_role():
    binding = planned().one("RoleBinding", "ovn-kubernetes-node-privileged")
    assert binding["roleRef"] == {
        "apiGroup": "rbac.authorization.k8s.io",
        "kind": "ClusterRole",
        "name": "dpu-network-operator-ovnkube-node",
    }
    assert binding["subjects"] == [{"kind": "ServiceAccount", "name": "ovn-kubernetes-node", "namespace": "tenant-1"}]


@pytest.mark.parametrize(
    "tenant",
    [
        UNSEEN_TENANT,
        at_release(example_tenant(), "4.16.1"),
        with_object(example_tenant(), TenantKey.NODE_DAEMON_SET, FORBIDDEN),
    ],
)
def test_unknown_or_unsupported_tenant_changes_nothing(tenant):
    plan = planned(tenant, last_known="interconnect")
    assert plan.names == []
    assert plan.desired.keep == possible_objects("tenant-1")
    assert plan.reasons == [plan.detection.problem.reason]


def test_unreadable_settings_keep_dependent_objects():
    plan = planned(with_object(example_tenant(), TenantKey.OVNKUBE_CONFIG, FORBIDDEN))
    assert kept(plan) == {"ConfigMap/ovnkube-config", "ConfigMap/ovnkube-config-dpu", "DaemonSet/ovnkube-node"}
    assert set(plan.names) == set(INTERCONNECT) - kept(plan)
    assert plan.reasons == ["TenantAccessDenied", "TenantObjectsIncomplete"]


def test_deleted_source_removes_copy_but_not_daemon_set():
    plan = planned(with_object(example_tenant(), TenantKey.ROOT_CA, ABSENT))
    assert kept(plan) == {"DaemonSet/ovnkube-node"}
    assert "ConfigMap/tenant-cluster-ca.crt" not in plan.names
    assert plan.reasons == ["TenantObjectMissing", "TenantObjectsIncomplete"]


def test_malformed_settings_are_copied_but_not_used():
    tenant, config = changed(example_tenant(), TenantKey.OVNKUBE_CONFIG)
    config["data"]["ovnkube.conf"] = "mtu: 1400"
    plan = planned(tenant)
    assert "ConfigMap/ovnkube-config" in plan.names
    assert kept(plan) == {"ConfigMap/ovnkube-config-dpu", "DaemonSet/ovnkube-node"}
    assert plan.reasons == ["TenantSettingsMalformed"]


def test_unusable_node_kubeconfig_keeps_the_daemon_set():
    refused = Credential(seen=Visibility.ABSENT, problem="Secret other does not exist.", hint="Create it.")
    plan = planned(infra=dataclasses.replace(example_infra(), node_credential=refused))
    assert kept(plan) == {"DaemonSet/ovnkube-node", "Secret/ovnkube-node-bootstrap"}
    assert set(plan.names) == set(INTERCONNECT) - kept(plan)
    assert plan.reasons == ["NodeKubeconfigUnusable"]


def test_variables_stay_if_tenant_nodes_are_unreadable():
    tenant = dataclasses.replace(example_tenant(), nodes=(), nodes_visibility=Visibility.FORBIDDEN)
    plan = planned(tenant)
    assert kept(plan) == {"ConfigMap/ovnkube-node-env"}
    assert "DaemonSet/ovnkube-node" in plan.names


def test_central_needs_the_masters_addresses():
    tenant = central_tenant()
    infra = example_infra(ovnKubeImage="image")
    for unusable in (
        dataclasses.replace(tenant, nodes_visibility=Visibility.UNSEEN),
        dataclasses.replace(tenant, nodes=tuple(n for n in tenant.nodes if "master" not in n["metadata"]["name"])),
    ):
        plan = planned(unusable, infra)
        assert "NoDatabaseAddresses" in plan.reasons
        assert "DaemonSet/ovnkube-node" in kept(plan)


def test_without_an_image_there_is_no_daemon_set():
    plan = planned(infra=dataclasses.replace(example_infra(), infra_ovnkube=ABSENT))
    assert kept(plan) == {"DaemonSet/ovnkube-node"}
    assert plan.reasons == ["NoImage"]


@pytest.mark.parametrize("selector", [None, {}, {"matchLabels": {}}])
def test_without_a_usable_pool_there_is_no_daemon_set(selector):
    infra = example_infra()
    pool = copy.deepcopy(infra.pool.object)
    assert pool is not None
    pool["spec"]["nodeSelector"] = selector
    plan = planned(infra=dataclasses.replace(infra, pool=Seen(Visibility.PRESENT, pool)))
    assert kept(plan) == {"DaemonSet/ovnkube-node"}
    assert plan.reasons == ["PoolNotUsable"]
    assert planned(infra=dataclasses.replace(infra, pool=ABSENT)).reasons == ["PoolNotUsable"]


def test_dpu_without_the_dpu_label_is_named():
    infra = example_infra()
    nodes = copy.deepcopy(infra.nodes)
    del nodes[1]["metadata"]["labels"]["network.operator.openshift.io/dpu"]
    plan = planned(infra=dataclasses.replace(infra, nodes=nodes))
    assert plan.reasons == ["DpuLabelMissing"]
    assert "dpu-1" in plan.desired.problems[0].message
    assert has_problem_and_hint(plan.desired.problems[0].message)
    assert "DaemonSet/ovnkube-node" in plan.names


@pytest.mark.parametrize(
    ("value", "reasons"), [("true", ["DpuLabelValue"]), ("yes", ["DpuLabelValue"]), ("", []), ("false", []), (None, [])]
)
def test_role_label_with_a_value_is_named_unless_false(value, reasons):
    infra = example_infra()
    nodes = copy.deepcopy(infra.nodes)
    key = "node-role.kubernetes.io/dpu"
    nodes[0]["metadata"]["labels"][key] = value
    if value is None:
        del nodes[0]["metadata"]["labels"][key]
    plan = planned(infra=dataclasses.replace(infra, nodes=nodes))
    assert plan.reasons == reasons
    if reasons:
        assert f"Run `kubectl label node dpu-0 --overwrite {key}=`." in plan.desired.problems[0].message


def test_rejected_variables_block_nothing():
    overrides = {"data": {"dpu-0": "NODE_IP=here\n"}}
    plan = planned(infra=dataclasses.replace(example_infra(), env_overrides=Seen(Visibility.PRESENT, overrides)))
    assert plan.reasons == ["NodeVariableRefused"]
    assert plan.names == INTERCONNECT


def test_resource_from_a_file_has_no_owner_reference():
    infra = example_infra()
    del infra.config["metadata"]["uid"]
    assert "ownerReferences" not in meta(infra, "x")
    assert "ownerReferences" not in meta(example_infra(), "x", namespaced=False)
    assert "namespace" not in meta(example_infra(), "x", namespaced=False)


def test_manifest_returns_a_fresh_copy():
    first = manifest("role-binding")
    first["roleRef"]["name"] = "changed"
    assert manifest("role-binding")["roleRef"]["name"] != "changed"


def test_planning_does_not_mutate_its_inputs():
    tenant, infra = central_tenant(), example_infra(ovnKubeImage="image")
    before = copy.deepcopy((tenant, infra))
    planned(tenant, infra)
    assert (tenant, infra) == before


@given(st.dictionaries(st.text(max_size=5), st.integers() | st.text(max_size=5), max_size=6))
def test_a_hash_does_not_depend_on_the_order_of_keys(content):
    items = list(content.items())
    random.Random(7).shuffle(items)
    assert content_hash(dict(items)) == content_hash(content)
