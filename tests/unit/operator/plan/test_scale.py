"""Tests for how a plan's cost grows with the DPUs, in executed Python lines, which do not depend on load."""

import dataclasses

import pytest

from dpu_operator.commands.status.plan.tenant import observe
from dpu_operator.model.clusters import Seen, TenantKey, Visibility
from dpu_operator.model.fields import name_of
from dpu_operator.model.objects import TENANT_NODE_ANNOTATION
from dpu_operator.plan.node_index import Nodes
from dpu_operator.plan.nodes.host_label import dpu_host_label
from tests.unit.exhaustive_cases import exhaustive_except
from tests.unit.operator.plan.plan_cost import lines_run, planned
from tools.bench.worlds import worlds


def serving(infra, tenant):
    return infra, tenant


def mapped_by_env_overrides(infra, tenant, suffix=""):
    annotated = {name_of(node): node["metadata"]["annotations"].pop(TENANT_NODE_ANNOTATION) for node in infra.nodes}
    data = {dpu + suffix: f"TENANT_K8S_NODE={host}\n" for dpu, host in annotated.items()}
    return dataclasses.replace(infra, env_overrides=Seen(Visibility.PRESENT, {"data": data})), tenant


def keys_named_as_files(infra, tenant):
    return mapped_by_env_overrides(infra, tenant, ".env")


def no_host_handed_over(infra, tenant):
    for node in tenant.nodes:
        node["metadata"]["labels"].pop(dpu_host_label(tenant)["key"], None)
    return infra, tenant


def no_pod_ready(infra, tenant):
    for pod in infra.pods:
        pod["status"]["conditions"][0]["status"] = "False"
    return infra, tenant


def all_drained(infra, tenant):
    for node, gate in zip(infra.nodes, infra.gate_pods, strict=True):
        node["spec"]["unschedulable"] = True
        gate["metadata"]["deletionTimestamp"] = "2026-05-20T11:59:00Z"
    return infra, tenant


def new_settings(infra, tenant):
    data = tenant.object(TenantKey.OVNKUBE_CONFIG)["data"]
    assert "1400" in data["ovnkube.conf"]
    data["ovnkube.conf"] = data["ovnkube.conf"].replace("1400", "1300")
    return infra, tenant


STATES = [
    serving,
    mapped_by_env_overrides,
    keys_named_as_files,
    no_host_handed_over,
    no_pod_ready,
    all_drained,
    new_settings,
]


def test_fixture_dpus_serve_and_need_no_steps():
    found = planned(*worlds(60, 2)[1])
    assert (found.steps, found.counts.total, found.counts.mapped, found.counts.serving) == ((), 30, 30, 30)


@pytest.mark.parametrize("work", exhaustive_except([planned, observe], planned))
@pytest.mark.parametrize("state", exhaustive_except(STATES, serving))
def test_cost_is_linear_in_the_tenants_dpus(work, state):
    few, more, most = (lines_run(work, *state(*worlds(dpus, 1)[0])) for dpus in (50, 100, 150))
    assert most - more <= 1.002 * (more - few)


@pytest.mark.parametrize("by_expression", [False, pytest.param(True, marks=pytest.mark.exhaustive)])
def test_dpus_of_other_tenants_add_no_cost(by_expression):
    infra, tenant = worlds(400, 20)[0]
    if by_expression:
        (role,) = infra.pool.object["spec"]["nodeSelector"]["matchLabels"]
        infra.pool.object["spec"]["nodeSelector"] = {"matchExpressions": [{"key": role, "operator": "Exists"}]}

    def after_a_report(infra, tenant):
        nodes = infra.nodes.updated([dict(infra.nodes[0]), *infra.nodes[1:]], ())
        planned(dataclasses.replace(infra, nodes=nodes), tenant)

    one_of_each_other = dataclasses.replace(infra, nodes=Nodes([*infra.nodes[:20], *infra.nodes[20::20]]))
    assert lines_run(after_a_report, infra, tenant) == lines_run(after_a_report, one_of_each_other, tenant)
