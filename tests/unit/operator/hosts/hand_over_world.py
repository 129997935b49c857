"""Both clusters in memory, with the lab's stand-ins for everything that reacts to a hand-over."""

import base64
import copy
import dataclasses
import datetime as dt
import json
import uuid
from functools import cache

from dpu_operator.model.clusters import Seen, Visibility
from dpu_operator.model.kinds import DAEMON_SET, LEASE, NODE, POD, SECRET, VALIDATING_WEBHOOK
from dpu_operator.model.objects import Ref, ref_of
from dpu_operator.observe.scope import tenant_node
from dpu_operator.plan.health import service
from dpu_operator.plan.maintenance import cases
from dpu_operator.plan.maintenance import steps as maintenance_steps
from dpu_operator.plan.nodes.mapping import map_nodes
from dpu_operator.plan.nodes.variables import TenantNetwork, node_env
from dpu_operator.plan.reports import report_on
from dpu_operator.plan.tenant.topology import VERSION_ANNOTATION, Topology
from dpu_shared.host_config import HostConfig
from dpu_shared.node_report import NodeReport, State
from dpu_shared.steps import Disruption
from tests.unit.operator.api_server import ApiServer
from tests.unit.operator.example_world import example_config
from tests.unit.operator.hostile_kubeconfigs import with_cluster
from tests.unit.operator.hosts.unprepared_clusters import HOSTS, Clusters, copy_of, obj
from tools.lab.cluster import daemon_rules, mco, mco_rules
from tools.lab.cluster.client import annotations_of, is_ready, name_of
from tools.lab.hosts import neighbours, workers
from tools.lab.kubelets import faults

HOST, DPU = HOSTS[0], "dpu-0"
SHOP = "shop"
_UPDATED = ((mco_rules.CURRENT, mco_rules.DESIRED), (mco_rules.CURRENT_IMAGE, mco_rules.DESIRED_IMAGE))
CONFIG_HASH = HostConfig.from_spec(example_config()["spec"].get("hostConfig") or {}).config_hash()


def mac_of(number):
    """Return the MAC address of a host's port, as `workers` derives it from the host's address."""
    return f"52:54:00:aa:00:{31 + number:02x}"


def gateway(mac, **more):
    return json.dumps({"default": {"mode": "shared", "mac-address": mac, "vlan-id": "0", **more}})


def pod(name, *, owner="ReplicaSet", node=HOST, **spec):
    made = obj(POD, name, SHOP, spec={"nodeName": node, "containers": [{"name": name}], **spec})
    made["metadata"]["labels"] = {"app": name}
    made["metadata"]["ownerReferences"] = [{"kind": owner, "name": name, "controller": True}] if owner else []
    made["status"] = {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}
    return made


class LabClient:
    """The methods of the lab's client that its stand-ins use, on an API server in memory."""

    def __init__(self, server):
        self._server = server

    def list(self, kind, namespace=None, *, labels=None, fields=None):
        found = [self._server.objects[ref] for ref in self._refs(kind) if namespace in (None, ref.namespace)]
        if labels:
            found = [each for each in found if tuple(labels.split("=")) in each["metadata"].get("labels", {}).items()]
        if fields:
            path, value = fields.split("=")
            found = [each for each in found if each[path.split(".")[0]].get(path.split(".")[1]) == value]
        return list(map(copy.copy, found))

    def find(self, kind, name, namespace=None):
        ref = self._ref(kind, name, namespace)
        return ref and copy.copy(self._server.objects[ref])

    get = find

    def apply(self, item):
        return self._server.apply_now(ref_of(item), item)

    def patch(self, kind, name, patch, namespace=None, subresource=None):
        return self._server.patch_now(self._ref(kind, name, namespace), patch, subresource=subresource)

    def delete(self, kind, name, namespace=None, *, grace=None):
        self._server.remove(self._ref(kind, name, namespace))

    def _refs(self, kind):
        api_version, _, name = kind.rpartition("/")
        return [ref for ref in self._server.objects if ref.kind.kind == name and ref.kind.api_version == api_version]

    def _ref(self, kind, name, namespace):
        named = [ref for ref in self._server.objects if ref.name == name and ref.namespace == namespace]
        return next((ref for ref in named if f"{ref.kind.api_version}/{ref.kind.kind}" == kind), None)


class World(Clusters):
    """Ordinary workers with configured DPUs, and a running operator. `tick` lets every component react once."""

    def __init__(self, size=3):
        super().__init__()
        self.hosts = [f"dpu-host-{number}" for number in range(size)]
        self.api, self.infra_api = LabClient(self.tenant), LabClient(self.infra)
        self.dpu_account = ApiServer()
        """Responds to the access reviews for the DPUs' kubeconfig."""
        self.webhook_account = ApiServer([obj(NODE, HOST)])
        """Receives the dry run that impersonates ovnkube."""
        self.operator_runs = True
        self._operator_saw = None
        self.disrupted = {}
        """For each DPU whose agent has applied a pending change, the workloads that its host had then."""
        self.reboots = []
        """The pool of each configuration that the first host has booted into."""
        for number in range(len(HOSTS), size):
            self._add_machines(number)
        self._set_up_tenant()
        self._set_up_infra()
        self._infra_view, side = self.observe()
        self._tenant_view = side.tenant
        self.settle()

    def copy(self):
        """Return an independent world in the same state. That is much faster than building one."""
        other = copy.copy(self)
        other.tenant, other.infra = ApiServer(), ApiServer()
        other.api, other.infra_api = LabClient(other.tenant), LabClient(other.infra)
        other.dpu_account, other.webhook_account = copy_of(self.dpu_account), copy_of(self.webhook_account)
        other.restore(self)
        return other

    def restore(self, saved):
        """Take over the state of another world of this size, in place: a command is connected to these servers."""
        for server, source in ((self.tenant, saved.tenant), (self.infra, saved.infra)):
            vars(server).update(vars(copy_of(source)), read_gate=server.read_gate)
        self.hosts, self.reboots, self.disrupted = list(saved.hosts), list(saved.reboots), dict(saved.disrupted)
        self._operator_saw = None
        self._renew_lease()

    def _add_machines(self, number):
        """Add a host and its DPU as copies of the first ones."""
        for server, first, address in ((self.tenant, HOST, 31), (self.infra, DPU, 131)):
            text = json.dumps(server.objects[Ref(NODE, None, first)])
            node = json.loads(text.replace(HOST, f"dpu-host-{number}").replace(DPU, f"dpu-{number}"))
            node["metadata"]["uid"] = f"uid-{first}-copy-{number}"
            node["status"]["addresses"] = [{"type": "InternalIP", "address": f"192.0.2.{address + number}"}]
            server.put(node)

    def _set_up_tenant(self):
        self.tenant.put(obj(VALIDATING_WEBHOOK, "network-node-identity.openshift.io", webhooks=[{"name": "node"}]))
        for item in workers.worker_pool():
            self.tenant.put(item)
        for host in self.hosts:
            self.api.patch("v1/Node", host, workers.as_worker(self.node(host)))
            self.tenant.put(workers.card_state(self.node(host)))

    def _set_up_infra(self):
        config = example_config()
        config["metadata"] |= {"uid": "uid-config"}
        self.infra.put(config)
        kubeconfig = base64.b64encode(with_cluster(server="https://api.dpus.example:6443").encode()).decode()
        self.infra.put(obj(SECRET, "tenant-kubeconfig", "tenant-1", data={"config": kubeconfig}))
        self._renew_lease()
        for number in range(len(self.hosts)):
            dpu = f"dpu-{number}"
            self.report(dpu, host_pf_macs=(mac_of(number),))
            made = obj(
                POD,
                f"ovnkube-node-{number}",
                "tenant-1",
                spec={"nodeName": dpu, "containers": [{"name": "ovnkube-controller"}]},
            )
            made["metadata"]["labels"] = {"app": "ovnkube-node"}
            self.infra.put(made)

    def _renew_lease(self):
        lease = {"holderIdentity": "operator", "renewTime": dt.datetime.now(dt.UTC).isoformat()}
        self.infra.put(obj(LEASE, "dpu-network-operator", "kube-system", spec=lease))

    # Methods that tests use to change the clusters

    def report(self, dpu=DPU, state=State.READY, **fields):
        boot = self.infra_api.get("v1/Node", dpu)["status"]["nodeInfo"]["bootID"]
        self.annotate_dpu(dpu, **NodeReport(state, config_hash=CONFIG_HASH, boot_id=boot, **fields).to_annotations())

    def prepare(self):
        """Do what `hosts prepare` does."""
        assert self.apply(self.plan()) == {}
        self.settle()

    def join(self, host, *labels):
        """Replace a host by one that has booted straight into the configuration of the hosts' pool."""
        config = mco_rules.target_config(self.api.get(mco.POOL, "dpu-host"))
        node = workers.as_joined(self.node(host), config, labels)
        self.remove_nodes(host)
        for each in self.api.list("v1/Pod", fields=f"spec.nodeName={host}"):
            self.tenant.remove(ref_of(each))
        self.tenant.put(node)

    def set_release(self, release):
        for ref in [ref for ref in self.tenant.objects if ref.kind == DAEMON_SET]:
            self.tenant.patch_now(ref, {"metadata": {"annotations": {VERSION_ANNOTATION: release}}})

    def annotate(self, node, annotations):
        self.api.patch("v1/Node", node, {"metadata": {"annotations": annotations}})

    def set_ready(self, node, status, message=""):
        conditions = [{"type": "Ready", "status": status, "message": message}]
        self.api.patch("v1/Node", node, {"status": {"conditions": conditions}})

    def set_pool(self, name, **spec):
        self.api.patch(mco.POOL, name, {"spec": spec})

    def break_dpu_pod(self, message, number=0):
        exited = {"terminated": {"exitCode": 1, "message": message}}
        status = {"conditions": [], "containerStatuses": [{"name": "ovnkube-controller", "lastState": exited}]}
        patch = {"metadata": {"annotations": {faults.FAIL: message}}, "status": status}
        self.infra_api.patch("v1/Pod", f"ovnkube-node-{number}", patch, "tenant-1")

    # Methods that tests use to inspect the clusters

    def node(self, name=HOST):
        return self.tenant.objects[Ref(NODE, None, name)]

    def labels(self):
        return self.node()["metadata"]["labels"]

    def annotations(self):
        return self.node()["metadata"]["annotations"]

    def states(self):
        """Return what the last command has recorded on each host's Node."""
        return [self.node(host)["metadata"]["annotations"].get("dpu.openshift.io/host-state") for host in self.hosts]

    def cordoned(self):
        return bool(self.node()["spec"].get("unschedulable"))

    def workloads(self):
        return {name_of(each) for each in self.api.list("v1/Pod", SHOP)}

    def evicted(self):
        return [ref.name for verb, ref, _ in self.tenant.writes if verb == "evict"]

    def assert_served(self, *, cordoned=False):
        assert self.labels().keys() >= {workers.NETWORK_LABEL, workers.POOL_LABEL}
        assert not neighbours.has_switch(self.api, self.node())
        assert is_ready(self.node())
        assert is_ready(self.infra_api.get("v1/Pod", "ovnkube-node-0", "tenant-1"))
        assert [taint["key"] for taint in self.node()["spec"]["taints"]] == ["dpu.openshift.io/host"]
        assert self.cordoned() == cordoned

    def assert_own_network(self, *, cordoned=False):
        assert self.labels().keys().isdisjoint({workers.NETWORK_LABEL, workers.POOL_LABEL})
        assert self.annotations().keys().isdisjoint({workers.MGMT_PORT, workers.DPU_HOST_ADDR})
        assert self.annotations()[workers.CHASSIS_ID] == workers.system_id(HOST)
        assert self.annotations()[mco_rules.STATE] == "Done"
        assert neighbours.has_switch(self.api, self.node())
        assert is_ready(self.node())
        assert not self.node()["spec"].get("taints")
        assert self.cordoned() == cordoned

    # Simulated controllers

    def version(self):
        return self.tenant._version + self.infra._version

    def tick(self):
        self.machine_config_operator()
        if self.operator_runs and self._operator_input() != self._operator_saw:
            self._operator_saw = self._operator_input()
            self.operator()
        self.agents()
        neighbours.step(self.api, self.infra_api, self.hosts)

    def settle(self):
        for _ in range(50):
            before = self.version()
            self.tick()
            if self.version() == before:
                return
        raise AssertionError("the clusters do not settle")

    def _operator_input(self):
        """Return the versions of what `operator` reads and writes. Planning is too slow to repeat without a change."""
        return self.infra._version, [node["metadata"]["resourceVersion"] for node in self.api.list("v1/Node")]

    def operator(self):
        """Write the DPUs' variables with the product's own planner."""
        nodes = tuple(map(tenant_node, self.api.list("v1/Node")))
        tenant = dataclasses.replace(self._tenant_view, nodes=nodes)
        mapping = map_nodes(tuple(self.infra_api.list("v1/Node")), tenant=tenant, env_overrides=Seen(Visibility.ABSENT))
        network = TenantNetwork(Topology.INTERCONNECT, "", nodes, workers.NETWORK_LABEL)
        self.infra.put(node_env(self._infra_view, mapping, network).config_map)
        infra = dataclasses.replace(self._infra_view, nodes=tuple(self.infra_api.list("v1/Node")))
        if cases.needs_cleanup(infra, tenant, infra.nodes):
            found = cases.evaluate(
                infra, tenant, members=infra.nodes, mapped=mapping.tenant_nodes, current={}, config_hash=CONFIG_HASH,
                services=service.without_infra(tenant, infra.now), most=1, wanted=False,
            )  # fmt: skip
            for step in maintenance_steps.work(infra, tenant, found).steps:
                self.infra.patch_now(step.ref, step.body)

    def agents(self):
        """Apply a pending change once the operator has reported that the host is drained."""
        for number, host in enumerate(self.hosts):
            dpu = self.infra_api.find("v1/Node", f"dpu-{number}")
            report = report_on(dpu)
            if report and report.waits_for is not Disruption.NONE and cases.drain_signal(dpu) == report.boot_id:
                pods = self.api.list("v1/Pod", SHOP, fields=f"spec.nodeName={host}")
                self.disrupted[name_of(dpu)] = list(map(name_of, pods))
                self.report(name_of(dpu), host_pf_macs=report.host_pf_macs)

    def machine_config_operator(self):
        pools, configs, nodes = (
            {name_of(each): each for each in self.api.list(kind)} for kind in (mco.POOL, mco.CONFIG, "v1/Node")
        )
        for name, members in mco_rules.members(pools, nodes).items():
            sources = mco_rules.sources(pools[name], configs)
            target = self.tenant.put(mco_rules.rendered(pools[name], sources))
            self.set_pool(name, configuration=mco_rules.configuration(target, sources))
            layers = (self.api.list(f"{mco_rules.PREFIX}/v1/MachineOS{kind}") for kind in ("Config", "Build"))
            wanted = mco_rules.desired_state(self.api.get(mco.POOL, name), *layers)
            room = 0 if pools[name]["spec"].get("paused") or not wanted else mco_rules.room(pools[name], members)
            for node in members:
                notes = annotations_of(node)
                if mco_rules.CURRENT not in notes:
                    self.annotate(name_of(node), mco.done(name_of(target)))
                elif any(notes.get(current) != notes.get(desired) for current, desired in _UPDATED):
                    self._daemon(node, configs)
                elif room > 0 and wanted != {key: notes.get(key) for key in wanted} and mco_rules.node_ready(node):
                    self.annotate(name_of(node), wanted)
                    room -= 1

    def _daemon(self, node, configs):
        name, notes = name_of(node), annotations_of(node)
        current, desired = notes[mco_rules.CURRENT], notes[mco_rules.DESIRED]
        if neighbours.is_silent(node):
            return
        if notes[mco_rules.STATE] == "Done":
            self.annotate(name, {mco_rules.STATE: "Working", mco_rules.DRAIN: f"drain-{desired}"})
            self.spec(name, unschedulable=True)
            return
        try:
            masks = daemon_rules.update(daemon_rules.masks_of(node), configs[current], configs[desired])
        except daemon_rules.UpdateError as error:
            self.annotate(name, {mco_rules.STATE: "Degraded", mco_rules.REASON: str(error)})
            return
        self.annotate(name, mco.done(desired) | {daemon_rules.MASKS: ",".join(masks)})
        self.annotate(name, {mco_rules.CURRENT_IMAGE: notes.get(mco_rules.DESIRED_IMAGE)})
        self.api.patch("v1/Node", name, {"status": {"nodeInfo": {"bootID": str(uuid.uuid4())}}})
        self.spec(name, unschedulable=None)
        if name == HOST:
            self.reboots.append(desired.removeprefix("rendered-").rpartition("-")[0])


@cache
def bare_world(size):
    """Return a shared world in which `hosts prepare` has not run. Change only a copy of it."""
    return World(size)


@cache
def prepared_world(size):
    """Return a shared world after `hosts prepare`. Change only a copy of it."""
    world = bare_world(size).copy()
    world.prepare()
    return world
