"""Leader election against a fake server. tests/cluster repeats it on a real one."""

import asyncio
import os
from types import SimpleNamespace

import pytest

from dpu_operator.kube import leader
from dpu_operator.kube.access import Access
from dpu_operator.kube.errors import ApiError, Unreachable
from dpu_operator.kube.leader import PLACE, Leader, Process, Times
from dpu_operator.model.kinds import LEASE, POD
from dpu_operator.model.objects import Ref
from tests.unit.operator.api_server import ApiServer
from tools.programs.waiting import until

QUICK = Times(duration=1, margin=0.5, renewal=0.05, again=0.01)


class Server(ApiServer):
    """A fake server that enforces resourceVersion preconditions."""

    def patch_now(self, ref, body, *, subresource=None):
        seen, live = body["metadata"].get("resourceVersion"), self.objects.get(ref)
        if seen and live is not None and live["metadata"]["resourceVersion"] != seen:
            raise ApiError(409, "Conflict", "the object has been modified")
        return super().patch_now(ref, body, subresource=subresource)

    async def delete(self, ref, *, uid=None, version=None):
        assert version == self.objects[ref]["metadata"]["resourceVersion"]
        await super().delete(ref, uid=uid)


@pytest.fixture
def server(monkeypatch):
    made = Server()
    monkeypatch.setattr(leader, "Cluster", lambda _: made)
    return made


def operator(name):
    return Leader(Access(server="https://s", ca_pem="CA"), Process(name, name, 1), QUICK)


def held_by(server, holder, **more):
    meta = {"name": PLACE.name, "namespace": PLACE.namespace}
    spec = {"holderIdentity": holder, "leaseDurationSeconds": 1000, **more}
    server.put({"apiVersion": LEASE.api_version, "kind": LEASE.kind, "metadata": meta, "spec": spec})


def holder(server):
    """Return the Lease's holder, or "" if there is none."""
    return server.objects.get(PLACE, {}).get("spec", {}).get("holderIdentity", "")


@pytest.mark.parametrize("process", [Process("olm", "pod-1", 1), Process("", "laptop.example", 4711)])
def test_identity_round_trips(process):
    assert Process.named(process.identity) == process


def test_pod_recognizes_its_deployment():
    pod = Process("home", "dpu-network-operator-olm-5d8c9-x2x7b", 1)
    assert pod.is_of("home/dpu-network-operator-olm")
    assert not any(map(pod.is_of, ("home/dpu-network-operator", "elsewhere/dpu-network-operator-olm")))


def test_unknown_identity_is_shown_verbatim():
    assert "another program" in str(Process.named("another program"))


def test_a_pod_knows_its_namespace(tmp_path, monkeypatch):
    (tmp_path / "namespace").write_text("olm\n")
    monkeypatch.setattr(leader, "SERVICE_ACCOUNT_FOLDER", tmp_path)
    assert (Process.this().namespace, Process.this().pid) == ("olm", os.getpid())


async def test_one_of_two_leads_and_the_other_takes_over(server):
    one, other = operator("one"), operator("other")
    tasks = {asyncio.create_task(each.acquire()): each for each in (one, other)}
    done, waiting = await asyncio.wait(tasks, timeout=60, return_when=asyncio.FIRST_COMPLETED)
    await asyncio.sleep(0.1)
    assert [task.done() for task in waiting] == [False]
    (first,), (second,) = ([tasks[task] for task in part] for part in (done, waiting))
    await until(lambda: "Another operator is active" in second.waits)
    await first.release()
    async with asyncio.timeout(60):
        await asyncio.wait(waiting)
    assert second.waits == ""


async def test_former_leader_may_not_write(server):
    one = operator("one")
    await one.acquire()
    await one.confirm()
    held_by(server, "other/other/1")
    async with asyncio.timeout(60):
        await one.hold()
    with pytest.raises(TimeoutError):
        async with asyncio.timeout(0.05):
            await one.confirm()


async def test_deleted_or_modified_lease_is_reacquired(server):
    one = operator("one")
    await one.acquire()
    keeping = asyncio.create_task(one.hold())
    server.remove(PLACE)
    await until(lambda: holder(server) == "one/one/1")
    touched = server.patch_now(PLACE, {"metadata": {"annotations": {"note": "x"}}})
    await until(lambda: server.objects[PLACE]["spec"]["renewTime"] != touched["spec"]["renewTime"])
    assert not keeping.done()
    assert holder(server) == "one/one/1"
    keeping.cancel()


@pytest.mark.parametrize("renewed", [True, False])
async def test_lease_does_not_expire_while_renewed_or_during_an_outage(server, monkeypatch, renewed):
    now = [0.0]
    monkeypatch.setattr(leader, "time", SimpleNamespace(monotonic=lambda: now[0]))
    held_by(server, "other/other/1", leaseDurationSeconds=10)
    reads = []

    async def record_read(ref):
        reads.append(ref)

    async def several_reads():
        enough = len(reads) + 3
        await until(lambda: len(reads) >= enough)

    server.read_gate = record_read
    waiting = asyncio.create_task(operator("one").acquire())
    for _ in range(4):
        await several_reads()
        now[0] += 9
        await several_reads()
        if renewed:
            held_by(server, "other/other/1", leaseDurationSeconds=10, renewTime=str(now))
        else:
            server.cut(Unreachable("gone"))
            await several_reads()
            server.repair()
    assert not waiting.done()
    await several_reads()
    now[0] += 11
    async with asyncio.timeout(60):
        await waiting


OLD_POD = Ref(POD, "home", "operator-aaaaa-x2x7b")
TERMINATING = {"deletionTimestamp": "2026-05-20T12:00:00Z"}


def behind_old_pod(server, name, *, evicted_by="", **metadata):
    """Return an operator in the namespace of OLD_POD, which holds the Lease."""
    held_by(server, f"home/{OLD_POD.name}/1")
    conditions = [{"type": "DisruptionTarget", "status": "True", "reason": evicted_by}] if evicted_by else []
    metadata |= {"name": OLD_POD.name, "namespace": "home"}
    server.put({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "status": {"conditions": conditions}})
    return Leader(Access(server="https://s", ca_pem="CA"), Process("home", name, 1), QUICK)


@pytest.mark.parametrize(
    ("name", "metadata", "message", "is_successor"),
    [
        pytest.param("operator-bbbbb-zzzzz", {}, "same Deployment", True, id="upgrade"),
        pytest.param("operator-bbbbb-zzzzz", TERMINATING, "same Deployment", False, id="upgrade after a node failure"),
        pytest.param("operator-aaaaa-zzzzz", TERMINATING, "same Deployment", False, id="node failure"),
        pytest.param("operator-aaaaa-zzzzz", {}, "same Deployment", False, id="second replica"),
        pytest.param("operator-olm-bbbbb-zzzzz", {}, "uninstall it", False, id="second installation"),
    ],
)
async def test_standby_knows_its_own_deployment(server, name, metadata, message, is_successor):
    standby = behind_old_pod(server, name, **metadata)
    waiting = asyncio.create_task(standby.acquire())
    await until(lambda: OLD_POD.name in standby.waits)
    assert message in standby.waits
    assert standby.is_successor is is_successor
    server.remove(OLD_POD)
    async with asyncio.timeout(60):
        await waiting
    assert (standby.waits, standby.is_successor) == ("", False)


async def test_deleted_pod_of_a_lost_node_keeps_its_lease_until_it_expires(server, monkeypatch):
    now, reads = [0.0], []
    monkeypatch.setattr(leader, "time", SimpleNamespace(monotonic=lambda: now[0]))
    standby = behind_old_pod(server, "operator-aaaaa-zzzzz", evicted_by="DeletionByTaintManager", **TERMINATING)
    waiting = asyncio.create_task(standby.acquire())
    await until(lambda: OLD_POD.name in standby.waits)

    async def record_read(ref):
        reads.append(ref)

    server.remove(OLD_POD)
    server.read_gate = record_read
    await until(lambda: reads.count(OLD_POD) > 2 or waiting.done())
    assert not waiting.done()
    now[0] += 1001
    async with asyncio.timeout(60):
        await waiting
