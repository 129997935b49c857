"""Tests for mapping each DPU to its tenant node."""

import copy
import dataclasses

import pytest

from dpu_operator.model.clusters import Seen, TenantKey, Visibility
from dpu_operator.model.objects import TENANT_NODE_ANNOTATION
from dpu_operator.plan.nodes.host_label import dpu_host_label
from dpu_operator.plan.nodes.mapping import (
    Assignment,
    MappedNode,
    NodeMapping,
    map_nodes,
)
from dpu_operator.plan.nodes.overrides import override_variables
from tests.unit.operator.plan.plan_inputs import (
    ABSENT,
    at_release,
    changed,
    example_infra,
    example_tenant,
    has_problem_and_hint,
    seen,
    with_object,
)

HOST_LABEL = "network.operator.openshift.io/dpu-host"


def dpus(*tenant_nodes):
    nodes = copy.deepcopy(example_infra().nodes[: len(tenant_nodes)])
    for node, tenant_node in zip(nodes, tenant_nodes, strict=True):
        if tenant_node is None:
            del node["metadata"]["annotations"]
        else:
            node["metadata"]["annotations"][TENANT_NODE_ANNOTATION] = tenant_node
    return tuple(nodes)


def overrides(**lines):
    return seen({"metadata": {"name": "env-overrides"}, "data": {k.replace("_", "-"): v for k, v in lines.items()}})


def mapped(members, tenant=None, env=ABSENT, current=None, containers=None):
    return map_nodes(
        members, tenant=tenant or example_tenant(), env_overrides=env, current=current, containers=containers
    )


def relabelled(name, labels):
    tenant = example_tenant()
    nodes = copy.deepcopy(tenant.nodes)
    node = next(n for n in nodes if n["metadata"]["name"] == name)
    node["metadata"]["labels"] = labels
    return dataclasses.replace(tenant, nodes=nodes)


def with_worker():
    """Return a tenant with a second worker that has no DPU."""
    tenant = example_tenant()
    node = next(node for node in tenant.nodes if node["metadata"]["name"] == "worker-0")
    return dataclasses.replace(
        tenant, nodes=(*tenant.nodes, {**node, "metadata": {**node["metadata"], "name": "worker-1"}})
    )


def test_last_ordinary_worker_is_never_handed_over():
    """`worker-0` is the example's only node that is neither a host nor a tainted master."""
    tenant = example_tenant()
    few = tuple(node for node in tenant.nodes if "master" not in node["metadata"]["name"])
    problem = get_problem(mapped(dpus("worker-0"), dataclasses.replace(tenant, nodes=few)))
    assert problem.reason == "TenantNodeNeeded"
    assert "kubectl" not in problem.message
    assert "--hand-over" not in problem.message
    more = dataclasses.replace(tenant, nodes=(*few, with_worker().nodes[-1]))
    assert get_problem(mapped(dpus("worker-0"), more)).reason == "TenantNodeNotLabelled"


def test_the_annotation_names_the_tenant_node():
    found = mapped(dpus("dpu-host-1", "dpu-host-0"))
    assert found.entries == {
        "dpu-0": MappedNode("dpu-host-1", "annotation"),
        "dpu-1": MappedNode("dpu-host-0", "annotation"),
    }
    assert (found.problems, found.unknown) == ({}, "")


def test_env_overrides_are_used_without_an_annotation():
    env = overrides(dpu_0="TENANT_K8S_NODE=dpu-host-2\n", dpu_1="TENANT_K8S_NODE=dpu-host-1")
    found = mapped(dpus(None, "dpu-host-0"), env=env)
    assert found.entries == {
        "dpu-0": MappedNode("dpu-host-2", "env-overrides"),
        "dpu-1": MappedNode("dpu-host-0", "annotation"),
    }


@pytest.mark.parametrize(
    ("written", "cause"),
    [
        ({"data": {"dpu-0": "TENANT_K8S_NODE: dpu-host-0"}}, "has a line for dpu-0 that is not NAME=VALUE"),
        ({"binaryData": {"dpu-0": "//5BAA=="}}, "has dpu-0 as binary data, because its file is not valid UTF-8"),
        ({"data": {"dpu-0": "tenant_k8s_node=dpu-host-0"}}, "sets tenant_k8s_node for dpu-0"),
        ({"data": {"DPU-0": "TENANT_K8S_NODE=dpu-host-0"}}, "has the key DPU-0. Name that key dpu-0"),
        ({"data": {"dpu-0.env": "TENANT_K8S_NODE=dpu-host-0"}}, "has the key dpu-0.env. Name that key dpu-0"),
        ({"data": {"TENANT_K8S_NODE": "dpu-host-0"}}, "has the key TENANT_K8S_NODE. Name that key dpu-0"),
    ],
)
def test_ineffective_override_is_named_as_the_cause(written, cause):
    (problem,) = map_nodes(dpus(None), tenant=example_tenant(), env_overrides=seen(written)).problems.values()
    assert problem.message.startswith(f"dpu-0 has no tenant node, and ConfigMap env-overrides {cause}")


@pytest.mark.parametrize(
    "text",
    [
        "TENANT_K8S_NODE=a",
        "export TENANT_K8S_NODE=a",
        'TENANT_K8S_NODE="a"',
        "  TENANT_K8S_NODE='a' ",
        "# x\n\nB=1\nTENANT_K8S_NODE=a",
    ],
)
def test_env_overrides_are_parsed_like_a_shell(text):
    assert override_variables({"data": {"d": text}}, "d")["TENANT_K8S_NODE"] == "a"


@pytest.mark.parametrize(
    "tree", [None, {}, {"data": None}, {"data": {"d": 5}}, {"data": []}, {"data": {"d": "no line"}}]
)
def test_malformed_env_overrides_are_ignored(tree):
    assert override_variables(tree, "d") == {}


def get_problem(found, dpu="dpu-0"):
    assert dpu not in found.entries
    problem = found.problems[dpu]
    assert has_problem_and_hint(problem.message), problem
    assert dpu in problem.message
    return problem


def test_unmapped_dpu_is_a_problem():
    problem = get_problem(mapped(dpus(None)))
    assert problem.reason == "NotMapped"
    assert "no tenant node" in problem.message
    assert TENANT_NODE_ANNOTATION in problem.message


def test_a_tenant_node_that_does_not_exist_is_a_problem():
    problem = get_problem(mapped(dpus("dpu-host-9")))
    assert problem.reason == "TenantNodeUnknown"
    assert "By annotation, dpu-0 is mapped to dpu-host-9, but the tenant has no such node." in problem.message


@pytest.mark.parametrize("name", ["Dpu-Host", "a b", "$(reboot)", "x;y", "-a", "a" * 300])
def test_invalid_node_name_is_a_problem(name):
    problem = get_problem(mapped(dpus(name)))
    assert problem.reason == "TenantNodeUnknown"
    assert "is not a valid node name" in problem.message


def test_a_tenant_node_without_the_label_is_a_problem():
    problem = get_problem(mapped(dpus("worker-0"), with_worker()))
    assert problem.reason == "TenantNodeNotLabelled"
    assert "Add it to spec.hosts" in problem.message
    assert "prepare it with `dpu-operator hosts prepare --tenant-kubeconfig ADMIN`" in problem.message
    assert "`dpu-operator hosts hand-over --tenant-kubeconfig ADMIN worker-0`" in problem.message
    older = get_problem(mapped(dpus("worker-0"), at_release(with_worker(), "4.13.9")))
    assert f"`kubectl label node worker-0 {HOST_LABEL}=`" in older.message
    assert mapped(dpus("dpu-host-0")).problems == {}


def test_host_label_must_have_an_empty_value():
    problem = get_problem(mapped(dpus("dpu-host-0"), relabelled("dpu-host-0", {HOST_LABEL: "true"})))
    assert problem.reason == "TenantNodeLabelValue"
    assert "empty value" in problem.message
    assert f"--overwrite node dpu-host-0 {HOST_LABEL}=`." in problem.message


def test_tenants_custom_host_label_is_used():
    tenant, host = changed(relabelled("dpu-host-0", {"example.com/bf2": "yes"}), TenantKey.DPU_HOST_DAEMON_SET)
    affinity = host["spec"]["template"]["spec"]["affinity"]["nodeAffinity"]
    expressions = affinity["requiredDuringSchedulingIgnoredDuringExecution"]["nodeSelectorTerms"][0]["matchExpressions"]
    expressions[0] = {"key": "example.com/bf2", "operator": "In", "values": ["yes"]}
    assert mapped(dpus("dpu-host-0"), tenant).problems == {}
    expressions[0]["values"] = ["no"]
    problem = get_problem(mapped(dpus("dpu-host-0"), tenant))
    assert problem.reason == "TenantNodeLabelValue"
    assert "does not select" in problem.message
    older = at_release(dataclasses.replace(tenant, nodes=with_worker().nodes), "4.13.9")
    assert "`kubectl label node worker-0 example.com/bf2=no`" in get_problem(mapped(dpus("worker-0"), older)).message


def test_label_comes_from_ovnkube_node_before_any_host():
    tenant, daemon_set = changed(
        with_object(with_worker(), TenantKey.DPU_HOST_DAEMON_SET, ABSENT), TenantKey.NODE_DAEMON_SET
    )
    daemon_set["metadata"]["annotations"]["release.openshift.io/version"] = "4.13.9"
    affinity = daemon_set["spec"]["template"]["spec"]["affinity"]["nodeAffinity"]
    expressions = affinity["requiredDuringSchedulingIgnoredDuringExecution"]["nodeSelectorTerms"][0]["matchExpressions"]
    expressions[0]["key"] = "example.com/bf2"
    assert "`kubectl label node worker-0 example.com/bf2=`" in get_problem(mapped(dpus("worker-0"), tenant)).message


@pytest.mark.parametrize("value", [ABSENT, Seen(), {"spec": {"template": {"spec": {"affinity": "none"}}}}])
def test_default_label_is_used_if_affinity_is_unreadable(value):
    tenant = with_object(example_tenant(), TenantKey.DPU_HOST_DAEMON_SET, value)
    assert dpu_host_label(tenant)["key"] == HOST_LABEL


def test_two_new_claims_on_one_node_both_fail():
    found = mapped(dpus("dpu-host-0", "dpu-host-0", "dpu-host-2"))
    assert set(found.entries) == {"dpu-2"}
    for dpu in ("dpu-0", "dpu-1"):
        assert get_problem(found, dpu).reason == "TenantNodeShared"
        assert "dpu-0, dpu-1" in get_problem(found, dpu).message


def test_current_dpu_keeps_a_contested_node():
    found = mapped(dpus("dpu-host-0", "dpu-host-0"), current={"dpu-1": Assignment("dpu-host-0")})
    assert set(found.entries) == {"dpu-1"}
    assert "dpu-1 keeps it" in get_problem(found, "dpu-0").message
    both = mapped(dpus("dpu-host-0", "dpu-host-0"), current=dict.fromkeys(("dpu-0", "dpu-1"), Assignment("dpu-host-0")))
    assert set(both.problems) == {"dpu-0", "dpu-1"}, "an address that both hosts have is ambiguous"


def test_invalid_claim_does_not_affect_a_valid_one():
    tenant = relabelled("dpu-host-0", {})
    assert set(mapped(dpus("dpu-host-0", "dpu-host-1"), tenant).entries) == {"dpu-1"}


@pytest.mark.parametrize("visibility", [Visibility.UNSEEN, Visibility.FORBIDDEN, Visibility.UNSERVED])
def test_no_problems_while_tenant_nodes_are_unreadable(visibility):
    tenant = dataclasses.replace(example_tenant(), nodes=(), nodes_visibility=visibility)
    found = mapped(dpus("dpu-host-0", "dpu-host-9"), tenant)
    assert set(found.entries) == {"dpu-0", "dpu-1"}
    assert has_problem_and_hint(found.unknown)


def test_no_dpus_have_no_problems():
    assert mapped(()) == NodeMapping()


def test_annotation_overrides_env_overrides_with_a_remark():
    found = mapped(dpus("dpu-host-0"), env=overrides(dpu_0="TENANT_K8S_NODE=dpu-host-1"))
    assert found.entries == {"dpu-0": MappedNode("dpu-host-0", "annotation")}
    assert found.problems == {}
    assert "the annotation has priority" in found.remark


# a change while the DPU runs


def test_remapping_is_reported_until_the_container_exits():
    running = {"dpu-0": "cri-o://one"}
    first = mapped(dpus("dpu-host-1"), current={"dpu-0": Assignment("dpu-host-0")}, containers=running)
    assert first.assignments == {"dpu-0": Assignment("dpu-host-1", before="dpu-host-0", container="cri-o://one")}
    later = mapped(dpus("dpu-host-1"), current=dict(first.assignments), containers=running)
    assert later.assignments == first.assignments
    assert later.problems == {}
    assert later.changing["dpu-0"].reason == "TenantNodeChanged"
    assert "dpu-host-1, but its ovnkube-node still serves dpu-host-0" in later.changing["dpu-0"].message
    assert has_problem_and_hint(later.changing["dpu-0"].message)
    ended = mapped(dpus("dpu-host-1"), current=dict(first.assignments), containers={"dpu-0": "cri-o://two"})
    assert (ended.assignments, ended.changing) == ({"dpu-0": Assignment("dpu-host-1")}, {})


@pytest.mark.parametrize(
    ("current", "containers", "expected"),
    [
        # no container is running, or it is unknown: there is nothing to wait for
        (Assignment("dpu-host-0"), {}, Assignment("dpu-host-1")),
        (Assignment("dpu-host-0"), None, Assignment("dpu-host-1")),
        # two changes in a row: the container still has the first mapping
        (
            Assignment("dpu-host-2", before="dpu-host-0", container="c"),
            {"dpu-0": "c"},
            Assignment("dpu-host-1", before="dpu-host-0", container="c"),
        ),
        # changed and changed back before the container exited
        (Assignment("dpu-host-2", before="dpu-host-1", container="c"), {"dpu-0": "c"}, Assignment("dpu-host-1")),
        # pods cannot be listed right now: the recorded state is kept
        (
            Assignment("dpu-host-1", before="dpu-host-0", container="c"),
            None,
            Assignment("dpu-host-1", before="dpu-host-0", container="c"),
        ),
        (None, {"dpu-0": "c"}, Assignment("dpu-host-1")),
    ],
    ids=["nothing runs", "unknown", "two changes", "changed and changed back", "not a list", "new"],
)
def test_change_records_the_running_containers_node(current, containers, expected):
    before = {"dpu-0": current} if current else {}
    assert mapped(dpus("dpu-host-1"), current=before, containers=containers).assignments == {"dpu-0": expected}
