"""Tests for a controller with many resources: which changes wake which reconciler, and what runs during startup."""

import asyncio
import gc
import weakref
from types import SimpleNamespace

import pytest

from dpu_operator.controller.wakeups import Gaps, Wakeups
from dpu_operator.kube import listwatch
from dpu_operator.model.image_references import Lookup, LookupNeeded
from dpu_operator.model.kinds import NODE
from dpu_operator.model.objects import Ref
from dpu_operator.registry import resolver
from tests.unit.operator.controller.infra_changes import change
from tests.unit.operator.example_world import OPERAND, example_config
from tests.unit.operator.operator_stage import opened


def resource(uid, space, pool):
    config = example_config()
    config["metadata"] |= {"uid": uid, "name": uid, "namespace": space}
    config["spec"]["poolName"] = pool
    return config


async def woken_among(stage, names):
    """Create one resource per name, with a namespace and pool of that name. Return a set that collects those woken."""
    woken = set()
    await stage.until(lambda: stage.controller.infra.settled)
    for name in names:
        stage.controller.updated(resource(name, name, name))
        stage.controller._reconcilers[name].wake = lambda name=name: woken.add(name)
    woken.clear()
    return woken


@pytest.mark.parametrize(
    ("there", "space", "pool", "concerned"),
    [("abc", "d", "d", ""), ("abc", "a", "d", "a"), ("abc", "d", "b", "b"), ("a", "d", "d", "a")],
)
async def test_add_or_delete_wakes_rivals_or_sole_resource(monkeypatch, there, space, pool, concerned):
    async with opened(monkeypatch) as stage:
        woken = await woken_among(stage, there)
        stage.controller.updated(resource("new", space, pool))
        assert woken == set(concerned)
        woken.clear()
        await stage.controller.deleted("new")
        assert woken == set(concerned)


async def test_namespace_change_wakes_only_its_resource(monkeypatch):
    async with opened(monkeypatch) as stage:
        woken = await woken_among(stage, "abc")
        for name in ("unrelated", "b"):
            stage.infra.put({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}})
        await stage.until(lambda: woken)
        assert woken == {"b"}


@pytest.mark.parametrize(
    ("annotation", "should_wake"),
    [
        ("node.alpha.kubernetes.io/ttl", False),
        ("dpu.openshift.io/tenant-node", True),
        ("machineconfiguration.openshift.io/state", True),
    ],
)
async def test_only_relevant_dpu_annotations_wake_a_resource(monkeypatch, annotation, should_wake):
    async with opened(monkeypatch) as stage:
        woken = await woken_among(stage, ["dpu"])
        await change(stage, 1, {"metadata": {"annotations": {annotation: "300"}}})
        assert bool(woken) == should_wake


async def test_node_events_are_batched_between_plans(monkeypatch):
    """The fake clock advances only with work: 30 ms per plan, and 0.3 ms per event (one per loop iteration)."""
    loop, gaps, plans = asyncio.get_running_loop(), Gaps(), []
    clock, stop = SimpleNamespace(now=loop.time()), loop.create_future()
    resources = [Wakeups(gaps) for _ in range(20)]

    async def reconcile(wakeups):
        while True:
            await wakeups.wait(stop, None, pause=True, at_least=0)
            with gaps.planning(lambda _: None):
                clock.now += 0.03
            plans.append(wakeups)
            wakeups.ended()

    with monkeypatch.context() as patch:
        patch.setattr(loop, "time", lambda: clock.now)
        loops = [asyncio.create_task(reconcile(each)) for each in resources]
        for node in range(2000):
            clock.now += 0.0003
            resources[node % 20].changed()
            await asyncio.sleep(0)
        for each in loops:
            each.cancel()
        await asyncio.gather(*loops, return_exceptions=True)
    assert len(plans) < 100
    assert plans[:40] == 2 * resources


async def test_dpus_are_watched_before_the_resources_own_objects(monkeypatch):
    async with opened(monkeypatch) as stage:
        monkeypatch.setattr(listwatch, "FIRST_WATCH_DELAY", 3600.0)
        await stage.start()
        await stage.until(stage.reports)
        stage.infra.remove(OPERAND)
        stage.infra.remove(Ref(NODE, None, "dpu-2"))
        await stage.until(lambda: stage.status()["dpus"]["total"] == 2)
        assert OPERAND not in stage.infra.objects


async def test_deleted_resource_is_freed_without_an_automatic_collection(monkeypatch):
    monkeypatch.setattr("dpu_operator.controller.controller.COLLECTION_DELAY", 0.01)
    async with opened(monkeypatch) as stage:
        await stage.start()
        await stage.settled()
        await stage.stop()
        reconciler = weakref.ref(stage.session)
        gc.disable()
        try:
            stage.tenant.budget = None  # a real client is freed with its watches
            await stage.controller.deleted(next(iter(stage.controller.configs)))
            await stage.until(lambda: reconciler() is None)
        finally:
            gc.enable()


async def test_tenant_watches_stop_if_closing_them_is_cancelled(monkeypatch):
    async with opened(monkeypatch) as stage:
        await stage.start()
        await stage.settled()
        await stage.stop()
        watches = stage.session.watches
        await watches.refresh()
        nodes = watches.tenant.nodes
        await stage.until(lambda: nodes.complete)

        closing = asyncio.create_task(watches.tenant.close())
        await asyncio.sleep(0)  # close() has started but has not stopped any watch yet
        closing.cancel()
        await stage.until(lambda: not nodes.settled)


async def test_new_mirror_retries_a_failed_lookup(monkeypatch):
    mirrors = []

    async def look_up(_reference, *, sources, **_):
        mirrors.append(list(sources.mirrors.sources))
        return Lookup(digest="sha256:" + "0" * 64) if mirrors[-1] else Lookup(problem="Unreachable.", retry_after=900)

    monkeypatch.setattr(resolver, "look_up", look_up)
    async with opened(monkeypatch) as stage:
        await stage.until(lambda: stage.controller.infra.settled)
        stage.controller.registries.need("tenant", [LookupNeeded("quay.io/a/b:v1")])
        await stage.until(lambda: mirrors)
        spec = {"imageTagMirrors": [{"source": "quay.io/a", "mirrors": ["mirror.example/a"]}]}
        kind = {"apiVersion": "config.openshift.io/v1", "kind": "ImageTagMirrorSet"}
        stage.infra.put({**kind, "metadata": {"name": "site"}, "spec": spec})
        await stage.until(lambda: stage.controller.registries.results()["quay.io/a/b:v1"].digest)
        assert mirrors[-1] == ["quay.io/a"]
