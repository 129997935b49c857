"""Runs the operator's passes against the clusters of `hand_over_world`, one at a time, on the test's clock."""

import asyncio
import dataclasses
import datetime as dt

from dpu_operator.hosts import tenant_reader
from dpu_operator.hosts.observer import Observer, OperatorsView
from dpu_operator.hosts.operator_pass import PassRunner
from dpu_operator.hosts.plan import impersonation
from dpu_operator.hosts.plan.spec_diff import diff_spec
from dpu_operator.hosts.plan.status_report import PassResult, StatusBuilder
from dpu_operator.model.checks import CheckLine, CheckResult
from dpu_operator.model.clusters import Visibility
from dpu_operator.model.kinds import CLUSTER_ROLE
from dpu_operator.model.leases import HostLeases
from dpu_operator.observe import snapshot
from dpu_operator.observe.scope import tenant_node
from dpu_shared.errors import UserError
from tests.unit.operator.example_world import NOW, TENANT_NAMESPACE, example_config
from tests.unit.operator.hosts.unprepared_clusters import obj

OWNER = "tenant-1/cluster"
OVER, BACK, MOVING, RETURNING = "HandedOver", "TakenBack", "HandingOver", "TakingBack"


class Operator:
    """`hosts` is the resource's `spec.hosts`, and `status` its `status.hosts`."""

    def __init__(self, world):
        self.world, self.hosts, self.status, self.now = world, {}, {}, NOW
        self.no_traffic, self.verified = set(), []
        """The hosts whose verification fails, and those whose verification has started."""
        self.condition = self.runner = self._tenant = None
        self.findings = PassResult()
        world.tenant.put(obj(CLUSTER_ROLE, impersonation.ROLE_REF.name, rules=[]))
        world.dpu_account.review_access = self._may_impersonate
        self.view = OperatorsView(world.infra, self.infra, self.tenant)

    @property
    def reason(self):
        return self.condition.reason

    def pending(self):
        return {each["name"]: each["message"] for each in self.status["pending"]}

    def checks(self, result):
        return {each["message"]: each["names"] for each in self.status["checks"] if each["result"] == result}

    def admitted(self):
        return set(impersonation.admitted_hosts(self.world.tenant.objects[impersonation.ROLE_REF]))

    async def infra(self):
        config = example_config()
        config["metadata"] |= {"uid": "uid-config", "generation": 1}
        config["spec"] |= {} if self.hosts is None else {"hosts": self.hosts}
        server = self.world.infra.clone()
        server.now = lambda: self.now
        found = await snapshot.infra_cluster(server, config)
        config = found.config | {"metadata": config["metadata"], "status": {"hosts": self.status}}
        pods = tuple(self.world.infra_api.list("v1/Pod"))
        return dataclasses.replace(found, config=config, pods=pods, pods_visibility=Visibility.PRESENT, siblings={})

    def tenant(self):
        """Return the tenant as the reconcile loop's watches have it."""
        nodes = tuple(map(tenant_node, self.world.api.list("v1/Node")))
        return dataclasses.replace(self._tenant, nodes=nodes, leases=HostLeases({}, self.now))

    async def read_tenant(self):
        self._tenant = (await tenant_reader.read_tenant(self.world.tenant.clone(), namespace=TENANT_NAMESPACE)).tenant

    async def restart(self):
        """Forget everything but what the clusters have."""
        await self.close()
        await self.read_tenant()
        clusters = Observer(self.world.tenant, self.view, namespace=TENANT_NAMESPACE, by_operator=True)
        clusters.watch_everything(lambda: None)
        self.runner, self.findings = PassRunner(clusters, OWNER, asyncio.Lock()), PassResult()

    async def close(self):
        if self.runner:
            await self.runner.aclose()

    async def step(self, seconds=2):
        """Let this time pass, the other controllers react, and the operator make one pass and report it."""
        self.now += dt.timedelta(seconds=seconds)
        self.world.tick()
        await self.deliver()
        try:
            self.findings = await self.runner.run_pass()
        except UserError as error:
            self.findings = PassResult(unread=error.message)
        report = StatusBuilder(diff_spec(await self.infra(), self.tenant()), self.findings).report()
        self.condition, self.status = report.condition, report.status

    async def deliver(self):
        """Let the watches catch up."""
        self.world.tenant._notify()
        for _ in range(5):
            await asyncio.sleep(0)

    async def until(self, is_done, seconds=2):
        for _ in range(40 * len(self.world.hosts)):
            await self.step(seconds)
            if is_done():
                return
        raise AssertionError(f"{self.world.states()}\n{self.condition}\n{self.status}")

    async def reaches(self, reason, **hosts):
        """Change `spec.hosts`, and run until the condition has this reason."""
        self.hosts = self.hosts | hosts
        await self.until(lambda: self.reason == reason)

    async def settles(self, seconds=2):
        """Run until nothing has changed in the clusters for some passes."""
        versions = []
        await self.until(
            lambda: versions.append(self.world.version()) or versions[-5:].count(versions[-1]) == 5, seconds
        )

    async def verify(self, _seen, host, _labels):
        self.verified.append(host)
        return [CheckLine("worker", CheckResult.FAILED, f"No traffic from {host}.")] * (host in self.no_traffic)

    async def _may_impersonate(self, verb, ref, **_):
        return ref.kind.plural != "users" or ref.name.removeprefix("system:node:") in self.admitted()
