"""Every condition can turn bad and then good again, through changes to the clusters alone."""

import copy
import dataclasses
import datetime as dt
from collections.abc import Callable
from functools import cache

import pytest

from dpu_operator.model.clusters import Credential, LinkState, Seen, TenantKey, Visibility
from dpu_operator.model.planned import Truth
from dpu_operator.plan.delivery.machineconfig import ref_of
from dpu_shared.node_report import State
from tests.unit.operator.example_world import GOOD, NAMESPACE, NOW, OPERAND, POOL, World, config_map, foreign, healthy

Break = Callable[[World], object]


def without_machines(world):
    for ref in world.nodes():
        world.edit(ref, lambda node: node["metadata"]["labels"].pop("node-role.kubernetes.io/dpu"))


def first_node(world, **marks):
    world.edit(world.nodes()[0], lambda node: node["metadata"]["annotations"].update(marks))


def replaced(world, name):
    world.server.remove(config_map(name))
    world.server.put(foreign("ConfigMap", name))


def credential(world, **fields):
    world.tenant = dataclasses.replace(
        world.tenant,
        credential=dataclasses.replace(world.tenant.credential, **fields),
    )


def expiring(world):
    credential(world, expires=NOW + dt.timedelta(days=1))


def forgotten(world, *keys, visibility=Visibility.UNSEEN):
    for key in keys or tuple(TenantKey):
        world.tenant_object(key, Seen(visibility))


def set_release(world, version):
    for key in (TenantKey.NODE_DAEMON_SET, TenantKey.DPU_HOST_DAEMON_SET):
        world.edit_tenant(
            key, lambda obj: obj["metadata"]["annotations"].update({"release.openshift.io/version": version})
        )


def restricted(world):
    labels = {"pod-security.kubernetes.io/enforce": "restricted"}
    observed(world, namespace_object=Seen(Visibility.PRESENT, {"metadata": {"name": NAMESPACE, "labels": labels}}))


def observed(world, **fields):
    world.infra_changes |= fields


def untainted(world):
    world.edit(world.nodes()[0], lambda node: node["spec"].pop("taints"))


def misplaced(world, node="dpu-0", owner="StatefulSet"):
    owners = [{"kind": owner, "controller": True}]
    metadata = {"name": "a", "namespace": "openshift-monitoring", "ownerReferences": owners}
    observed(world, misplaced_pods=({"metadata": metadata, "spec": {"nodeName": node}},))


MCO = "machineconfiguration.openshift.io/"

# condition, status, reason, and the change that causes it
TRANSITIONS = [
    ("MachineConfigApplied", "False", "WaitingForRender", lambda w: w.server.remove(ref_of(w.infra()))),
    ("MachineConfigApplied", "False", "Updating", lambda w: first_node(w, **{MCO + "currentConfig": "rendered-old"})),
    ("MachineConfigApplied", "False", "NodeDegraded", lambda w: first_node(w, **{MCO + "state": "Degraded"})),
    ("MachineConfigApplied", "False", "NoMachines", without_machines),
    ("MachineConfigApplied", "False", "PoolNotFound", lambda w: w.server.remove(POOL)),
    ("MachineConfigApplied", "False", "PoolInvalid", lambda w: w.edit(POOL, lambda p: p["spec"].pop("nodeSelector"))),
    ("MachineConfigApplied", "False", "InvalidMachineConfig", lambda w: observed(w, images={})),
    ("MachineConfigApplied", "Unknown", "NotObservedYet", lambda w: observed(w, pool=Seen())),
    ("MachineConfigApplied", "Unknown", "Forbidden", lambda w: observed(w, pool=Seen(Visibility.FORBIDDEN))),
    ("OvnKubeReady", "False", "NotCreated", lambda w: w.server.remove(OPERAND)),
    ("OvnKubeReady", "False", "NoMachines", lambda w: w.daemon_set_controller(wanted=0, updated=0, ready=0)),
    ("OvnKubeReady", "False", "NoPodReady", lambda w: w.daemon_set_controller(ready=0)),
    ("OvnKubeReady", "False", "PodsRefused", restricted),
    ("OvnKubeReady", "False", "SomePodsNotReady", lambda w: w.daemon_set_controller(ready=2)),
    ("OvnKubeReady", "False", "RollingOut", lambda w: w.daemon_set_controller(updated=1)),
    (
        "OvnKubeReady",
        "False",
        "RollingOut",
        lambda w: w.edit(OPERAND, lambda d: d["status"].update(observedGeneration=0)),
    ),
    ("OvnKubeReady", "False", "Outdated", lambda w: w.edit(OPERAND, lambda d: d["spec"]["template"].update(spec={}))),
    ("OvnKubeReady", "False", "ForeignObject", lambda w: w.edit(OPERAND, lambda d: d["metadata"].pop("labels"))),
    ("TenantClusterApiServerUnreachable", "True", "Unreachable", lambda w: w.link(LinkState.DOWN, "refused")),
    ("TenantClusterApiServerUnreachable", "Unknown", "NotProbedYet", lambda w: w.link(LinkState.UNTRIED)),
    (
        "TenantClusterApiServerUnreachable",
        "Unknown",
        "NoCredential",
        lambda w: credential(w, problem="No.", hint="Do."),
    ),
    ("TenantObjectsSynced", "False", "Syncing", lambda w: w.server.remove(config_map("ovnkube-config"))),
    ("TenantObjectsSynced", "False", "ForeignObject", lambda w: replaced(w, "ovnkube-config")),
    (
        "TenantObjectsSynced",
        "False",
        "TenantObjectMissing",
        lambda w: forgotten(w, TenantKey.ROOT_CA, visibility=Visibility.ABSENT),
    ),
    (
        "TenantObjectsSynced",
        "False",
        "TenantAccessDenied",
        lambda w: forgotten(w, TenantKey.ROOT_CA, visibility=Visibility.FORBIDDEN),
    ),
    (
        "TenantObjectsSynced",
        "False",
        "NamespaceForbidden",
        lambda w: observed(w, unreadable=("secrets",), live_complete=False),
    ),
    ("TenantObjectsSynced", "False", "UnsupportedRelease", lambda w: set_release(w, "4.16.1")),
    ("TenantObjectsSynced", "Unknown", "TenantNotRead", forgotten),
    ("TenantObjectsSynced", "Unknown", "TenantNotAnswering", lambda w: w.link(LinkState.DOWN)),
    ("TenantCredentialsValid", "False", "SecretNotFound", lambda w: credential(w, seen=Visibility.ABSENT)),
    ("TenantCredentialsValid", "False", "SecretForbidden", lambda w: credential(w, seen=Visibility.FORBIDDEN)),
    ("TenantCredentialsValid", "False", "KubeconfigRefused", lambda w: credential(w, problem="No.", hint="Do.")),
    ("TenantCredentialsValid", "False", "Unauthorized", lambda w: w.link(LinkState.REFUSED)),
    ("TenantCredentialsValid", "False", "Expired", lambda w: credential(w, expires=NOW - dt.timedelta(seconds=1))),
    ("TenantCredentialsValid", "False", "ExpiresSoon", expiring),
    ("TenantCredentialsValid", "Unknown", "NotVerified", lambda w: w.link(LinkState.DOWN)),
    ("NodesMapped", "False", "NotMapped", lambda w: first_node(w, **{"dpu.openshift.io/tenant-node": ""})),
    (
        "NodesMapped",
        "False",
        "TenantNodeShared",
        lambda w: first_node(w, **{"dpu.openshift.io/tenant-node": "dpu-host-1"}),
    ),
    ("NodesMapped", "False", "NoMachines", without_machines),
    ("NodesMapped", "Unknown", "NotObservedYet", lambda w: observed(w, nodes=(), nodes_visibility=Visibility.UNSEEN)),
    ("HostsConfigured", "False", "Degraded", lambda w: w.agents(State.DEGRADED)),
    ("HostsConfigured", "False", "Blocked", lambda w: w.agents(State.BLOCKED)),
    ("HostsConfigured", "False", "RebootRequired", lambda w: w.agents(State.REBOOT_REQUIRED)),
    ("HostsConfigured", "False", "Progressing", lambda w: w.agents(State.PROGRESSING)),
    (
        "HostsConfigured",
        "False",
        "StaleReport",
        lambda w: first_node(w, **{"dpu.openshift.io/agent-boot-id": "before"}),
    ),
    ("HostsConfigured", "False", "NotReported", lambda w: first_node(w, **{"dpu.openshift.io/agent-state": ""})),
    ("HostsConfigured", "False", "NoMachines", without_machines),
    ("SystemPodsPlaced", "False", "DpuTaintMissing", untainted),
    ("SystemPodsPlaced", "False", "PodsOnDpus", misplaced),
    (
        "SystemPodsPlaced",
        "Unknown",
        "NotObservedYet",
        lambda w: observed(w, misplaced_pods_visibility=Visibility.UNSEEN),
    ),
    ("VersionAligned", "False", "VersionDiffers", lambda w: set_release(w, "4.20.9")),
    ("VersionAligned", "Unknown", "TenantVersionUnknown", forgotten),
    ("Available", "False", "NoPodReady", lambda w: w.daemon_set_controller(ready=0)),
    ("Available", "False", "NotCreated", lambda w: w.server.remove(OPERAND)),
    ("Progressing", "True", "RollingOut", lambda w: w.daemon_set_controller(updated=1)),
    ("Progressing", "True", "Updating", lambda w: first_node(w, **{MCO + "currentConfig": "rendered-old"})),
    ("Degraded", "True", "Unreachable", lambda w: w.link(LinkState.DOWN)),
    ("Degraded", "True", "ForeignObject", lambda w: replaced(w, "ovnkube-config")),
    ("Degraded", "True", "Unauthorized", lambda w: w.link(LinkState.REFUSED)),
]


@cache
def broken(number):
    """Return the plan after one of the changes in TRANSITIONS."""
    world = healthy()
    TRANSITIONS[number][3](world)
    return world.plan()


def get_condition(world, kind):
    return next(c for c in world.plan().conditions if c.type == kind)


def test_in_a_healthy_world_every_condition_is_good():
    assert healthy().report() == GOOD


@pytest.mark.parametrize(
    ("kind", "status", "reason", "change"), TRANSITIONS, ids=lambda value: value if isinstance(value, str) else ""
)
def test_condition_fails_and_recovers(kind, status, reason, change):
    """The previous status stays in the resource throughout, and nothing stale is carried over from it."""
    world = healthy()
    server, tenant = world.server.clone(), world.tenant
    change(world)
    world.report()
    (found,) = (c for c in world.config["status"]["conditions"] if c["type"] == kind)
    assert (found["status"], found["reason"]) == (status, reason)
    world.server, world.tenant, world.infra_changes = server, tenant, {}
    assert world.report() == GOOD


@pytest.mark.parametrize("number", range(len(TRANSITIONS)))
def test_every_message_and_reason_is_well_formed(number):
    """Every condition, even a healthy one, has a bounded one-line message and a reason that the API accepts."""
    for c in broken(number).conditions:
        assert c.message.endswith((".", "…")), c
        assert c.message == " ".join(c.message.split()), c
        assert 0 < len(c.message) < 1024, c
        assert c.reason.isascii(), c
        assert c.reason.isalnum(), c
        assert c.reason[0].isalpha(), c


def test_each_type_is_evaluated_exactly_once():
    for number in range(len(TRANSITIONS)):
        assert sorted(c.type for c in broken(number).conditions) == sorted(GOOD)


def test_every_condition_has_a_failure_case():
    assert {kind for kind, *_ in TRANSITIONS} == set(GOOD)


def test_transient_reason_degrades_if_it_persists():
    world = healthy()
    world.daemon_set_controller(ready=2)
    assert world.report()["Degraded"] == "False"
    wake = world.plan().wake_at
    assert wake is not None
    assert wake > NOW
    for condition in world.config["status"]["conditions"]:
        condition["lastTransitionTime"] = "2026-05-20T11:00:00Z"
    assert world.report()["Degraded"] == "True"
    world.daemon_set_controller()
    assert world.report() == GOOD


def test_only_the_topology_in_the_status_affects_plans():
    """A status that was edited by hand changes no step."""
    world = healthy()
    world.server.remove(config_map("ovnkube-config"))
    steps = world.plan().steps
    world.report()
    status = copy.deepcopy(world.config["status"])
    for condition in status["conditions"]:
        condition |= {"status": "True", "reason": "Painted", "message": "All is well."}
    world.config["status"] = status | {"image": "painted", "tenantVersion": "9.9.9"}
    assert world.plan().steps == steps
    assert str(get_condition(world, "TenantObjectsSynced").status) == "False"


def test_status_names_at_most_twenty_unhealthy_dpus():
    world = healthy()
    assert (world.plan().counts.total, world.plan().counts.mapped, world.plan().counts.configured) == (3, 3, 3)
    first_node(world, **{"dpu.openshift.io/tenant-node": "", "dpu.openshift.io/agent-state": "Blocked"})
    counts = world.plan().counts
    assert (counts.total, counts.mapped, counts.configured, counts.unwell) == (3, 2, 2, {"dpu-0": "NotMapped"})
    template = world.live(world.nodes()[0])
    for number in range(30):
        node = copy.deepcopy(template)
        node["metadata"] |= {"name": f"more-{number}"}
        world.server.put(node)
    assert len(world.plan().counts.unwell) == 31
    world.report()
    assert len(world.config["status"]["dpus"]["unwell"]) == 20


def test_report_is_reread_before_it_counts_as_stale():
    """An unchanged report wakes no reconciler, and an alert fires for agents that are silent for five minutes."""
    world = healthy()
    first_node(world, **{"dpu.openshift.io/agent-time": "2026-05-20T11:59:30Z"})
    last_heard = world.plan().counts.last_heard
    assert last_heard is not None
    assert world.plan().wake_at == last_heard + dt.timedelta(minutes=4)
    world.infra_changes["now"] = late = last_heard + dt.timedelta(minutes=10)
    assert world.plan().wake_at == late + dt.timedelta(minutes=1), "it may report again"


def test_plan_wakes_when_time_will_change_a_condition():
    world = healthy()
    for ref in world.nodes():
        world.edit(ref, lambda node: node["metadata"]["annotations"].pop("dpu.openshift.io/agent-time"))
    assert world.plan().wake_at is None
    end = NOW + dt.timedelta(days=60)
    world.tenant = dataclasses.replace(
        world.tenant, credential=Credential(seen=Visibility.PRESENT, what="token", expires=end)
    )
    wake = world.plan().wake_at
    assert wake is not None
    assert NOW < wake < end
    world.infra_changes["now"] = wake
    assert get_condition(world, "TenantCredentialsValid").reason == "ExpiresSoon"
    assert world.plan().wake_at == end
    world.infra_changes["now"] = end
    assert get_condition(world, "TenantCredentialsValid").reason == "Expired"
    assert world.plan().wake_at is None


def test_messages_name_the_resources_namespace():
    world = healthy()
    credential(world, seen=Visibility.FORBIDDEN)
    assert f"Secret {NAMESPACE}/tenant-kubeconfig" in get_condition(world, "TenantCredentialsValid").message
    assert get_condition(world, "TenantCredentialsValid").status is Truth.FALSE
