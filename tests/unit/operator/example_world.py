"""The shipped example as a mutable test fixture: a tenant, and an infra cluster on a simulated API server."""

import asyncio
import copy
import dataclasses
import datetime as dt
from functools import cache
from importlib import resources
from pathlib import Path

from dpu_operator.apply import executor
from dpu_operator.commands.files.resource_file import load_config
from dpu_operator.commands.render import folder
from dpu_operator.model.clusters import (
    Credential,
    LinkState,
    Seen,
    TenantCluster,
    TenantLink,
    Visibility,
)
from dpu_operator.model.kinds import CONFIG_MAP, DAEMON_SET, MACHINE_CONFIG_POOL, NODE, SECRET, Obj
from dpu_operator.model.leases import HostLeases
from dpu_operator.model.objects import Ref
from dpu_operator.model.planned import Apply
from dpu_operator.observe.systemd_tree import load_tree
from dpu_operator.plan import compose
from dpu_operator.plan.delivery.machineconfig import ref_of
from dpu_operator.report.status import build_status
from dpu_shared.host_config import HostConfig
from dpu_shared.node_report import NodeReport, State
from tests.unit.operator.api_server import ApiServer
from tests.unit.operator.api_server import object_ref as place_of
from tests.unit.operator.plan.plan_inputs import central_tenant, pods_kubeconfig
from tools.lab.cluster import mco_rules

EXAMPLES = Path(str(resources.files("dpu_operator") / "examples"))
NOW = dt.datetime(2026, 5, 20, 12, 0, tzinfo=dt.UTC)
NAMESPACE = "tenant-1"
TENANT_NAMESPACE = "openshift-ovn-kubernetes"
TREE = load_tree({})
AGENT = "registry.example/dpu-agent@sha256:" + 64 * "1"
IMAGE = "registry.example/ovnkube@sha256:" + 64 * "2"
OPERAND = Ref(DAEMON_SET, NAMESPACE, "ovnkube-node")
POOL = Ref(MACHINE_CONFIG_POOL, None, "dpu")
GOOD = {
    "MachineConfigApplied": "True",
    "OvnKubeReady": "True",
    "TenantClusterApiServerUnreachable": "False",
    "TenantObjectsSynced": "True",
    "TenantCredentialsValid": "True",
    "NodesMapped": "True",
    "HostsConfigured": "True",
    "VersionAligned": "True",
    "SystemPodsPlaced": "True",
    "Available": "True",
    "Progressing": "False",
    "Degraded": "False",
}


def config_map(name):
    return Ref(CONFIG_MAP, NAMESPACE, name)


def secret(name):
    return Ref(SECRET, NAMESPACE, name)


@cache
def _example_config():
    return load_config(EXAMPLES / "ovnkubeconfig.yaml")


def example_config():
    config = copy.deepcopy(_example_config())
    config["metadata"] |= {"uid": "uid-of-the-resource", "creationTimestamp": "2026-05-19T09:00:00Z"}
    return config


@cache
def example_infra():
    return (*folder.load(EXAMPLES / "infra").values(), pods_kubeconfig())


@cache
def example_tenant():
    tenant = folder.tenant_cluster(folder.load(EXAMPLES / "tenant-4.20"), namespace=TENANT_NAMESPACE)
    return dataclasses.replace(tenant, leases=HostLeases({}, NOW))


@cache
def central():
    """Return a tenant with central OVN, as in OCP 4.13."""
    return dataclasses.replace(
        central_tenant(),
        credential=Credential(seen=Visibility.PRESENT, what="token"),
        link=TenantLink(state=LinkState.UP),
    )


@dataclasses.dataclass
class World:
    """All inputs of one OVNKubeConfig's plan. A test may change any of them between two plans."""

    server: ApiServer = dataclasses.field(default_factory=lambda: ApiServer(example_infra()))
    config: Obj = dataclasses.field(default_factory=example_config)
    tenant: TenantCluster = dataclasses.field(default_factory=example_tenant)
    infra_changes: dict[str, object] = dataclasses.field(default_factory=dict)
    """Overrides for fields of the InfraCluster that is built from the server's objects."""

    def clone(self):
        return World(self.server.clone(), copy.deepcopy(self.config), self.tenant, dict(self.infra_changes))

    def infra(self):
        made = folder.infra_cluster(self.config, self.server.objects, images={"agent": AGENT}, now=NOW)
        return dataclasses.replace(made, **self.infra_changes)

    def plan(self):
        return compose.plan(self.infra(), self.tenant, tree=TREE)

    def do(self, steps):
        """Execute the steps in order, as the executor does."""

        async def each():
            for step in steps:
                if isinstance(step, Apply):
                    await executor.apply(step, self.server)
                else:
                    await self.server.delete(step.ref, uid=step.uid)

        asyncio.run(each())

    def converge(self):
        """Plan and execute once, and return the next plan."""
        self.do(self.plan().steps)
        return self.plan()

    def report(self):
        """Write the status, and return the status of each condition by type."""
        plan = self.plan()
        before = self.config.get("status", {})
        self.config["status"] = build_status(plan, before=before, generation=1, now=NOW)
        return {c.type: str(c.status) for c in plan.conditions}

    def condition(self, kind):
        return next(c for c in self.plan().conditions if c.type == kind)

    def live(self, ref):
        return self.server.objects[ref]

    def edit(self, ref, change):
        """Change an object of the infra cluster, as another client would."""
        obj = copy.deepcopy(self.server.objects[ref])
        change(obj)
        self.server.put(obj)

    def tenant_object(self, key, value):
        seen = value if isinstance(value, Seen) else Seen(Visibility.PRESENT, value)
        self.tenant = dataclasses.replace(self.tenant, objects={**self.tenant.objects, key: seen})

    def edit_tenant(self, key, change):
        obj = copy.deepcopy(self.tenant.object(key))
        assert obj is not None
        change(obj)
        self.tenant_object(key, obj)

    def link(self, state, message=""):
        self.tenant = dataclasses.replace(
            self.tenant, link=TenantLink(state=state, message=message, server="api.tenant:6443")
        )

    # Stand-ins for the cluster's other controllers

    def nodes(self):
        return [ref for ref in self.server.objects if ref.kind == NODE]

    def machine_config_operator(self):
        """Render the pool's configuration, and mark every node as running it."""
        configs = [o for r, o in self.server.objects.items() if r == ref_of(self.infra())]
        pool = copy.deepcopy(self.live(POOL))
        target = mco_rules.rendered(pool, configs)
        pool["spec"]["configuration"] = mco_rules.configuration(target, configs)
        pool["metadata"]["generation"] = 1
        name = target["metadata"]["name"]
        for ref in self.nodes():
            marks = {mco_rules.CURRENT: name, mco_rules.DESIRED: name, mco_rules.STATE: "Done"}
            self.edit(ref, lambda node, marks=marks: node["metadata"]["annotations"].update(marks))
        pool["status"] = mco_rules.status(pool, [self.live(ref) for ref in self.nodes()], None)
        self.server.put(target)
        self.server.put(pool)

    def daemon_set_controller(self, ref=OPERAND, *, wanted=3, updated=3, ready=3):
        def change(obj):
            obj["status"] = {
                "observedGeneration": obj["metadata"]["generation"],
                "desiredNumberScheduled": wanted,
                "updatedNumberScheduled": updated,
                "numberReady": ready,
                "numberAvailable": ready,
            }

        self.edit(ref, change)

    def agents(self, state=State.READY, message="All is as configured."):
        digest = HostConfig.from_spec(self.config["spec"]["hostConfig"]).config_hash()
        for ref in self.nodes():
            boot = self.live(ref)["status"]["nodeInfo"]["bootID"]
            report = NodeReport(state, message=message, config_hash=digest, boot_id=boot, time=NOW).to_annotations()
            self.edit(ref, lambda node, report=report: node["metadata"]["annotations"].update(report))


def healthy(tenant=None):
    """Return a fully reconciled world whose status shows every condition as healthy."""
    return _healthy(interconnect=tenant is None or tenant is example_tenant()).clone()


@cache
def _healthy(*, interconnect):
    tenant = None if interconnect else central()
    world = World() if tenant is None else World(tenant=tenant)
    if tenant is not None:
        world.config["spec"]["ovnKubeImage"] = IMAGE  # the infra cluster's image is from a different release
    world.converge()
    world.machine_config_operator()
    world.daemon_set_controller()
    world.agents()
    world.report()
    return world


def foreign(kind, name, **content):
    """Return an object that the operator does not own."""
    group = "apps/v1" if kind == "DaemonSet" else "v1"
    return {"apiVersion": group, "kind": kind, "metadata": {"name": name, "namespace": NAMESPACE}, **content}


__all__ = [
    "AGENT",
    "EXAMPLES",
    "GOOD",
    "IMAGE",
    "NAMESPACE",
    "NOW",
    "OPERAND",
    "POOL",
    "TENANT_NAMESPACE",
    "TREE",
    "World",
    "central",
    "config_map",
    "example_config",
    "example_infra",
    "example_tenant",
    "foreign",
    "healthy",
    "place_of",
    "secret",
]
