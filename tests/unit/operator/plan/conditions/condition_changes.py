"""Changes to the healthy example, each with the status and reason that it gives a condition."""

import dataclasses
import datetime as dt
from functools import cache

from dpu_operator.model.clusters import LinkState, Seen, TenantKey, Visibility
from dpu_operator.plan.delivery.machineconfig import ref_of
from dpu_shared.node_report import State
from tests.unit.operator.example_world import NAMESPACE, NOW, OPERAND, POOL, config_map, foreign, healthy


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
