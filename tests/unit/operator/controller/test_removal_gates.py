"""Tests that a deletion opens its own drain gates and no others, whatever the watches have seen so far."""

import asyncio

import pytest

from dpu_operator.kube import listwatch
from dpu_operator.kube.errors import ApiError
from dpu_operator.model.kinds import POD, SECRET
from dpu_operator.plan.maintenance.cases import HELD_FOR
from dpu_operator.plan.maintenance.gate import FINALIZER
from dpu_operator.plan.maintenance.host_drains import SKIP_WAIT_ANNOTATION
from tests.unit.operator.controller.gated_removal import GATES, HELD, HOST, MACHINES, deleted, gate_pod, removed
from tests.unit.operator.controller.infra_changes import draining_config
from tests.unit.operator.example_world import NAMESPACE
from tests.unit.operator.operator_stage import CONFIG, opened

DELETED = {"deletionTimestamp": "2026-05-20T12:00:00Z", "annotations": {SKIP_WAIT_ANNOTATION: "true"}}
"""The metadata of a deleted resource that does not wait for its pool."""


def deleted_config(**metadata):
    config = draining_config()
    config["metadata"].update(DELETED, **metadata)
    return config


def is_closed(stage):
    return FINALIZER in stage.infra.objects[HELD]["metadata"].get("finalizers", ())


def refuse_pod_lists(stage, error):
    stage.infra.refuse = lambda verb, ref: error if (verb, ref.kind) == ("list", POD) else None


@pytest.fixture
async def stage(monkeypatch):
    async with opened(monkeypatch) as stage:
        yield stage


@pytest.fixture
async def deleting(stage):
    """A stage whose resource has a closed gate, is deleted, and does not wait for its pool."""
    await deleted(stage)
    stage.edit(stage.infra, CONFIG, lambda obj: obj["metadata"].update(DELETED))
    await stage.until(lambda: SKIP_WAIT_ANNOTATION in stage.session.watches.config["metadata"].get("annotations", {}))
    return stage


@pytest.fixture
def lagging_watches(stage, monkeypatch):
    """Let the watches get their first lists, but no events."""
    monkeypatch.setattr(listwatch, "FIRST_WATCH_DELAY", 3600.0)


async def test_gate_that_the_watch_missed_is_opened(lagging_watches, deleting):
    await removed(deleting)
    assert not is_closed(deleting)
    assert GATES not in deleting.infra.objects


@pytest.mark.parametrize("had_gate", [True, False], ids=["a replacement", "the first gate"])
async def test_gate_created_while_its_replica_set_is_deleted_is_opened(deleting, had_gate):
    """The controller reads its ReplicaSet from a cache (kubernetes: pkg/controller/replicaset/replica_set.go)."""
    if not had_gate:
        deleting.infra.remove(HELD)
    deleting.infra.remove(MACHINES)
    await deleting.until(lambda: not any(deleting.controller.infra.pools.machine_configs))
    await deleting.until(lambda: bool(deleting.session.watches.stores.gate_pods.objects) == had_gate)
    assert "drain gate" in await deleting.remove()
    assert GATES not in deleting.infra.objects
    deleting.infra.put(gate_pod())
    await removed(deleting)
    assert not is_closed(deleting)


async def test_failed_list_delays_the_deletion(deleting):
    refuse_pod_lists(deleting, ApiError(500, "InternalError", "etcd is unavailable"))
    assert "etcd is unavailable" in await deleting.remove()
    deleting.infra.repair()
    await removed(deleting)
    assert not is_closed(deleting)


async def test_forbidden_list_falls_back_to_the_watch(deleting):
    await deleting.until(lambda: deleting.session.watches.stores.gate_pods.objects)
    refuse_pod_lists(deleting, ApiError(403, "Forbidden", "not allowed"))
    await removed(deleting)
    assert not is_closed(deleting)


async def test_unreadable_namespace_does_not_block_the_deletion(stage):
    denied = ApiError(403, "Forbidden", "not allowed")
    stage.infra.refuse = lambda verb, ref: denied if verb == "list" and ref.namespace == NAMESPACE else None
    await stage.start(deleted_config())
    await stage.stop()
    await removed(stage)


async def test_restarted_operator_reads_the_kubeconfig_before_it_finishes(stage):
    """Without the kubeconfig, the deletion would leave the drained hosts cordoned."""
    secrets_listed = asyncio.Event()

    async def delay_secrets(ref):
        if ref.kind == SECRET:
            await secrets_listed.wait()

    def hold(host):
        host["metadata"]["annotations"][HELD_FOR] = f"{NAMESPACE}/{CONFIG.name} dpu-0"

    stage.infra.read_gate = delay_secrets
    stage.edit(stage.tenant, HOST, hold)
    await stage.start(deleted_config())
    await stage.stop()
    await stage.until(lambda: stage.controller.infra.settled)
    assert await stage.remove()
    secrets_listed.set()
    await removed(stage)
    assert HELD_FOR not in stage.tenant.objects[HOST]["metadata"]["annotations"]


async def test_ignored_resource_leaves_the_active_ones_gates_closed(stage):
    await stage.start(draining_config())
    await stage.until(lambda: GATES in stage.infra.objects)
    await stage.stop()
    stage.infra.put(gate_pod())
    uid = "uid-second"
    stage.infra.put(deleted_config(name="second", uid=uid))
    await stage.until(lambda: uid in stage.controller.configs)
    await stage.until(lambda: not stage.controller._reconcilers[uid].watches.wait_for_responses())
    assert await stage.controller.remove(uid) == ""
    assert is_closed(stage)
    assert GATES in stage.infra.objects
