"""Tests for detecting whether the API server serves OVNKubeConfigs, and whether kopf has missed a change."""

import asyncio

import pytest
import pytest_asyncio

from dpu_operator.controller import watchdog as served_module
from dpu_operator.controller.watchdog import KopfWatchdog

pytestmark = pytest.mark.usefixtures("virtual_time")


def config(uid, generation=1, version=101):
    return {
        "metadata": {
            "name": uid,
            "namespace": "t",
            "uid": uid,
            "generation": generation,
            "resourceVersion": str(version),
        }
    }


async def unserved(exchange):
    """Respond as an API server does for an unknown resource type: a 404 without a Status object."""
    await exchange.respond(404, b"404 page not found\n", content_type="text/plain")


@pytest_asyncio.fixture
async def served(cluster, monkeypatch):
    monkeypatch.setattr(served_module, "DELIVERY_TIMEOUT", 0.05)
    monkeypatch.setattr(served_module, "AGAIN", 0.02)
    made = KopfWatchdog(cluster)
    task = asyncio.create_task(made.run())
    yield made
    task.cancel()


async def test_waits_until_the_crd_is_installed(server, served):
    server.on_list.extend([unserved] * 3)
    assert "has not listed" in served.waits
    await server.until(lambda: len(server.requests) > 1)
    assert "install the CRD" in served.waits
    async with asyncio.timeout(60):
        await served.there.wait()
    assert served.waits == ""


async def test_kopf_restarts_if_the_crd_is_removed(server, served):
    await served.there.wait()
    server.on_watch.append(unserved)
    server.on_list.extend([unserved] * 3)
    lost = asyncio.create_task(served.lost(dict))
    server.cut_streams()
    async with asyncio.timeout(60):
        assert await lost == "the API server no longer serves OVNKubeConfigs"
        await served.there.wait()


async def test_kopf_restarts_if_the_crd_is_briefly_removed(server, cluster, monkeypatch):
    monkeypatch.setattr(served_module, "AGAIN", 0.02)
    served = KopfWatchdog(cluster)
    watching = asyncio.create_task(served.run())
    await served.there.wait()
    lost = asyncio.create_task(served.lost(dict))
    await server.until(lambda: bool(server.streams))
    await server.emit("ADDED", config("a"))
    server.on_watch.append(unserved)
    server.on_list.extend([unserved] * 3)
    server.cut_streams()
    async with asyncio.timeout(60):
        assert await lost == "the API server no longer serves OVNKubeConfigs"
    watching.cancel()


async def test_kopf_restarts_only_after_a_missed_change(server, served):
    await served.there.wait()
    configs = {"a": config("a")}
    lost = asyncio.create_task(served.lost(lambda: configs))
    await server.until(lambda: bool(server.streams))
    await server.emit("ADDED", config("a"))
    await asyncio.sleep(0.3)
    assert not lost.done()
    await server.emit("MODIFIED", config("a", generation=2, version=102))
    async with asyncio.timeout(60):
        assert await lost == "changes of OVNKubeConfigs were missed"


async def test_kopf_restarts_after_a_missed_deletion(server, served):
    await served.there.wait()
    lost = asyncio.create_task(served.lost(lambda: {"a": config("a")}))
    await server.until(lambda: bool(server.streams))
    await server.emit("ADDED", config("a"))
    await server.emit("DELETED", config("a", version=102))
    async with asyncio.timeout(60):
        assert await lost == "changes of OVNKubeConfigs were missed"
