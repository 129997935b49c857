"""The forecast before a hand-over agrees with a real kube-scheduler, and evictions with a real API server."""

import asyncio
import itertools
from contextlib import aclosing

import pytest

from dpu_operator.apply.eviction import EvictionState, evict
from dpu_operator.hosts.inventory import InventoryReader
from dpu_operator.hosts.plan.checks import budgets
from dpu_operator.hosts.plan.placement import resources
from dpu_operator.hosts.plan.placement.replicas import Replica
from dpu_operator.hosts.plan.placement.scheduler import Scheduler
from dpu_operator.kube.client import Cluster
from dpu_operator.kube.kubeconfig.admin_access import admin_access
from dpu_operator.model.fields import condition
from dpu_operator.model.kinds import POD
from dpu_operator.model.objects import ref_of
from tools.programs.waiting import eventually

NAME, ZONE = "kubernetes.io/hostname", "topology.kubernetes.io/zone"
REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"
NODES = {
    "a": ({ZONE: "east", "cores": "2"}, [], {"cpu": "2", "memory": "1Gi"}),
    "b": ({ZONE: "west", "cores": "4"}, [], {"cpu": "4", "memory": "1G", "example.com/gpu": "1"}),
    "c": ({ZONE: "west"}, [{"key": "team", "value": "x", "effect": "NoSchedule"}], {"cpu": "8", "memory": "1Gi"}),
}
WEB = {"matchLabels": {"app": "web"}}
_numbers = itertools.count()


def container(name="main", **fields):
    return {"name": name, "image": "web", **fields}


def needs(name="main", **amounts):
    return container(name, resources={"limits": amounts})


def port(**fields):
    return {"containers": [container(ports=[{"containerPort": 80, "hostPort": 80, **fields}])]}


def terms(key, operator, *values, part="matchExpressions"):
    return {"nodeSelectorTerms": [{part: [{"key": key, "operator": operator, "values": list(values)}]}]}


def on_nodes(selector):
    return {"affinity": {"nodeAffinity": {REQUIRED: selector}}}


def by_pods(kind, key=NAME, selector=WEB, **fields):
    return {"affinity": {kind: {REQUIRED: [{"labelSelector": selector, "topologyKey": key, **fields}]}}}


def spread(key=NAME, **fields):
    rule = {"maxSkew": 1, "topologyKey": key, "whenUnsatisfiable": "DoNotSchedule", "labelSelector": WEB}
    return {"topologySpreadConstraints": [rule | fields]}


ON_A, ON_BOTH = {"a": {}}, {"a": {}, "b": {}}
CASES = {  # the new pod, the running pods by node, and the nodes that accept the new one
    "taint": ({}, {}, "ab"),
    "toleration": ({"tolerations": [{"key": "team", "value": "x"}], "containers": [needs(cpu="5")]}, {}, "c"),
    "toleration of another value": ({"tolerations": [{"key": "team", "value": "y"}]}, {}, "ab"),
    "NotIn": (on_nodes(terms(ZONE, "NotIn", "west")), {}, "a"),
    "Gt": (on_nodes(terms("cores", "Gt", "2")), {}, "b"),
    "field": (on_nodes(terms("metadata.name", "In", "c", part="matchFields")), {}, ""),
    "device": ({"containers": [needs(**{"example.com/gpu": "1"})]}, {}, "b"),
    "units": ({"containers": [needs(memory="1000Mi")]}, {}, "a"),
    "exact fit": ({"containers": [needs(cpu="2500m")]}, {"b": {"containers": [needs(cpu="1.5")]}}, "b"),
    "no room": ({"containers": [needs(cpu="2501m")]}, {"b": {"containers": [needs(cpu="1.5")]}}, ""),
    "init container": ({"containers": [needs(cpu="2")], "initContainers": [needs("init", cpu="3")]}, {}, "b"),
    "sidecar": (
        {"containers": [needs(cpu="2")], "initContainers": [needs("side", cpu="3") | {"restartPolicy": "Always"}]},
        {},
        "",
    ),
    "host port": (port(), {"a": port(hostIP="192.0.2.1"), "b": port(protocol="UDP")}, "b"),
    "affinity": (by_pods("podAffinity", ZONE), {"c": {}}, "b"),
    "first of its group": (by_pods("podAffinity"), {}, "ab"),
    "affinity to nothing": (by_pods("podAffinity", selector={"matchLabels": {"app": "db"}}), {}, ""),
    "anti-affinity": (by_pods("podAntiAffinity"), ON_A, "b"),
    "anti-affinity in all namespaces": (by_pods("podAntiAffinity", namespaceSelector={}), ON_BOTH, ""),
    "anti-affinity in another namespace": (by_pods("podAntiAffinity", namespaces=["default"]), ON_BOTH, "ab"),
    "another pod's anti-affinity": ({}, {"c": by_pods("podAntiAffinity", ZONE)}, "a"),
    "spread": (spread(ZONE), ON_A, "b"),
    "spread counts tainted nodes": (spread(), ON_BOTH, ""),
    "spread honours taints": (spread(nodeTaintsPolicy="Honor"), ON_BOTH, "ab"),
    "spread over too few zones": (spread(ZONE, minDomains=3), ON_BOTH, ""),
    "optional spread": (spread(whenUnsatisfiable="ScheduleAnyway"), ON_BOTH, "ab"),
}


class Space:
    """A namespace whose pods are confined to NODES."""

    def __init__(self, lab):
        self.admin, self._access = lab.tenant.admin, admin_access(str(lab.tenant.admin_kubeconfig))
        self.name = f"placement-{next(_numbers)}"
        self.admin.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": self.name}})
        self.create("v1", "ServiceAccount", "default")

    def create(self, version, kind, name, meta=None, **content):
        metadata = {"name": name, "namespace": self.name, **(meta or {})}
        return self.admin.apply({"apiVersion": version, "kind": kind, "metadata": metadata, **content})

    def pod(self, name, **spec):
        spec = {"containers": [container()], "nodeSelector": {"test": "placement"}, **spec}
        return self.create("v1", "Pod", name, {"labels": {"app": "web"}}, spec=spec)

    def wait(self, kind, name, test):
        return eventually(lambda: test(found := self.admin.get(kind, name, self.name)) and found, f"{kind} {name}")

    async def inventory(self):
        cluster = Cluster(self._access)
        async with aclosing(InventoryReader(cluster)) as reader, cluster:
            return await reader.read(partial=False)

    async def evict(self, pod):
        async with Cluster(self._access) as cluster:
            return await evict(cluster, ref_of(pod), uid=pod["metadata"]["uid"])

    def predict(self, name):
        inventory, nodes = asyncio.run(self.inventory()), {each: self.admin.get("v1/Node", each) for each in NODES}
        pod = inventory.get(POD, self.name, name)
        unbound = pod | {"spec": pod["spec"] | {"nodeName": ""}}
        replica = Replica(unbound, resources.requests(pod), works_on_hosts=True, works_on_workers=True)

        def accepts(node):
            scheduler = Scheduler(nodes, inventory)
            for other in inventory.all(POD):
                if other is not pod and other["spec"].get("nodeName") in NODES:
                    scheduler.add(other, resources.requests(other), other["spec"]["nodeName"])
            return not (scheduler.obstacles(replica)[node] or scheduler.place(replica, [node]))

        return "".join(filter(accepts, NODES))

    def assert_placed(self, spec, expected):
        """The pod prefers the other nodes, so the scheduler would choose one of them if it could."""
        (others,) = terms(NAME, "NotIn", "none", *expected)["nodeSelectorTerms"]
        preferred = {"preferredDuringSchedulingIgnoredDuringExecution": [{"weight": 100, "preference": others}]}
        affinity = spec.get("affinity", {})
        self.pod(
            "new", **spec | {"affinity": affinity | {"nodeAffinity": affinity.get("nodeAffinity", {}) | preferred}}
        )
        pod = self.wait(
            "v1/Pod", "new", lambda pod: pod["spec"].get("nodeName") if expected else condition(pod, "PodScheduled")
        )
        assert pod["spec"].get("nodeName") in (list(expected) or [None])
        assert self.predict("new") == expected


@pytest.fixture(scope="module")
def with_nodes(running_lab):
    admin = running_lab.tenant.admin
    for name, (labels, taints, allocatable) in NODES.items():
        metadata = {"name": name, "labels": {NAME: name, "test": "placement", **labels}}
        status = {"allocatable": {"pods": "10", **allocatable}}
        admin.create({"apiVersion": "v1", "kind": "Node", "metadata": metadata, "status": status})
        admin.patch("v1/Node", name, {"spec": {"taints": taints}})
    running_lab.start_hosts()
    yield running_lab
    running_lab.stop_hosts()
    for name in NODES:
        admin.delete("v1/Node", name)
    running_lab.repair()


@pytest.fixture
def space(with_nodes):
    made = Space(with_nodes)
    yield made
    for kind in ("v1/Pod", "policy/v1/PodDisruptionBudget"):
        for each in made.admin.list(kind, made.name):
            made.admin.delete(kind, each["metadata"]["name"], made.name, grace=0)


@pytest.mark.parametrize("case", CASES)
def test_forecast_agrees_with_the_scheduler(space, case):
    spec, running, expected = CASES[case]
    for node, other in running.items():
        space.pod(f"on-{node}", nodeName=node, **other)
    space.assert_placed(spec, expected)


@pytest.mark.parametrize(
    ("labels", "tie", "expected"),
    [({}, {"nodeAffinity": {"required": terms(NAME, "In", "a")}}, "a"), ({ZONE: "west"}, {}, "b")],
)
def test_volume_ties_a_pod_to_its_nodes(space, labels, tie, expected):
    size, modes = {"storage": "1Gi"}, {"accessModes": ["ReadWriteOnce"]}
    volume = {"capacity": size, "hostPath": {"path": "/data"}, **modes, **tie}
    metadata = {"name": space.name, "labels": labels}
    space.admin.create({"apiVersion": "v1", "kind": "PersistentVolume", "metadata": metadata, "spec": volume})
    bound = {"annotations": {"pv.kubernetes.io/bind-completed": "yes"}}
    claim = {"volumeName": space.name, "resources": {"requests": size}, **modes}
    space.create("v1", "PersistentVolumeClaim", "data", bound, spec=claim)
    space.assert_placed({"volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]}, expected)


@pytest.mark.parametrize(
    ("minimums", "text"), [([0], ""), ([1], "budget keep-0 needs 1"), ([0, 0], "more than one PodDisruptionBudget")]
)
def test_budget_check_agrees_with_the_eviction(space, minimums, text):
    space.pod("web", nodeName="a")
    for number, minimum in enumerate(minimums):
        name, spec = f"keep-{number}", {"selector": WEB, "minAvailable": minimum}
        space.create("policy/v1", "PodDisruptionBudget", name, spec=spec)
        space.wait("policy/v1/PodDisruptionBudget", name, lambda budget: budget["status"].get("currentHealthy"))
    pod = space.admin.get("v1/Pod", "web", space.name)
    assert len(list(budgets.findings([pod], [], asyncio.run(space.inventory())))) == bool(text)
    result = asyncio.run(space.evict(pod))
    assert result.state is (EvictionState.BLOCKED if text else EvictionState.EVICTED)
    assert text in result.message


def test_pod_of_a_terminating_namespace_is_leaving(space):
    pod = space.pod("web", nodeName="a")
    space.admin.delete("v1/Namespace", space.name)
    assert asyncio.run(space.evict(pod)).state is EvictionState.LEAVING
