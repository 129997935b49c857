"""Planner input for large fleets: both clusters in their steady state, generated from the examples."""

import base64
import copy
import dataclasses
import datetime as dt
import json
import math
from importlib import resources
from pathlib import Path

from dpu_operator.commands.files.resource_file import load_config
from dpu_operator.commands.render import folder
from dpu_operator.model.clusters import DrainPermissions, InfraCluster, TenantCluster, Visibility
from dpu_operator.model.fields import name_of
from dpu_operator.model.kinds import DAEMON_SET, SECRET, Obj, kind_of
from dpu_operator.model.leases import HostLeases
from dpu_operator.model.objects import TENANT_NODE_ANNOTATION, Ref
from dpu_operator.observe.systemd_tree import load_tree
from dpu_operator.plan.compose import plan
from dpu_operator.plan.delivery import pool_state
from dpu_operator.plan.maintenance import gate, reboots
from dpu_operator.plan.node_index import Nodes
from dpu_operator.plan.nodes.mac_addresses import GATEWAY_ANNOTATION
from dpu_shared.host_config import HostConfig
from dpu_shared.node_report import NodeReport, State
from tools.lab.cluster.kubeconfig import Access

World = tuple[InfraCluster, TenantCluster]

RACK = 25
"""Hosts per subnet. Each subnet also has one worker without a DPU."""
_EXAMPLES = Path(str(resources.files("dpu_operator") / "examples"))
_NOW = dt.datetime(2026, 5, 20, 12, tzinfo=dt.UTC)
_EARLIER = "2026-05-20T10:00:00Z"
_READY = {"type": "Ready", "status": "True", "lastTransitionTime": _EARLIER}
_AGENT = "registry.example/dpu-agent@sha256:" + 64 * "1"


def worlds(dpus: int, tenants: int) -> list[World]:
    """Return each OVNKubeConfig's view: all infra nodes and its own tenant's nodes. Pools select nodes by role."""
    config = load_config(_EXAMPLES / "ovnkubeconfig.yaml")
    config["spec"]["maintenance"] = {"drainHosts": "Enabled"}
    objects = {**folder.load(_EXAMPLES / "infra"), **_kubeconfig_secret(config)}
    infra = folder.infra_cluster(config, objects, images={"agent": _AGENT}, now=_NOW)
    tenant = folder.tenant_cluster(folder.load(_EXAMPLES / "tenant-4.20"), namespace="openshift-ovn-kubernetes")
    example = {name_of(node): node for node in (*infra.nodes, *tenant.nodes)}
    roles = [f"dpu-{number}" for number in range(tenants)]
    configs = [{"metadata": {"namespace": role, "name": "cluster"}, "spec": {"poolName": role}} for role in roles]
    nodes = Nodes(_dpu(example["dpu-0"], number, roles[number % tenants]) for number in range(dpus))
    found = []
    for first, role in enumerate(roles):
        numbers = range(first, dpus, tenants)
        pool = copy.deepcopy(infra.pool.object) or {}
        pool["spec"]["nodeSelector"] = {"matchLabels": {pool_state.role_label(role): ""}}
        own = dataclasses.replace(
            infra,
            others=(*configs[:first], *configs[first + 1 :]),
            pool=dataclasses.replace(infra.pool, object=pool),
            nodes=nodes,
            pods=tuple(_pod("ovnkube-node", number) for number in numbers),
            pods_visibility=Visibility.PRESENT,
            gate_pods=tuple(_pod(gate.GATE, number, gate.FINALIZER) for number in numbers),
            gates_complete=True,
        )
        hosts = [_node(example["dpu-host-0"], f"host-{n}", _address(20, place)) for place, n in enumerate(numbers)]
        racks = max(2, math.ceil(len(hosts) / RACK))  # a tenant needs two workers for its own pods
        workers = [_worker(example["worker-0"], rack) for rack in range(racks)]
        theirs = dataclasses.replace(
            tenant, nodes=(*hosts, *workers), drain_permissions=DrainPermissions(()), leases=HostLeases({}, _NOW)
        )
        found.append((_applied(own, theirs), theirs))
    return found


def _kubeconfig_secret(config: Obj) -> dict[Ref, Obj]:
    ref = Ref(SECRET, config["metadata"]["namespace"], config["spec"]["kubeConfigFile"])
    text = Access("https://api.example.com:6443", "no certificate", token="unused").kubeconfig()
    data = {"config": base64.b64encode(text.encode()).decode()}
    metadata = {"name": ref.name, "namespace": ref.namespace}
    return {ref: {"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "data": data}}


def _applied(infra: InfraCluster, tenant: TenantCluster) -> InfraCluster:
    """Add the objects of the first plan as live objects, with the DaemonSet's status filled in."""
    live = dict(infra.live)
    for obj in plan(infra, tenant, tree=load_tree({})).desired:
        if kind_of(obj) == DAEMON_SET:
            counted = ("desiredNumberScheduled", "updatedNumberScheduled", "numberReady", "numberAvailable")
            obj["metadata"]["generation"] = 1
            obj["status"] = {"observedGeneration": 1, **dict.fromkeys(counted, len(infra.pods))}
        obj["metadata"]["uid"] = f"uid-of-{name_of(obj)}"
        live[Ref(kind_of(obj), obj["metadata"].get("namespace"), name_of(obj))] = obj
    return dataclasses.replace(infra, live=live)


def _address(second: int, place: int) -> str:
    return f"10.{second}.{place // RACK}.{place % RACK + 10}"


def _node(example: Obj, name: str, address: str) -> Obj:
    node = copy.deepcopy(example)
    node["metadata"] |= {"name": name, "uid": f"uid-of-{name}"}
    node["metadata"]["labels"]["kubernetes.io/hostname"] = name
    node["status"]["addresses"] = [{"type": "InternalIP", "address": address}, {"type": "Hostname", "address": name}]
    node["status"]["conditions"] = [dict(_READY)]
    return node


def _dpu(example: Obj, number: int, role: str) -> Obj:
    node = _node(example, f"dpu-{number}", _address(10, number))
    report = NodeReport(
        State.READY,
        config_hash=HostConfig().config_hash(),
        boot_id=node["status"]["nodeInfo"]["bootID"],
        time=_NOW,
        host_pf_macs=tuple(f"02:00:00:0{port}:{number >> 8:02x}:{number & 255:02x}" for port in (0, 1)),
        boot_time=_NOW,
    )
    node["metadata"]["labels"][pool_state.role_label(role)] = ""
    node["metadata"]["annotations"] |= {TENANT_NODE_ANNOTATION: f"host-{number}"} | report.to_annotations()
    node["metadata"]["annotations"][reboots.PODS_CHECKED] = report.boot_id
    return node


def _worker(example: Obj, rack: int) -> Obj:
    node = _node(example, f"worker-{rack}", f"10.20.{rack}.2")
    gateway = {"ip-addresses": [f"10.20.{rack}.2/24"], "next-hops": [f"10.20.{rack}.1"]}
    node["metadata"].setdefault("annotations", {})[GATEWAY_ANNOTATION] = json.dumps({"default": gateway})
    return node


def _pod(app: str, number: int, *finalizers: str) -> Obj:
    meta = {"name": f"{app}-{number}", "labels": {"app": app}, "creationTimestamp": _EARLIER}
    return {
        "metadata": {**meta, "finalizers": list(finalizers)},
        "spec": {"nodeName": f"dpu-{number}"},
        "status": {"phase": "Running", "conditions": [dict(_READY)]},
    }
