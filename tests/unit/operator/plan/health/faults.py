"""A healthy tenant whose pods are visible, and faults to inject into its first DPU and host."""

import dataclasses
import datetime as dt

from dpu_operator.commands.status.fleet_reader import HEALTH_KEYS
from dpu_operator.commands.status.plan.tenant import observe
from dpu_operator.model.clusters import DrainPermissions, TenantKey, Visibility
from dpu_operator.model.fields import is_ready
from dpu_operator.model.kinds import NODE
from dpu_operator.model.objects import POD_FUNCTIONS, Ref
from dpu_operator.model.pod_waits import StuckPod
from dpu_operator.observe.scope import host_ovnkube_pod
from dpu_operator.plan.maintenance.cases import HELD_FOR
from dpu_operator.plan.nodes.host_label import DPU_HOST_LABEL
from dpu_shared import node_report
from dpu_shared.card_report import CardReport
from dpu_shared.node_report import State as Agent
from tests.unit.operator.example_world import NAMESPACE, NOW, healthy
from tests.unit.operator.plan.health import faults
from tests.unit.operator.plan.partial.fleet_events import at, merged, note
from tools.lab.cluster import mco_rules

DPU, HOST = "dpu-0", "dpu-host-0"


def pod(name):
    return {
        "metadata": {
            "name": f"ovnkube-node-{name}",
            "namespace": NAMESPACE,
            "creationTimestamp": "2026-05-20T11:00:00Z",
        },
        "spec": {"nodeName": name},
        "status": {"conditions": [{"type": "Ready", "status": "True", "lastTransitionTime": "2026-05-20T11:01:00Z"}]},
    }


def world():
    """Every DPU has a pod that is ready."""
    made = healthy()
    made.infra_changes |= {
        "pods": tuple(pod(ref.name) for ref in made.nodes()),
        "pods_visibility": Visibility.PRESENT,
        "operator_running": True,
    }
    return made


def node_away(seen):
    def change(node):
        node["status"]["conditions"] = [{"type": "Ready", "status": "Unknown", "message": "Kubelet stopped posting."}]

    seen.edit(next(ref for ref in seen.nodes() if ref.name == DPU), change)


def not_mapped(seen):
    ref = next(ref for ref in seen.nodes() if ref.name == DPU)
    seen.edit(ref, lambda node: node["metadata"]["annotations"].pop("dpu.openshift.io/tenant-node"))


def degraded(seen):
    marks = {
        "machineconfiguration.openshift.io/state": "Degraded",
        "machineconfiguration.openshift.io/reason": "content mismatch",
    }
    ref = next(ref for ref in seen.nodes() if ref.name == DPU)
    seen.edit(ref, lambda node: node["metadata"]["annotations"].update(marks))


def agent_blocked(seen):
    seen.agents(Agent.BLOCKED, "The eswitch is in use.")


def agent_silent(seen, minutes=60):
    patch_dpu(seen, note(node_report.TIME, (NOW - dt.timedelta(minutes=minutes)).isoformat()))


def host_ovnkube_crashes(seen, minutes=60, restarts=1):
    """The tenant's DaemonSet counts an unready pod, and its pods have been read."""
    seen.edit_tenant(TenantKey.DPU_HOST_DAEMON_SET, lambda daemon_set: daemon_set["status"].update(numberReady=2))
    exited = {"terminated": {"exitCode": 1, "message": "F0520 11:00:00 no such device"}}
    container = {"name": "ovnkube-controller", "ready": False, "restartCount": restarts, "lastState": exited}
    first, *others = (pod(f"dpu-host-{number}") for number in range(3))
    first = merged(first, merged(not_ready_for(minutes), {"status": {"containerStatuses": [container]}}))
    seen.tenant = dataclasses.replace(seen.tenant, host_ovnkube_pods=tuple(map(host_ovnkube_pod, (first, *others))))


def pods_stuck(seen, workloads=("web", "db")):
    stuck = tuple(StuckPod(HOST, "shop", name, name, lacks_default_network=True) for name in workloads)
    seen.tenant = dataclasses.replace(seen.tenant, stuck_pods=stuck)


def no_pod(seen):
    pods = seen.infra_changes["pods"]
    seen.infra_changes["pods"] = tuple(each for each in pods if each["spec"]["nodeName"] != DPU)


def host_not_ready(seen):
    patch_host(seen, not_ready_for(60))


def patch_host(seen, patch, host=HOST):
    nodes = (merged(node, patch) if node["metadata"]["name"] == host else node for node in seen.tenant.nodes)
    seen.tenant = dataclasses.replace(seen.tenant, nodes=tuple(nodes))


def patch_dpu(seen, patch, dpu=DPU):
    seen.server.put(merged(seen.live(Ref(NODE, None, dpu)), patch))


def use_functions(seen, used, total=7):
    """Each host offers virtual functions, and its agent has counted those of its pods."""
    for number in range(3):
        patch_host(seen, {"status": {"allocatable": {POD_FUNCTIONS: str(total)}}}, f"dpu-host-{number}")
        patch_dpu(seen, note(node_report.CARD, CardReport(pod_functions=used).to_json()), f"dpu-{number}")


def not_ready_for(minutes):
    since = f"{NOW - dt.timedelta(minutes=minutes):%Y-%m-%dT%H:%M:%SZ}"
    return {"status": {"conditions": [{"type": "Ready", "status": "False", "lastTransitionTime": since}]}}


def reporting(kind, minutes):
    """Return a patch for a Node that is Ready, and has had another condition for some minutes."""
    since = f"{NOW - dt.timedelta(minutes=minutes):%Y-%m-%dT%H:%M:%SZ}"
    conditions = [{"type": each, "status": "True", "lastTransitionTime": since} for each in ("Ready", kind)]
    return {"status": {"conditions": conditions}}


def pod_not_ready(seen, minutes, dpu=DPU, **status):
    patch = merged(not_ready_for(minutes), {"status": status})
    pods = seen.infra_changes["pods"]
    seen.infra_changes["pods"] = tuple(
        merged(each, patch) if each["spec"]["nodeName"] == dpu else each for each in pods
    )
    seen.daemon_set_controller(ready=sum(map(is_ready, seen.infra_changes["pods"])))


def rebooting(seen):
    """The machine-config-operator updates a DPU, which has just gone down, and its host has lost its network."""
    node_away(seen)
    host_not_ready(seen)

    def change(node):
        node["metadata"]["annotations"][f"{mco_rules.PREFIX}/currentConfig"] = "rendered-old"
        node["status"]["conditions"][0]["lastTransitionTime"] = "2026-05-20T11:59:00Z"

    seen.edit(seen.nodes()[0], change)
    seen.report()


def drained(seen):
    """The machine-config-operator drains the DPU, and its host is cordoned for that."""
    seen.config["spec"]["maintenance"] = {"drainHosts": "Enabled"}
    seen.tenant = dataclasses.replace(seen.tenant, drain_permissions=DrainPermissions(()))
    drain = {"metadata": {"annotations": {f"{mco_rules.PREFIX}/desiredDrain": "drain-1"}}}
    patch_dpu(seen, drain | {"spec": {"unschedulable": True}})
    held = {"metadata": {"annotations": {HELD_FOR: f"{seen.infra().owner} {DPU}"}}}
    patch_host(seen, held | {"spec": {"unschedulable": True}})
    seen.report()


def command_view(infra, tenant):
    """Commands do not read the hosts' pods, and do not know the results of the operator's requests."""
    tenant = dataclasses.replace(tenant, objects={key: tenant.seen(key) for key in HEALTH_KEYS})
    return observe(
        dataclasses.replace(infra, operator_running=True),
        dataclasses.replace(tenant, host_pods={}, workloads={}, refusals={}, drain_permissions=DrainPermissions()),
    )


def observed(seen):
    """Let the operator write its status, then evaluate the records as a command does."""
    seen.report()
    return command_view(seen.infra(), seen.tenant)


def record(seen, name=DPU):
    return next(each for each in observed(seen).records if name in (each.dpu, each.host))


def degraded_reason(seen):
    found = seen.condition("Degraded")
    return found.reason if found.status == "True" else ""


def own_network(seen, host=HOST, dpu=DPU):
    """The host has not been handed over, so the DPU's pod has waited for a long time."""
    patch_host(seen, at("metadata labels", {DPU_HOST_LABEL: None}), host)
    faults.pod_not_ready(seen, 60, dpu, initContainerStatuses=[{"name": "wait-for-mapping", "state": {"running": {}}}])


def needs_link_flap(seen, dpu=DPU):
    patch_dpu(seen, note(node_report.STATE, "RebootRequired"), dpu)
    patch_dpu(seen, note(node_report.WAITS_FOR, "LinkFlap"), dpu)
