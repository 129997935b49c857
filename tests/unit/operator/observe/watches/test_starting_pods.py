"""The polls of a tenant's pods are few, and survive errors."""

import asyncio
import contextlib
import datetime as dt

import pytest

from dpu_operator.kube.budget import OverBudget
from dpu_operator.kube.errors import ApiError, Unreachable
from dpu_operator.model.pod_waits import ListGap
from dpu_operator.observe.watches import starting_pods
from tests.unit.operator.api_server import ApiServer, object_ref
from tests.unit.operator.example_world import NOW
from tests.unit.operator.waiting_pods import HOST, rejected, waiting


@pytest.fixture
def tenant(monkeypatch):
    server = ApiServer()
    server.lists = []
    server.error = None

    def count(_verb, ref):
        server.lists.append(ref)
        return server.error

    server.refuse = count
    monkeypatch.setattr(starting_pods, "Cluster", lambda *_, **__: contextlib.nullcontext(server))
    return server


@contextlib.asynccontextmanager
async def polling(tenant):
    async with contextlib.AsyncExitStack() as stack:
        poller = starting_pods.StartingPods(lambda: None)
        stack.push_async_callback(poller.close)
        poller.want(tenant.access, frozenset())
        await asyncio.sleep(1)
        yield poller


async def test_hour_at_rest_takes_63_lists(tenant):
    async with polling(tenant):
        await asyncio.sleep(3590)
    assert len(tenant.lists) == 63


@pytest.mark.parametrize("others", [0, 100])
async def test_brief_suspicion_finds_rejected_pods_with_few_lists(tenant, others):
    async with polling(tenant) as poller:
        tenant.lists.clear()
        tenant.put(rejected("web-0"))
        poller.want(tenant.access, frozenset({HOST, *map(str, range(others))}))
        poller.want(tenant.access, frozenset())
        await asyncio.sleep(30)
        assert [pod.name for pod in poller.finished] == ["web-0"]
        assert len(tenant.lists) <= 7


@pytest.mark.parametrize("error", [ApiError(403, "Forbidden", ""), OverBudget("too large")], ids=["denied", "large"])
async def test_unreadable_pods_are_retried_rarely(tenant, error):
    tenant.error = error
    async with polling(tenant) as poller:
        await asyncio.sleep(1100)
        assert poller.gap == ListGap(is_forbidden=isinstance(error, ApiError))
        assert len(tenant.lists) == 4


async def test_outage_makes_the_result_unknown(tenant):
    async with polling(tenant) as poller:
        tenant.error = Unreachable("connection refused")
        await asyncio.sleep(60)
        assert poller.stuck is None
        tenant.error = None
        await asyncio.sleep(60)
        assert poller.stuck == ()


async def test_suspected_hosts_are_listed_in_rotation(tenant):
    hosts = frozenset(f"host-{number}" for number in range(12))
    for host in hosts:
        tenant.put(rejected(f"job-{host}", host=host, phase="Succeeded"))
    async with polling(tenant) as poller:
        poller.want(tenant.access, hosts)
        await asyncio.sleep(90)
        assert {pod.host for pod in poller.finished} == hosts
        tenant.objects.clear()
        await asyncio.sleep(90)
        assert poller.finished == ()


@pytest.fixture
async def crowded(tenant, monkeypatch):
    """Two pods on another node fill the list, and hide a stuck one."""
    monkeypatch.setattr(starting_pods, "LIMIT", 2)
    loop = asyncio.get_running_loop()
    tenant.now = lambda: NOW + dt.timedelta(seconds=loop.time())
    for pod in (waiting("a-1", host="worker-0"), waiting("a-2", host="worker-0"), waiting("web-1")):
        tenant.put(pod)
    return tenant


async def test_stuck_host_is_listed_separately_if_others_fill_the_list(crowded):
    async with polling(crowded) as poller:
        poller.want(crowded.access, frozenset(), frozenset({HOST, "worker-0"}))
        await asyncio.sleep(30)
        assert poller.gap == ListGap()
        await asyncio.sleep(30)
        assert HOST in {pod.host for pod in poller.stuck}
        crowded.remove(object_ref(waiting("web-1")))
        await asyncio.sleep(30)
        assert HOST not in {pod.host for pod in poller.stuck}
        assert poller.gap.listed_hosts == {HOST}


async def test_first_complete_list_does_not_clear_a_hidden_pod(crowded):
    async with polling(crowded) as poller:
        await asyncio.sleep(60)
        for name in ("a-1", "a-2"):
            crowded.remove(object_ref(waiting(name)))
        await asyncio.sleep(30)
        assert (poller.gap, poller.stuck) == (None, None)
