"""Tests for the results of `check -f`: unreadable objects are not failures, and anything missing has a remedy."""

import copy
import dataclasses

import pytest

from dpu_operator.commands.check.plan import prerequisites
from dpu_operator.model.checks import CheckResult
from dpu_operator.model.clusters import UNSEEN_TENANT, DrainPermissions, Seen, TaintPermission, Visibility
from dpu_operator.model.fields import name_of
from dpu_operator.model.kinds import DAEMON_SET
from dpu_operator.observe.snapshot import Installed
from dpu_operator.plan.delivery import pool_state
from dpu_operator.plan.nodes.host_label import DPU_HOST_LABEL
from dpu_operator.plan.pods import admission
from dpu_shared.node_report import NodeReport
from dpu_shared.node_report import State as Agent
from tests.unit.operator.example_world import NAMESPACE, healthy

HEALTHY = Installed(lease=Visibility.PRESENT, holder="pod x in namespace y", may_not_read=(), may_pull=True, refusal="")


def infra(**changes):
    world = healthy().infra()
    space = {"metadata": {"name": NAMESPACE, "labels": {admission.ENFORCE: "privileged"}}}
    return dataclasses.replace(world, **{"namespace_object": Seen(Visibility.PRESENT, space), **changes})


def lines(world, installed=HEALTHY):
    return {line.name: line for line in prerequisites.infra_lines(world, installed)}


def test_every_line_is_ok_if_nothing_is_missing():
    assert {line.result for line in lines(infra()).values()} == {CheckResult.OK}
    assert {line.result for line in prerequisites.tenant_lines(infra(), healthy().tenant)} == {CheckResult.OK}


@pytest.mark.parametrize(
    ("labels", "state"),
    [
        ({admission.ENFORCE: "privileged"}, CheckResult.OK),
        ({admission.ENFORCE: "restricted", admission.SYNC: "true"}, CheckResult.OK),
        ({admission.SYNC: "true"}, CheckResult.OK),
        ({}, CheckResult.UNKNOWN),
        ({admission.ENFORCE: "restricted"}, CheckResult.MISSING),
    ],
)
def test_pod_admission_is_read_from_namespace_labels(labels, state):
    space = {"metadata": {"name": NAMESPACE, "labels": labels}}
    found = lines(infra(namespace_object=Seen(Visibility.PRESENT, space)))["namespace"]
    assert found.result is state
    assert (state is CheckResult.OK) or f"{admission.ENFORCE}=privileged`" in found.message


def test_pool_of_another_resource_is_reported():
    healthy_infra = infra()
    other = {
        "metadata": {"name": "a", "namespace": "b", "creationTimestamp": "2020-01-01T00:00:00Z"},
        "spec": healthy_infra.config["spec"],
        "status": healthy_infra.config["status"],
    }
    found = lines(dataclasses.replace(healthy_infra, others=(other,), live={}))["pool"]
    assert found.result is CheckResult.MISSING
    assert "OVNKubeConfig b/a uses the pool" in found.message


@pytest.mark.parametrize(
    ("status", "state", "expected"),
    [
        (
            {"conditions": [{"type": "ImageBuildDegraded", "status": "True", "message": "full"}]},
            CheckResult.MISSING,
            "not built: full",
        ),
        (
            {"conditions": [{"type": "RenderDegraded", "status": "True", "message": "odd"}]},
            CheckResult.MISSING,
            "be rendered: odd",
        ),
        ({"machineCount": 1}, CheckResult.UNKNOWN, "ignores 2 of the 3 nodes"),
        ({"machineCount": 3}, CheckResult.OK, ""),
    ],
)
def test_pool_that_would_block_updates_is_reported(status, state, expected):
    pool = copy.deepcopy(infra().pool.object) or {}
    pool["status"] = status | {"observedGeneration": pool["metadata"].get("generation", 0)}
    found = lines(infra(pool=Seen(Visibility.PRESENT, pool)))["pool"]
    assert found.result is state
    assert expected in found.message


@pytest.mark.parametrize(("mtu", "state"), [(9000, CheckResult.OK), (1400, CheckResult.MISSING)])
def test_reported_mtu_is_compared_with_the_tenants(mtu, state):
    world = infra(nodes=copy.deepcopy(infra().nodes))
    for node in world.nodes:
        report = NodeReport(Agent.READY, boot_id=node["status"]["nodeInfo"]["bootID"], bridge_mtu=mtu)
        node["metadata"]["annotations"].update(report.to_annotations())
    by_name = {line.name: line for line in prerequisites.tenant_lines(world, healthy().tenant)}
    assert by_name["MTU"].result is state
    assert "1458" in by_name["MTU"].message


def test_pool_and_pull_secret_are_only_for_openshift():
    role = Seen(Visibility.PRESENT, pool_state.of_role("dpu"))
    plain = infra(delivery=DAEMON_SET, pool=role)
    found = lines(plain, dataclasses.replace(HEALTHY, may_pull=False))
    assert {line.result for line in found.values()} == {CheckResult.OK}, found
    assert "hostConfiguration=DaemonSet" in found["pool"].message
    without_dpus = lines(dataclasses.replace(plain, nodes=()))["DPUs"]
    assert "kubectl label node <DPU> node-role.kubernetes.io/dpu=" in without_dpus.message
    wrong = {**plain.config, "spec": {**plain.config["spec"], "poolName": "control-plane"}}
    assert lines(dataclasses.replace(plain, config=wrong))["pool"].result is CheckResult.MISSING


def test_unreadable_object_is_unknown_not_missing():
    blind = infra(
        pool=Seen(Visibility.FORBIDDEN),
        nodes=(),
        nodes_visibility=Visibility.FORBIDDEN,
        namespace_object=Seen(Visibility.FORBIDDEN),
    )
    found = [*lines(blind, Installed()).values(), *prerequisites.tenant_lines(blind, UNSEEN_TENANT)]
    assert {line.result for line in found} == {CheckResult.UNKNOWN}, found
    assert prerequisites.is_complete(found)


@pytest.mark.parametrize(
    ("name", "installed", "expected"),
    [
        ("operator", {"holder": ""}, "Install it"),
        ("rights", {"may_not_read": ("secrets",)}, "Run `kubectl create rolebinding dpu-network-operator-tenant -n "),
        (
            "pull secret",
            {"may_pull": False},
            "Run `kubectl create rolebinding dpu-network-operator -n openshift-config ",
        ),
        ("resource", {"refusal": 'unknown field "spec.x"'}, 'unknown field "spec.x". Correct it'),
    ],
)
def test_missing_operator_part_has_a_remedy(name, installed, expected):
    found = lines(infra(), dataclasses.replace(HEALTHY, **installed))
    assert [line.name for line in found.values() if line.result is CheckResult.MISSING] == [name]
    assert expected in found[name].message
    assert not prerequisites.is_complete(list(found.values()))


def test_drain_permissions_are_checked_only_if_enabled():
    world = infra()
    assert prerequisites.drain_lines(world, DrainPermissions(("evict pods",))) == []
    config = {**world.config, "spec": {**world.config["spec"], "maintenance": {"drainHosts": "Enabled"}}}
    wanted = dataclasses.replace(world, config=config)
    for permissions, state, expected in (
        (DrainPermissions(), CheckResult.UNKNOWN, "can't be checked"),
        (DrainPermissions(("cordon nodes", "evict pods")), CheckResult.MISSING, "may not cordon nodes or evict pods"),
        (DrainPermissions(()), CheckResult.OK, "may drain hosts"),
    ):
        (line,) = prerequisites.drain_lines(wanted, permissions)
        assert (line.result, expected in line.message) == (state, True)


def test_taint_permission_is_checked_only_if_enabled():
    world, refused = infra(), TaintPermission("nodes is forbidden")
    assert prerequisites.taint_lines(world, refused) == []
    config = {**world.config, "spec": {**world.config["spec"], "maintenance": {"taintHosts": "Enabled"}}}
    wanted = dataclasses.replace(world, config=config)
    (missing,), (granted,) = (prerequisites.taint_lines(wanted, each) for each in (refused, TaintPermission()))
    assert (missing.result, granted.result) == (CheckResult.MISSING, CheckResult.OK)
    assert refused.refusal in missing.message


def test_host_is_required_but_its_label_is_not():
    tenant = copy.deepcopy(healthy().tenant)
    for node in tenant.nodes:
        node["metadata"]["labels"].pop(DPU_HOST_LABEL, None)
    found = {line.name: line for line in prerequisites.tenant_lines(infra(), tenant)}["hosts"]
    assert (found.result, "once its DPU is configured" in found.message) == (CheckResult.OK, True)
    fewer = dataclasses.replace(tenant, nodes=tuple(node for node in tenant.nodes if name_of(node) != "dpu-host-0"))
    found = {line.name: line for line in prerequisites.tenant_lines(infra(), fewer)}["hosts"]
    assert (found.result, "has no such node" in found.message) == (CheckResult.MISSING, True)
