"""The health record of each DPU and host: its facts, its first cause, and whether it needs an administrator."""

import dataclasses
import datetime as dt
import json

import pytest

from dpu_operator.commands.status.explain import text
from dpu_operator.commands.status.plan.tenant import as_data, in_words
from dpu_operator.commands.status.status import is_healthy
from dpu_operator.model.clusters import DpuPermissions, LinkState, Visibility
from dpu_operator.model.health import Fact, State, Subject
from dpu_operator.model.kinds import NODE
from dpu_operator.model.objects import Ref
from dpu_operator.plan.health import findings
from dpu_operator.plan.health.hosts import WITHOUT_DPU_LIMIT
from dpu_operator.plan.nodes.host_label import DPU_HOST_LABEL, FAILED_CHECKS, POOL_LABEL, PROGRESS
from dpu_shared import node_report
from tests import libyaml as yaml
from tests.unit.operator.example_world import NOW, POOL
from tests.unit.operator.plan.health import faults
from tests.unit.operator.plan.health.faults import (
    DPU,
    HOST,
    degraded_reason,
    needs_link_flap,
    observed,
    own_network,
    patch_dpu,
    patch_host,
    record,
    world,
)
from tests.unit.operator.plan.partial.fleet_events import CORDON, at, note
from tools.lab.cluster import mco_rules


def an_hour_later(seen):
    seen.report()
    for each in seen.config["status"]["conditions"]:
        each["lastTransitionTime"] = f"{NOW - dt.timedelta(hours=1):%Y-%m-%dT%H:%M:%SZ}"


def test_healthy_fleet_has_only_healthy_records():
    tenant = observed(world())
    assert [each.state for each in tenant.records] == [State.HEALTHY] * 3
    assert is_healthy(tenant)


FAULTS = [
    (faults.node_away, "node", "Kubelet stopped posting"),
    (faults.not_mapped, "mapping", DPU),
    (faults.degraded, "configuration", "content mismatch"),
    (faults.agent_blocked, "agent", "The eswitch is in use"),
    (lambda seen: faults.pod_not_ready(seen, 60), "ovnkube", "not ready"),
    (faults.host_not_ready, "host", "not Ready in the tenant"),
]


@pytest.mark.parametrize(("fault", "subject", "expected"), FAULTS, ids=[subject for _, subject, _ in FAULTS])
def test_fault_has_evidence_and_remedy(fault, subject, expected):
    seen = world()
    fault(seen)
    found = record(seen)
    assert (found.cause.subject, found.needs_administrator) == (subject, True)
    assert expected in found.cause.message
    assert found.cause.remedy
    assert degraded_reason(seen)


@pytest.mark.parametrize(("fault", "subject", "_"), FAULTS[:-1])
def test_earlier_fact_is_the_cause(fault, subject, _):
    seen = world()
    faults.host_not_ready(seen)
    fault(seen)
    assert record(seen).cause.subject == subject


def test_missing_pod_is_expected_back():
    seen = world()
    faults.no_pod(seen)
    assert (record(seen).state, record(seen).cause.reason) == (State.CHANGING, "NoPod")


def test_reboot_excuses_host_and_agent():
    seen = world()
    faults.rebooting(seen)
    patch_dpu(seen, note("dpu.openshift.io/agent-state", None))
    found = record(seen)
    changing = {fact.subject for fact in found.facts if fact.state is State.CHANGING}
    assert changing == {"node", "configuration", "agent", "ovnkube", "host"}
    assert (found.cause.subject, degraded_reason(seen)) == ("node", "")


@pytest.mark.parametrize(("minutes", "reason"), [(9, ""), (10, "HostNotReady")])
def test_host_has_a_grace_period(minutes, reason):
    seen = world()
    patch_host(seen, faults.not_ready_for(minutes))
    assert degraded_reason(seen) == reason
    assert seen.plan().wake_at == NOW + dt.timedelta(minutes=4 if reason else 1)


def test_drain_belongs_to_its_dpu():
    seen = world()
    faults.drained(seen)
    patch_dpu(seen, note(f"{mco_rules.PREFIX}/desiredDrain", "drain-1"), "dpu-1")
    seen.infra_changes["gates_complete"] = False  # this world has no gate pods
    reasons = [each.fact(Subject.DRAIN).reason for each in observed(seen).records]
    assert reasons == ["HostDraining", "OtherHostsAway", "NoDrain"]
    assert "cordoned" in record(seen).fact(Subject.HOST).message


def test_refused_eviction_is_not_said_to_resolve():
    seen = world()
    faults.drained(seen)
    seen.infra_changes["gates_complete"] = False  # this world has no gate pods
    seen.tenant = dataclasses.replace(seen.tenant, refusals={HOST: "A budget forbids it."})
    advice = text(observed(seen), record(seen))[-1]
    assert advice.startswith("This may not end without an administrator.")
    assert "relax the budget" in advice


def test_update_behind_a_blocked_drain_is_not_in_progress():
    seen = world()
    faults.drained(seen)
    patch_dpu(seen, note(mco_rules.CURRENT, "rendered-old"))
    seen.infra_changes["gates_complete"] = False
    assert record(seen).fact(Subject.CONFIGURATION).state is State.CHANGING
    seen.tenant = dataclasses.replace(seen.tenant, refusals={HOST: "A budget forbids it."})
    an_hour_later(seen)
    assert record(seen).fact(Subject.CONFIGURATION).state is State.WAITING


def test_blocked_drain_precedes_the_degraded_daemon():
    seen = world()
    faults.drained(seen)
    faults.degraded(seen)
    seen.infra_changes["gates_complete"] = False  # this world has no gate pods
    assert (record(seen).cause.reason, degraded_reason(seen)) == ("NodeDegraded", "NodeDegraded")
    seen.tenant = dataclasses.replace(seen.tenant, refusals={HOST: "A budget forbids it."})
    an_hour_later(seen)
    assert (record(seen).cause.reason, degraded_reason(seen)) == ("EvictionRefused", "EvictionRefused")


@pytest.mark.parametrize(("node", "expected"), [(DPU, "SomePodsNotReady"), ("left-the-pool", "Ready")])
def test_unready_pod_overrides_a_stale_daemon_set_status(node, expected):
    seen = world()
    others = [each for each in seen.infra_changes["pods"] if each["spec"]["nodeName"] != node]
    seen.infra_changes["pods"] = (*others, faults.pod(node) | faults.not_ready_for(1))
    assert seen.condition("OvnKubeReady").reason == expected
    assert seen.condition("Available").status == "True"


def test_pod_that_failed_often_is_not_trusted_yet():
    seen = world()
    failed = {"exitCode": 1, "reason": "Error", "message": "F0520 11:59:40 no such device"}
    container = {"name": "ovnkube-controller", "ready": True, "restartCount": 7, "lastState": {"terminated": failed}}
    seen.infra_changes["pods"][0]["status"] = {
        "conditions": [{"type": "Ready", "status": "True", "lastTransitionTime": "2026-05-20T11:59:55Z"}],
        "containerStatuses": [container],
    }
    assert record(seen).cause.reason == "OvnKubeFailing"


@pytest.mark.parametrize(("state", "expected"), [("waiting", "has not been started"), ("running", "about to learn")])
def test_pod_that_never_started_points_to_its_events(state, expected):
    seen = world()
    container = {"name": "wait-for-mapping", "state": {state: {"reason": "PodInitializing"}}}
    faults.pod_not_ready(seen, 60, initContainerStatuses=[container])
    cause = record(seen).cause
    assert expected in cause.message
    assert ("oc describe pod -n tenant-1 ovnkube-node-dpu-0" in cause.remedy) == (state == "waiting")


@pytest.mark.parametrize(
    "blind",
    [
        lambda seen: seen.link(LinkState.DOWN, "connection refused"),
        lambda seen: seen.infra_changes.update(pods_visibility=Visibility.FORBIDDEN),
        lambda seen: patch_dpu(seen, note("dpu.openshift.io/agent-state", None)),
    ],
    ids=["tenant", "pods", "agent"],
)
def test_unknown_is_not_healthy(blind):
    seen = world()
    blind(seen)
    tenant = observed(seen)
    data = as_data(tenant, tenant.records[0])
    assert (data["health"], data["ok"], data["needsAdministrator"]) == ("Unknown", False, False)
    assert not is_healthy(tenant)


def test_host_without_dpu_has_a_record():
    seen = world()
    seen.server.remove(Ref(NODE, None, DPU))
    faults.no_pod(seen)
    found = record(seen, HOST)
    assert (found.dpu, found.cause.reason, degraded_reason(seen)) == ("", "HostWithoutDpu", "HostWithoutDpu")
    assert f"take-back --tenant-kubeconfig ADMIN {HOST}" in found.cause.remedy
    assert seen.config["status"]["state"] == "HostWithoutDpu"
    patch_host(seen, at("metadata labels", {DPU_HOST_LABEL: None}))
    assert is_healthy(observed(seen))


@pytest.mark.parametrize(
    ("server", "mapped", "hosts"), [("a:6443", 1, ()), ("a:6443", 0, (HOST,)), ("b:6443", 1, (HOST,))]
)
def test_host_may_belong_to_another_resource_of_the_tenant(server, mapped, hosts):
    seen = world()
    seen.server.remove(Ref(NODE, None, DPU))
    seen.tenant = dataclasses.replace(seen.tenant, link=dataclasses.replace(seen.tenant.link, server="a:6443"))
    other = {"metadata": {"namespace": "tenant-2", "name": "cluster"}, "spec": {"poolName": "other"}}
    seen.infra_changes["others"] = (other | {"status": {"tenantServer": server, "dpus": {"mapped": mapped}}},)
    assert seen.plan().counts.without_dpu == hosts


def test_tenant_cannot_inflate_the_status():
    seen = world()
    extra = ({"metadata": {"name": f"{n}{'x' * 300}", "labels": {DPU_HOST_LABEL: ""}}} for n in range(2000))
    seen.tenant = dataclasses.replace(seen.tenant, nodes=(*seen.tenant.nodes, *extra))
    names = seen.plan().findings["hostsWithoutDpu"]
    assert (len(names), max(map(len, names))) == (WITHOUT_DPU_LIMIT, 253)


@pytest.mark.parametrize(("progress", "expected"), [(None, "has its own network"), ("TakenBack", "was taken back")])
def test_host_with_its_own_network_is_not_a_fault(progress, expected):
    seen = world()
    own_network(seen)
    patch_host(seen, note(PROGRESS, progress))
    an_hour_later(seen)
    found = record(seen)
    assert (found.host, found.state, degraded_reason(seen)) == (HOST, State.WAITING, "")
    assert expected in found.fact(Subject.HOST).message
    assert seen.config["status"]["state"] == "WaitingForHandOver 2/3"
    assert seen.condition("Available").status == "True"
    assert not any(each.warning for each in seen.plan().node_notes)
    assert is_healthy(observed(seen))


def test_first_installation_is_never_degraded():
    seen = world()
    for number in range(3):
        own_network(seen, f"dpu-host-{number}", f"dpu-{number}")
    an_hour_later(seen)
    patch_dpu(seen, faults.not_ready_for(2))
    assert (degraded_reason(seen), seen.plan().counts.unwell) == ("", {})


@pytest.mark.parametrize("progress", [None, "HandingOver"])
def test_change_that_the_hand_over_applies_is_not_a_fault(progress):
    seen = world()
    own_network(seen)
    patch_host(seen, note(PROGRESS, progress))
    needs_link_flap(seen)
    an_hour_later(seen)
    assert (seen.condition("HostsConfigured").reason, degraded_reason(seen)) == ("WaitingForHandOver", "")
    assert (seen.plan().counts.unwell, seen.plan().counts.agents["RebootRequired"]) == ({}, 1)


def test_change_for_a_served_host_requires_a_reboot():
    seen = world()
    own_network(seen)
    needs_link_flap(seen)
    needs_link_flap(seen, "dpu-1")
    assert (seen.condition("HostsConfigured").reason, degraded_reason(seen)) == ("RebootRequired", "RebootRequired")
    assert list(seen.plan().counts.unwell) == ["dpu-1"]


def test_change_that_only_a_boot_applies_requires_a_reboot():
    seen = world()
    own_network(seen)
    patch_dpu(seen, note(node_report.STATE, "RebootRequired"))
    assert degraded_reason(seen) == "RebootRequired"


@pytest.mark.parametrize(("minutes", "reason"), [(1, ""), (11, "SomePodsNotReady")])
def test_waiting_host_keeps_others_grace_period(minutes, reason):
    seen = world()
    own_network(seen)
    an_hour_later(seen)
    faults.pod_not_ready(seen, minutes, "dpu-1")
    assert bool(degraded_reason(seen)) == bool(reason)
    assert observed(seen).troubles[0].moves == (not reason)


@pytest.mark.parametrize(("minutes", "reason"), [(29, ""), (30, "HandOverIncomplete")])
@pytest.mark.parametrize(
    ("mark", "option"),
    [
        (note(PROGRESS, "HandingOver"), "hand-over"),
        (note(PROGRESS, "TakingBack"), "take-back"),
        (at("metadata labels", {POOL_LABEL: ""}), "hand-over"),
    ],
)
def test_interrupted_transition_names_the_command(mark, option, minutes, reason):
    seen = world()
    own_network(seen)
    patch_host(seen, mark | faults.not_ready_for(minutes))
    tenant = observed(seen)
    lines = "\n".join(text(tenant, tenant.records[0]))
    label = "First cause" if reason else "In progress"
    assert f"{label}: Node {HOST} is half way through its {option}, and has no network." in lines
    assert f"{option} --tenant-kubeconfig ADMIN {HOST}` again" in lines
    assert degraded_reason(seen) == reason


@pytest.mark.parametrize(
    ("patch", "limit", "stalled"),
    [
        (CORDON, 1, True),
        (CORDON, 2, False),
        (CORDON | note(mco_rules.STATE, "Working"), 1, False),
        (faults.not_ready_for(9), 1, False),
        (faults.not_ready_for(10) | note(mco_rules.STATE, "Working"), 1, True),
        (faults.reporting("DiskPressure", 10), 1, True),
        (faults.reporting("NetworkUnavailable", 9), 1, False),
        (faults.reporting("MemoryPressure", 10), 1, False),
    ],
    ids=["cordoned", "room left", "being updated", "rebooting", "dead", "full disk", "no network yet", "low memory"],
)
def test_unavailable_dpu_stalls_the_pool(patch, limit, stalled):
    seen = world()
    seen.edit(POOL, lambda pool: pool["spec"].update(maxUnavailable=limit))
    patch_dpu(seen, at("metadata annotations", dict.fromkeys((mco_rules.CURRENT, mco_rules.DESIRED), "old")), "dpu-1")
    patch_dpu(seen, patch)
    assert (degraded_reason(seen) == "PoolStalled") == stalled
    assert [each.needs_administrator for each in observed(seen).records] == [stalled, False, False]
    other = record(seen, "dpu-1").cause
    assert (other.state, f"{DPU} is" in other.message) == (State.WAITING if stalled else State.CHANGING, stalled)


def test_cordoned_dpu_stalls_nothing_at_rest():
    seen = world()
    patch_dpu(seen, CORDON)
    assert is_healthy(observed(seen))


def test_untrusted_server_names_the_dpus_kubeconfig():
    seen = world()
    seen.config["spec"]["nodeKubeConfigFile"] = "for-dpus"
    seen.infra_changes |= {
        "dpu_permissions": DpuPermissions(untrusted="certificate verify failed"),
        "node_credential": seen.tenant.credential,
    }
    assert degraded_reason(seen) == "ServerNotTrusted"
    assert "Secret tenant-1/for-dpus" in record(seen).fact(Subject.KUBECONFIG).message


def test_findings_name_every_dpu_in_bounded_space():
    facts = {f"dpu-{n}": Fact(Subject.PODS, State.UNHEALTHY, f"{n} {'x' * 2000}", "NetworkLost") for n in range(5000)}
    published = findings.publish(findings.Findings(pods=facts))
    assert len(json.dumps(published)) < 200_000
    found = findings.read(published).pods
    assert {dpu: fact.state for dpu, fact in found.items()} == dict.fromkeys(facts, State.UNHEALTHY)
    assert found["dpu-0"] == facts["dpu-0"]


def test_findings_of_a_later_release_are_not_healthy():
    later = [{"subject": "fan", "state": "Healthy"}, {"subject": "pods", "state": "Smoking", "dpus": [DPU]}]
    found = findings.read({"facts": later})
    assert (found.common, found.pods[DPU].state) == ((), State.UNKNOWN)


@pytest.mark.parametrize(
    ("status", "reason", "state"), [("True", "Connected", "Healthy"), ("False", "NetworkLost", "Unknown")]
)
def test_status_of_an_earlier_release_is_understood(status, reason, state):
    seen = world()
    del seen.config["status"]["findings"]
    seen.config["status"]["conditions"].append({"type": "HostPodsConnected", "status": status, "reason": reason})
    assert {each.state for each in faults.command_view(seen.infra(), seen.tenant).records} == {state}


def test_data_is_the_same_in_json_and_yaml():
    seen = world()
    faults.agent_blocked(seen)
    tenant = observed(seen)
    data = as_data(tenant, tenant.records[0], with_cause=True)
    assert data["wrong"] == data["cause"]["reason"] == "Blocked"
    assert yaml.safe_load(yaml.safe_dump(data)) == json.loads(json.dumps(data)) == data


@pytest.mark.parametrize(
    ("reason", "expected"),
    [("OSImageNotBuilt", "OS image not built"), ("OvnKubeFailing", "ovnkube failing"), ("DpuAway", "DPU away")],
)
def test_reason_in_words(reason, expected):
    assert in_words(reason) == expected


@pytest.mark.parametrize(("down", "available"), [(1, "True"), (3, "False")])
@pytest.mark.parametrize(("minutes", "degraded"), [(4, "False"), (11, "True")])
def test_ready_pod_on_a_switched_off_dpu_does_not_serve(down, available, minutes, degraded):
    seen = faults.world()
    for ref in seen.nodes()[:down]:
        faults.patch_dpu(seen, faults.not_ready_for(minutes), ref.name)
    plan = seen.plan()
    found = {each.type: each for each in plan.conditions}
    assert (found["OvnKubeReady"].status, found["OvnKubeReady"].reason) == ("False", "DpuAway")
    assert (found["Available"].status, found["Degraded"].status) == (available, degraded)
    assert plan.counts.serving == 3 - down
    assert faults.record(seen).fact(Subject.OVNKUBE).reason == "DpuAway"


@pytest.mark.parametrize(("progress", "reason"), [("HandingOver", "VerificationFailed"), ("TakingBack", "")])
def test_failed_verification_degrades_at_once(progress, reason):
    seen = world()
    patch_host(seen, note(PROGRESS, progress))
    patch_host(seen, note(FAILED_CHECKS, "NodePort"))
    tenant = observed(seen)
    lines = "\n".join(text(tenant, tenant.records[0]))
    assert (f"First cause: Node {HOST} failed its verification (NodePort)." in lines) == bool(reason)
    assert degraded_reason(seen) == reason


def silence_host(seen):
    ready = {"type": "Ready", "status": "Unknown", "lastTransitionTime": "2020-01-01T00:00:00Z"}
    patch_host(seen, at("status", {"conditions": [ready]}))


@pytest.mark.parametrize("handed_over", [True, False])
def test_silent_host_is_rebooted_only_if_its_dpu_connects_it(handed_over):
    seen = world()
    if not handed_over:
        own_network(seen)
    silence_host(seen)
    assert "reboot the host" in record(seen).cause.remedy
    faults.agent_blocked(seen)
    assert "check the DPU first" in record(seen).fact(Subject.HOST).remedy


def test_change_does_not_wait_for_the_hand_over_of_a_silent_host():
    seen = world()
    own_network(seen)
    patch_dpu(
        seen, at("metadata annotations", {node_report.STATE: "RebootRequired", node_report.WAITS_FOR: "LinkFlap"})
    )
    assert record(seen).awaits_hand_over
    silence_host(seen)
    assert (record(seen).cause.reason, record(seen).needs_administrator) == ("RebootRequired", True)
