"""A record is good only with its evidence: removing or aging any piece of it shows, and so does time alone."""

import dataclasses
import datetime as dt

import pytest
from hypothesis import given
from hypothesis import strategies as st

from dpu_operator.commands.status import explain, status
from dpu_operator.commands.status.plan.tenant import observe
from dpu_operator.model.clusters import LinkState, Seen, TenantKey, Visibility
from dpu_operator.model.health import State, Subject
from dpu_operator.model.leases import HostLeases
from dpu_operator.plan.health import evidence
from dpu_operator.plan.nodes.host_label import PROGRESS
from dpu_shared import node_report
from tests.unit.docpages import page
from tests.unit.operator.example_world import NOW, OPERAND
from tests.unit.operator.plan.health import faults
from tests.unit.operator.plan.health.faults import (
    DPU,
    HOST,
    degraded_reason,
    own_network,
    patch_dpu,
    patch_host,
    record,
)
from tests.unit.operator.plan.partial.fleet_events import SimulatedClusters, at, note

NO_CONDITIONS = at("status conditions", [])
FORBIDDEN = Seen(Visibility.FORBIDDEN)


def ago(minutes):
    return (NOW - dt.timedelta(minutes=minutes)).isoformat()


def set_lease(seen, **spec):
    seen.tenant = dataclasses.replace(seen.tenant, leases=HostLeases({HOST: {"spec": spec}}, NOW))


def without_host(seen, _):
    nodes = tuple(node for node in seen.tenant.nodes if node["metadata"]["name"] != HOST)
    seen.tenant = dataclasses.replace(seen.tenant, nodes=nodes)


def hosts_daemon_set(status):
    return lambda seen, _: seen.edit_tenant(TenantKey.DPU_HOST_DAEMON_SET, lambda obj: obj.update(status=status))


def without_pod_on_host(seen, _):
    faults.host_ovnkube_crashes(seen)
    seen.tenant = dataclasses.replace(seen.tenant, host_ovnkube_pods=seen.tenant.host_ovnkube_pods[1:])


OF_ANY_DPU = {
    "the DPU's Ready condition": lambda seen, _: patch_dpu(seen, NO_CONDITIONS),
    "the DPU's readiness": lambda seen, age: patch_dpu(seen, faults.not_ready_for(age)),
    "the DPU's boot ID": lambda seen, _: patch_dpu(seen, at("status nodeInfo bootID", None)),
    "env-overrides": lambda seen, _: seen.infra_changes.update(env_overrides=FORBIDDEN),
    "the tenant's DaemonSet": lambda seen, _: seen.tenant_object(TenantKey.NODE_DAEMON_SET, FORBIDDEN),
    "the operator": lambda seen, _: seen.infra_changes.update(operator_running=False),
    "the operator's Lease": lambda seen, _: seen.infra_changes.update(operator_running=None),
    "the operator's status": lambda seen, _: seen.config.update(status={}),
    **{
        name: lambda seen, _, name=name: patch_dpu(seen, note(name, None))
        for name in (node_report.STATE, node_report.TIME, node_report.BOOT_ID, node_report.CONFIG_HASH)
    },
    "a recent report": faults.agent_silent,
    "a report that is not from the future": lambda seen, age: faults.agent_silent(seen, -age),
    "the connection to the tenant": lambda seen, _: seen.link(LinkState.DOWN, "connection refused"),
    "the host's Node": without_host,
    "the host's Ready condition": lambda seen, _: patch_host(seen, NO_CONDITIONS),
    "the host's readiness": lambda seen, age: patch_host(seen, faults.not_ready_for(age)),
}
OF_SERVING_DPU = {
    "the DPU's pod": lambda seen, _: faults.no_pod(seen),
    "the readiness of the DPU's pod": faults.pod_not_ready,
    "the list of pods": lambda seen, _: seen.infra_changes.update(pods_visibility=Visibility.FORBIDDEN),
    "the DPUs' DaemonSet": lambda seen, _: seen.infra_changes.update(
        live={ref: obj for ref, obj in seen.infra().live.items() if ref != OPERAND}
    ),
    "a recent renewal of the Lease": lambda seen, age: set_lease(seen, renewTime=ago(age), leaseDurationSeconds=40),
    "any renewal of the Lease": lambda seen, _: set_lease(seen, leaseDurationSeconds=40),
    "the Lease's duration": lambda seen, age: set_lease(seen, renewTime=ago(age)),
    "the status of the hosts' DaemonSet": hosts_daemon_set({}),
    "the list of the hosts' pods": hosts_daemon_set({"desiredNumberScheduled": 3, "numberReady": 2}),
    "the host's pod": without_pod_on_host,
    "the readiness of the host's pod": faults.host_ovnkube_crashes,
}
GOOD_STATES = {
    "serving": (lambda seen: set_lease(seen, renewTime=ago(0), leaseDurationSeconds=40), OF_ANY_DPU | OF_SERVING_DPU),
    "waiting": (own_network, OF_ANY_DPU),
    "taken back": (lambda seen: (own_network(seen), patch_host(seen, note(PROGRESS, "TakenBack"))), OF_ANY_DPU),
}


def good(state):
    seen = faults.world()
    GOOD_STATES[state][0](seen)
    seen.report()
    return seen


def is_shown_as_good(seen):
    """Return what `status` and `explain` say about the first DPU. The operator has not reacted yet."""
    tenant = observe(seen.infra(), seen.tenant)
    return status.is_healthy(tenant), explain.is_good(tenant, tenant.records[0])


@pytest.mark.parametrize("state", GOOD_STATES)
def test_good_state_has_all_its_evidence(state):
    assert is_shown_as_good(good(state)) == (True, True)


@pytest.mark.parametrize(("state", "lost"), [(state, lost) for state, (_, of) in GOOD_STATES.items() for lost in of])
def test_each_piece_of_evidence_is_needed(state, lost):
    seen = good(state)
    GOOD_STATES[state][1][lost](seen, 5)
    assert is_shown_as_good(seen) == (False, False)
    assert observe(seen.infra(), seen.tenant).records[0].cause.state is not State.WAITING


@pytest.mark.exhaustive
@given(state=st.sampled_from(list(GOOD_STATES)), data=st.data())
def test_no_combination_of_lost_or_aged_evidence_is_good(state, data):
    seen, losses = good(state), GOOD_STATES[state][1]
    for lost in data.draw(st.lists(st.sampled_from(list(losses)), min_size=1, max_size=3, unique=True)):
        if seen.tenant.object(TenantKey.DPU_HOST_DAEMON_SET)["status"] or "host's pod" not in lost:
            losses[lost](seen, data.draw(st.integers(5, 100_000)))
    assert is_shown_as_good(seen) == (False, False)


def test_documented_evidence_is_the_required_one():
    lines = [f"{number}. {each.what}" for number, each in enumerate(evidence.SERVING, 1)]
    assert "\n".join(lines) in page("health.md")
    assert evidence.SERVING[:5] == evidence.OWN_NETWORK


def test_missing_pod_is_not_excused_by_another_dpus_hand_over():
    seen = faults.world()
    own_network(seen, "dpu-host-1", "dpu-1")
    faults.no_pod(seen)
    assert (record(seen).state, status.is_healthy(faults.observed(seen))) == (State.CHANGING, False)


def test_time_alone_makes_a_silent_agent_unhealthy():
    """The operator plans at the time in its last plan, partially if it can, and no object changes."""
    clusters = SimulatedClusters(12)
    began, plan, statuses = clusters.infra.now, clusters.full_plan(), []
    while not plan.counts.unwell:
        statuses.append((plan.conditions, plan.findings))
        clusters.in_infra(now=plan.wake_at)
        plan = clusters.partial_plan() or clusters.full_plan()
    assert (clusters.infra.now - began, set(plan.counts.unwell.values())) == (dt.timedelta(minutes=5), {"AgentSilent"})
    assert all(each == statuses[0] for each in statuses)


@pytest.mark.parametrize(
    ("minutes", "expected"), [(4, ""), (5, "five minutes or more"), (61, "an hour or more"), (4400, "3 days or more")]
)
def test_silence_is_described_coarsely(minutes, expected):
    seen = faults.world()
    faults.agent_silent(seen, minutes)
    assert expected in record(seen).fact(Subject.AGENT).message
    assert degraded_reason(seen) == ("AgentSilent" if expected else "")


@pytest.mark.parametrize(
    ("status", "minutes", "state"),
    [("False", 9, "Changing"), ("False", 10, "Unhealthy"), ("True", 4, "Changing"), ("True", 5, "Unhealthy")],
)
def test_silence_is_expected_around_a_reboot(status, minutes, state):
    seen = faults.world()
    faults.agent_silent(seen)
    patch_dpu(seen, at("status conditions", [{"type": "Ready", "status": status, "lastTransitionTime": ago(minutes)}]))
    assert (record(seen).fact(Subject.AGENT).state, bool(degraded_reason(seen))) == (state, state == "Unhealthy")


def test_silent_agent_does_not_hide_an_outage_from_alerts():
    seen = faults.world()
    faults.agent_silent(seen)
    faults.host_not_ready(seen)
    assert seen.plan().counts.unwell == {DPU: "HostNotReady"}


@pytest.mark.parametrize(
    ("minutes", "restarts", "reason"), [(9, 1, ""), (10, 1, "HostOvnKubeNotReady"), (0, 5, "HostOvnKubeNotReady")]
)
def test_hosts_ovnkube_has_a_grace_period_unless_it_keeps_crashing(minutes, restarts, reason):
    seen = faults.world()
    assert not seen.plan().wants_host_ovnkube_pods
    faults.host_ovnkube_crashes(seen, minutes, restarts)
    assert (degraded_reason(seen), seen.plan().wants_host_ovnkube_pods) == (reason, True)
    assert "no such device" in record(seen).cause.message
    assert record(seen, "dpu-1").state is State.HEALTHY


def test_hosts_ovnkube_may_crash_while_its_dpu_reboots():
    seen = faults.world()
    faults.host_ovnkube_crashes(seen, restarts=5)
    faults.rebooting(seen)
    assert (record(seen).state, degraded_reason(seen)) == (State.CHANGING, "")


def test_host_that_is_switched_off_is_the_cause_and_not_its_pod():
    seen = faults.world()
    faults.host_ovnkube_crashes(seen)
    patch_host(seen, at("status conditions", [{"type": "Ready", "status": "Unknown", "lastTransitionTime": ago(60)}]))
    assert record(seen).cause.reason == "HostNotReady"
