"""A tenant whose DPUs serve their hosts, and all the events that can happen to one of them."""

import copy
import dataclasses
import datetime as dt
import json
from functools import cache, reduce

from dpu_operator.model.changes import Change, Changes
from dpu_operator.model.clusters import DrainPermissions, LinkState, Seen, TenantKey, TenantLink, Visibility
from dpu_operator.model.fields import name_of
from dpu_operator.model.kinds import DAEMON_SET, MACHINE_CONFIG
from dpu_operator.model.leases import HostLeases
from dpu_operator.model.objects import DPU_LABEL, TENANT_NODE_ANNOTATION
from dpu_operator.model.planned import Apply, Patch
from dpu_operator.model.pod_waits import FinishedPod, StuckPod
from dpu_operator.plan.compose import plan
from dpu_operator.plan.delivery import agent_daemonset
from dpu_operator.plan.delivery.machineconfig import ref_of
from dpu_operator.plan.maintenance import cases, gate, reboots, taints
from dpu_operator.plan.node_index import Nodes
from dpu_operator.plan.nodes.host_label import DPU_HOST_LABEL, PROGRESS
from dpu_operator.plan.nodes.mac_addresses import GATEWAY_ANNOTATION
from dpu_operator.plan.partial.replan import full_plan, partial_plan
from dpu_operator.plan.reports import is_recent
from dpu_shared import node_report
from tests.unit.operator.example_world import IMAGE, OPERAND, TREE
from tools.bench.worlds import worlds
from tools.lab.cluster import mco_rules
from tools.lab.kubelets.simulated_nodes import DPU_TAINT

MCO = "machineconfiguration.openshift.io/"
CORDON = {"spec": {"unschedulable": True}}
JUST_NOW, LONG_AGO = "2026-05-20T11:59:58Z", "2026-05-20T09:00:00Z"
_served = cache(lambda dpus: worlds(dpus, 1)[0])


def merged(obj, patch):
    """Return the result of a JSON merge patch, without modifying `obj`."""
    if not isinstance(patch, dict):
        return patch
    both = (obj or {}) | {key: merged((obj or {}).get(key), value) for key, value in patch.items()}
    return {key: value for key, value in both.items() if value is not None}


def at(path, value):
    return reduce(lambda inner, key: {key: inner}, reversed(path.split()), value)


def note(key, value):
    return at("metadata annotations", {key: value})


def ready(status):
    return at("status conditions", [{"type": "Ready", "status": status, "lastTransitionTime": JUST_NOW}])


def container(**status):
    return at("status containerStatuses", [{"name": "ovnkube-controller", **status}])


class SimulatedClusters:
    """Both clusters. Objects are replaced and never mutated, as in the operator's stores."""

    def __init__(self, dpus, *, drains=True, reads_pods=True, updating=False, delivery=MACHINE_CONFIG):
        self.infra, self.tenant = infra, tenant = _served(dpus)
        kinds = (infra.nodes, infra.pods, infra.gate_pods if drains else (), tenant.nodes)
        self.stores = [{name_of(obj): obj for obj in objects} for objects in kinds]
        self.nodes, self.pods, self.gates, self.hosts = self.stores
        self.basis, self._then = None, []
        ours = [infra.live[ref_of(infra)]]
        rendered = mco_rules.rendered(merged(infra.pool.object, at("metadata uid", "pool")), ours)
        self.target = name_of(rendered)
        self.in_infra(rendered=Seen(Visibility.PRESENT, rendered), delivery=delivery)
        self.pool(at("spec configuration", mco_rules.configuration(rendered, ours)) | at("status machineCount", dpus))
        self.config(at("spec maintenance drainHosts", "Enabled" if drains else "Disabled"))
        self.config(at("spec maintenance", {"taintHosts": "Enabled", "evictAfterSeconds": 300} if drains else {}))
        self.in_tenant(host_pods={} if reads_pods else {"host-0": None}, leases=HostLeases({}, infra.now))
        for number in range(dpus):
            self.runs(number, "rendered-old" if updating and number % 3 else self.target)
            if not reads_pods:
                self.dpu(number, note(reboots.PODS_CHECKED, None))
        self.carry_out(self.plan())
        if delivery == DAEMON_SET:
            self.daemon_set(at("status", infra.live[OPERAND]["status"]), agent_daemonset.ref_of(infra))

    def clone(self):
        """Return independent clusters in the same state, which is much faster than building them."""
        other = copy.copy(self)
        other.stores = [dict(store) for store in self.stores]
        other.nodes, other.pods, other.gates, other.hosts = other.stores
        return other

    def observe(self):
        nodes, pods, gates, hosts = (tuple(store.values()) for store in self.stores)
        infra = dataclasses.replace(self.infra, nodes=Nodes(nodes), pods=pods, gate_pods=gates)
        return infra, dataclasses.replace(self.tenant, nodes=hosts)

    def plan(self):
        return plan(*self.observe(), tree=TREE)

    def full_plan(self):
        planned, self.basis = full_plan(*self.observe(), tree=TREE)
        self._then = [dict(store) for store in self.stores]
        return planned

    def changes(self):
        def between(then, now):
            both = (Change(name, then.get(name), now.get(name)) for name in then | now)
            return tuple(change for change in both if change.before != change.after)

        return Changes(*map(between, self._then, self.stores))

    def partial_plan(self):
        return self.basis and partial_plan(self.basis, self.changes(), *self.observe(), tree=TREE)

    def carry_out(self, planned):
        live = dict(self.infra.live)
        for step in planned.steps:
            before = live.pop(step.ref, {})
            if isinstance(step, Apply):
                live[step.ref] = merged(step.object, {"metadata": {"uid": "new"}, "status": before.get("status")})
        self.in_infra(live=live)
        for step in planned.host_work.steps if planned.host_work else ():
            if isinstance(step, Patch):
                self._patch(step.ref.name, step.body)

    def _patch(self, name, patch):
        for store in self.stores:
            if name in store:
                store[name] = merged(store[name], patch)

    def dpu(self, number, patch):
        self._patch(f"dpu-{number}", patch)

    def host(self, number, patch):
        self._patch(f"host-{number}", patch)

    def worker(self, patch):
        self._patch("worker-0", patch)

    def pod(self, number, patch):
        self._patch(f"ovnkube-node-{number}", patch)

    def gate(self, number, patch):
        self._patch(f"{gate.GATE}-{number}", patch)

    def in_infra(self, **fields):
        self.infra = dataclasses.replace(self.infra, **fields)

    def in_tenant(self, **fields):
        self.tenant = dataclasses.replace(self.tenant, **fields)

    def config(self, patch):
        self.in_infra(config=merged(self.infra.config, patch))

    def pool(self, patch):
        self.in_infra(pool=Seen(Visibility.PRESENT, merged(self.infra.pool.object, patch)))

    def daemon_set(self, patch, ref=OPERAND):
        self.in_infra(live=self.infra.live | {ref: merged(self.infra.live[ref], patch)})

    def overrides(self, number, text):
        config_map = merged(self.infra.env_overrides.object, {"data": {f"dpu-{number}": text}})
        self.in_infra(env_overrides=Seen(Visibility.PRESENT, config_map))

    def infra_ovnkube_runs_everywhere(self):
        daemon_set = merged(self.infra.infra_ovnkube.object, at("spec template spec affinity", None))
        self.in_infra(infra_ovnkube=Seen(Visibility.PRESENT, daemon_set))

    def runs(self, number, configuration):
        marks = {mco_rules.CURRENT: configuration, mco_rules.DESIRED: configuration, mco_rules.STATE: "Done"}
        self.dpu(number, at("metadata annotations", marks))

    def wait(self, span):
        """Let time pass, during which the agents that were not silent keep reporting."""
        live = [name for name, node in self.nodes.items() if is_recent(node, self.infra.now)]
        self.in_infra(now=self.infra.now + span)
        for name in live:
            self._patch(name, note(node_report.TIME, self.infra.now.isoformat()))

    def lease(self, number, renewed):
        lease = {"spec": {"renewTime": renewed, "leaseDurationSeconds": 40}}
        self.in_tenant(leases=HostLeases({**self.tenant.leases.objects, f"host-{number}": lease}, self.infra.now))

    def reboots(self, number):
        self.dpu(number, note(node_report.BOOT_ID, "next") | at("status nodeInfo bootID", "next"))

    def is_drained(self, number):
        self.dpu(number, CORDON)
        self.gate(number, at("metadata deletionTimestamp", JUST_NOW))

    def has_pods(self, number, *pods):
        if None not in self.tenant.host_pods.values():
            found = self.tenant.workloads | {f"host-{number}": pods}
            self.in_tenant(workloads=found, host_pods=found)


def new_pod(store, node, *finalizers):
    name = f"another-on-{node}"
    meta = {"name": name, "finalizers": list(finalizers), "creationTimestamp": JUST_NOW}
    store[name] = {"metadata": meta, "spec": {"nodeName": node}}


def workload(number):
    since = [
        {"type": kind, "status": "True", "lastTransitionTime": LONG_AGO} for kind in (reboots.SANDBOX, "PodScheduled")
    ]
    meta = {"name": f"web-{number}", "namespace": "shop", "annotations": {reboots.BY_DPU: "{}"}}
    return {"metadata": meta, "spec": {"nodeName": f"host-{number}"}, "status": {"conditions": since}}


SETUPS = {
    "drained hosts": {},
    "a pool being updated": {"updating": True},
    "no maintenance": {"drains": False, "reads_pods": False},
    "without OpenShift": {"drains": False, "delivery": DAEMON_SET},
}
OUTAGE = at("metadata annotations", {node_report.STATE: "Degraded", node_report.CUTS_HOST_OFF: "true"})
_CRASHED = container(restartCount=5, lastState={"terminated": {"exitCode": 1, "message": "panic"}})
_GATEWAY = json.dumps({"default": {"ip-addresses": ["10.20.0.2/24"], "next-hops": ["10.20.0.9"]}})


MEMORY_PRESSURE = {"key": "node.kubernetes.io/memory-pressure", "effect": "NoSchedule"}
SINGLE_DPU_CHANGES = {
    "agent is degraded": lambda sim, n: sim.dpu(n, note(node_report.STATE, "Degraded")),
    "agent is ready": lambda sim, n: sim.dpu(n, note(node_report.STATE, "Ready")),
    "agent has not reported": lambda sim, n: sim.dpu(n, note(node_report.STATE, None)),
    "agent waits": lambda sim, n: sim.dpu(n, note(node_report.WAITS_FOR, "LinkFlap")),
    "agent is silent": lambda sim, n: sim.dpu(n, note(node_report.TIME, LONG_AGO)),
    "agent reports no boot": lambda sim, n: sim.dpu(n, note(node_report.BOOT_TIME, None)),
    "agent may disturb": lambda sim, n: sim.dpu(n, note(node_report.HOST_DRAINED, "some boot")),
    "bridge is small": lambda sim, n: sim.dpu(n, note(node_report.BRIDGE_MTU, "1000")),
    "DPU is cordoned": lambda sim, n: sim.dpu(n, CORDON),
    "DPU is drained by hand": SimulatedClusters.is_drained,
    "DPU is drained by its pool": lambda sim, n: sim.dpu(n, note(f"{MCO}desiredDrain", "drain-1")),
    "DPU is uncordoned": lambda sim, n: sim.dpu(n, note(f"{MCO}desiredDrain", None) | at("spec unschedulable", None)),
    "DPU is never drained": lambda sim, n: sim.dpu(n, note(f"{MCO}controlPlaneTopology", "SingleReplica")),
    "DPU is down": lambda sim, n: sim.dpu(n, ready("Unknown")),
    "DPU is short of memory": lambda sim, n: sim.dpu(n, at("spec taints", [DPU_TAINT, MEMORY_PRESSURE])),
    "DPU reboots": SimulatedClusters.reboots,
    "machine is updated": lambda sim, n: sim.runs(n, sim.target),
    "machine is behind": lambda sim, n: sim.runs(n, "rendered-older"),
    "machine is degraded": lambda sim, n: sim.dpu(n, note(mco_rules.STATE, "Degraded")),
    "pool counts fewer": lambda sim, _: sim.pool(at("status", {"machineCount": 10, "observedGeneration": 99})),
    "pod is not ready": lambda sim, n: (sim.pod(n, ready("False")), sim.daemon_set(at("status numberReady", 5))),
    "pod is back from a crash": lambda sim, n: sim.pod(n, merged(ready("True"), _CRASHED)),
    "pod is terminating": lambda sim, n: sim.pod(n, at("metadata deletionTimestamp", LONG_AGO)),
    "pod is gone": lambda sim, n: sim.pods.pop(f"ovnkube-node-{n}", None),
    "pod is new": lambda sim, n: (new_pod(sim.pods, f"dpu-{n}"), sim.daemon_set(at("status numberReady", 5))),
    "pod has no node": lambda sim, _: new_pod(sim.pods, ""),
    "pod has another image": lambda sim, n: sim.pod(n, container(image="older")),
    "pod has a hash": lambda sim, n: sim.pod(n, at("metadata labels controller-revision-hash", "a")),
    "pod is older": lambda sim, n: sim.pod(
        n,
        at("metadata labels", {"pod-template-generation": "1", "controller-revision-hash": "a"})
        | container(image="older"),
    ),
    "gate is open": lambda sim, n: sim.gate(n, at("metadata finalizers", [])),
    "gate is gone": lambda sim, n: sim.gates.pop(f"{gate.GATE}-{n}", None),
    "gate is new": lambda sim, n: new_pod(sim.gates, f"dpu-{n}", gate.FINALIZER),
    "gate has exited": lambda sim, n: sim.gate(n, at("status phase", "Failed")),
    "gate has no DPU": lambda sim, _: new_pod(sim.gates, "elsewhere", gate.FINALIZER),
    "host is cordoned": lambda sim, n: sim.host(n, CORDON),
    "host is down": lambda sim, n: sim.host(n, ready("False")),
    "host is held for an unknown DPU": lambda sim, n: sim.host(n, note(cases.HELD_FOR, "other/cluster dpu-x")),
    "host is held for a neighbour": lambda sim, n: sim.host(n, note(cases.HELD_FOR, f"{sim.infra.owner} dpu-{n + 1}")),
    "worker is held": lambda sim, _: sim.worker(note(cases.HELD_FOR, "other/cluster dpu-y")),
    "DPU's former host is held": lambda sim, n: sim.worker(note(cases.HELD_FOR, f"{sim.infra.owner} dpu-{n}")),
    "host's pods were read once": lambda sim, n: sim.in_tenant(
        host_pods={f"host-{n}": (workload(n),)} | sim.tenant.host_pods
    ),
    "host is empty": SimulatedClusters.has_pods,
    "host has a pod": lambda sim, n: sim.has_pods(n, workload(n)),
    "host has stuck pods": lambda sim, n: sim.in_tenant(
        stuck_pods=tuple(StuckPod(f"host-{n}", "shop", name, name, lacks_default_network=True) for name in "ab")
    ),
    "host has a rejected pod": lambda sim, n: sim.in_tenant(
        finished_pods=(FinishedPod(f"host-{n}", "shop", "a", "a", claims_function=True, is_disposable=True),)
    ),
    "host has a pod that waits": lambda sim, n: sim.in_tenant(starting_pods=(workload(n),)),
    "drains are forbidden": lambda sim, _: sim.in_tenant(drain_permissions=DrainPermissions(("evict pods",))),
    "host's Lease has expired": lambda sim, n: sim.lease(n, LONG_AGO),
    "host's Lease is renewed": lambda sim, n: sim.lease(n, JUST_NOW),
    "agent reports an outage": lambda sim, n: sim.dpu(n, OUTAGE),
    "agent has lost the tenant": lambda sim, n: sim.dpu(n, note(node_report.TENANT_API, "It timed out.")),
    "host was tainted long ago": lambda sim, n: sim.host(
        n, taints.patch_body({}, {"NoSchedule": dt.datetime.fromisoformat(LONG_AGO)}, sim.infra.owner)
    ),
    "seconds pass": lambda sim, _: sim.in_infra(now=sim.infra.now + dt.timedelta(seconds=40)),
}
"""Events for which a partial plan is enough."""

GLOBAL_CHANGES = {
    "DPU is deleted": lambda sim, n: sim.nodes.pop(f"dpu-{n}", None),
    "DPU is tainted": lambda sim, n: sim.dpu(n, at("spec taints", [{"key": f"k{n}", "effect": "NoSchedule"}])),
    "DPU loses its label": lambda sim, n: sim.dpu(n, at("metadata labels", {DPU_LABEL: None})),
    "DPU gets a role": lambda sim, n: sim.dpu(n, at("metadata labels node-role.kubernetes.io/infra", "")),
    "DPU gets another host": lambda sim, n: sim.dpu(n, note(TENANT_NODE_ANNOTATION, f"host-{n + 1}")),
    "DPU gets another address": lambda sim, n: sim.dpu(
        n, at("status addresses", [{"type": "InternalIP", "address": "10.20.0.200"}])
    ),
    "DPU has other MAC addresses": lambda sim, n: sim.dpu(n, note(node_report.HOST_PF_MACS, "02:00:00:00:ff:ff")),
    "DPU has another architecture": lambda sim, n: sim.dpu(n, at("status nodeInfo architecture", "amd64")),
    "DPU gets an unknown variable": lambda sim, n: sim.overrides(n, "COLOUR=blue"),
    "DPU gets an invalid variable": lambda sim, n: sim.overrides(n, "NODE_IP=here"),
    "DPU gets an unreadable variable": lambda sim, n: sim.overrides(n, "NODE_IP: 10.0.0.1"),
    "infra's ovnkube runs on the DPUs": lambda sim, _: sim.infra_ovnkube_runs_everywhere(),
    "host is deleted": lambda sim, n: sim.hosts.pop(f"host-{n}", None),
    "host is taken back": lambda sim, n: sim.host(n, at("metadata labels", {DPU_HOST_LABEL: None})),
    "host is being handed over": lambda sim, n: sim.host(n, note(PROGRESS, "HandingOver") | ready("False")),
    "pool is paused": lambda sim, _: sim.pool(at("spec paused", value=True)),
    "worker is cordoned": lambda sim, _: sim.worker(CORDON),
    "worker has another gateway": lambda sim, _: sim.worker(note(GATEWAY_ANNOTATION, _GATEWAY)),
    "cards are reported": lambda sim, _: sim.in_tenant(card_macs={"host-1": frozenset({"02:00:00:00:00:02"})}),
    "tenant is unreachable": lambda sim, _: sim.in_tenant(link=TenantLink(LinkState.DOWN, "refused")),
    "tenant loses an object": lambda sim, _: sim.in_tenant(
        objects=sim.tenant.objects | {TenantKey.ROOT_CA: Seen(Visibility.ABSENT)}
    ),
    "permission to read pods changes": lambda sim, _: sim.in_tenant(
        host_pods={"host-0": () if None in sim.tenant.host_pods.values() else None}
    ),
    "image is given": lambda sim, _: sim.config(at("spec ovnKubeImage", IMAGE)),
    "pool goes faster": lambda sim, _: sim.pool(at("spec maxUnavailable", "50%")),
    "DaemonSet is edited": lambda sim, _: sim.daemon_set(at("spec minReadySeconds", 1)),
    "DaemonSet rolls": lambda sim, _: sim.daemon_set(at("status updatedNumberScheduled", 1)),
    "minutes pass": lambda sim, _: sim.in_infra(now=sim.infra.now + dt.timedelta(minutes=4)),
}
"""Events that require a full plan."""
