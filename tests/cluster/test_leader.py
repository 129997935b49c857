"""Two operators in one cluster: one acts, whoever has installed the other and where."""

import asyncio
import contextlib

import pytest

from dpu_operator.kube.kubeconfig.admin_access import admin_access
from dpu_operator.kube.leader import Leader, Process, Times
from tests.cluster import health
from tests.cluster.health import asked
from tools.lab.cluster import audit
from tools.lab.operator_run import OperatorProcess
from tools.lab.stage import CONFIG, argv, config
from tools.programs.ports import free_port

LEASE = "coordination.k8s.io/v1/Lease", "dpu-network-operator", "kube-system"
QUICK = Times(duration=2, margin=1, renewal=0.2, again=0.1)


def test_a_second_operator_says_who_acts_writes_nothing_and_takes_over_as_soon_as_the_first_is_gone(idle):
    admin, here = idle.lab.infra.admin, f"http://127.0.0.1:{free_port()}"
    idle.process.start()
    first = idle.process.process
    assert first is not None
    idle.wait(lambda: admin.find(*LEASE), "the first operator to act")
    options = ("--liveness", f"{here}/healthz")
    second = OperatorProcess(argv(idle.kubeconfig, *options), idle.folder, idle.process.env, name="second")
    second.start()
    try:
        idle.wait(lambda: asked(f"{here}/readyz")[0] == 503 and "Another" in second.text(), "the second to wait")
        _, sentence = asked(f"{here}/readyz")
        assert f"Another operator is active in this cluster: process {first.pid} on " in sentence
        assert sentence.strip() in second.text()
        assert asked(f"{here}/healthz")[0] == 200, "it is not to be killed for that"

        mark = audit.now()
        idle.process.kill()
        admin.create(config())
        idle.wait(lambda: asked(f"{here}/readyz")[0] == 200, "the second to take over", 10)
        idle.wait(lambda: health.made(idle), "the second to act")
        assert audit.writes(idle.lab.infra.audit_log, user=idle.account.user, since=mark)
        assert second.terminate() == 0
        assert admin.find(*LEASE) is None, "the next one need not wait"
    finally:
        if second.alive():
            second.kill()
        idle.process.start()  # whoever cleans up expects it
        idle.wait(lambda: admin.find(CONFIG, "cluster", "tenant-1"), "the resource")


@contextlib.asynccontextmanager
async def leading(leader):
    """It acts, and keeps to it until the end of the `with`."""
    async with asyncio.timeout(20):
        await leader.acquire()
        keeping = asyncio.create_task(leader.hold())
        try:
            yield keeping
        finally:
            keeping.cancel()
            await leader.release()


async def test_one_that_is_cut_off_writes_nothing_once_another_may_act_and_ends_when_it_hears_of_it(installed):
    infra = installed.lab.infra
    direct = installed.account.write_kubeconfig(
        installed.folder / "direct.kubeconfig", installed.account.access(infra.direct_url)
    )
    first = Leader(admin_access(str(installed.kubeconfig)), Process("olm", "one", 1), QUICK)
    second = Leader(admin_access(str(direct)), Process("helm", "two", 1), QUICK)
    async with leading(first) as keeping:
        await first.confirm()
        waiting = asyncio.create_task(second.acquire())
        await asyncio.sleep(3 * QUICK.duration / 2)  # longer than it would take if nobody renewed it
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


async def test_an_api_server_that_is_away_makes_nobody_lead_and_nobody_end(installed):
    """Time in which nobody can renew the Lease is nobody's fault."""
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
async def test_the_pod_of_the_same_installation_does_not_wait_for_one_that_has_ended_without_a_word(installed, gone):
    """Be it another one, or the container before it in the same one. Their Lease would last for hours."""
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
