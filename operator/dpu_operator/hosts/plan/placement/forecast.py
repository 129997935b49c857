"""Finds the workloads that the transitions of the selected hosts would harm."""

import enum
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace

from dpu_operator.hosts.model import Inventory
from dpu_operator.hosts.plan.host_state import FULL_OVNKUBE, TAINT, network_label
from dpu_operator.hosts.plan.observation import Observation
from dpu_operator.hosts.plan.placement import resources
from dpu_operator.hosts.plan.placement.replicas import CONTROLLERS, FUNCTION, Replica, Replicas, workload_name
from dpu_operator.hosts.plan.placement.scheduler import Scheduler, required_terms
from dpu_operator.hosts.plan.workloads import has_pod_network
from dpu_operator.model.fields import labels_of, list_at, map_at, name_of, text_at
from dpu_operator.model.kinds import (
    CRON_JOB,
    DAEMON_SET,
    DEPLOYMENT,
    NAMESPACE,
    POD,
    STATEFUL_SET,
    VOLUME,
    VOLUME_CLAIM,
    Obj,
)
from dpu_operator.model.objects import HOST_LABEL
from dpu_operator.plan.delivery import pool_state
from dpu_operator.plan.maintenance.cases import is_held
from dpu_operator.plan.maintenance.pods import controller_of, has_ended, is_static, is_terminating
from dpu_operator.plan.maintenance.reboots import HOST_OVNKUBE
from dpu_operator.plan.nodes.host_label import BGP_LABEL, POOL_LABEL, PROGRESS, HostProgress, is_in_transition

INPUTS = (POD, NAMESPACE, VOLUME, VOLUME_CLAIM, *CONTROLLERS.values())


class Harm(enum.Enum):
    STRANDED = "a pod can never run again, or none of the workload's pods finds room"
    REDUCED = "a pod finds no room, but others of the workload run"
    INTERRUPTED = "a pod has no node until its own host is back"
    MISPLACED = "a new pod may be scheduled to a node where it gets no network"


@dataclass(frozen=True, slots=True)
class Risk:
    """The harm that one host's transition does to a pod, or to the future pods of a workload."""

    harm: Harm
    host: str
    workload: str
    replica: Replica
    pod: Obj | None = None
    obstacles: Mapping[str, str] = field(default_factory=dict)
    """What keeps the replica off each node."""


def forecast(seen: Observation, hosts: Collection[str], inventory: Inventory) -> list[Risk]:
    """Return the risks of handing over these hosts in this order, or of taking them back if `seen` has no infra."""
    return list(_Forecast(seen, hosts, inventory).risks()) if hosts else []


class _Forecast:
    def __init__(self, seen: Observation, hosts: Collection[str], inventory: Inventory) -> None:
        self._hosts = {name: position for position, name in enumerate(hosts)}
        self._inventory = inventory
        self._hands_over = seen.infra is not None
        self._label = network_label(seen.side.tenant)[0]
        self._replicas = Replicas(seen.side, inventory)
        self._before = Scheduler({name: _in_service(node) for name, node in seen.nodes.items()}, inventory)
        nodes = {name: _afterwards(node, seen, selected=name in self._hosts) for name, node in seen.nodes.items()}
        self._after = Scheduler(nodes, inventory)

    def risks(self) -> Iterator[Risk]:
        leaving = []
        staying = {}
        for pod in self._inventory.all(POD):
            node = text_at(pod, "spec", "nodeName")
            if node not in self._after.nodes or has_ended(pod) or is_terminating(pod):
                continue
            if node in self._hosts and _is_replaced(pod):
                leaving.append(pod)
                continue
            self._after.add(pod, resources.requests(pod), node)
            if _is_replaced(pod):
                staying[self._name(pod)] = pod
        yield from self._evicted(leaving, set(staying))
        running = staying | {self._name(pod): pod for pod in leaving}
        for name, pod in running.items():
            yield from self._misplaced(name, self._replicas.replacing(pod)[-1])
        # A take-back is meant to end the DaemonSets that select hosts, and both directions replace ovnkube's.
        for kind in (DEPLOYMENT, STATEFUL_SET, CRON_JOB, *([DAEMON_SET] if self._hands_over else [])):
            for workload in self._inventory.all(kind):
                if self._name(workload) not in running and name_of(workload) not in (FULL_OVNKUBE, HOST_OVNKUBE):
                    yield from self._from_template(workload)

    def _name(self, obj: Obj) -> str:
        return workload_name(obj, self._inventory)

    def _evicted(self, pods: Sequence[Obj], running: set[str]) -> Iterator[Risk]:
        queue = [(pod, self._replicas.replacing(pod)) for pod in pods]
        queue.sort(key=lambda each: self._order(each[1][0]))
        found = []
        for pod, replicas in queue:
            risk = self._place(pod, replicas)
            if risk is None or risk.harm is Harm.INTERRUPTED:
                running.add(self._name(pod))
            found.append(risk)
        for risk in filter(None, found):
            yield risk if risk.workload in running else replace(risk, harm=Harm.STRANDED)

    def _order(self, replica: Replica) -> tuple[int, ...]:
        """Place the replicas with the fewest nodes and the largest requests first, and followers of other pods last."""
        follows = bool(required_terms(replica.pod, "podAffinity"))
        return follows, len(self._places(replica)), -replica.requests["memory"], -replica.requests["cpu"]

    def _has_node_during(self, host: str, replica: Replica) -> bool:
        """Return whether a replica has a node while the host reboots. Only the hosts before it have moved by then."""
        position = self._hosts[host]
        moved = any(self._hosts.get(node, -1) < position for node in self._usable(self._after, replica))
        return moved or any(self._hosts.get(node, -1) > position for node in self._usable(self._before, replica))

    def _place(self, pod: Obj, replicas: Sequence[Replica]) -> Risk | None:
        host = pod["spec"]["nodeName"]
        workload = self._name(pod)
        for replica in replicas:
            places = self._places(replica)
            full = self._after.place(replica, places)
            if places and not full:
                runs = any(self._has_node_during(host, each) for each in replicas)
                return None if runs else Risk(Harm.INTERRUPTED, host, workload, replica, pod)
        harm = Harm.REDUCED if places else Harm.STRANDED
        return Risk(harm, host, workload, replica, pod, self._obstacles(replica) | full)

    def _from_template(self, workload: Obj) -> Iterator[Risk]:
        """Evaluate a DaemonSet, or a workload that has no pods now, such as a CronJob."""
        replica = self._replicas.of_workload(workload)
        name = self._name(workload)
        if not self._places(replica):
            if host := next((each for each in self._usable(self._before, replica) if each in self._hosts), ""):
                yield Risk(Harm.STRANDED, host, name, replica, obstacles=self._obstacles(replica))
        elif workload["kind"] != DAEMON_SET.kind:
            yield from self._misplaced(name, replica)

    def _misplaced(self, workload: str, replica: Replica) -> Iterator[Risk]:
        obstacles = self._after.obstacles(replica)
        open_hosts = (host for host in self._hosts if not obstacles[host])
        host = next((each for each in open_hosts if not self._connects(self._after.nodes[each], replica)), "")
        if host and self._places(replica):
            yield Risk(Harm.MISPLACED, host, workload, replica)

    def _places(self, replica: Replica) -> list[str]:
        return list(self._usable(self._after, replica))

    def _usable(self, scheduler: Scheduler, replica: Replica) -> Iterator[str]:
        allowed = (node for node, obstacle in scheduler.obstacles(replica).items() if not obstacle)
        return (node for node in allowed if self._connects(scheduler.nodes[node], replica))

    def _connects(self, node: Obj, replica: Replica) -> bool:
        return replica.works_on_hosts if self._label in labels_of(node) else replica.works_on_workers

    def _obstacles(self, replica: Replica) -> dict[str, str]:
        no_network = "the lack of a DPU" if replica.works_on_hosts else "the lack of a virtual function"
        return {node: obstacle or no_network for node, obstacle in self._after.obstacles(replica).items()}


def _is_replaced(pod: Obj) -> bool:
    """Return whether a pod gets a successor that needs a place. Other checks cover DaemonSets and unmanaged pods."""
    if is_static(pod):
        return has_pod_network(pod)
    # A pod that another pod owns follows that one, as KubeVirt's pods for hot-plugged volumes do.
    return controller_of(pod).get("kind") not in (None, DAEMON_SET.kind, POD.kind)


def _in_service(node: Obj) -> Obj:
    """Return a Node without its cordon, and without the taints for its conditions."""
    taints = [each for each in list_at(node, "spec", "taints") if not each["key"].startswith("node.kubernetes.io/")]
    return node | {"spec": {"taints": taints}}


def _afterwards(node: Obj, seen: Observation, *, selected: bool) -> Obj:
    """Return a Node as it will be when the transitions, and any update or drain that is under way, have finished."""
    moves = selected or is_in_transition(node)
    if not (moves or pool_state.is_updating(node) or is_held(node)):
        return node
    name = name_of(node)
    labels = labels_of(node)
    allocatable = map_at(node, "status", "allocatable")
    taints = _in_service(node)["spec"]["taints"]
    if moves:
        marks = dict([network_label(seen.side.tenant), (POOL_LABEL, ""), (BGP_LABEL, "")])
        labels = {key: value for key, value in labels.items() if key not in marks}
        taints = [each for each in taints if each["key"] != HOST_LABEL]
        handing_over = text_at(node, "metadata", "annotations", PROGRESS) == HostProgress.HANDING_OVER
        if seen.infra is not None if selected else handing_over:
            labels = labels | marks
            taints = [*taints, TAINT]
            host = seen.host(name)
            port = dict(seen.plan.ports).get(name)
            if port and not host.offers(FUNCTION):  # it is rebooting, or its policy is not in effect yet
                allocatable = allocatable | {FUNCTION: port.functions - host.management_functions}
    return {
        "metadata": {"name": name, "labels": labels},
        "spec": {"taints": taints},
        "status": {"allocatable": allocatable},
    }
