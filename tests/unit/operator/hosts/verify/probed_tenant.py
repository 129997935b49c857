"""A tenant in memory, in which the pods of `verify` run at once."""

import copy
import dataclasses
import datetime as dt
import json

from dpu_operator.hosts.verify import probe_objects, traffic
from dpu_operator.hosts.verify.probe_objects import Check
from dpu_operator.model.kinds import EVENT, NAMESPACE, POD, SERVICE
from tests.unit.operator.example_world import healthy

HOST, OTHER = "dpu-host-0", "dpu-host-1"
READY = [{"type": "Ready", "status": "True"}]
LAYOUT = probe_objects.Participants(
    HOST, "192.0.2.31", "chassis-1", "worker-0", "192.0.2.21", OTHER, frozenset({HOST, OTHER}), "ovnkube"
)
PASSED = {check: {} for check in Check if check not in (Check.PODS, Check.OFFLOAD)}


def tenant(**changes):
    """Return the example tenant with every node Ready. Each keyword is a function that changes the node of its name."""
    found = healthy().tenant
    nodes = copy.deepcopy(found.nodes)
    for node in nodes:
        node.setdefault("status", {})["conditions"] = READY
        changes.get(node["metadata"]["name"].replace("-", "_"), len)(node)
    return dataclasses.replace(found, nodes=nodes)


def cordon(node):
    node.setdefault("spec", {})["unschedulable"] = True


class Tenant:
    """An API server whose pods run at once, unless `statuses` has another status for them."""

    def __init__(self, *, events=(), namespaces=(), **statuses):
        self.objects = {POD: [], SERVICE: [], EVENT: list(events), NAMESPACE: list(namespaces)}
        self.deleted = []
        self._statuses = {name.replace("_", "-"): status for name, status in statuses.items()}

    def now(self):
        return dt.datetime.now(dt.UTC)

    async def create(self, kind, namespace, obj):
        obj["metadata"]["namespace"] = namespace
        if kind == SERVICE:
            obj["spec"] |= {"clusterIP": "172.30.0.9", "ports": [{"nodePort": 30000, "protocol": "TCP"}]}
        elif kind == POD:
            obj["status"] = self._statuses.get(obj["metadata"]["name"]) or self._success(obj)
        self.objects.setdefault(kind, []).append(obj)
        return obj

    async def list(self, kind, *_, name=None, **__):
        return [each for each in self.objects.get(kind, []) if name in (None, each["metadata"].get("name"))], ""

    async def get(self, ref):
        return probe_objects.namespace({}, ref.name)

    async def delete(self, ref):
        self.deleted.append(ref.name)

    def _success(self, pod):
        _, _, _, mode, checks, *_ = pod["spec"]["containers"][0]["command"]
        if mode == "serve":
            return {"phase": "Running", "podIP": "10.128.0.9"}
        return exited(json.dumps({check: {} for check in json.loads(checks)}))


def exited(message):
    return {"phase": "Succeeded", "containerStatuses": [{"state": {"terminated": {"message": message}}}]}


async def send(api):
    return await traffic.send(api, "s", LAYOUT, timeout=0)
