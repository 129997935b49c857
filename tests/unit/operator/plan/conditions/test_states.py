"""Tests for the conditions that are evaluated from objects and reports, and for their summary."""

import copy
import dataclasses
import datetime as dt

import pytest

from dpu_operator.model.clusters import UNSEEN_TENANT, LinkState, TenantLink
from dpu_operator.model.kinds import CONFIG_MAP
from dpu_operator.model.objects import FIELD_MANAGER, HASH_ANNOTATION, MANAGED_BY_LABEL, OWNER_ANNOTATION, Ref
from dpu_operator.model.planned import Condition, Problem, Truth
from dpu_operator.model.reasons import Reason, known_reason
from dpu_operator.plan.conditions import (
    hosts_configured,
    nodes_mapped,
    ovnkube_ready,
    summary,
    tenant_objects_synced,
    version_aligned,
)
from dpu_operator.plan.delivery.pool_state import role_label
from dpu_operator.plan.health import records
from dpu_operator.plan.health.findings import Findings
from dpu_operator.plan.health.mapping import as_fact
from dpu_operator.plan.nodes.mapping import MappedNode, NodeMapping
from dpu_operator.plan.ovnkube.image import ImageChoice, daemon_set_ref
from dpu_operator.plan.ovnkube.namespace_objects import Desired
from dpu_operator.plan.tenant.topology import Detection, Topology
from dpu_shared.host_config import HostConfig
from dpu_shared.node_report import NodeReport, State
from tests.unit.operator.plan.conditions.healthy_situation import situation
from tests.unit.operator.plan.delivery.healthy_infra import NOW, config, healthy_infra, node
from tests.unit.operator.plan.plan_inputs import infra_with

OWNER = "tenant-1/cluster"
HASH = HostConfig().config_hash()


def marked(obj, content="1"):
    meta = {
        "namespace": "tenant-1",
        "labels": {MANAGED_BY_LABEL: FIELD_MANAGER},
        "annotations": {OWNER_ANNOTATION: OWNER, HASH_ANNOTATION: content},
    }
    return {**obj, "metadata": {**obj["metadata"], **meta}}


def copied(name, value="1"):
    return marked({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}, "data": {"a": value}}, value)


def live(*objs):
    return {Ref(CONFIG_MAP, "tenant-1", obj["metadata"]["name"]): obj for obj in objs}


COPIES = [copied("ovnkube-config"), copied("ovn-ca")]
FOREIGN = {**copied("ovn-ca"), "metadata": {"name": "ovn-ca", "namespace": "tenant-1"}}


def synced(there, *problems, complete=True, link=LinkState.UP):
    world = situation(
        infra=dataclasses.replace(healthy_infra(), live=there, live_complete=complete),
        tenant=dataclasses.replace(UNSEEN_TENANT, link=TenantLink(link)), wanted=Desired(problems=problems),
        desired=live(*COPIES), copies=tuple(live(*COPIES)),
    )  # fmt: skip
    return tenant_objects_synced.condition(world)


SYNCS = {
    "equal": (synced(live(*COPIES)), Truth.TRUE, "Synced", "All 2 tenant objects are in sync"),
    "one missing": (synced(live(COPIES[0])), Truth.FALSE, "Syncing", "Not yet in sync: ConfigMap ovn-ca. It is about"),
    "both missing": (synced({}), Truth.FALSE, "Syncing", "sync: ConfigMap ovnkube-config, ConfigMap ovn-ca."),
    "one changed": (synced(live(COPIES[0], copied("ovn-ca", "2"))), Truth.FALSE, "Syncing", "ConfigMap ovn-ca"),
    "a key added here": (
        synced(live(COPIES[0], {**COPIES[1], "data": {"a": "1", "b": "2"}})),
        Truth.FALSE,
        "Syncing",
        "ConfigMap ovn-ca",
    ),
    "a foreign object": (
        synced(live(COPIES[0], FOREIGN)),
        Truth.FALSE,
        "ForeignObject",
        "ConfigMap ovn-ca exists but does not belong to this",
    ),
    "a tenant object missing": (
        synced(
            live(*COPIES),
            Problem(Reason.TENANT_OBJECT_MISSING, "It is gone. Make it."),
            Problem(Reason.TENANT_OBJECT_MALFORMED, "Y."),
        ),
        Truth.FALSE,
        "TenantObjectMissing",
        "It is gone. Make it.",
    ),
    "a tenant object not read": (
        synced(live(*COPIES), Problem(Reason.TENANT_NOT_READ, "Not read. Wait.")),
        Truth.UNKNOWN,
        "TenantNotRead",
        "Not read.",
    ),
    "nothing listed": (synced({}, complete=False), Truth.UNKNOWN, "NotObservedYet", "not been listed"),
    "tenant unreachable": (
        synced(live(*COPIES), link=LinkState.DOWN),
        Truth.UNKNOWN,
        "TenantNotAnswering",
        "when the tenant last responded",
    ),
    "tenant unreachable and a copy lost": (
        synced(live(COPIES[0]), link=LinkState.DOWN),
        Truth.FALSE,
        "Syncing",
        "ovn-ca",
    ),
}


def daemon_set(wanted=3, updated=3, ready=3, *, observed=2):
    made = marked({"apiVersion": "apps/v1", "kind": "DaemonSet", "metadata": {"name": "ovnkube-node", "generation": 2}})
    status = {"desiredNumberScheduled": wanted, "updatedNumberScheduled": updated, "numberReady": ready}
    return {**made, "spec": {"revisionHistoryLimit": 3}, "status": {"observedGeneration": observed, **status}}


DESIRED = {key: value for key, value in daemon_set().items() if key != "status"}
DESIRED["metadata"] = {k: v for k, v in DESIRED["metadata"].items() if k != "generation"}


def ready(there, desired=DESIRED, *problems, complete=True):
    ref = daemon_set_ref("tenant-1")
    infra = dataclasses.replace(healthy_infra(), live={ref: there} if there else {}, live_complete=complete)
    wanted = {ref: desired} if desired else {}
    return ovnkube_ready.condition(situation(infra=infra, desired=wanted, wanted=Desired(problems=problems)))


def other(change):
    changed = copy.deepcopy(daemon_set())
    change(changed)
    return changed


READY = {
    "ready": (
        ready(daemon_set()),
        Truth.TRUE,
        "Ready",
        "All 3 pods of ovnkube-node have the current revision and are ready.",
    ),
    "not observed": (ready(None, complete=False), Truth.UNKNOWN, "NotObservedYet", "not been read"),
    "does not exist": (ready(None), Truth.FALSE, "NotCreated", "about to be written"),
    "cannot be created": (
        ready(None, None, Problem(Reason.NO_IMAGE, "There is no image.", "Name one.")),
        Truth.FALSE,
        "NoImage",
        "cannot be created yet. There is no image. Name one.",
    ),
    "cannot be created, no reason given": (ready(None, None), Truth.FALSE, "NotPlanned", "The other conditions show"),
    "foreign": (
        ready(other(lambda d: d["metadata"].pop("labels"))),
        Truth.FALSE,
        "ForeignObject",
        "is left alone. Rename or delete it.",
    ),
    "old": (
        ready(other(lambda d: d["spec"].update(revisionHistoryLimit=1))),
        Truth.FALSE,
        "Outdated",
        "differs in spec.revisionHistoryLimit",
    ),
    "just changed": (ready(daemon_set(observed=1)), Truth.FALSE, "RollingOut", "has just changed"),
    "0 of 0": (ready(daemon_set(0, 0, 0)), Truth.FALSE, "NoMachines", "matches no node"),
    "no status at all": (ready(other(lambda d: d.pop("status"))), Truth.FALSE, "Starting", "has just changed"),
    "none ready": (ready(daemon_set(3, 3, 0)), Truth.FALSE, "NoPodReady", "None of 3 pods"),
    "half rolled out": (
        ready(daemon_set(3, 1, 2)),
        Truth.FALSE,
        "RollingOut",
        "1 of 3 pods of ovnkube-node have the current revision.",
    ),
    "all rolled out and one not ready": (ready(daemon_set(3, 3, 2)), Truth.FALSE, "SomePodsNotReady", "2 of 3 pods"),
    "all ready and one of the old revision": (ready(daemon_set(3, 2, 3)), Truth.FALSE, "RollingOut", "2 of 3"),
    "exists, but the desired state is unknown": (ready(daemon_set(), None), Truth.TRUE, "Ready", "All 3 pods"),
}

BOTH = {"dpu-0": "worker-0", "dpu-1": "worker-1"}
NO_NODE = Problem(Reason.NOT_MAPPED, "dpu-1 has no tenant node.")
SHARED = Problem(Reason.TENANT_NODE_SHARED, "Two DPUs name worker-0.", "Correct one.")
NO_LABEL = Problem(Reason.DPU_LABEL_MISSING, "dpu-0 has no label.")
WAITING = Problem(Reason.TENANT_NODE_NOT_LABELLED, "worker-0 is not labelled.")


def mapped(nodes, problems=None, *, complete=True, unknown=""):
    entries = {dpu: MappedNode(node, "annotation") for dpu, node in nodes.items()}
    found = NodeMapping(entries, problems or {}, unknown)
    infra = healthy_infra() if complete else infra_with(config())
    facts = {dpu: as_fact(problem) for dpu, problem in found.problems.items()}
    return nodes_mapped.condition(infra, facts, found, Desired())


MAPPED = {
    "mapped": (mapped(BOTH), Truth.TRUE, "Mapped", "All 2 DPUs are mapped, each to a tenant node of its own."),
    "one not mapped": (
        mapped({"dpu-0": "worker-0"}, {"dpu-1": NO_NODE}),
        Truth.FALSE,
        "NotMapped",
        "1 of 2 DPUs are mapped to a tenant node. dpu-1 has no tenant node.",
    ),
    "two DPUs mapped to one host": (
        mapped({}, {"dpu-0": SHARED, "dpu-1": SHARED}),
        Truth.FALSE,
        "TenantNodeShared",
        "0 of 2 DPUs are mapped to a tenant node. Two DPUs name worker-0. Correct one. Also affected: dpu-1.",
    ),
    "a fault before a hand-over": (mapped({}, {"dpu-0": WAITING, "dpu-1": NO_NODE}), Truth.FALSE, "NotMapped", "dpu-1"),
    "a host before a label": (mapped({}, {"dpu-0": NO_LABEL, "dpu-1": NO_NODE}), Truth.FALSE, "NotMapped", "dpu-1"),
    "no DPU": (mapped({}), Truth.FALSE, "NoMachines", "no DPU to map"),
    "tenant's nodes unknown": (
        mapped(BOTH, unknown="They cannot be listed. Grant it."),
        Truth.UNKNOWN,
        "TenantNodesUnknown",
        "Grant it.",
    ),
    "not listed": (mapped({}, complete=False), Truth.UNKNOWN, "NotObservedYet", "not been listed"),
}


def reporting(name, state=State.READY, boot="", config_hash=HASH, message="Done."):
    report = NodeReport(state, message, config_hash, boot or f"boot-{name}", NOW)
    return node(name, **report.to_annotations())


GOOD = reporting("dpu-0")
MEMBERS = [node("dpu-0"), node("dpu-1")]


def hosts(*nodes, complete=True):
    if not complete:
        return hosts_configured.condition(infra_with(config()), ())
    in_pool = [each | {"metadata": each["metadata"] | {"labels": {role_label("dpu"): ""}}} for each in nodes]
    infra = dataclasses.replace(healthy_infra(), nodes=tuple(in_pool))
    found = records.evaluate(
        infra, UNSEEN_TENANT, mapping=NodeMapping(), waits=(), conditions=(), findings=Findings(), services={}
    )
    return hosts_configured.condition(infra, found)


HOSTS = {
    "configured": (hosts(GOOD, reporting("dpu-1")), Truth.TRUE, "Configured", "All 2 DPUs report"),
    "no agent anywhere": (
        hosts(*MEMBERS),
        Truth.UNKNOWN,
        "NotReported",
        "0 of 2 DPUs report that they are configured, and no agent",
    ),
    "one agent missing": (
        hosts(GOOD, node("dpu-1")),
        Truth.FALSE,
        "NotReported",
        "1 of 2 DPUs report that they are configured; dpu-1:",
    ),
    "from before the reboot": (
        hosts(GOOD, reporting("dpu-1", boot="x")),
        Truth.FALSE,
        "StaleReport",
        "another configuration or boot",
    ),
    "for another configuration": (
        hosts(GOOD, reporting("dpu-1", config_hash="x")),
        Truth.FALSE,
        "StaleReport",
        "dpu-1",
    ),
    "applying the configuration": (
        hosts(reporting("dpu-1", State.PROGRESSING)),
        Truth.FALSE,
        "Progressing",
        "dpu-1: Done. Its agent is applying the configuration.",
    ),
    "needs a reboot": (hosts(reporting("dpu-1", State.REBOOT_REQUIRED)), Truth.FALSE, "RebootRequired", "Reboot it"),
    "blocked": (hosts(reporting("dpu-1", State.BLOCKED)), Truth.FALSE, "Blocked", "maxDisruption"),
    "degraded without a message": (
        hosts(reporting("dpu-1", State.DEGRADED, message="")),
        Truth.FALSE,
        "Degraded",
        "gives no message.",
    ),
    "the worst first": (
        hosts(node("a"), reporting("b", State.BLOCKED), reporting("c", State.DEGRADED), GOOD),
        Truth.FALSE,
        "Degraded",
        "1 of 4",
    ),
    "no DPU": (hosts(), Truth.FALSE, "NoMachines", "no DPU to configure"),
    "not listed": (hosts(complete=False), Truth.UNKNOWN, "NotObservedYet", "not been listed"),
}


def aligned(tenant="4.20.1", image="4.20.1", message=""):
    choice = ImageChoice("image", image, "infra", message, matched=not message)
    return version_aligned.condition(situation(detection=Detection(Topology.INTERCONNECT, tenant), image=choice))


VERSIONS = {
    "equal": (aligned(), Truth.TRUE, "Aligned", "Tenant and DPUs run ovnkube 4.20.1 (image: infra)."),
    "another": (
        aligned(image="4.19.0"),
        Truth.FALSE,
        "VersionDiffers",
        "has release 4.20.1, and the DPUs' image (infra) 4.19.0.",
    ),
    "with the image selection's message": (
        aligned(image="4.19.0", message="It is kept. Wait."),
        Truth.FALSE,
        "VersionDiffers",
        "It is kept. Wait.",
    ),
    "tenant not known": (aligned(tenant=""), Truth.UNKNOWN, "TenantVersionUnknown", "is not known"),
    "image not known": (aligned(image=""), Truth.UNKNOWN, "ImageVersionUnknown", "of the DPUs' image"),
}
ALL = {"sync": SYNCS, "ready": READY, "mapped": MAPPED, "hosts": HOSTS, "version": VERSIONS}


@pytest.mark.parametrize(("table", "case"), [(table, case) for table, cases in ALL.items() for case in cases])
def test_condition_has_status_reason_and_message(table, case):
    condition, status, reason, expected = ALL[table][case]
    assert (condition.status, condition.reason) == (status, reason)
    assert expected in condition.message
    assert not condition.message[0].islower()
    assert condition.message.endswith(".")


FINE = (
    Condition("MachineConfigApplied", Truth.TRUE, known_reason("Applied"), "All is well."),
    Condition("OvnKubeReady", Truth.TRUE, known_reason("Ready"), "All pods are ready."),
    Condition("TenantClusterApiServerUnreachable", Truth.FALSE, known_reason("Reachable"), "It responds."),
    Condition("TenantObjectsSynced", Truth.TRUE, known_reason("Synced"), "All are equal."),
    Condition("HostsConfigured", Truth.UNKNOWN, known_reason("NotReported"), "No report."),
)


def but(kind, status, reason):
    return tuple(
        Condition(kind, status, known_reason(reason), f"It is {reason}.") if each.type == kind else each
        for each in FINE
    )


T, F, U = Truth.TRUE, Truth.FALSE, Truth.UNKNOWN
SUMMARIES = {
    "healthy": (FINE, (T, F, F)),
    "the tenant is unreachable": (but("TenantClusterApiServerUnreachable", T, "Unreachable"), (T, F, T)),
    "the tenant is not evaluated": (but("TenantClusterApiServerUnreachable", U, "NotProbedYet"), (T, F, F)),
    "the pool updates": (but("MachineConfigApplied", F, "Updating"), (T, T, F)),
    "the pool is paused": (but("MachineConfigApplied", F, "PoolPaused"), (T, F, T)),
    "the pool is empty": (but("MachineConfigApplied", F, "NoMachines"), (T, F, F)),
    "it waits for the tenant": (but("MachineConfigApplied", F, "WaitingForTenant"), (T, F, F)),
    "copies are written": (but("TenantObjectsSynced", F, "Syncing"), (T, T, F)),
    "a foreign object": (but("TenantObjectsSynced", F, "ForeignObject"), (T, F, T)),
    "pods start": (but("OvnKubeReady", F, "Starting"), (F, T, F)),
    "pods roll": (but("OvnKubeReady", F, "RollingOut"), (T, T, F)),
    "a pod is not ready": (but("OvnKubeReady", F, "SomePodsNotReady"), (T, F, F)),
    "no pod is ready": (but("OvnKubeReady", F, "NoPodReady"), (F, F, F)),
    "no DaemonSet yet": (but("OvnKubeReady", F, "NotCreated"), (F, T, F)),
    "no DaemonSet possible": (but("OvnKubeReady", F, "NoImage"), (F, F, T)),
    "pods not observed": (but("OvnKubeReady", U, "NotObservedYet"), (U, F, F)),
    "a DPU needs a reboot": (but("HostsConfigured", F, "RebootRequired"), (T, F, T)),
    "nothing evaluated": ((), (U, F, F)),
}


@pytest.mark.parametrize("case", SUMMARIES)
def test_summary_is_available_progressing_degraded(case):
    condition, statuses = SUMMARIES[case]
    available, progressing, degraded = summary.summary(condition)
    assert (available.type, progressing.type, degraded.type) == ("Available", "Progressing", "Degraded")
    assert (available.status, progressing.status, degraded.status) == statuses
    assert all(each.reason and each.message.endswith(".") for each in (available, progressing, degraded))


@pytest.mark.parametrize("reason", ["RolloutStopped", "OvnKubeFailing", "WaitingForHost", "DpuAway"])
def test_available_while_any_dpu_serves(reason):
    condition = but("OvnKubeReady", F, reason)
    assert summary.summary(condition, serving=2)[0].status is T
    assert summary.summary(condition, serving=0)[0].status is F
    person = reason in ("RolloutStopped", "OvnKubeFailing")
    assert summary.summary(condition, serving=2)[2].status is (T if person else F)


def test_summary_names_the_first_and_other_conditions():
    both = but("MachineConfigApplied", F, "PoolPaused")[:1] + but("TenantObjectsSynced", F, "ForeignObject")[1:]
    assert summary.summary(both)[2].message == "MachineConfigApplied: It is PoolPaused. See also TenantObjectsSynced."


def test_unready_pods_degrade_after_a_deadline():
    condition = but("OvnKubeReady", F, "NoPodReady")
    before = [{"type": "OvnKubeReady", "status": "False", "lastTransitionTime": "2026-11-24T11:55:00Z"}]
    transition_time = dt.datetime(2026, 11, 24, 12, 5, tzinfo=dt.UTC)
    assert summary.next_deadline(condition, before, NOW) == transition_time
    assert summary.summary(condition, before, transition_time - dt.timedelta(seconds=1))[2].status is Truth.FALSE
    assert summary.summary(condition, before, transition_time)[2].status is Truth.TRUE
    assert summary.next_deadline(condition, before, transition_time) is None


def test_newly_unready_pods_get_a_grace_period():
    condition = but("OvnKubeReady", F, "NoPodReady")
    were_ready = [{"type": "OvnKubeReady", "status": "True", "lastTransitionTime": "2026-11-01T00:00:00Z"}]
    assert summary.summary(condition, were_ready, NOW)[2].status is Truth.FALSE
    assert summary.next_deadline(condition, were_ready, NOW) is None
    assert summary.summary(condition, [], NOW)[2].status is Truth.FALSE


@pytest.mark.parametrize(
    ("unmapped", "named"), [(4, "dpu-1, dpu-2 and dpu-3."), (6, "dpu-1, dpu-2, dpu-3 and 2 more.")]
)
def test_at_most_three_other_unmapped_nodes_are_named(unmapped, named):
    condition = mapped({}, {f"dpu-{i}": NO_NODE for i in range(unmapped)})
    assert condition.message.endswith(f"Also affected: {named}")
