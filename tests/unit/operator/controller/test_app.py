"""Tests for the kopf integration: its settings, and the handlers, which only wake a reconciler."""

import asyncio
import contextlib
import itertools
import os
import pwd
import signal
from types import SimpleNamespace
from typing import Any, cast

import kopf
import pytest

from dpu_operator.controller import app
from dpu_operator.kube.access import Access
from dpu_operator.model.kinds import OVN_KUBE_CONFIG
from dpu_operator.model.objects import FINALIZER
from tests.unit.operator.example_world import example_config
from tools.lab.cluster.pki import Authority

wired = app
"""The app module, untyped: tests pass a handler only the arguments it uses, but kopf's types require all."""


class Controller:
    """A fake controller that records its calls."""

    def __init__(self, waits_for=""):
        self.calls = []
        self.waits_for = waits_for

    def updated(self, config):
        self.calls.append(("updated", config))

    async def deleted(self, uid):
        self.calls.append(("deleted", uid))

    async def run(self, uid, until):
        await until
        self.calls.append(("run", uid))

    async def remove(self, uid):
        self.calls.append(("remove", uid))
        return self.waits_for

    async def close(self):
        self.calls.append("closed")


def memo(controller=None, **more):
    return SimpleNamespace(controller=controller, **more)


def settings():
    made = kopf.OperatorSettings()
    app.configure(made)
    return made


def test_kopf_finalizer_and_annotations_use_our_domain():
    persistence = settings().persistence
    assert persistence.finalizer == FINALIZER
    body = kopf.Body({"metadata": {"annotations": {}}, "spec": {"a": 1}})
    patch = kopf.Patch({})
    progress = {"started": "x", "stopped": None, "delayed": None, "retries": 1, "success": False, "failure": False}
    persistence.progress_storage.store(key=kopf.HandlerId("remove"), record=progress, body=body, patch=patch)
    names = list(patch["metadata"]["annotations"])
    assert names
    assert all(name.startswith("dpu.openshift.io/") for name in names)


def test_kopf_stores_no_spec_copy_and_sees_no_diff():
    storage = settings().persistence.diffbase_storage
    body, patch = kopf.Body({"metadata": {}, "spec": {"a": 1}}), kopf.Patch({})
    storage.store(body=body, patch=patch, essence=storage.build(body=body))
    assert not patch
    assert storage.fetch(body=body) == storage.build(body=body)


def test_kopf_peering_scanning_and_posting_are_off():
    made = settings()
    assert made.peering.standalone
    assert made.scanning.disabled
    assert not made.posting.enabled
    assert made.watching.server_timeout == 1800
    assert made.watching.inactivity_timeout is not None


def test_kopf_retries_api_errors_indefinitely():
    """kopf exits when its backoffs run out, and a starting API server may reject requests for minutes."""
    backoffs = settings().networking.error_backoffs
    first = list(itertools.islice(backoffs, 1000))
    assert len(first) == 1000
    assert first[0] < 0.5
    assert max(first) <= 5
    assert list(itertools.islice(backoffs, 1000)) == first, "each request starts over"


def test_handlers_watch_only_our_resource():
    handlers = [
        *wired.registry._watching.get_all_handlers(),
        *wired.registry._indexing.get_all_handlers(),
        *wired.registry._spawning.get_all_handlers(),
        *wired.registry._changing.get_all_handlers(),
    ]
    assert sorted(str(handler.id) for handler in handlers) == ["deleted", "reconcile", "remove", "updated"]
    for handler in handlers:
        selector = handler.selector
        assert selector is not None
        assert (selector.group, selector.version, selector.any_name) == (
            OVN_KUBE_CONFIG.group,
            OVN_KUBE_CONFIG.version,
            OVN_KUBE_CONFIG.plural,
        )


async def test_update_passes_dict_without_managed_fields():
    config = example_config()
    config["metadata"]["managedFields"] = [{"manager": "kubectl"}]
    controller, body = Controller(), kopf.Body(cast("Any", config))
    await wired.updated(memo=memo(controller), body=body)
    ((_, seen),) = controller.calls
    assert type(seen) is dict
    assert type(seen["metadata"]) is dict
    assert seen == example_config()


@pytest.mark.parametrize("kind", [None, "ADDED", "MODIFIED", "DELETED"])
async def test_only_deleted_event_deletes_a_resource(kind):
    controller = Controller()
    await wired.deleted(memo=memo(controller), type=kind, uid="u")
    assert controller.calls == ([("deleted", "u")] if kind == "DELETED" else [])


async def test_resource_loop_exits_when_kopf_stops_it():
    controller, stop = Controller(), asyncio.Event()
    task = asyncio.create_task(wired.reconcile(memo=memo(controller), uid="u", stopped=stop))
    await asyncio.sleep(0)
    assert not task.done()
    stop.set()
    async with asyncio.timeout(60):
        await task
    assert controller.calls == [("run", "u")]


@pytest.mark.parametrize(("retry", "delay"), [(0, 1.0), (1, 2.0), (4, 30.0), (99, 30.0)])
async def test_pending_removal_is_retried_with_backoff(retry, delay):
    with pytest.raises(kopf.TemporaryError, match="The pool") as caught:
        await wired.remove(memo=memo(Controller("The pool is not rid of it.")), uid="u", retry=retry)
    assert caught.value.delay == delay


async def test_finished_removal_releases_the_finalizer():
    controller = Controller()
    await wired.remove(memo=memo(controller), uid="u", retry=0)
    assert controller.calls == [("remove", "u")]


async def test_startup_creates_and_cleanup_closes_controller(monkeypatch):
    controller = Controller()
    settings = {"images": 1, "tree": 2, "delivery": 3, "tenant_memory": 5}
    wanted = {**settings, "permit": 4}
    monkeypatch.setattr(
        app, "Controller", lambda access, **more: controller if (access, more) == ("a", wanted) else None
    )
    shared = memo(access="a", **settings, leader=SimpleNamespace(confirm=4), metrics=None, olm=None)
    await wired.startup(memo=shared, settings=kopf.OperatorSettings())
    assert shared.controller is controller
    await wired.cleanup(memo=shared)
    assert controller.calls == ["closed"]


async def test_kopf_gets_a_new_session_at_each_login():
    """kopf gives up, and the operator exits, if a login returns a credential that was already rejected."""
    authority = Authority.make("infra").cert
    shared = memo(access=Access(server="https://s", ca_pem=authority, token="t"), leader=SimpleNamespace(confirm=None))
    first, second = await wired.login(memo=shared), await wired.login(memo=shared)
    assert first.server == "https://s"
    assert first != second
    for each in (first, second):
        await each.aiohttp_session.close()


class Served:
    """A fake whose CRD is served immediately. `lost` returns the next entry that a test puts into `reasons`."""

    waits = ""

    def __init__(self, _cluster):
        self.there = asyncio.Event()
        self.there.set()
        self.reasons = asyncio.Queue()
        self.uids = set()

    def has_delivered(self, heard):
        return self.uids <= heard.keys()

    async def run(self):
        await asyncio.Event().wait()

    async def lost(self, _event):
        return await self.reasons.get()


class Leader:
    """A fake that becomes leader immediately and stays leader until `lost` is set."""

    waits = ""
    is_successor = False

    def __init__(self, access):
        self.access = access
        self.lost = asyncio.Event()
        self.ended = False

    async def acquire(self):
        pass

    async def hold(self):
        await self.lost.wait()

    async def release(self):
        self.ended = True


@pytest.fixture
def served(monkeypatch):
    made = []

    def make(cluster):
        made.append(Served(cluster))
        return made[0]

    monkeypatch.setattr(app, "Leader", Leader)
    monkeypatch.setattr(app, "KopfWatchdog", make)
    monkeypatch.setattr(app, "RESTART_DELAY", 0)
    return made


ACCESS = Access(server="https://s", ca_pem=Authority.make("infra").cert)


def run():
    return app.run(access=ACCESS, images={"agent": "i"}, tree={}, liveness=None)


def replace_kopf(monkeypatch, operator):
    """Run `operator` with kopf's arguments in place of kopf's tasks. Like kopf, take over the signal handler."""

    async def spawn_tasks(**arguments):
        asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, lambda: None)
        return arguments

    monkeypatch.setattr(kopf, "spawn_tasks", spawn_tasks)
    monkeypatch.setattr(kopf, "run_tasks", lambda arguments, **_: operator(SimpleNamespace(**arguments)))


async def terminate(started):
    os.kill(os.getpid(), signal.SIGTERM)
    async with asyncio.timeout(60):
        await started.stop_flag


@pytest.fixture
def readiness(monkeypatch):
    """`readiness.waits()` returns why /readyz would fail."""
    found = SimpleNamespace()

    def serving(_url, waits):
        found.waits = waits
        return contextlib.nullcontext()

    monkeypatch.setattr(app.probes, "serving", serving)
    return found


@pytest.mark.parametrize("fault", ["missed", "broken", "exited"])
def test_kopf_restarts_after_missed_events_or_crash(monkeypatch, served, fault):
    starts = []

    async def operator(started):
        starts.append(started.memo.get("controller"))
        started.memo.controller = "of the start before"
        if len(starts) > 1:
            await terminate(started)
        elif fault == "broken":
            raise RuntimeError("an ERROR event that is no 410")
        elif fault == "missed":
            served[0].reasons.put_nowait("changes of OVNKubeConfigs were missed")
            await started.stop_flag

    replace_kopf(monkeypatch, operator)
    assert run() == 0
    assert starts == [None, None]


@pytest.mark.usefixtures("served")
@pytest.mark.parametrize("lost", [False, True])
def test_runs_cluster_wide_until_leadership_is_lost(monkeypatch, *, lost):
    starts = []

    async def operator(started):
        starts.append(started)
        if lost:
            started.memo.leader.lost.set()
            await started.stop_flag
        else:
            await terminate(started)

    replace_kopf(monkeypatch, operator)
    assert run() == int(lost)
    (started,) = starts
    assert (started.registry, started.clusterwide) == (app.registry, True)
    assert (started.memo.access, started.memo.images) == (ACCESS, {"agent": "i"})
    assert started.memo.leader.ended


@pytest.mark.usefixtures("served")
def test_kopf_starts_for_a_user_without_a_name(monkeypatch):
    for name in ("LOGNAME", "USER", "LNAME", "USERNAME", "HOME", "POD_ID"):
        monkeypatch.delenv(name, raising=False)
    monkeypatch.setattr(pwd, "getpwuid", {}.__getitem__)
    registry, outcomes = kopf.OperatorRegistry(), []

    def finish(outcome):
        outcomes.append(outcome)
        os.kill(os.getpid(), signal.SIGTERM)

    @kopf.on.startup(registry=registry)
    async def startup(**_):
        finish("started")
        await asyncio.Event().wait()

    monkeypatch.setattr(app, "registry", registry)
    monkeypatch.setattr(app.logger, "exception", finish)
    assert run() == 0
    assert outcomes == ["started"]


@pytest.mark.usefixtures("served")
@pytest.mark.parametrize("when", ["before the error", "before the restart"])
def test_failing_operator_stops_on_sigterm(monkeypatch, when):
    starts = []

    async def operator(started):
        starts.append(started)
        if when == "before the error":
            await terminate(started)
        else:
            asyncio.get_running_loop().call_soon(os.kill, os.getpid(), signal.SIGTERM)
        raise RuntimeError("broken")

    replace_kopf(monkeypatch, operator)
    monkeypatch.setattr(app, "RESTART_DELAY", 3600)
    assert run() == 0
    assert len(starts) == 1
    assert starts[0].memo.leader.ended


@pytest.mark.usefixtures("served")
def test_not_ready_while_kopf_keeps_failing(monkeypatch, readiness):
    seen = []

    async def operator(started):
        started.ready_flag.set()
        seen.append(readiness.waits())
        if len(seen) < 3:
            raise RuntimeError("broken")
        monkeypatch.setattr(app, "RECOVERY", 0)
        seen.append(readiness.waits())
        await terminate(started)

    replace_kopf(monkeypatch, operator)
    assert run() == 0
    failing = "Reconciling has stopped with an error, and is being restarted: RuntimeError: broken. See the log."
    assert seen == ["", failing, failing, ""]


def test_ready_once_kopf_has_delivered_every_resource(monkeypatch, served, readiness):
    ready = []

    async def operator(started):
        ready.append(not readiness.waits())
        served[0].uids = {"u"}
        started.memo.controller = SimpleNamespace(configs={})
        started.ready_flag.set()
        ready.append(not readiness.waits())
        started.memo.controller.configs["u"] = {}
        ready.append(not readiness.waits())
        await terminate(started)

    replace_kopf(monkeypatch, operator)
    assert run() == 0
    assert ready == [False, False, True]


def test_kopf_does_not_kill_the_process_after_an_error():
    assert settings().process.ultimate_exiting_timeout is None


@pytest.mark.usefixtures("served")
def test_standby_is_ready_only_as_a_successor(monkeypatch, readiness):
    seen = []

    async def acquire(leader):
        leader.waits = "Waiting."
        seen.append(readiness.waits())
        leader.is_successor = True
        seen.append(readiness.waits())
        os.kill(os.getpid(), signal.SIGTERM)
        await asyncio.Event().wait()

    monkeypatch.setattr(Leader, "acquire", acquire)
    assert run() == 0
    assert seen == ["Waiting.", ""]
