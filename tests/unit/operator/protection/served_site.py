"""Runs the whole operator, without kopf, against simulated machines on a virtual clock."""

import asyncio
import contextlib
import datetime as dt
import random
import time
from types import SimpleNamespace

from dpu_operator.apply import drain_worker
from dpu_operator.hosts import command_loop, readiness_reader, watched_list
from dpu_operator.kube import link, listwatch
from dpu_operator.model.fields import condition, name_of
from dpu_operator.model.kinds import MACHINE_CONFIG_POOL, OVN_KUBE_CONFIG, POD, SECRET
from dpu_operator.model.objects import HOST_LABEL
from dpu_operator.observe.watches import dpu_permissions, starting_pods
from dpu_operator.registry.resolver import Resolver
from tests.unit.operator.example_world import NOW, example_config
from tests.unit.operator.hosts.hand_over_world import LabClient
from tests.unit.operator.operator_stage import Stage, kubeconfig, kubeconfig_secret
from tests.unit.operator.protection.dpu_pool import DpuPool
from tests.unit.operator.protection.ground_truth import LONG_AGO, Machine, is_terminating, stamp
from tests.unit.operator.protection.rules import RuleBrokenError, Rules
from tests.unit.operator.protection.watched_server import WatchedServer
from tools.lab.cluster import mco, mco_rules
from tools.lab.hosts import workers

STEP = 10
FIRST = "tenant-1"
SECOND = "tenant-2"
IMAGE_WITH_LEASES = "registry.example/with-leases"
_WARM_UP = 120


class _Operator(Stage):
    """One process of the operator."""

    def __init__(self, site, monkeypatch):
        super().__init__(site.infra, site.tenant, monkeypatch)
        self.controller.clock = site.now

    def create_cluster(self, access, *, budget=None, **_):
        if budget is None:
            return self.infra
        self.tenant.access = access
        return self.tenant

    async def finalize(self, config):
        """Return whether a deletion is complete, after doing what kopf does."""
        uid = config["metadata"]["uid"]
        self._stops[uid].set()
        return not await self.controller.remove(uid)


class ServedSite:
    """A tenant whose hosts are all served, with every protection on. The last `second` DPUs have their own resource."""

    delay = 300

    def __init__(self, world, monkeypatch, *, seed=0, limit=1, has_leases=True, second=0):
        self.random = random.Random(seed)
        self.limit = limit
        self.has_leases = has_leases
        self.time = 0
        self.disturbed_at = 0
        """When the operator last lost sight of the clusters, or got other settings."""
        self.reconnected_at = 0
        """When the DPUs reach the tenant's API server again after its outage."""
        self.history = []
        self.operator = None
        self.commands = []
        self._timers = []
        self._began = time.monotonic()
        self._monkeypatch = monkeypatch
        self.infra = WatchedServer(world.infra, self.now)
        self.tenant = WatchedServer(world.tenant, self.now)
        self.tenant_api = LabClient(self.tenant)
        namespaces = [FIRST] * (len(world.hosts) - second) + [SECOND] * second
        self.machines = [Machine(self, number, namespace) for number, namespace in enumerate(namespaces)]
        self.pools = {space: DpuPool(self, f"dpu{space[-1]}", space) for space in dict.fromkeys(namespaces)}
        self.rules = Rules(self)
        self.tenant.on_write = self.rules.node_written
        self.infra.on_write = self._infra_written
        self._connect(seed)
        self._set_up()

    def now(self):
        return NOW + dt.timedelta(seconds=time.monotonic() - self._began)

    @property
    def is_warming_up(self):
        return self.time < _WARM_UP

    @property
    def event_time(self):
        """The time that objects record. The site looks as if it had been set up hours ago."""
        return LONG_AGO if self.is_warming_up else self.time

    def _connect(self, seed):
        """Keep the product off the network, and make its order of events depend on the seed alone."""

        async def in_this_thread(function, *arguments):
            await asyncio.sleep(0)
            return function(*arguments)

        patch = self._monkeypatch.setattr
        for module in (dpu_permissions, readiness_reader, starting_pods):
            patch(module, "Cluster", lambda *_, **__: self.tenant)
        patch(Resolver, "need", lambda *_: None)
        patch(asyncio, "to_thread", in_this_thread)
        patch(link, "random", random.Random(seed))
        patch(link, "dt", SimpleNamespace(UTC=dt.UTC, datetime=SimpleNamespace(now=lambda _: self.now())))
        # The machines change only at each step, and these servers send no bookmarks.
        patch(command_loop, "FIRST_INTERVAL", STEP / 4)
        patch(command_loop, "LONGEST_INTERVAL", 2.0 * STEP)
        patch(drain_worker, "AGAIN", 1.0 * STEP)
        for module in (listwatch, watched_list):
            patch(module, "SILENCE", 10.0**6)

    def _set_up(self):
        for kind in (POD, OVN_KUBE_CONFIG, MACHINE_CONFIG_POOL, SECRET):
            for item in self.infra.all(kind):
                self.infra.discard(item)
        self._empty_namespace(FIRST)
        for name in ("dpu-host", "worker"):
            self.tenant.change(self.tenant.find(MACHINE_CONFIG_POOL, name), spec={"maxUnavailable": len(self.machines)})
        for pool in self.pools.values():
            self._add_resource(pool)
        hosts_config = mco_rules.target_config(self.tenant.find(MACHINE_CONFIG_POOL, "dpu-host"))
        for machine in self.machines:
            labels = dict.fromkeys((workers.NETWORK_LABEL, workers.POOL_LABEL), "")
            annotations = mco.done(hosts_config) | {"dpu.openshift.io/host-state": "HandedOver"}
            self.tenant.change(
                machine.node,
                metadata={"labels": labels, "annotations": annotations},
                spec={"taints": [{"key": HOST_LABEL, "effect": "NoSchedule"}]},
            )

    def _add_resource(self, pool):
        role = f"node-role.kubernetes.io/{pool.name}"
        made = self.infra.put(mco.pool(pool.name, {"matchLabels": {role: ""}}, ["worker", pool.name]))
        self.infra.change(made, metadata={"generation": 1}, spec={"maxUnavailable": self.limit})
        for machine in pool.machines:
            self.infra.change(machine.dpu_node, metadata={"labels": {role: "", "node-role.kubernetes.io/dpu": None}})
        secret = kubeconfig_secret(kubeconfig())
        secret["metadata"]["namespace"] = pool.namespace
        self.infra.put(secret)
        config = example_config()
        config["metadata"] |= {"namespace": pool.namespace, "uid": f"uid-{pool.namespace}", "generation": 1}
        limit = {"maxUnavailable": self.limit}
        hosts = {"names": [each.host for each in pool.machines], "verification": "Disabled", "timeoutSeconds": 400}
        maintenance = {"drainHosts": "Enabled", "taintHosts": "Enabled", "evictAfterSeconds": self.delay}
        config["spec"] |= {"poolName": pool.name, "hosts": hosts | limit, "maintenance": maintenance | limit}
        self.infra.put(config)

    def _empty_namespace(self, namespace):
        for ref in [ref for ref in self.infra.objects if ref.namespace == namespace]:
            self.infra.remove(ref)

    def _infra_written(self, before, after):
        for machine in self.machines:
            if after is None and name_of(before) == machine.pod_name:
                self.rules.pod_is_replaced(machine)

    # What the machines and the rules need to know

    def renews_leases(self, pod):
        return self.has_leases or pod["spec"]["containers"][0]["image"].startswith(IMAGE_WITH_LEASES)

    def is_restarting(self, machine):
        is_replaced = machine.pod is None or is_terminating(machine.pod) or self.time < machine.ovnkube_ready_at
        return is_replaced and not machine.faults

    def wants_no_taints(self, namespace):
        """Return whether the administrator has switched the taints off, or a deletion has reached its end."""
        config = self.config(namespace)
        if config is None or config["spec"]["maintenance"]["taintHosts"] == "Disabled":
            return True
        return is_terminating(config) and not any(each.has_agent for each in self.pools[namespace].machines)

    def config(self, namespace=FIRST):
        return self.infra.find(OVN_KUBE_CONFIG, "cluster", namespace)

    def message(self, kind, namespace=FIRST):
        return (condition(self.config(namespace), kind) or {}).get("message", "")

    # Running

    def configure(self, namespace, **spec):
        if config := self.config(namespace):
            self.infra.change(config, spec=spec, metadata={"generation": config["metadata"]["generation"] + 1})

    def after(self, seconds, action):
        self._timers.append((self.time + seconds, action))

    async def start_operator(self):
        configs = self.infra.all(OVN_KUBE_CONFIG)
        if configs and self.operator is None:
            self.operator = _Operator(self, self._monkeypatch)
            await self.operator.start(*configs)
            await asyncio.sleep(0)  # let its tasks begin, because the next event may stop it

    async def stop_operator(self):
        if self.operator:
            await self.operator.close()
        self.operator = None

    async def run(self, seconds, until=lambda: False):
        """Let time pass, and return whether `until` has become true."""
        for _ in range(seconds // STEP):
            await self._step()
            if self.rules.broken:
                raise RuleBrokenError("\n".join([*self.rules.broken, self.describe()]))
            if until():
                return True
        return False

    async def _step(self):
        due = [action for time, action in self._timers if time <= self.time]
        self._timers = [timer for timer in self._timers if timer[0] > self.time]
        for action in due:
            if asyncio.iscoroutine(result := action()):
                await result
        for part in (*self.pools.values(), *self.machines):
            part.tick()
        self.rules.observe()
        await asyncio.sleep(STEP / 2)
        await self._finalize()
        await asyncio.sleep(self._began + self.time + STEP - time.monotonic())
        self.rules.check()
        self.time += STEP

    async def _finalize(self):
        for config in filter(is_terminating, self.infra.all(OVN_KUBE_CONFIG)):
            if self.operator and await self.operator.finalize(config):
                self._empty_namespace(config["metadata"]["namespace"])

    def describe(self):
        lines = list(self.history)
        for machine in self.machines:
            state = machine.node["metadata"]["annotations"].get("dpu.openshift.io/host-state")
            lines.append(f"{machine.host} at {stamp(self.time)}: {state} {machine.faults} {machine.node['spec']}")
        for kind in ("OvnKubeReady", "HostDrainProceeds", "HostTaintsApplied", "HostsRolledOut", "Degraded"):
            lines += [f"{namespace} {kind}: {self.message(kind, namespace)[:400]}" for namespace in self.pools]
        return "\n".join(lines)


@contextlib.asynccontextmanager
async def running(world, monkeypatch, **options):
    site = ServedSite(world, monkeypatch, **options)
    await site.start_operator()
    try:
        await site.run(_WARM_UP + STEP)
        yield site
    finally:
        for command in site.commands:
            command.cancel()
        await asyncio.gather(*site.commands, return_exceptions=True)
        await site.stop_operator()
