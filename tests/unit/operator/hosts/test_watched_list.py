"""A watched list follows changes without listing again, and reports an outage instead of old objects."""

import asyncio
from contextlib import aclosing

import pytest

from dpu_operator.hosts.tenant_reader import NODES
from dpu_operator.hosts.watched_list import WatchedList
from dpu_operator.kube.budget import MIB, TenantBudget
from dpu_operator.kube.errors import ApiError, Unreachable
from dpu_operator.model.clusters import Visibility
from dpu_operator.model.fields import name_of
from dpu_operator.model.kinds import NODE
from dpu_operator.model.objects import Ref
from tests.unit.operator.api_server import ApiServer
from tests.unit.operator.hosts.unprepared_clusters import obj


async def until_names(watched, names):
    for _ in range(100):
        if [name_of(each) for each in (await watched.read()).objects] == names:
            return
        await asyncio.sleep(0)
    pytest.fail(f"the list never has {names}")


async def test_changes_arrive_without_another_list():
    server = ApiServer([obj(NODE, "a")])
    async with aclosing(WatchedList(server, NODES)) as watched:
        await until_names(watched, ["a"])
        server.refuse = lambda verb, _: Unreachable("listed again") if verb == "list" else None
        server.put(obj(NODE, "b"))
        server.remove(Ref(NODE, None, "a"))
        await until_names(watched, ["b"])


async def test_outage_is_raised_and_then_overcome():
    server = ApiServer([obj(NODE, "a")])
    async with aclosing(WatchedList(server, NODES)) as watched:
        await until_names(watched, ["a"])
        server.cut(Unreachable("connection refused"))
        server.put(obj(NODE, "b"))
        with pytest.raises(Unreachable):
            await until_names(watched, ["a", "b"])
        server.refuse = lambda _verb, _ref: None
        await until_names(watched, ["a", "b"])


async def test_forbidden_list_is_a_result():
    server = ApiServer()
    server.cut(ApiError(403, "Forbidden", "no"))
    async with aclosing(WatchedList(server, NODES)) as watched:
        assert (await watched.read()).visibility is Visibility.FORBIDDEN


async def test_named_list_ignores_other_objects():
    server = ApiServer([obj(NODE, "a")])
    async with aclosing(WatchedList(server, Ref(NODE, None, "b"))) as watched:
        await until_names(watched, [])
        server.put(obj(NODE, "c"))
        server.put(obj(NODE, "b"))
        await until_names(watched, ["b"])


async def test_stored_objects_count_against_the_budget():
    server, violations = ApiServer(), []
    server.budget = TenantBudget(MIB, violations.append)

    def large(name):
        return obj(NODE, name, spec={"providerID": "x" * (MIB // 2)})

    async with aclosing(WatchedList(server, NODES)) as watched:
        await until_names(watched, [])
        for name in ("a", "b"):
            server.put(large(name))
            await until_names(watched, [name])
            server.remove(Ref(NODE, None, name))
        await until_names(watched, [])
        assert violations == []
        server.put(large("c"))
        server.put(large("d"))
        with pytest.raises(Unreachable, match="more than 1 MiB of memory, mostly nodes"):
            await until_names(watched, ["never"])
