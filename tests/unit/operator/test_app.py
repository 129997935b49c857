"""kopf's wiring: its settings, and handlers that do nothing but wake a reconciler."""

import asyncio
import itertools
from types import SimpleNamespace
from typing import Any, cast

import kopf
import pytest

from dpu_operator import app
from dpu_operator.kinds import OVN_KUBE_CONFIG
from dpu_operator.kube.access import Access
from dpu_operator.model.objects import FINALIZER
from tests.unit.operator.worlds import example_config
from tools.lab.cluster.pki import Authority

wired = app
"""The handlers with the arguments that they use; kopf's types ask for all."""


class Controller:
    """Notes what it is told."""

    def __init__(self, waits_for=""):
        self.told = []
        self.waits_for = waits_for

    def updated(self, config):
        self.told.append(("updated", config))

    async def deleted(self, uid):
        self.told.append(("deleted", uid))

    async def run(self, uid, until):
        await until
        self.told.append(("run", uid))

    async def remove(self, uid):
        self.told.append(("remove", uid))
        return self.waits_for

    async def close(self):
        self.told.append("closed")


def memo(controller=None, **more):
    return SimpleNamespace(controller=controller, **more)


def settings():
    made = kopf.OperatorSettings()
    app.configure(made)
    return made


def test_whatever_kopf_writes_on_a_users_object_bears_our_own_domain():
    persistence = settings().persistence
    assert persistence.finalizer == FINALIZER
    body = kopf.Body({"metadata": {"annotations": {}}, "spec": {"a": 1}})
    patch = kopf.Patch({})
    progress = {"started": "x", "stopped": None, "delayed": None, "retries": 1, "success": False, "failure": False}
    persistence.progress_storage.store(key=kopf.HandlerId("remove"), record=progress, body=body, patch=patch)
    names = list(patch["metadata"]["annotations"])
    assert names
    assert all(name.startswith("dpu.openshift.io/") for name in names)


def test_kopf_keeps_no_copy_of_the_spec_and_sees_no_change():
    storage = settings().persistence.diffbase_storage
    body, patch = kopf.Body({"metadata": {}, "spec": {"a": 1}}), kopf.Patch({})
    storage.store(body=body, patch=patch, essence=storage.build(body=body))
    assert not patch
    assert storage.fetch(body=body) == storage.build(body=body)


def test_kopf_neither_peers_nor_scans_nor_posts_log_lines():
    made = settings()
    assert made.peering.standalone
    assert made.scanning.disabled
    assert not made.posting.enabled
    assert made.watching.server_timeout == 1800
    assert made.watching.inactivity_timeout is not None


def test_no_number_of_refusals_ends_the_operator():
    """kopf gives up, and ends, when its backoffs do: an API server that starts may refuse for minutes."""
    backoffs = settings().networking.error_backoffs
    first = list(itertools.islice(backoffs, 1000))
    assert len(first) == 1000
    assert first[0] < 0.5
    assert max(first) <= 5
    assert list(itertools.islice(backoffs, 1000)) == first, "each request begins anew"


def test_each_cause_has_its_handler_and_only_our_resource_is_watched():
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


async def test_a_resource_that_was_seen_is_handed_on_as_plain_data_without_managed_fields():
    config = example_config()
    config["metadata"]["managedFields"] = [{"manager": "kubectl"}]
    controller, body = Controller(), kopf.Body(cast("Any", config))
    await wired.updated(memo=memo(controller), body=body)
    ((_, seen),) = controller.told
    assert type(seen) is dict
    assert type(seen["metadata"]) is dict
    assert seen == example_config()


@pytest.mark.parametrize("kind", [None, "ADDED", "MODIFIED", "DELETED"])
async def test_only_a_deletion_makes_a_resource_gone(kind):
    controller = Controller()
    await wired.deleted(memo=memo(controller), type=kind, uid="u")
    assert controller.told == ([("deleted", "u")] if kind == "DELETED" else [])


async def test_the_loop_of_a_resource_ends_when_kopf_says_so():
    controller, stop = Controller(), asyncio.Event()
    task = asyncio.create_task(wired.reconcile(memo=memo(controller), uid="u", stopped=stop))
    await asyncio.sleep(0)
    assert not task.done()
    stop.set()
    async with asyncio.timeout(60):
        await task
    assert controller.told == [("run", "u")]


@pytest.mark.parametrize(("retry", "delay"), [(0, 1.0), (1, 2.0), (4, 30.0), (99, 30.0)])
async def test_a_removal_that_waits_is_looked_at_again_ever_more_rarely(retry, delay):
    with pytest.raises(kopf.TemporaryError, match="The pool") as caught:
        await wired.remove(memo=memo(Controller("The pool is not rid of it.")), uid="u", retry=retry)
    assert caught.value.delay == delay


async def test_a_removal_that_is_done_lets_the_finalizer_go():
    controller = Controller()
    await wired.remove(memo=memo(controller), uid="u", retry=0)
    assert controller.told == [("remove", "u")]


async def test_startup_makes_the_controller_and_cleanup_ends_it(monkeypatch):
    controller = Controller()
    told = {"images": 1, "tree": 2, "delivery": 3, "tenant_memory": 5}
    wanted = {**told, "permit": 4}
    monkeypatch.setattr(
        app, "Controller", lambda access, **more: controller if (access, more) == ("a", wanted) else None
    )
    shared = memo(access="a", **told, leader=SimpleNamespace(confirm=4), metrics=None, olm=None)
    await wired.startup(memo=shared, settings=kopf.OperatorSettings())
    assert shared.controller is controller
    await wired.cleanup(memo=shared)
    assert controller.told == ["closed"]


async def test_kopf_gets_a_new_session_at_each_login():
    """It gives up, and the operator ends, where a credential that was refused once comes again."""
    authority = Authority.make("infra").cert
    shared = memo(access=Access(server="https://s", ca_pem=authority, token="t"), leader=SimpleNamespace(confirm=None))
    first, second = await wired.login(memo=shared), await wired.login(memo=shared)
    assert first.server == "https://s"
    assert first != second
    for each in (first, second):
        await each.aiohttp_session.close()


class Served:
    """Serves at once, and says what `reason` is as soon as it is there."""

    waits = ""

    def __init__(self, _cluster):
        self.there = asyncio.Event()
        self.there.set()
        self.reasons = asyncio.Queue()

    async def run(self):
        await asyncio.Event().wait()

    async def lost(self, _heard):
        return await self.reasons.get()


class Leader:
    """Leads at once, and is told to stop by `lost`."""

    waits = ""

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
    monkeypatch.setattr(app, "Served", make)
    monkeypatch.setattr(app, "RESTART_DELAY", 0)
    return made


ACCESS = Access(server="https://s", ca_pem=Authority.make("infra").cert)


@pytest.mark.parametrize("trouble", ["missed", "broken"])
def test_kopf_begins_anew_where_it_has_missed_something_or_broke(monkeypatch, served, trouble):
    starts = []

    async def operator(**arguments):
        starts.append(arguments["memo"].get("controller"))
        arguments["memo"].controller = "of the start before"
        if len(starts) == 1 and trouble == "broken":
            raise RuntimeError("an ERROR event that is no 410")
        if len(starts) == 1:
            served[0].reasons.put_nowait("changes of OVNKubeConfigs were missed")
            await arguments["stop_flag"]

    monkeypatch.setattr(kopf, "operator", operator)
    assert app.run(access=ACCESS, images={}, tree={}, liveness=None) == 0
    assert starts == [None, None]


@pytest.mark.usefixtures("served")
@pytest.mark.parametrize("lost", [False, True])
def test_run_is_one_operator_for_the_whole_cluster_until_another_has_taken_over(monkeypatch, *, lost):
    said = {}

    async def operator(**arguments):
        said.update(arguments)
        if lost:
            arguments["memo"].leader.lost.set()
            await arguments["stop_flag"]

    monkeypatch.setattr(kopf, "operator", operator)
    assert app.run(access=ACCESS, images={"agent": "i"}, tree={}, liveness=None) == int(lost)
    assert (said["registry"], said["clusterwide"]) == (app.registry, True)
    assert (said["memo"].access, said["memo"].images) == (ACCESS, {"agent": "i"})
    assert said["memo"].leader.ended
