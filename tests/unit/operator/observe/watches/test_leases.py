"""The hosts' Leases are polled, evaluated by the tenant's clock, and cause a plan only if their meaning changes."""

import asyncio
import datetime as dt
from types import SimpleNamespace

import pytest

from dpu_operator.kube.errors import ApiError, Unreachable
from dpu_operator.model.clusters import LinkState, TenantLink
from dpu_operator.model.leases import HostLeases
from dpu_operator.observe.leases import unless_disabled
from dpu_operator.observe.watches import leases
from tests.unit.operator.api_server import ApiServer

NAMESPACE = "openshift-ovn-kubernetes"
START = dt.datetime(2020, 1, 1, tzinfo=dt.UTC)
"""Far from this machine's time."""


class Tenant:
    """Two hosts with Leases, and a poller that polls only when the test lets it."""

    def __init__(self):
        self.server, self.now, self.changes, self.verbs = ApiServer(), START, 0, []
        self.server.now, self.server.refuse = lambda: self.now, self._refuse
        self.errors = {}
        self.gate = SimpleNamespace(link=TenantLink(LinkState.UP))
        self.poller = leases.LeasePoller(self.server, self.gate, NAMESPACE, on_change=self._changed)
        self._asleep, self._wake = asyncio.Queue(), asyncio.Queue()
        for host in ("host-0", "host-1"):
            self.renew(host)

    def _refuse(self, verb, _ref):
        self.verbs.append(verb)
        return self.errors.get(verb)

    def _changed(self):
        self.changes += 1

    def renew(self, host):
        metadata = {"name": f"ovn-dpu-{host}", "namespace": NAMESPACE}
        spec = {"renewTime": self.now.isoformat(), "leaseDurationSeconds": 40}
        self.server.put({"apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": metadata, "spec": spec})

    async def sleep(self, seconds):
        self._asleep.put_nowait(seconds)
        await self._wake.get()

    async def start(self):
        self.poller.start()
        self.interval = await self._asleep.get()

    async def poll(self, *renewing):
        """Let one interval pass, in which these hosts renew their Leases."""
        self.now += dt.timedelta(seconds=self.interval)
        for host in renewing:
            self.renew(host)
        self._wake.put_nowait(None)
        self.interval = await self._asleep.get()


@pytest.fixture
async def tenant(monkeypatch):
    tenant = Tenant()
    monkeypatch.setattr(leases, "asyncio", SimpleNamespace(**{**vars(asyncio), "sleep": tenant.sleep}))
    yield tenant
    await tenant.poller.close()


async def test_renewals_cost_three_requests_a_minute_and_no_plan(tenant):
    await tenant.start()
    while tenant.now < START + dt.timedelta(minutes=1):
        await tenant.poll("host-0", "host-1")
    assert (tenant.verbs[1:], tenant.changes, tenant.poller.found.expired) == (["list"] * 3, 1, set())


async def test_expiry_and_recovery_each_cause_a_plan(tenant):
    await tenant.start()
    await tenant.poll("host-1")
    assert (tenant.changes, tenant.poller.found.expired) == (1, set())
    await tenant.poll("host-1")
    assert (tenant.changes, tenant.poller.found.expired) == (2, {"host-0"})
    await tenant.poll("host-0", "host-1")
    assert (tenant.changes, tenant.poller.found.expired) == (3, set())


async def test_leases_that_cannot_be_read_are_neither_valid_nor_expired(tenant):
    await tenant.start()
    tenant.errors["list"] = Unreachable("The connection timed out.")
    await tenant.poll()
    assert (tenant.changes, tenant.poller.found) == (2, HostLeases())


async def test_lost_tenant_is_not_polled(tenant):
    await tenant.start()
    tenant.gate.link = TenantLink(LinkState.DOWN)
    assert tenant.poller.found == HostLeases()
    await tenant.poll()
    assert tenant.verbs == ["list"]


async def test_account_that_may_not_list_reads_only_the_needed_leases(tenant):
    tenant.errors["list"] = ApiError(403, "Forbidden", "forbidden")
    await tenant.start()
    assert await tenant.poller.refresh(("host-1",))
    await tenant.poll()
    assert (tenant.verbs, list(tenant.poller.found.objects)) == (["list", "get", "get"], ["host-1"])


@pytest.mark.parametrize(("interval", "expired"), [("0", set()), ("10", {"host-0"})])
def test_leases_are_ignored_once_the_tenant_has_switched_them_off(interval, expired):
    container = {"env": [{"name": "OVNKUBE_NODE_LEASE_RENEW_INTERVAL", "value": interval}]}
    found = HostLeases({"host-0": {"spec": {"leaseDurationSeconds": 40}}}, START)
    assert unless_disabled(found, {"spec": {"template": {"spec": {"containers": [container]}}}}).expired == expired
