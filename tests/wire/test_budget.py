"""A tenant's client rejects what exceeds its budget, before it is parsed."""

import json
import tracemalloc
from contextlib import aclosing
from types import SimpleNamespace
from unittest.mock import AsyncMock

import pytest
import pytest_asyncio

from dpu_operator.kube import budget
from dpu_operator.kube.budget import MIB, OverBudget, Share, TenantBudget, estimate_memory
from dpu_operator.kube.client import Cluster, Unreachable
from dpu_operator.kube.token_bucket import TokenBucket
from dpu_operator.model.kinds import CONFIG_MAP
from tests.wire.scripted_server import TIMEOUT, config_map, responding

pytestmark = pytest.mark.usefixtures("virtual_time")


@pytest.fixture
def violations():
    return []


@pytest_asyncio.fixture
async def tenant(access, violations):
    async with Cluster(access, request_timeout=TIMEOUT, budget=TenantBudget(MIB, violations.append)) as made:
        yield made


def page(items, following=""):
    return {"kind": "ConfigMapList", "metadata": {"continue": following}, "items": items}


async def watch(tenant):
    return aclosing(await tenant.watch(CONFIG_MAP, resource_version="1", timeout_seconds=60))


async def test_list_within_the_budget_is_read_in_small_pages(server, tenant, violations):
    server.items = [config_map("a", 1)]
    assert (await tenant.list(CONFIG_MAP))[0] == server.items
    assert server.requests[0].query["limit"] == str(budget.PAGE)
    assert (violations, tenant.budget.loading.shares) == ([], set())


async def test_large_response_is_rejected_only_for_a_tenant(server, cluster, tenant, violations):
    server.items = [config_map("a", 1, text="x" * budget.MESSAGE_BYTES)]
    assert (await cluster.list(CONFIG_MAP))[0] == server.items
    with pytest.raises(OverBudget):
        await tenant.list(CONFIG_MAP)
    assert violations == ["A response for /api/v1/configmaps is larger than 8 MiB"]


async def test_dense_response_is_rejected_unparsed(server, tenant, violations):
    body = b'{"items":[' + b"{}," * 2_000_000 + b"{}]}"
    server.on_list.append(responding(200, body))
    tracemalloc.start()
    try:
        with pytest.raises(OverBudget, match="would need more than 32 MiB"):
            await tenant.list(CONFIG_MAP)
        assert tracemalloc.get_traced_memory()[1] < 8 * len(body), "parsed, it takes 24 times its length"
    finally:
        tracemalloc.stop()


async def test_long_list_is_abandoned_at_the_page_that_exceeds_the_budget(server, tenant):
    server.on_list.extend(responding(200, page([config_map("a", 1, text="x" * MIB)], "more")) for _ in range(20))
    with pytest.raises(OverBudget, match="of memory, mostly /api/v1/configmaps"):
        await tenant.list(CONFIG_MAP)
    assert len(server.requests) <= 9


async def test_flood_of_watch_events_is_rejected(server, access, monkeypatch):
    monkeypatch.setattr(budget, "READ_BURST", 10 * budget.SMALLEST_READ)
    monkeypatch.setattr(budget, "READ_RATE", 1)
    async with Cluster(access, budget=TenantBudget()) as tenant, await watch(tenant) as stream:
        await server.until(lambda: server.streams)
        for version in range(11):
            await server.emit("MODIFIED", config_map("a", version))
        for _ in range(10):
            await anext(stream)
        with pytest.raises(OverBudget, match="keeps sending more than"):
            await anext(stream)


@pytest.mark.parametrize(("burst", "paused"), [(2, True), (100, False)])
async def test_watch_is_slowed_down_after_its_burst(server, access, monkeypatch, burst, paused):
    sleep = AsyncMock()
    monkeypatch.setattr(budget, "asyncio", SimpleNamespace(sleep=sleep))
    monkeypatch.setattr(budget, "EVENT_BURST", burst * budget.SMALLEST_READ)
    monkeypatch.setattr(budget, "EVENT_RATE", 1)
    sent = [config_map("a", version) for version in range(10)]
    async with Cluster(access, budget=TenantBudget()) as tenant, await watch(tenant) as stream:
        await server.until(lambda: server.streams)
        for each in sent:
            await server.emit("MODIFIED", each)
        assert [(await anext(stream))[1] for _ in sent] == sent
    assert sleep.called is paused


async def test_unfinished_watch_event_is_limited(server, tenant, monkeypatch):
    monkeypatch.setattr(budget, "MESSAGE_BYTES", 1000)
    async with await watch(tenant) as stream:
        await server.until(lambda: server.streams)
        await server.streams[0].chunk(b"x" * 1001)
        with pytest.raises(OverBudget):
            await anext(stream)


async def test_nothing_is_read_after_a_violation(server, tenant, violations):
    with pytest.raises(OverBudget):
        Share(tenant.budget.stored, "nodes").resize(memory=2 * MIB)
    with pytest.raises(OverBudget):
        await tenant.list(CONFIG_MAP)
    assert len(violations) == 1


@pytest.mark.parametrize("metadata", [{}, {"name": 1}, {"name": "a", "namespace": []}, {"name": "a" * 1025}])
async def test_object_without_a_valid_name_is_rejected(server, tenant, metadata):
    server.items = [{"metadata": metadata}]
    with pytest.raises(Unreachable, match="not a list of objects"):
        await tenant.list(CONFIG_MAP)


def test_extra_memory_is_granted_until_its_share_closes():
    pool = TenantBudget(MIB).stored
    host, nodes = Share(pool, "pods", extra_memory=MIB), Share(pool, "nodes")
    nodes.resize(memory=2 * MIB)
    host.close()
    with pytest.raises(OverBudget):
        nodes.resize(memory=2 * MIB)


@pytest.mark.parametrize(
    "value",
    [
        "x" * 100_000,
        "😀" + "x" * 100_000,
        [{}] * 10_000,
        [[1.5]] * 10_000,
        {f"key-{number}": f"value-{number}" for number in range(10_000)},
    ],
    ids=["string", "wide string", "objects", "numbers", "labels"],
)
def test_memory_estimate_is_within_a_factor_of_two(value):
    text = json.dumps({"value": value})
    tracemalloc.start()
    try:
        parsed = json.loads(text)
        actual = tracemalloc.get_traced_memory()[0]
    finally:
        tracemalloc.stop()
    assert actual / 2 < estimate_memory(parsed) < actual * 2


def test_token_bucket_refills_up_to_its_burst():
    now = [0.0]
    bucket = TokenBucket(burst=10, rate=2, clock=lambda: now[0])
    bucket.charge(14)
    assert (bucket.seconds_until(), bucket.seconds_until(10)) == (2, 7)
    now[0] = 100
    bucket.charge(12)
    assert bucket.seconds_until() == 1
