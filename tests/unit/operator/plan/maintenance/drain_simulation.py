"""A simulation of two small clusters in which DPUs are drained. Every actor except the operator is simulated.

Each action is one event. The operator's plans come from the real code. The operator may be killed after any step of a
plan, and may not have seen the latest event.
"""

import contextlib
import dataclasses
import datetime as dt

from dpu_operator.apply.drain_worker import is_empty
from dpu_operator.kube.errors import ApiError
from dpu_operator.model.clusters import (
    UNSEEN_TENANT,
    DrainPermissions,
    LinkState,
    Seen,
    TenantLink,
    Visibility,
)
from dpu_operator.model.fields import is_ready
from dpu_operator.model.kinds import DISRUPTION_BUDGET, NODE, NODE_MAINTENANCE, POD, Obj
from dpu_operator.model.leases import HostLeases
from dpu_operator.model.objects import Ref
from dpu_operator.model.planned import Apply, Delete, Evict, HostWork, Patch
from dpu_operator.plan.conditions import drain_gate_ready, host_drain_proceeds
from dpu_operator.plan.delivery.machineconfig import machine_config_name
from dpu_operator.plan.health import drains as drain_facts
from dpu_operator.plan.health import service
from dpu_operator.plan.maintenance import cases, gate, host_drains, steps
from dpu_operator.plan.maintenance.cases import HELD_FOR
from dpu_operator.plan.maintenance.gate import FINALIZER, GATE
from dpu_operator.plan.maintenance.pods import DRAINED_SINCE, is_terminating
from dpu_operator.plan.nodes.host_label import DPU_HOST_LABEL
from dpu_shared.node_report import HOST_DRAINED, NodeReport, State
from dpu_shared.steps import Disruption
from tests.unit.operator.api_server import ApiServer
from tests.unit.operator.plan.plan_inputs import infra_with

NAMESPACE, SHOP = "tenant-1", "shop"
DPUS = ("dpu-0", "dpu-1", "dpu-2")
HASH = "c0ffee"
CLOCKS = dict(zip(DPUS, (dt.timedelta(seconds=ahead) for ahead in (0, 30, -30)), strict=True))
"""How far each DPU's clock is ahead of the operator's."""
_MCO = "machineconfiguration.openshift.io/"
WITH, WITHOUT = "rendered-dpu-with", "rendered-dpu-without"
"""The pool's rendered configurations: with the resource's MachineConfig, and after its deletion."""
SIDES = ((NODE, True), (POD, True), (NODE, False), (POD, False))
"""The watches: nodes and pods, each in the infra cluster (True) and in the tenant."""
POD_KINDS = ("web", "guarded", "daemon", "static", "job", "back", "vm")
"""The kinds of pods on a host.

Besides ordinary pods and those that a drain ignores, there is one that tolerates a cordon and returns to its host, and
a virtual machine, whose eviction starts a migration and is rejected until that has finished.
"""
Objects = dict[Ref, Obj]


def host_name(dpu):
    return dpu.replace("dpu", "host")


def node(name):
    return {
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": {"name": name, "labels": {"dpu": ""}, "annotations": {}},
        "spec": {},
        "status": {"conditions": [_ready(yes=True)], "nodeInfo": {"bootID": f"{name} boot 1"}},
    }


def pod(name, on, namespace, *, ready=True, **meta):
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": name, "namespace": namespace, **meta},
        "spec": {"nodeName": on},
        "status": {"phase": "Running", "conditions": [_ready(yes=ready)]},
    }


def _ready(*, yes):
    return {"type": "Ready", "status": str(yes)}


def _now(coroutine):
    """Return the result of a coroutine that needs no event loop."""
    try:
        while True:
            coroutine.send(None)
    except StopIteration as end:
        return end.value


class Simulation:
    """Initially all DPUs serve their hosts, and each host has a pod.

    `most` is maxUnavailable. With `late`, the first DPU is already being drained when host drains are first enabled.
    With `abandoned`, the tenant has the NodeMaintenance type but no longer an operator for it.
    """

    def __init__(self, *, most=1, late=False, abandoned=False):
        self.infra, self.tenant = ApiServer(), ApiServer()
        self.most = most
        self.abandoned = abandoned
        self.now = dt.datetime(2026, 5, 20, 12, 0, tzinfo=dt.UTC)
        self.wanted = True
        self.members = list(DPUS)
        self.watched = ()
        self.reachable = True
        self.drains = {}
        """The phase of each DPU's drain."""
        self.waits = set()
        """DPUs whose agents are waiting to make a change that disconnects the host."""
        self.last_report = {}
        """What each agent learned about its host from the response to its last report, and when."""
        self.guarded = set()
        """DPUs that had a gate and have not been released by hand since."""
        self.freed = set()
        """Hosts that an administrator has uncordoned while they were held."""
        self.cordoned = set()
        """Hosts that an administrator wants to keep cordoned."""
        self.broken = set()
        """Hosts that have been NotReady at some point."""
        self.deleted = False
        """Whether the OVNKubeConfig is being deleted, and with it its MachineConfig."""
        self._count = 0
        for dpu in DPUS:
            self.infra.put(node(dpu))
            self._runs(dpu, WITH)
            self.infra.put(pod(f"ovnkube-{dpu}", dpu, NAMESPACE, labels={"app": "ovnkube-node"}))
            self.tenant.put(node(host_name(dpu)))
            self._change(self.tenant, host_name(dpu), {"metadata": {"labels": {DPU_HOST_LABEL: ""}}})
            self.schedule(dpu, 0)
            self.agent(dpu, 1)
        budget = {"metadata": {"name": "guarded", "namespace": SHOP}, "kind": "PodDisruptionBudget"}
        self._budget = budget | {"apiVersion": "policy/v1", "spec": {"selector": {"matchLabels": {"app": "guarded"}}}}
        self.tenant.put(self._budget)
        self.known = (dict(self.infra.objects), dict(self.tenant.objects))
        """Both clusters before the latest event, plus the operator's own writes."""
        if late:
            self.run_event("drain", DPUS[0], 1)
            self.run_event("drain", DPUS[0], 1)
        for dpu in DPUS * 2:
            self.gates(dpu, 0)

    def run_event(self, event, dpu, how):
        """Run one event. `how` ranges from 0 to 15, and its meaning depends on the event.

        An event starts a fault only if `how` is 0, 4, 8 or 12, but ends one with any value. Otherwise everything would
        soon be broken.
        """
        if how % 4 and self.starts_fault(event, dpu):
            return
        self.now += dt.timedelta(seconds=1)
        if event != "operator":
            self.known = (dict(self.infra.objects), dict(self.tenant.objects))
        getattr(self, event)(dpu, how)

    def starts_fault(self, event, dpu):
        """Return whether this event would start a fault."""
        host = self.tenant.objects[Ref(NODE, None, host_name(dpu))]
        return {
            "pool": dpu in self.members,
            "host_breaks": is_ready(host),
            "administrator": not host["spec"].get("unschedulable"),
            "budget": Ref(DISRUPTION_BUDGET, SHOP, "guarded") not in self.tenant.objects,
            "network": self.reachable,
            "switch": self.wanted,
        }.get(event, False)

    # The operator

    def observe(self, old=0):
        """Return both clusters as watched. `old` has a bit for each of SIDES that has not seen the latest event."""

        def seen(kind, *, infra):
            late = (kind, infra) in SIDES and old >> SIDES.index((kind, infra)) & 1
            objects = self.known[not infra] if late else (self.infra if infra else self.tenant).objects
            return (obj for ref, obj in objects.items() if ref.kind == kind)

        with_ours = {"name": WITH, "source": [{"name": machine_config_name("dpu")}]}
        rendered = {"name": WITHOUT, "source": []} if self.deleted else with_ours
        terminating = {"deletionTimestamp": "2026-05-20T12:00:00Z"} if self.deleted else {}
        pods = list(seen(POD, infra=True))
        infra = infra_with(
            {"metadata": {"namespace": NAMESPACE, "name": "cluster"} | terminating, "spec": {"poolName": "dpu"}},
            pool=Seen(
                Visibility.PRESENT,
                {
                    "spec": {"nodeSelector": {"matchLabels": {"dpu": ""}}, "configuration": rendered},
                    "status": {"configuration": with_ours},
                },
            ),
            nodes=tuple(seen(NODE, infra=True)),
            live_complete=True,
            pods=tuple(p for p in pods if p["metadata"]["labels"]["app"] == "ovnkube-node"),
            pods_visibility=Visibility.PRESENT,
            gate_pods=tuple(p for p in pods if p["metadata"]["labels"]["app"] == GATE),
            gates_complete=True,
            images={"agent": "agent:1"},
            now=self.now,
        )
        running = list(seen(POD, infra=False))
        tenant = dataclasses.replace(
            UNSEEN_TENANT,
            link=TenantLink(LinkState.UP if self.reachable else LinkState.DOWN),
            nodes=tuple(seen(NODE, infra=False)),
            nodes_visibility=Visibility.PRESENT,
            workloads={host: tuple(p for p in running if p["spec"]["nodeName"] == host) for host in self.watched},
            leases=HostLeases({}, self.now),
            drain_permissions=DrainPermissions(()),
            maintenances=tuple(seen(NODE_MAINTENANCE, infra=False)) if self.abandoned else None,
        )
        return infra, tenant

    def maintenance(self, infra, tenant):
        """Build the maintenance state in the same way as `compose`."""
        members = tuple(n for n in infra.nodes if n["metadata"]["name"] in self.members)
        if not (self.wanted or cases.needs_cleanup(infra, tenant, members)):
            return None
        mapped = {dpu: host_name(dpu) for dpu in self.members}
        dpus = {host: dpu for dpu, host in mapped.items()}
        services = service.evaluate(infra, tenant, dpus, [host_name(dpu) for dpu in DPUS if dpu not in mapped])
        return cases.evaluate(
            infra, tenant,
            members=members, mapped=mapped, current={}, config_hash=HASH, most=self.most, wanted=self.wanted,
            retired=host_drains.retired(infra), services=services,
        )  # fmt: skip

    def plan(self, old=0):
        infra, tenant = self.observe(old)
        found = self.maintenance(infra, tenant)
        for condition in evaluate_drains(infra, tenant, found):
            assert condition.message.endswith(".")
        work = steps.work(infra, tenant, found) if found else HostWork()
        self.watched = work.hosts if self.reachable else ()
        return work

    def operator(self, dpu, how):
        """Plan with the watches in `how` lagging. The operator is killed after one or two steps, or not at all."""
        todo = self.plan(how).steps
        for step in todo[::-1][: DPUS.index(dpu)] if dpu != DPUS[0] else todo:
            with contextlib.suppress(ApiError):  # the step is stale, or a disruption budget blocks it
                self.do(step)

    def undisturbed(self, dpu, _how):
        """Run a quiet period, in which the operator works, pods terminate and agents report."""
        for event in ("operator", "operator", "kubelet", "operator", "agent", "operator"):
            self.run_event(event, DPUS[0] if event == "operator" else dpu, 1 if event == "agent" else 0)

    def do(self, step):
        in_tenant = not isinstance(step, Patch) or step.in_tenant
        server = self.tenant if in_tenant else self.infra
        if not self.reachable and (in_tenant or (isinstance(step, Patch) and step.empty_host)):
            return
        match step:
            case Patch():
                if step.empty_host and not _now(is_empty(step.empty_host, self.tenant)):
                    return
                self.known[in_tenant][step.ref] = server.patch_now(step.ref, step.body)
                if in_tenant:
                    self._on_host(step)
            case Evict() if step.ref.name.startswith("vm"):
                self.tenant.patch_now(step.ref, {"metadata": {"labels": {"moves": "true"}}})
                raise ApiError(429, "TooManyRequests", 'Eviction triggered evacuation of VMI "shop/vm"')
            case Evict():
                server.evict_now(step.ref, uid=step.uid)
            case Apply():
                self.tenant.put(
                    step.object
                    | {"metadata": step.object["metadata"] | {"creationTimestamp": f"{self.now:%Y-%m-%dT%H:%M:%SZ}"}}
                )
            case Delete():
                server.delete_now(step.ref, uid=step.uid)

    def _on_host(self, step):
        """Check a step on a host against what the operator can know: its own writes and all but the last event."""
        if HELD_FOR not in step.body["metadata"]["annotations"]:
            return
        if step.body["metadata"]["annotations"][HELD_FOR] is None:
            assert not self.stranded(step.ref.name.replace("host", "dpu")), (
                f"{step.ref.name} is released without a network"
            )
            self.freed.discard(step.ref.name)
            return
        unavailable = {host_name(dpu) for dpu in DPUS if self._counts_as_unavailable(dpu)}
        if is_ready(self.tenant.objects[step.ref]):
            assert len(unavailable - {step.ref.name}) < self.most, (
                f"{step.ref.name} is drained while {unavailable} are unavailable"
            )

    def _counts_as_unavailable(self, dpu):
        """Return whether a DPU's host uses up the budget. A released node with its own network does not."""
        ref = Ref(NODE, None, host_name(dpu))
        host = self.tenant.objects[ref]
        if not (_is_away(host) and _is_away(self.known[1][ref])):
            return False
        depends_on_dpu = dpu in self.members and DPU_HOST_LABEL in host["metadata"]["labels"]
        return depends_on_dpu or HELD_FOR in host["metadata"]["annotations"]

    # Draining DPUs

    def drain(self, dpu, how):
        """Advance a `kubectl drain` by one phase, up to the reboot. An odd `how` is the machine-config-operator."""
        match self.drains.get(dpu):
            case None if how & 1:
                self._count += 1
                self._annotate(dpu, {f"{_MCO}desiredDrain": f"drain-{self._count}"})
                self.drains[dpu] = "requested"
            case None | "requested":
                self._change(self.infra, dpu, {"spec": {"unschedulable": True}})
                self.drains[dpu] = "begun"
            case "begun":
                self._evict_all(dpu)
            case "done":
                self.goes_down(dpu)
                self._count += 1
                self._change(self.infra, dpu, {"status": {"nodeInfo": {"bootID": f"{dpu} boot {self._count}"}}})
                self._ready(self.infra, Ref(POD, NAMESPACE, f"ovnkube-{dpu}"), yes=False)
                self.last_report.pop(dpu, None)
                self.waits.discard(dpu)
                self.drains[dpu] = "rebooted"
                notes = self.infra.objects[Ref(NODE, None, dpu)]["metadata"]["annotations"]
                if self.deleted and str(notes.get(f"{_MCO}desiredDrain", "")).startswith("drain-"):
                    self._runs(dpu, WITHOUT)
                    self.guarded.discard(dpu)
            case "rebooted":
                del self.drains[dpu]
                self._change(self.infra, dpu, {"spec": {"unschedulable": None}})
                self._annotate(dpu, {f"{_MCO}desiredDrain": "uncordon", f"{_MCO}lastAppliedDrain": "uncordon"})

    def _evict_all(self, dpu):
        self._end_gates(self._gates(dpu))
        if not self._gates(dpu):
            notes = self.infra.objects[Ref(NODE, None, dpu)]["metadata"]["annotations"]
            self._annotate(dpu, {f"{_MCO}lastAppliedDrain": notes.get(f"{_MCO}desiredDrain")})
            self.drains[dpu] = "done"

    def uncordon(self, dpu, _how):
        """Abandon a drain. The machine-config-operator ignores this: it cordons again, or reboots anyway."""
        if dpu in self.drains:
            self._change(self.infra, dpu, {"spec": {"unschedulable": None}})
            notes = self.infra.objects[Ref(NODE, None, dpu)]["metadata"]["annotations"]
            if not str(notes.get(f"{_MCO}desiredDrain", "")).startswith("drain-"):
                del self.drains[dpu]
            elif self.drains[dpu] == "begun":
                self.drains[dpu] = "requested"

    def let_go(self, dpu, _how):
        """An administrator removes the gate's finalizer."""
        for there in self._gates(dpu):
            self.infra.patch_now(there, {"metadata": {"finalizers": None}})
            self.guarded.discard(dpu)

    def goes_down(self, dpu):
        """Check the invariant: a DPU goes down only if its host is unused, or an administrator released it."""
        if dpu in self.guarded:
            self.cuts_off(dpu)

    def cuts_off(self, dpu):
        if host_name(dpu) not in self.freed:
            assert self.in_use(host_name(dpu)) == [], f"{dpu} goes down while its host is in use"

    def in_use(self, host):
        """Return the pods that would lose their network. Terminating pods on a once NotReady host are excluded."""
        return [
            ref.name
            for ref, found in self.tenant.objects.items()
            if ref.kind == POD
            and found["spec"]["nodeName"] == host
            and ref.name.startswith(("web", "guarded", "back", "vm"))
            and not self._came_later(found)
            and (host not in self.broken or "deletionTimestamp" not in found["metadata"])
        ]

    def _came_later(self, found):
        """Return whether the pod came back after its host was cordoned. No drain can remove such a pod."""
        since = self.tenant.objects[Ref(NODE, None, found["spec"]["nodeName"])]["metadata"]["annotations"].get(
            DRAINED_SINCE
        )
        return (
            bool(since)
            and found["metadata"]["name"].startswith("back")
            and found["metadata"]["creationTimestamp"] > since
        )

    # Events on the DPUs

    def _gates(self, dpu, *, waiting=False):
        """Return the gates on a DPU. With `waiting`, include those that are not scheduled yet."""
        return [
            ref
            for ref, found in self.infra.objects.items()
            if ref.name.startswith(f"{GATE}-{dpu}") and (waiting or found["spec"].get("nodeName"))
        ]

    def _end_gates(self, refs):
        for there in refs:
            self.infra.evict_now(there)
            if not gate.holds(self.infra.objects[there]):
                self.infra.remove(there)

    def gates(self, dpu, _how):
        """Do the next thing that the ReplicaSet controller or the scheduler would do for a DPU's gate."""
        there = self._gates(dpu, waiting=True)
        newest = next((ref for ref in there if not is_terminating(self.infra.objects[ref])), None)
        free = dpu in self.members and not self.infra.objects[Ref(NODE, None, dpu)]["spec"].get("unschedulable")
        if newest is None and self.wanted and dpu in self.members:
            name = f"{GATE}-{dpu}"
            while Ref(POD, NAMESPACE, name) in there:
                name += "-again"
            made = pod(name, dpu, NAMESPACE, labels={"app": GATE}, finalizers=[FINALIZER])
            self.infra.put(made | {"spec": {}})
        elif newest is not None and free:
            self.infra.patch_now(newest, {"spec": {"nodeName": dpu}})
        # A gate that appears after the drain has finished is too late.
        holding = any(gate.holds(self.infra.objects[ref]) for ref in self._gates(dpu))
        waits = self.wanted and not self.retired(dpu)
        if dpu in self.members and waits and self.drains.get(dpu) != "done" and holding:
            self.guarded.add(dpu)

    def ovnkube(self, dpu, _how):
        if not self.retired(dpu):  # ovnkube waits for the agent
            self._ready(self.infra, Ref(POD, NAMESPACE, f"ovnkube-{dpu}"), yes=True)

    def agent(self, dpu, how):
        """Run one agent iteration. With 0, it needs a change that disconnects the host; with 15, its report is lost."""
        if self.retired(dpu):
            return
        current = self.infra.objects[Ref(NODE, None, dpu)]
        boot = current["status"]["nodeInfo"]["bootID"]
        if how == 0:
            self.waits.add(dpu)
        last_state, when = self.last_report.get(dpu, ("", self.now))
        if dpu in self.waits and last_state == boot and self.now - when < dt.timedelta(minutes=5):
            self.cuts_off(dpu)
            self.waits.discard(dpu)
        if how == 15:
            return
        report = NodeReport(State.READY, config_hash=HASH, boot_id=boot, time=self.now + CLOCKS[dpu])
        if dpu in self.waits:
            report = dataclasses.replace(report, state=State.BLOCKED, waits_for=Disruption.LINK_FLAP)
        self._annotate(dpu, report.to_annotations())
        self.last_report[dpu] = (current["metadata"]["annotations"].get(HOST_DRAINED, ""), self.now)

    def pool(self, dpu, _how):
        """A DPU leaves the pool, or rejoins it."""
        self.guarded.discard(dpu)
        self.members = sorted({dpu} ^ set(self.members))

    # Events on the hosts

    def schedule(self, dpu, how):
        host, kind = Ref(NODE, None, host_name(dpu)), POD_KINDS[how % len(POD_KINDS)]
        if self.tenant.objects[host]["spec"].get("unschedulable") or not is_ready(self.tenant.objects[host]):
            return
        self._count += 1
        meta = {"labels": {"app": kind}}
        if kind == "daemon":
            meta["ownerReferences"] = [{"kind": "DaemonSet", "controller": True}]
        if kind == "static":
            meta["annotations"] = {"kubernetes.io/config.mirror": "x"}
        if kind == "back":
            meta["creationTimestamp"] = f"{self.now:%Y-%m-%dT%H:%M:%SZ}"
        made = pod(f"{kind}-{self._count}", host.name, SHOP, **meta)
        if kind == "back":
            made["spec"]["tolerations"] = [{"operator": "Exists"}]
        if kind == "job":
            made["status"]["phase"] = "Succeeded"
        self.tenant.put(made)

    def kubelet(self, dpu, _how):
        """Finish terminating the pods that were evicted."""
        host = host_name(dpu)
        if is_ready(self.tenant.objects[Ref(NODE, None, host)]):
            for ref, found in list(self.tenant.objects.items()):
                if ref.kind != POD or found["spec"]["nodeName"] != host:
                    continue
                if "deletionTimestamp" in found["metadata"] or found["metadata"].get("labels", {}).get("moves"):
                    self.tenant.remove(ref)
                    if ref.name.startswith("back"):
                        born = {"creationTimestamp": f"{self.now:%Y-%m-%dT%H:%M:%SZ}", "labels": {"app": "back"}}
                        again = pod(ref.name + "-", host, SHOP, **born)
                        self.tenant.put(again | {"spec": found["spec"]})

    def host_breaks(self, dpu, _how):
        """A host becomes NotReady, or recovers."""
        ref = Ref(NODE, None, host_name(dpu))
        self.broken.add(ref.name)
        self._ready(self.tenant, ref, yes=not is_ready(self.tenant.objects[ref]))

    def administrator(self, dpu, _how):
        """An administrator cordons a host, or uncordons it."""
        host = host_name(dpu)
        current = self.tenant.objects[Ref(NODE, None, host)]
        held = HELD_FOR in current["metadata"]["annotations"]
        if current["spec"].get("unschedulable"):
            self._change(self.tenant, host, {"spec": {"unschedulable": None}})
            self.cordoned.discard(host)
            self.freed |= {host} if held else set()
        elif not held:
            self._change(self.tenant, host, {"spec": {"unschedulable": True}})
            self.cordoned.add(host)

    def budget(self, _dpu, _how):
        """Create or delete a disruption budget that rejects evictions."""
        ref = Ref(DISRUPTION_BUDGET, SHOP, "guarded")
        if ref in self.tenant.objects:
            self.tenant.remove(ref)
        else:
            self.tenant.put(self._budget)

    def network(self, _dpu, _how):
        """The tenant's API server goes down, or comes back."""
        self.reachable = not self.reachable
        self.watched = ()

    def switch(self, _dpu, _how):
        """An administrator disables host drains, which removes the gates, or enables them."""
        if self.deleted:
            return
        self.wanted = not self.wanted
        self.guarded.clear()
        if not self.wanted:
            for each in DPUS:
                self._end_gates(self._gates(each, waiting=True))

    def delete(self, _dpu, _how):
        """Delete the OVNKubeConfig. Its MachineConfig is deleted immediately, and the pool is rendered again."""
        if not self.wanted:
            self.switch(None, 0)
        self.deleted = True

    def label(self, dpu, _how):
        """The tenant's administrator gives a host its own network after its DPU has stopped serving it."""
        if self.stranded(dpu):
            self._change(self.tenant, host_name(dpu), {"metadata": {"labels": {DPU_HOST_LABEL: None}}})

    def retired(self, dpu):
        """Whether a DPU has rebooted without the MachineConfig."""
        return self.infra.objects[Ref(NODE, None, dpu)]["metadata"]["annotations"][f"{_MCO}currentConfig"] == WITHOUT

    def stranded(self, dpu):
        """Return whether a host has no network: its DPU no longer serves it, but it still has the label."""
        labels = self.tenant.objects[Ref(NODE, None, host_name(dpu))]["metadata"]["labels"]
        return dpu in self.members and self.retired(dpu) and DPU_HOST_LABEL in labels

    def time_passes(self, _dpu, _how):
        self.now += dt.timedelta(minutes=4)

    # After the last event

    def settle(self):
        """End all faults, and let everything that has started run to completion."""
        self.tenant.remove(Ref(DISRUPTION_BUDGET, SHOP, "guarded"))
        self.reachable = True
        for dpu in DPUS:
            self._ready(self.tenant, Ref(NODE, None, host_name(dpu)), yes=True)
        for iteration in range(60):
            if iteration == 20 and (self.drains or self.waits):
                # A drain that is queued behind manually cordoned hosts waits until they are uncordoned.
                for host in list(self.cordoned):
                    self.run_event("administrator", host.replace("host", "dpu"), 0)
            if iteration == 20:
                # A host without a DPU stays cordoned, and keeps the others waiting.
                for dpu in sorted(set(DPUS) - set(self.members)):
                    self.run_event("pool", dpu, 0)
            for dpu in DPUS:
                self.run_event("kubelet", dpu, 0)
                self.run_event("gates", dpu, 0)
                self.run_event("ovnkube", dpu, 0)
                self.run_event("agent", dpu, 1)
                self.run_event("label", dpu, 0)
                behind = self.deleted and dpu in self.members and not self.retired(dpu)
                if dpu in self.drains or behind:
                    self.run_event("drain", dpu, int(behind))
            self.run_event("operator", DPUS[0], 0)
            if not (self.drains or self.waits or self.leftovers()):
                break

    def leftovers(self):
        """Return the differences from the initial state."""
        found = [f"to do: {step}" for step in self.plan().steps]
        for dpu in DPUS:
            if self.deleted and dpu in self.members and not self.retired(dpu):
                found.append(f"{dpu} still runs the MachineConfig")
            host = self.tenant.objects[Ref(NODE, None, host_name(dpu))]
            if bool(host["spec"].get("unschedulable")) != (host_name(dpu) in self.cordoned):
                found.append(f"{host_name(dpu)} is not cordoned as it was")
            notes = [
                *host["metadata"]["annotations"],
                *self.infra.objects[Ref(NODE, None, dpu)]["metadata"]["annotations"],
            ]
            found += [f"{dpu} has {key}" for key in notes if key in (HELD_FOR, steps.CORDONED_BEFORE, HOST_DRAINED)]
            if self.wanted and dpu in self.members:
                gates = [self.infra.objects[ref] for ref in self._gates(dpu, waiting=True)]
                if [(gate.holds(each), is_terminating(each)) for each in gates] != [(not self.deleted, False)]:
                    found.append(f"{dpu} has not one gate")
        return found

    # Internals

    @staticmethod
    def _change(server, name, body):
        server.patch_now(Ref(NODE, None, name), body)

    def _runs(self, dpu, configuration):
        self._annotate(dpu, {f"{_MCO}currentConfig": configuration, f"{_MCO}desiredConfig": configuration})

    def _annotate(self, dpu, notes):
        self._change(self.infra, dpu, {"metadata": {"annotations": notes}})

    @staticmethod
    def _ready(server, ref, *, yes):
        if is_ready(server.objects[ref]) != yes:
            server.patch_now(ref, {"status": {"conditions": [_ready(yes=yes)]}})


def _is_away(host):
    return bool(host["spec"].get("unschedulable")) or not is_ready(host)


def evaluate_drains(infra, tenant, maintenance):
    """Return the drain conditions, without computing the rest of the plan."""
    if maintenance is None:
        return ()
    proceeds = host_drain_proceeds.condition(tenant, drain_facts.facts(tenant, maintenance, infra.now).values())
    gates = drain_gate_ready.condition(infra, maintenance, drain_facts.missing_gates(infra, maintenance))
    return (gates, proceeds) if maintenance.wanted else (proceeds,)
