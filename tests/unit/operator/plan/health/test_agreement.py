"""In random fleets with several faults at once, every output agrees about every DPU and host."""

import dataclasses
import datetime as dt
import random
import re
from functools import cache

import pytest
from prometheus_client.parser import text_string_to_metric_families

from dpu_operator.commands.check.prerequisites import _operator_status
from dpu_operator.commands.gather.gather import health_summary
from dpu_operator.commands.gather.page import causes
from dpu_operator.commands.status import explain, status
from dpu_operator.commands.status.plan.tenant import as_data
from dpu_operator.model.checks import CheckResult
from dpu_operator.model.clusters import LinkState
from dpu_operator.model.health import State, Subject
from dpu_operator.model.leases import HostLeases
from dpu_operator.model.reasons import Reason
from dpu_operator.plan import compose
from dpu_operator.plan.layout import build_layout
from dpu_operator.report.metrics import Metrics, Record
from dpu_operator.report.status import build_status
from tests.unit.exhaustive_cases import exhaustive_except
from tests.unit.operator.example_world import TREE
from tests.unit.operator.plan.health.faults import command_view
from tests.unit.operator.plan.health.served_simulation import read_by_commands
from tests.unit.operator.plan.partial.fleet_events import GLOBAL_CHANGES, SETUPS, SINGLE_DPU_CHANGES, SimulatedClusters

DPUS = 12
CONDITIONS = {"NodesMapped": Subject.MAPPING, "HostsConfigured": Subject.AGENT, "OvnKubeReady": Subject.OVNKUBE}
EVENTS = SINGLE_DPU_CHANGES | GLOBAL_CHANGES | {
    "pods are cut off": lambda clusters, n: (clusters.reboots(n), SINGLE_DPU_CHANGES["host has a pod"](clusters, n)),
    "time passes": lambda clusters, _: clusters.wait(dt.timedelta(minutes=40)),
}  # fmt: skip


def reconcile(clusters):
    """Carry out the plan and write the status. Return the plan and the operator's own records."""
    clusters.in_tenant(leases=HostLeases(clusters.tenant.leases.objects, clusters.infra.now))  # it polls them
    clusters.carry_out(dataclasses.replace(clusters.plan(), host_work=None))
    infra, tenant = clusters.observe()
    plan, _, evaluation = compose.with_layout(build_layout(infra, tenant), infra, tenant, tree=TREE)
    written = build_status(plan, before=infra.config.get("status", {}), generation=1, now=infra.now)
    clusters.in_infra(config=infra.config | {"status": written})
    return plan, evaluation.records


@cache
def healthy_fleet(setup):
    return SimulatedClusters(DPUS, **SETUPS[setup])


def random_fleet(seed):
    chance = random.Random(seed)
    clusters = healthy_fleet(chance.choice(list(SETUPS))).clone()
    for name in chance.choices([*EVENTS, *["pods are cut off", "time passes"] * 4], k=chance.randint(1, 8)):
        EVENTS[name](clusters, chance.randrange(DPUS - 1))
        reconcile(clusters)
    return clusters


def after(*events):
    """Let the events happen to dpu-3 of a healthy fleet. Return the last plan, and what the commands observe."""
    clusters = healthy_fleet("drained hosts").clone()
    for name in events:
        EVENTS[name](clusters, 3)
        plan, _ = reconcile(clusters)
    return plan, command_view(*clusters.observe())


def labels_in_metrics(plan, now, name, label):
    text = Metrics(lambda: {"tenant-1/cluster": Record(plan)}, lambda: now).text().decode()
    family = next(each for each in text_string_to_metric_families(text) if each.name == f"dpu_operator_{name}")
    return {sample.labels[label] for sample in family.samples}


@pytest.mark.parametrize("seed", exhaustive_except(range(150), *range(5)))
def test_all_outputs_agree(seed):
    clusters = random_fleet(seed)
    plan, records = reconcile(clusters)
    infra, seen = clusters.observe()
    written, (tenant, checked) = infra.config["status"], read_by_commands(infra, seen)
    unhealthy = {record.dpu for record in records if record.needs_administrator and record.dpu}
    lost = {record.host for record in records if not record.dpu}

    def outcomes(found):
        return [(each.dpu, each.host, each.state, each.cause and each.cause.reason) for each in found]

    if seen.link.state is LinkState.UP:
        assert outcomes(tenant.records) == outcomes(records)
    else:  # the operator remembers the tenant's objects, and a command has never seen them
        for shown, remembered in zip(tenant.records, records, strict=True):
            assert shown.state is remembered.state or shown.fact(remembered.cause.subject).state is State.UNKNOWN
    assert set(written["dpus"]["unwell"]) == labels_in_metrics(plan, infra.now, "dpu_unwell", "dpu") == unhealthy
    assert labels_in_metrics(plan, infra.now, "host_without_dpu", "host") == lost
    warned = {note.node for note in plan.node_notes if note.warning}
    assert warned >= unhealthy

    for condition in (each for each in plan.conditions if each.type in CONDITIONS and each.status == "True"):
        facts = (record.fact(CONDITIONS[condition.type]) for record in records if record.dpu)
        # OvnKubeReady covers the pods that the DaemonSet has scheduled.
        assert {fact.reason for fact in facts if fact.state is not State.HEALTHY} <= {Reason.NO_POD}, condition

    healthy_names = {name for record in records if record.state is State.HEALTHY for name in (record.dpu, record.host)}
    for trouble in (each for each in tenant.troubles if each.of_single_dpus):
        named = set(re.findall(r"\b(?:dpu|host)-\d+\b", trouble.message))
        assert not named or named - healthy_names, trouble

    if unhealthy or lost:
        assert next(each for each in plan.conditions if each.type == "Degraded").status == "True"
        assert written["state"] != "Ready"
        assert _operator_status(checked)[0].result is CheckResult.MISSING
        assert not status.is_healthy(tenant)

    summary = health_summary([infra.config], [tenant])
    (page,) = causes.tenants(summary)
    assert [causes.state_of(each) for each in page.records] == [record.state for record in tenant.records]
    listed = [cause for cause in causes.causes(summary) if cause.state is State.UNHEALTHY]
    assert listed or not (unhealthy or lost)
    assert {name for cause in listed if cause.affects == "DPU" for name, _ in cause.names} <= unhealthy

    for record in tenant.records:
        healthy = record.state is State.HEALTHY
        assert as_data(tenant, record)["ok"] == (status._cells(tenant, record)[-1] == "") == healthy
        assert healthy or not explain.text(tenant, record)[-1].startswith(("Nothing is broken", "This DPU has no"))


@pytest.mark.parametrize(
    ("event", "reason"),
    [
        ("DPU gets an unknown variable", Reason.NODE_VARIABLE_UNKNOWN),
        ("DPU gets an invalid variable", Reason.NODE_VARIABLE_REFUSED),
        ("DPU gets an unreadable variable", Reason.NODE_VARIABLE_REFUSED),
        ("gate is gone", Reason.GATE_MISSING),
    ],
)
def test_dpu_that_degrades_the_resource_is_unhealthy(event, reason):
    plan, tenant = after(event, "time passes")
    assert next(each for each in plan.conditions if each.type == "Degraded").reason is reason
    assert plan.counts.unwell == {"dpu-3": reason}
    assert [(each.dpu, each.cause.reason) for each in tenant.records if each.cause] == [("dpu-3", reason)]


def test_missing_gate_has_a_grace_period():
    plan, tenant = after("gate is gone")
    assert not plan.counts.unwell
    assert [(each.dpu, each.state) for each in tenant.records if each.cause] == [("dpu-3", State.CHANGING)]


def test_missing_gate_does_not_excuse_a_degraded_machine():
    _, tenant = after("gate is gone", "machine is degraded", "time passes")
    assert [each.cause.reason for each in tenant.records if each.needs_administrator] == [Reason.NODE_DEGRADED]


def test_dpus_with_a_second_ovnkube_are_unhealthy():
    plan, tenant = after("infra's ovnkube runs on the DPUs")
    assert {each.cause.reason for each in tenant.records} == {Reason.INFRA_OVNKUBE_ON_DPU}
    assert set(plan.counts.unwell.values()) == {Reason.INFRA_OVNKUBE_ON_DPU}


def test_rejected_variable_does_not_hide_an_outage_from_alerts():
    plan, _ = after("DPU gets an invalid variable", "DPU is down", "time passes")
    assert plan.counts.unwell == {"dpu-3": Reason.OVN_KUBE_NOT_READY}


@pytest.mark.parametrize("seed", exhaustive_except(range(20), 0))
def test_status_does_not_change_at_rest(seed):
    clusters = random_fleet(seed)
    reconcile(clusters)
    before = clusters.infra.config["status"]
    clusters.in_infra(now=clusters.infra.now + dt.timedelta(seconds=1))
    reconcile(clusters)
    assert clusters.infra.config["status"] == before
