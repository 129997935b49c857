"""Copies of tenant objects, byte for byte."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from dpu_operator.model.clusters import Seen, TenantKey, Visibility
from dpu_operator.model.kinds import SECRET
from dpu_operator.model.objects import HASH_ANNOTATION, OWNER_ANNOTATION
from dpu_operator.plan.objects import owner_meta
from dpu_operator.plan.ovnkube.tenant_copies import copy_objects, copy_one, copy_ref, kept_copies, malformed, required
from dpu_operator.plan.tenant.topology import Topology
from tests.unit.operator.plan.plan_inputs import (
    ABSENT,
    central_tenant,
    changed,
    example_infra,
    example_tenant,
    has_problem_and_hint,
    single_zone_tenant,
    with_object,
)

MARKS = owner_meta(example_infra().config)


def test_interconnect_needs_only_settings_and_root_ca():
    assert set(required(Topology.INTERCONNECT)) == {TenantKey.OVNKUBE_CONFIG, TenantKey.ROOT_CA}


@pytest.mark.parametrize("topology", [Topology.CENTRAL, Topology.SINGLE_ZONE])
def test_central_databases_also_need_ca_and_certificate(topology):
    assert set(required(topology)) == {
        TenantKey.OVNKUBE_CONFIG,
        TenantKey.ROOT_CA,
        TenantKey.OVN_CA,
        TenantKey.OVN_CERT,
    }


def test_the_key_of_the_ovn_ca_is_never_among_the_copies():
    for tenant, topology in (
        (example_tenant(), Topology.INTERCONNECT),
        (central_tenant(), Topology.CENTRAL),
        (single_zone_tenant(), Topology.SINGLE_ZONE),
    ):
        copies, problems = copy_objects(example_infra(), tenant, topology)
        assert not problems
        assert len(copies) == len(required(topology))
        assert not [c for c in copies if c["kind"] == "Secret" and c["metadata"]["name"] != "ovn-cert"]
    assert not [key for key in TenantKey if key.kind == SECRET and key.object_name != "ovn-cert"]


def test_tenant_ca_copy_has_its_own_name():
    copies, _ = copy_objects(example_infra(), example_tenant(), Topology.INTERCONNECT)
    assert [c["metadata"]["name"] for c in copies] == ["ovnkube-config", "tenant-cluster-ca.crt"]
    assert copy_ref(TenantKey.ROOT_CA, "tenant-1").name == "tenant-cluster-ca.crt"
    source = example_tenant().object(TenantKey.ROOT_CA)
    assert source is not None
    assert copies[1]["data"] == source["data"]


def test_copy_has_our_marks_and_no_tenant_metadata():
    tenant, source = changed(example_tenant(), TenantKey.OVNKUBE_CONFIG)
    source["metadata"] |= {"uid": "x", "resourceVersion": "7", "labels": {"their": "own"}, "ownerReferences": [{}]}
    copies, _ = copy_objects(example_infra(), tenant, Topology.INTERCONNECT)
    meta = copies[0]["metadata"]
    assert meta["namespace"] == "tenant-1"
    assert meta["annotations"][OWNER_ANNOTATION] == "tenant-1/cluster"
    assert meta["annotations"]["dpu.openshift.io/copied-from"] == "openshift-ovn-kubernetes/ovnkube-config"
    assert "their" not in meta["labels"]
    assert meta["ownerReferences"][0]["kind"] == "OVNKubeConfig"
    assert not {"uid", "resourceVersion"} & set(meta)


def test_fast_path_makes_the_same_copy_as_the_plan():
    copies, _ = copy_objects(example_infra(), central_tenant(), Topology.CENTRAL)
    for key, copy in zip(required(Topology.CENTRAL), copies, strict=True):
        source = central_tenant().object(key)
        assert source is not None
        assert copy_one(key, source, "tenant-1", MARKS) == copy


@given(
    st.dictionaries(st.text(min_size=1), st.text(), min_size=1),
    st.dictionaries(st.text(min_size=1), st.text(), min_size=1),
)
def test_data_and_binary_data_are_copied_exactly(data, binary):
    source = {"metadata": {"namespace": "n"}, "data": data, "binaryData": binary, "immutable": True}
    copy = copy_one(TenantKey.OVNKUBE_CONFIG, source, "tenant-1", MARKS)
    assert (copy["data"], copy["binaryData"]) == (data, binary)
    assert "immutable" not in copy
    changed_source = {**source, "data": {**data, "one more": ""}}
    again = copy_one(TenantKey.OVNKUBE_CONFIG, changed_source, "tenant-1", MARKS)
    assert again["metadata"]["annotations"][HASH_ANNOTATION] != copy["metadata"]["annotations"][HASH_ANNOTATION]


def test_empty_maps_are_left_out_as_the_api_server_does():
    copy = copy_one(TenantKey.OVN_CA, {"metadata": {}, "data": {}, "binaryData": None}, "tenant-1", MARKS)
    assert not {"data", "binaryData"} & set(copy)


@pytest.mark.parametrize(
    ("visibility", "reason", "kept"),
    [
        (Visibility.UNSEEN, "TenantNotRead", True),
        (Visibility.FORBIDDEN, "TenantAccessDenied", True),
        (Visibility.UNSERVED, "TenantResourceUnserved", True),
        (Visibility.ABSENT, "TenantObjectMissing", False),
    ],
)
def test_copy_stays_unless_the_source_is_known_absent(visibility, reason, *, kept):
    tenant = with_object(example_tenant(), TenantKey.ROOT_CA, Seen(visibility))
    copies, problems = copy_objects(example_infra(), tenant, Topology.INTERCONNECT)
    assert [c["metadata"]["name"] for c in copies] == ["ovnkube-config"]
    assert [p.reason for p in problems] == [reason]
    assert has_problem_and_hint(problems[0].message)
    keep = kept_copies("tenant-1", tenant, Topology.INTERCONNECT)
    assert keep == ({copy_ref(TenantKey.ROOT_CA, "tenant-1")} if kept else set())


@pytest.mark.parametrize("data", ["text", [1], {"ovnkube.conf": 7}, {"other": "x"}, None, {}])
def test_malformed_source_is_reported_and_its_copy_stays(data):
    tenant, source = changed(example_tenant(), TenantKey.OVNKUBE_CONFIG)
    source["data"] = data
    copies, problems = copy_objects(example_infra(), tenant, Topology.INTERCONNECT)
    assert [c["metadata"]["name"] for c in copies] == ["tenant-cluster-ca.crt"]
    assert [p.reason for p in problems] == ["TenantObjectMalformed"]
    assert has_problem_and_hint(problems[0].message)
    assert kept_copies("tenant-1", tenant, Topology.INTERCONNECT) == {copy_ref(TenantKey.OVNKUBE_CONFIG, "tenant-1")}


def test_valid_source_is_not_malformed():
    for key in required(Topology.CENTRAL):
        source = central_tenant().object(key)
        assert source is not None
        assert malformed(key, source) == ""
    assert kept_copies("tenant-1", central_tenant(), Topology.CENTRAL) == set()


def test_objects_of_other_topologies_are_ignored():
    tenant = with_object(example_tenant(), TenantKey.OVN_CERT, ABSENT)
    _, problems = copy_objects(example_infra(), tenant, Topology.INTERCONNECT)
    assert problems == []
    _, problems = copy_objects(example_infra(), tenant, Topology.CENTRAL)
    assert [p.reason for p in problems] == ["TenantObjectMissing"]
