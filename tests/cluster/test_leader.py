"""Leader election: only one operator in a cluster is active, however and wherever each was installed."""

import asyncio
import contextlib

import pytest

from dpu_operator.kube.kubeconfig.admin_access import admin_access
from dpu_operator.kube.leader import Leader, Process, Times
from tests.cluster import health
from tests.cluster.health import http_get
from tools.lab.cluster import audit
from tools.lab.operator_run import OperatorProcess
from tools.lab.stage import CONFIG, argv, config
from tools.programs.ports import free_port

LEASE = "coordination.k8s.io/v1/Lease", "dpu-network-operator", "kube-system"
QUICK = Times(duration=2, margin=1, renewal=0.2, again=0.1)


def test_standby_waits_and_takes_over(idle):
    admin, here = idle.lab.infra.admin, f"http://127.0.0.1:{free_port()}"
    idle.process.start()
    first = idle.process.process
    assert first is not None
    idle.wait(lambda: admin.find(*LEASE), "the first operator to become the leader")
    options = ("--liveness", f"{here}/healthz")
    second = OperatorProcess(argv(idle.kubeconfig, *options), idle.folder, idle.process.env, name="second")
    second.start()
    try:
        idle.wait(
            lambda: http_get(f"{here}/readyz")[0] == 503 and "Another" in second.text(),
            "the second operator to be on standby",
        )
        _, body = http_get(f"{here}/readyz")
        assert f"Another operator is active in this cluster: process {first.pid} on " in body
        assert body.strip() in second.text()
        assert http_get(f"{here}/healthz")[0] == 200, "a standby must pass its liveness probe"

        mark = audit.now()
        idle.process.kill()
        admin.create(config())
        idle.wait(lambda: http_get(f"{here}/readyz")[0] == 200, "the second operator to take over", 10)
        idle.wait(lambda: health.created_objects(idle), "the second operator to reconcile")
        assert audit.writes(idle.lab.infra.audit_log, user=idle.account.user, since=mark)
        assert second.terminate() == 0
        assert admin.find(*LEASE) is None, "the lease is released, so the next leader need not wait"
    finally:
        if second.alive():
            second.kill()
        idle.process.start()  # the cleanup expects a running operator
        idle.wait(lambda: admin.find(CONFIG, "cluster", "tenant-1"), "the resource")


@contextlib.asynccontextmanager
async def leading(leader):
    """Hold the Lease for the duration of the block."""
    async with asyncio.timeout(20):
        await leader.acquire()
        keeping = asyncio.create_task(leader.hold())
        try:
            yield keeping
        finally:
            keeping.cancel()
            await leader.release()


@pytest.mark.long
async def test_partitioned_leader_stops_writing_and_exits(installed):
    infra = installed.lab.infra
    direct = installed.account.write_kubeconfig(
        installed.folder / "direct.kubeconfig", installed.account.access(infra.direct_url)
    )
    first = Leader(admin_access(str(installed.kubeconfig)), Process("olm", "one", 1), QUICK)
    second = Leader(admin_access(str(direct)), Process("helm", "two", 1), QUICK)
    async with leading(first) as keeping:
        await first.confirm()
        waiting = asyncio.create_task(second.acquire())
        await asyncio.sleep(3 * QUICK.duration / 2)  # long enough for the Lease to expire if it were not renewed
        assert not waiting.done()
        assert "pod one in namespace olm" in second.waits

        infra.network().set("cut")
        await waiting
        with pytest.raises(TimeoutError):
            async with asyncio.timeout(0.5):
                await first.confirm()
        infra.network().set("pass")
        await keeping
    await second.release()


@pytest.mark.long
async def test_api_outage_does_not_change_the_leader(installed):
    """An outage during which no candidate can renew the Lease does not count against the leader."""
    access = admin_access(str(installed.kubeconfig))
    first, second = (Leader(access, Process(name, name, 1), QUICK) for name in ("olm", "helm"))
    async with leading(first) as keeping:
        waiting = asyncio.create_task(second.acquire())
        installed.lab.infra.network().set("cut")
        await asyncio.sleep(2 * QUICK.duration)
        installed.lab.infra.network().set("pass")
        await first.confirm()
        await asyncio.sleep(QUICK.duration)
        assert not keeping.done()
        assert not waiting.done()
        waiting.cancel()
    await second.release()


@pytest.mark.parametrize("gone", ["evicted", "next"])
async def test_replacement_takes_lease_of_crashed_pod(installed, gone):
    """The holder is a deleted pod, or an earlier container of the same pod. Its Lease would be valid for hours."""
    space, admin = installed.account.namespace, installed.lab.infra.admin
    kind, name, system = LEASE
    lease = {"holderIdentity": f"{space}/{gone}/1", "leaseDurationSeconds": 10_000}
    admin.apply(
        {
            "apiVersion": kind.rpartition("/")[0],
            "kind": "Lease",
            "metadata": {"name": name, "namespace": system},
            "spec": lease,
        }
    )
    async with leading(Leader(admin_access(str(installed.kubeconfig)), Process(space, "next", 1))):
        assert admin.get(*LEASE)["spec"]["holderIdentity"] == f"{space}/next/1"
