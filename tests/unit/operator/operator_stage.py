"""Runs the operator without kopf against two simulated API servers.

Everything from the watches to the status update is the real code.
"""

import asyncio
import contextlib
import copy
import datetime as dt
import json
from functools import cache

from dpu_operator.commands.render import folder
from dpu_operator.controller import controller as controller_module
from dpu_operator.controller import wakeups
from dpu_operator.controller.controller import Controller
from dpu_operator.kube import listwatch
from dpu_operator.kube.errors import Unreachable
from dpu_operator.kube.kubeconfig.vetting import vet
from dpu_operator.model.kinds import NODE, OVN_KUBE_CONFIG, SRIOV_NODE_STATE
from dpu_operator.model.objects import SRIOV_NAMESPACE, Ref
from dpu_operator.observe.watches import dpu_permissions, resource_watches, starting_pods
from tests.unit.operator.api_server import ApiServer
from tests.unit.operator.example_world import AGENT, EXAMPLES, NAMESPACE, NOW, TREE, example_config, example_infra
from tests.unit.operator.hostile_kubeconfigs import b64, good, written
from tools.programs.waiting import until

CONFIG = Ref(OVN_KUBE_CONFIG, NAMESPACE, "cluster")
TIMEOUT = 60.0
"""Seconds to wait before a test is considered to hang."""


@cache
def kubeconfig(server="https://api.tenant.example:6443", token="token-m4rk3r"):
    config = good()
    config["clusters"][0]["cluster"]["server"] = server
    config["users"][0]["user"]["token"] = token
    return written(config)


def kubeconfig_secret(text, name="tenant-kubeconfig"):
    meta = {"name": name, "namespace": NAMESPACE}
    return {"apiVersion": "v1", "kind": "Secret", "metadata": meta, "data": {"config": b64(text)}}


def network_attachment(role="primary"):
    """Return the NetworkAttachmentDefinition that OVN-Kubernetes renders for a user-defined network."""
    config = {"type": "ovn-k8s-cni-overlay", "name": "shop_blue", "topology": "layer2", "role": role}
    return {
        "apiVersion": "k8s.cni.cncf.io/v1",
        "kind": "NetworkAttachmentDefinition",
        "metadata": {"name": "blue", "namespace": "shop"},
        "spec": {"config": json.dumps(config)},
    }


def card_report(host, mac):
    """Return the node state that the tenant's SR-IOV operator reports for a host with a BlueField-2."""
    return {
        "apiVersion": SRIOV_NODE_STATE.api_version,
        "kind": SRIOV_NODE_STATE.kind,
        "metadata": {"name": host, "namespace": SRIOV_NAMESPACE},
        "status": {"interfaces": [{"mac": mac, "vendor": "15b3", "deviceID": "a2d6"}]},
    }


def stored_objects(tenant):
    """Yield a tenant's objects as its API server would store them."""
    for key, seen in tenant.objects.items():
        if seen.object is not None:
            meta = {**seen.object["metadata"], "name": key.object_name}
            if key.kind.namespaced:
                meta["namespace"] = "openshift-ovn-kubernetes"
            yield {**seen.object, "apiVersion": key.kind.api_version, "kind": key.kind.kind, "metadata": meta}
    yield from tenant.nodes


@cache
def tenant_objects():
    """Return the example tenant's objects, including its nodes."""
    return tuple(folder.load(EXAMPLES / "tenant-4.20").values())


class Stage:
    """The operator and the two clusters, with helpers to inspect them."""

    def __init__(self, infra, tenant, monkeypatch, **options):
        self.infra = infra
        self.tenants = {"https://api.tenant.example:6443": tenant}
        self.feeds = []
        self.now = NOW
        monkeypatch.setattr(controller_module, "Cluster", self.create_cluster)
        self.controller = Controller(
            vet(kubeconfig()), images={"agent": AGENT}, tree=TREE, clock=lambda: self.now, **options
        )
        self._stops = {}
        self._tasks = []
        self._loops = []

    @property
    def tenant(self):
        return next(iter(self.tenants.values()))

    def create_cluster(self, access, *, permit=None, budget=None, manager=None):
        """Replace `Cluster(...)` in the controller. A tenant's client is recognized by having a budget."""
        if budget is None:
            return self.infra
        self.feeds.append(access.server)
        tenant = self.tenants[access.server]
        tenant.permit, tenant.budget = permit, budget
        return tenant

    # Stand-ins for kopf's calls

    async def start(self, *configs):
        """Pass every resource to the controller, start its loop, and forward its later changes."""
        for config in configs or (example_config(),):
            self.controller.updated(self.infra.put(config))
        self._tasks.append(asyncio.create_task(self._follow()))
        for uid in list(self.controller.configs):
            self.run(uid)

    def run(self, uid):
        self._stops[uid] = stop = asyncio.Event()
        self._loops.append(asyncio.create_task(self.controller.run(uid, stop.wait())))

    async def _follow(self):
        _, version = await self.infra.list(OVN_KUBE_CONFIG)
        stream = await self.infra.watch(OVN_KUBE_CONFIG, resource_version=version, timeout_seconds=1)
        async for event, obj in stream:
            if event == "DELETED":
                await self.controller.deleted(obj["metadata"]["uid"])
            else:
                self.controller.updated(obj)

    async def stop(self):
        """Stop the loops as kopf does on SIGTERM."""
        for event in self._stops.values():
            event.set()
        async with asyncio.timeout(TIMEOUT):
            await self.loops()

    async def loops(self):
        """Wait until every resource's loop has exited."""
        await asyncio.gather(*self._loops)

    async def close(self):
        tasks = (*self._tasks, *self._loops)
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
        await self.controller.close()

    # Helpers that tests use to inspect the operator

    @property
    def session(self):
        return next(iter(self.controller._reconcilers.values()))

    async def remove(self):
        """Make one call to the controller, as kopf's delete handler does."""
        return await self.controller.remove(next(iter(self.controller._reconcilers)))

    def status(self, ref=CONFIG):
        return self.infra.objects[ref].get("status", {})

    def condition(self, kind, ref=CONFIG):
        """Return the condition's status and reason."""
        for condition in self.status(ref).get("conditions", []):
            if condition["type"] == kind:
                return condition["status"], condition["reason"]
        return "", ""

    def reports(self):
        """Return every status that was written."""
        return [body["status"] for verb, _, body in self.infra.writes if verb == "patch status"]

    def reasons(self):
        """Return every reason that has appeared in a status."""
        return {condition["reason"] for report in self.reports() for condition in report["conditions"]}

    def writes(self):
        """Return all writes except status updates."""
        return [f"{verb} {ref}" for verb, ref, _ in self.infra.writes if verb != "patch status"]

    async def until(self, what):
        """Wait until `what()` is true. A timeout reports the current conditions."""

        def describe():
            conditions = {c["type"]: f"{c['status']} {c['reason']}" for c in self.status().get("conditions", [])}
            return f"The conditions are {conditions}"

        await until(what, every=0.002, on_timeout=describe)

    async def quiet(self, seconds=0.06):
        """Let virtual time pass. The operator finishes all work that is due by then, wanted or not."""
        await asyncio.sleep(seconds)

    async def settled(self):
        """Wait until all objects exist and the status is written."""
        await self.until(lambda: self.condition("TenantObjectsSynced") == ("True", "Synced"))
        await self.until(lambda: self.condition("OvnKubeReady")[1] not in ("", "NotCreated"))
        await self.quiet(0.05)

    def edit(self, server, ref, change):
        obj = copy.deepcopy(server.objects[ref])
        change(obj)
        server.put(obj)

    def replace_kubeconfig(self, text):
        self.infra.put(kubeconfig_secret(text))


def no_review_client(*_, **__):
    """Replace the client for permission checks, so that the tenant's host name is never looked up on the network."""
    raise Unreachable("no response", sent=False)


@contextlib.asynccontextmanager
async def opened(monkeypatch, *, tenant=(), options=None, **pauses):
    """Yield a Stage that has not been started. The operator's delays are short unless the test overrides them."""
    # SYNC_TIMEOUT outlasts every wait, even on a slow machine, so that no test passes because it has expired.
    short = {"PAUSE": 0.002, "PAUSE_AFTER_COPY": 0.01, "COPYING_LIMIT": 1.0, "SYNC_TIMEOUT": 3600.0}
    for name, value in (short | pauses).items():
        monkeypatch.setattr(resource_watches if name == "SYNC_TIMEOUT" else wakeups, name, value)
    monkeypatch.setattr(listwatch, "FIRST_WATCH_DELAY", 0.01)
    infra = ApiServer([*example_infra(), kubeconfig_secret(kubeconfig())])
    tenant_server = ApiServer(list(tenant) or tenant_objects(), host="api.tenant.example:6443")
    stage = Stage(infra, tenant_server, monkeypatch, **options or {})
    monkeypatch.setattr(dpu_permissions, "Cluster", no_review_client)
    monkeypatch.setattr(starting_pods, "Cluster", lambda to, **_: contextlib.nullcontext(stage.tenants[to.server]))
    try:
        yield stage
    finally:
        await stage.close()


def later(stage, seconds):
    stage.now += dt.timedelta(seconds=seconds)


__all__ = ["CONFIG", "NODE", "Stage", "kubeconfig", "kubeconfig_secret", "later", "opened", "stored_objects"]
