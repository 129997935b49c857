"""The filters of kube-scheduler's default profile. Each names its folder in pkg/scheduler/framework/plugins.

Preemption, scoring, device claims and the limit of volumes per node are left out. tests/cluster/test_placement.py
compares the results with those of a real scheduler.
"""

import json
from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping

from dpu_operator.hosts.model import Inventory
from dpu_operator.hosts.plan.placement import resources
from dpu_operator.hosts.plan.placement.replicas import FUNCTION, Replica
from dpu_operator.model.fields import dig, is_cordoned, labels_of, list_at, map_at, name_of, text_at
from dpu_operator.model.kinds import NAMESPACE, VOLUME, VOLUME_CLAIM, Obj
from dpu_operator.model.selectors import is_tolerated, matches, matches_node
from dpu_operator.plan.maintenance.pods import UNSCHEDULABLE, tolerates

_REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"
_ZONE_LABELS = ("topology.kubernetes.io/zone", "topology.kubernetes.io/region")

_Rule = tuple[str, Callable[[Obj], bool]]
"""The name of a constraint, and a test of whether a node's labels satisfy it."""


class Scheduler:
    """A set of nodes, and the pods that have been placed on them."""

    def __init__(self, nodes: Mapping[str, Obj], inventory: Inventory) -> None:
        self.nodes = nodes
        self._inventory = inventory
        self._allocatable = {
            name: resources.amounts(map_at(each, "status", "allocatable")) for name, each in nodes.items()
        }
        self._counted = {FUNCTION}.union(*self._allocatable.values())
        """A resource that no node lists is left to a scheduler extender."""
        self._used: defaultdict[str, resources.Amounts] = defaultdict(Counter)
        self._ports: defaultdict[str, list[resources.HostPort]] = defaultdict(list)
        self._pods: defaultdict[str, list[tuple[Obj, str]]] = defaultdict(list)
        """The pods with their nodes, by namespace."""
        self._repelled: defaultdict[str, list[tuple[Obj, str]]] = defaultdict(list)
        """The anti-affinity terms of those pods with their nodes, by the namespace that they apply to."""
        self._obstacles: dict[str, dict[str, str]] = {}

    def add(self, pod: Obj, requests: resources.Amounts, node: str) -> None:
        self._used[node].update(requests)
        self._ports[node] += resources.host_ports(pod)
        self._pods[pod["metadata"]["namespace"]].append((pod, node))
        for term in required_terms(pod, "podAntiAffinity"):
            for namespace in self._namespaces(term, pod):
                self._repelled[namespace].append((term, node))

    def obstacles(self, replica: Replica) -> Mapping[str, str]:
        """Return for each node what keeps the replica off even if the node is empty, or an empty string."""
        volumes = list(self._volumes(replica.pod))
        spec = replica.pod["spec"]
        fields = [spec.get(name) for name in ("nodeName", "nodeSelector", "tolerations")]
        key = json.dumps([fields, dig(spec, "affinity", "nodeAffinity"), replica.requests, volumes])
        if key not in self._obstacles:
            self._obstacles[key] = {name: next(self._exclude(replica, volumes, name), "") for name in self.nodes}
        return self._obstacles[key]

    def place(self, replica: Replica, candidates: Iterable[str]) -> dict[str, str]:
        """Put a replica on the first candidate that has room. If none has, return the obstacle on each."""
        rules = [*self._affinity(replica.pod), *self._anti_affinity(replica.pod), *self._spread(replica.pod)]
        ports = resources.host_ports(replica.pod)
        found = {}
        for node in candidates:
            taken = (
                f"host port {one[1]}" for one in ports for other in self._ports[node] if resources.overlap(one, other)
            )
            broken = (name for name, allows in rules if not allows(labels_of(self.nodes[node])))
            found[node] = next(self._lacks(replica, node, self._used[node]), "") or next(taken, "") or next(broken, "")
            if not found[node]:
                self.add(replica.pod, replica.requests, node)
                return {}
        return found

    def _exclude(self, replica: Replica, volumes: list[Obj], name: str) -> Iterator[str]:
        pod = replica.pod
        node = self.nodes[name]
        pinned = text_at(replica.pod, "spec", "nodeName")
        if pinned not in ("", name):
            yield "its nodeName"
        if not _is_selected(node, pod):
            yield "its node selector or affinity"
        yield from (f"volume {name_of(each)}" for each in volumes if not _reaches(node, each))
        if not pinned:  # otherwise the pod bypasses the scheduler
            yield from _taints(node, pod)
            if is_cordoned(node) and not tolerates(pod, UNSCHEDULABLE):  # nodeunschedulable
                yield "a cordon"
        yield from self._lacks(replica, name, Counter())

    def _lacks(self, replica: Replica, node: str, used: resources.Amounts) -> Iterator[str]:
        """Apply `noderesources`."""
        for resource, amount in replica.requests.items():
            if resource in self._counted and used[resource] + amount > self._allocatable[node][resource]:
                yield f"a lack of {resource}"

    def _volumes(self, pod: Obj) -> Iterator[Obj]:
        for each in list_at(pod, "spec", "volumes"):
            name = text_at(each, "persistentVolumeClaim", "claimName")
            claim = self._inventory.get(VOLUME_CLAIM, pod["metadata"]["namespace"], name)
            if volume := self._inventory.get(VOLUME, "", text_at(claim, "spec", "volumeName")):
                yield volume

    def _affinity(self, pod: Obj) -> Iterator[_Rule]:
        """Apply `interpodaffinity`. The first of a group of pods that attract each other may go anywhere."""
        for term in required_terms(pod, "podAffinity"):
            domains = self._domains(term, self._namespaces(term, pod))
            own_namespace = pod["metadata"]["namespace"] in self._namespaces(term, pod)
            if domains or not (own_namespace and matches(term.get("labelSelector"), labels_of(pod))):
                yield "its pod affinity", _within(term["topologyKey"], domains)

    def _anti_affinity(self, pod: Obj) -> Iterator[_Rule]:
        """Apply `interpodaffinity` to the pod's own terms, and to those of other pods that select it."""
        excluded = {
            (term["topologyKey"], labels_of(self.nodes[node]).get(term["topologyKey"]))
            for term, node in self._repelled[pod["metadata"]["namespace"]]
            if matches(term.get("labelSelector"), labels_of(pod))
        }
        for term in required_terms(pod, "podAntiAffinity"):
            excluded |= {(term["topologyKey"], domain) for domain in self._domains(term, self._namespaces(term, pod))}
        if excluded:
            yield "a pod anti-affinity", lambda labels: excluded.isdisjoint(labels.items())

    def _spread(self, pod: Obj) -> Iterator[_Rule]:
        """Apply `podtopologyspread`. By default a tainted host counts as an empty domain, which limits all others."""
        for constraint in list_at(pod, "spec", "topologySpreadConstraints"):
            if constraint.get("whenUnsatisfiable") != "DoNotSchedule":
                continue
            key = constraint["topologyKey"]
            selector = constraint.get("labelSelector")
            domains = {
                name: labels_of(node)[key]
                for name, node in self.nodes.items()
                if key in labels_of(node)
                and (constraint.get("nodeAffinityPolicy") == "Ignore" or _is_selected(node, pod))
                and not (constraint.get("nodeTaintsPolicy") == "Honor" and any(_taints(node, pod)))
            }
            same = {item for item in labels_of(pod).items() if item[0] in list_at(constraint, "matchLabelKeys")}
            counts = dict.fromkeys(domains.values(), 0)
            for other, node in self._pods[pod["metadata"]["namespace"]]:
                if node in domains and matches(selector, labels_of(other)) and same <= labels_of(other).items():
                    counts[domains[node]] += 1
            lowest = min(counts.values()) if len(counts) >= (constraint.get("minDomains") or 1) else 0
            limit = lowest + constraint["maxSkew"] - matches(selector, labels_of(pod))
            yield "its topology spread constraint", _within(key, {each for each in counts if counts[each] <= limit})

    def _namespaces(self, term: Obj, pod: Obj) -> list[str]:
        if (selector := term.get("namespaceSelector")) is None:
            return list_at(term, "namespaces") or [pod["metadata"]["namespace"]]
        selected = (name_of(each) for each in self._inventory.all(NAMESPACE) if matches(selector, labels_of(each)))
        return [*list_at(term, "namespaces"), *selected]

    def _domains(self, term: Obj, namespaces: Iterable[str]) -> set[str]:
        """Return the values of the term's topology key at which a pod that it selects runs."""
        return {
            domain
            for namespace in namespaces
            for other, node in self._pods[namespace]
            if matches(term.get("labelSelector"), labels_of(other))
            and (domain := labels_of(self.nodes[node]).get(term["topologyKey"])) is not None
        }


def required_terms(pod: Obj, affinity: str) -> list[Obj]:
    return list_at(pod, "spec", "affinity", affinity, _REQUIRED)


def _within(key: str, domains: set[str]) -> Callable[[Obj], bool]:
    return lambda labels: labels.get(key) in domains


def _is_selected(node: Obj, pod: Obj) -> bool:
    """Apply `nodeaffinity`."""
    has_labels = map_at(pod, "spec", "nodeSelector").items() <= labels_of(node).items()
    return has_labels and matches_node(dig(pod, "spec", "affinity", "nodeAffinity", _REQUIRED), node)


def _taints(node: Obj, pod: Obj) -> Iterator[str]:
    """Apply `tainttoleration`."""
    for taint in list_at(node, "spec", "taints"):
        if taint.get("effect") != "PreferNoSchedule" and not is_tolerated(taint, pod):
            yield f"the taint {taint.get('key')}"


def _reaches(node: Obj, volume: Obj) -> bool:
    """Apply `volumebinding` and `volumezone`."""
    here = labels_of(node)
    there = labels_of(volume)
    in_zone = all(here[key] in there[key].split("__") for key in _ZONE_LABELS if key in here and key in there)
    return in_zone and matches_node(dig(volume, "spec", "nodeAffinity", "required"), node)
