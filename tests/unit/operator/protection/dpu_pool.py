"""The infra cluster's controllers for one pool of DPUs: its DaemonSet, its drain gates and its updates."""

from dpu_operator.model.fields import annotations_of, condition, is_ready, labels_of, name_of
from dpu_operator.model.kinds import DAEMON_SET, MACHINE_CONFIG, MACHINE_CONFIG_POOL, POD, REPLICA_SET
from tests.unit.operator.hosts.unprepared_clusters import obj
from tests.unit.operator.protection.ground_truth import OVNKUBE_START, is_cordoned, is_terminating, stamp
from tests.unit.operator.protection.watched_server import GENERATION
from tools.lab.cluster import mco, mco_rules

GATE = "dpu-drain-gate"


class DpuPool:
    def __init__(self, site, name, namespace):
        self.site = site
        self.infra = site.infra
        self.name = name
        self.namespace = namespace
        self.drains = {}
        """For each DPU that is being drained, what to do when it is empty."""
        self.rebooting = set()
        self._sources = None

    @property
    def machines(self):
        return [each for each in self.site.machines if each.namespace == self.namespace and each.dpu_node]

    @property
    def pool(self):
        return self.infra.find(MACHINE_CONFIG_POOL, self.name)

    @property
    def daemon_set(self):
        return self.infra.find(DAEMON_SET, "ovnkube-node", self.namespace)

    @property
    def _revision(self):
        return annotations_of(self.daemon_set)[GENERATION]

    @property
    def is_updated(self):
        target = mco_rules.target_config(self.pool)
        return all(annotations_of(each.dpu_node)[mco_rules.CURRENT] == target for each in self.machines)

    def has_current_pod(self, machine):
        return machine.pod is not None and labels_of(machine.pod)["pod-template-generation"] == self._revision

    def tick(self):
        if self.daemon_set:
            self._run_daemon_set(self.daemon_set)
        self._render()
        for machine in self.machines:
            self._run_gate(machine)
            self._update(machine)

    def _run_daemon_set(self, daemon_set):
        for machine in self.machines:
            if machine.pod and is_terminating(machine.pod) and machine.reaches_infra:
                self.infra.discard(machine.pod)
            if machine.pod is None:
                self._create_pod(machine)
        if daemon_set["spec"]["updateStrategy"]["type"] == "RollingUpdate":
            self._roll(daemon_set["spec"])
        status = {
            "observedGeneration": daemon_set["metadata"]["generation"],
            "desiredNumberScheduled": len(self.machines),
            "updatedNumberScheduled": sum(map(self.has_current_pod, self.machines)),
            "numberReady": sum(is_ready(each.pod) for each in self.machines),
        }
        self.infra.change(daemon_set, status=status)

    def _create_pod(self, machine):
        time = self.site.event_time
        machine.pod_name = f"ovnkube-node-{machine.number}-{self.site.time}"
        machine.ovnkube_ready_at = max(machine.ovnkube_ready_at, time + OVNKUBE_START)
        image = self.daemon_set["spec"]["template"]["spec"]["containers"][-1]["image"]
        containers = [{"name": "ovnkube-controller", "image": image}]
        made = obj(
            POD,
            machine.pod_name,
            self.namespace,
            spec={"hostNetwork": True, "nodeName": machine.dpu, "containers": containers},
        )
        labels = {"app": "ovnkube-node", "pod-template-generation": self._revision}
        made["metadata"] |= {"labels": labels, "creationTimestamp": stamp(time)}
        self.infra.put(made | {"status": {}})

    def _roll(self, spec):
        """Follow `rollingUpdate` in Kubernetes' pkg/controller/daemon/update.go, as of 1.36."""
        ready_by = stamp(self.site.time - spec["minReadySeconds"])
        available = [
            each
            for each in self.machines
            if is_ready(each.pod)
            and not is_terminating(each.pod)
            and condition(each.pod, "Ready")["lastTransitionTime"] <= ready_by
        ]
        room = spec["updateStrategy"]["rollingUpdate"]["maxUnavailable"] - (len(self.machines) - len(available))
        for machine in self.site.random.sample(self.machines, len(self.machines)):
            if self.has_current_pod(machine) or is_terminating(machine.pod):
                continue
            if machine in available:
                if room <= 0:
                    continue
                room -= 1
                self.site.rules.pod_is_replaced(machine)
            self.infra.change(machine.pod, metadata={"deletionTimestamp": stamp(self.site.time)})

    def _run_gate(self, machine):
        replica_set = self.infra.find(REPLICA_SET, GATE, self.namespace)
        gate = self.gate_on(machine)
        if gate is None:
            if replica_set and is_ready(machine.dpu_node) and not is_cordoned(machine.dpu_node):
                made = obj(
                    POD,
                    f"{GATE}-{machine.number}",
                    self.namespace,
                    spec={"hostNetwork": True, "nodeName": machine.dpu},
                    status={},
                )
                made["metadata"] |= replica_set["spec"]["template"]["metadata"]
                self.infra.put(made)
        elif machine in self.drains or replica_set is None:
            self.delete_gate(machine)

    def gate_on(self, machine):
        return self.infra.find(POD, f"{GATE}-{machine.number}", self.namespace)

    def delete_gate(self, machine):
        gate = self.gate_on(machine)
        if gate is None or not gate["metadata"].get("finalizers"):
            self.infra.discard(gate)
        elif not is_terminating(gate):
            self.infra.change(gate, metadata={"deletionTimestamp": stamp(self.site.time)})

    def drain(self, machine, then):
        self.infra.change(machine.dpu_node, spec={"unschedulable": True})
        self.drains[machine] = then

    def _render(self):
        sources = mco_rules.sources(self.pool, {name_of(each): each for each in self.infra.all(MACHINE_CONFIG)})
        if sources != self._sources:
            self._sources = sources
            target = self.infra.put(mco_rules.rendered(self.pool, sources))
            self.infra.change(self.pool, spec={"configuration": mco_rules.configuration(target, sources)})
        status = mco_rules.status(self.pool, [each.dpu_node for each in self.machines], None)
        self.infra.change(self.pool, status=status)

    def _update(self, machine):
        node = machine.dpu_node
        target = mco_rules.target_config(self.pool)
        if self.site.is_warming_up:
            self.infra.change(node, metadata={"annotations": mco.done(target)})
        elif machine in self.drains:
            if self.gate_on(machine) is None:
                self.rebooting.add(machine)
                self.drains.pop(machine)()
        elif machine in self.rebooting:
            if machine.reaches_infra:
                self.rebooting.remove(machine)
                done = mco.done(annotations_of(node)[mco_rules.DESIRED])
                self.infra.change(node, metadata={"annotations": done}, spec={"unschedulable": None})
        elif annotations_of(node)[mco_rules.CURRENT] != target and self._may_update(node):
            working = {mco_rules.DESIRED: target, mco_rules.STATE: "Working", mco_rules.DRAIN: f"drain-{target}"}
            self.infra.change(node, metadata={"annotations": working})
            self.drain(machine, lambda: machine.boot_into(target))

    def _may_update(self, node):
        room = mco_rules.room(self.pool, [each.dpu_node for each in self.machines])
        return room > 0 and mco_rules.node_ready(node) and not self.pool["spec"].get("paused")
