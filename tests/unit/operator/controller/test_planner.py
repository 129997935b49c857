"""Tests for partial plans in the running operator, from the watches to the status."""

import contextlib
import datetime as dt

import pytest

from dpu_operator.model.fields import name_of
from dpu_operator.model.objects import TENANT_NODE_ANNOTATION
from dpu_operator.observe.watches import dpu_cluster, journal
from dpu_operator.plan import reports
from dpu_operator.plan.delivery import pool_state
from dpu_operator.plan.partial import replan
from dpu_shared import node_report
from tests.unit.operator.api_server import ApiServer
from tests.unit.operator.controller.infra_changes import change
from tests.unit.operator.example_world import NAMESPACE, NOW, POOL
from tests.unit.operator.lines import counted_lines
from tests.unit.operator.operator_stage import card_report, kubeconfig, later, opened, stored_objects
from tests.unit.operator.plan.partial.fleet_events import at, merged, note
from tools.bench.worlds import worlds
from tools.lab.cluster import mco_rules

DEGRADED = note(node_report.STATE, "Degraded")
HEARTBEAT = note(node_report.TIME, "2026-05-20T12:01:00Z")


@contextlib.asynccontextmanager
async def serving(monkeypatch, dpus=12):
    ((infra, tenant),) = worlds(dpus, 1)
    cards = [card_report(name_of(host), f"02:01:00:00:00:{number:02x}") for number, host in enumerate(tenant.nodes)]
    async with opened(monkeypatch, tenant=[*stored_objects(tenant), *cards]) as stage:
        pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"namespace": NAMESPACE}, "spec": {"hostNetwork": True}}
        for obj in (*infra.nodes, *(merged(each, pod) for each in infra.pods)):
            stage.infra.put(obj)
        await stage.start()
        await stage.settled()
        await stage.until(lambda: stage.session.watches.tenant_cluster().card_macs)
        await stage.session._plan()
        yield stage


@pytest.mark.exhaustive
async def test_cost_of_a_report_is_independent_of_dpu_count(monkeypatch):
    async def lines_with(dpus):
        async with serving(monkeypatch, dpus) as stage:
            stage.session.wake = lambda: None
            for number in range(dpus):
                await change(stage, number, HEARTBEAT)
            await change(stage, 8, DEGRADED)
            monkeypatch.setattr(reports, "_cache", {})  # its content depends on when the session last planned
            with counted_lines() as lines:
                _, plan = await stage.session._plan()
            assert (plan.counts.configured, plan.counts.unwell) == (dpus - 1, {"dpu-8": "Degraded"})
            return lines

    await lines_with(20)  # compiles regular expressions, unless an earlier test has
    assert await lines_with(20) == await lines_with(60)


async def test_a_report_reaches_the_status_without_a_full_plan(monkeypatch):
    async with serving(monkeypatch) as stage:
        monkeypatch.setattr(replan, "full_plan", None)
        await change(stage, 8, DEGRADED)
        await stage.until(lambda: stage.condition("HostsConfigured") == ("False", "Degraded"))
        assert stage.status()["dpus"] == {"total": 12, "mapped": 12, "configured": 11, "unwell": ["dpu-8"]}
        await change(stage, 8, note(node_report.STATE, "Ready"))
        await stage.until(lambda: stage.condition("HostsConfigured") == ("True", "Configured"))


async def test_claim_on_an_idle_dpus_host_is_rejected(monkeypatch):
    async with serving(monkeypatch) as stage:
        await change(stage, 8, note(TENANT_NODE_ANNOTATION, "host-9"))
        await stage.until(lambda: stage.condition("NodesMapped") == ("False", "TenantNodeShared"))


async def test_idle_heartbeats_are_read_before_alert_fires(monkeypatch):
    async with serving(monkeypatch) as stage:
        await change(stage, 9, HEARTBEAT)
        later(stage, 200)
        _, plan = await stage.session._plan()
        assert plan.wake_at == NOW + dt.timedelta(minutes=4)
        stage.now = plan.wake_at
        _, plan = await stage.session._plan()
        assert plan.counts.heard["dpu-9"] == NOW + dt.timedelta(minutes=1)


async def test_tenant_changes_survive_a_kubeconfig_switch(monkeypatch):
    async with serving(monkeypatch) as stage:
        (server,) = stage.tenants
        stage.tenants[server] = ApiServer(obj for obj in stage.tenant.objects.values() if name_of(obj) != "host-9")
        stage.replace_kubeconfig(kubeconfig(token="another-m4rk3r"))
        await stage.until(lambda: stage.condition("NodesMapped") == ("False", "TenantNodeUnknown"))


async def test_failed_partial_plan_is_followed_by_a_full_one(monkeypatch, caplog):
    async with serving(monkeypatch) as stage:
        monkeypatch.setattr(replan, "partial_plan", None)
        await change(stage, 8, DEGRADED)
        await stage.until(lambda: "This reconcile failed" in caplog.text)
        stage.session.wake()
        await stage.until(lambda: stage.condition("HostsConfigured") == ("False", "Degraded"))


async def test_running_configs_of_a_pool_track_node_changes(monkeypatch):
    async with serving(monkeypatch) as stage:
        watches, pool = stage.controller.infra, stage.infra.objects[POOL]
        (other_config,) = pool_state.running(pool, watches.nodes)
        leaves = at("metadata labels", {pool_state.role_label("dpu"): None})
        a, b = (note(mco_rules.CURRENT, name) for name in "ab")
        for number, patch, running in ((1, a, "a"), (2, a, "a"), (1, b, "ab"), (2, leaves, "b"), (1, a, "a")):
            await change(stage, number, patch)
            assert watches._running.of(pool) == [*running, other_config]
        assert watches._running.of(merged(pool, at("spec nodeSelector matchLabels other", ""))) == []


async def add_other_dpus(stage, numbers):
    """Add DPUs that are not in this resource's pool."""
    for number in numbers:
        stage.infra.put({"apiVersion": "v1", "kind": "Node", "metadata": {"name": f"dpu-{number}"}})
    await stage.until(lambda: stage.controller.infra.nodes.get(f"dpu-{numbers[-1]}").object)
    await stage.session._plan()


async def test_reports_from_other_pools_add_no_planning_work(monkeypatch):
    monkeypatch.setattr(journal, "MOST", 20)
    async with serving(monkeypatch) as stage:
        stage.session.wake = lambda: None
        await add_other_dpus(stage, range(100, 130))

        async def lines_after_reports(numbers):
            for number in numbers:
                await change(stage, number, DEGRADED)
                stage.controller.infra.found()  # as the other pool's reconciler would do
            with counted_lines() as lines:
                await stage.session._plan()
            return lines

        await stage.session._plan()  # keeps one-time setup out of the counts
        one = await lines_after_reports([100])
        assert await lines_after_reports(range(101, 110)) == one
        assert await lines_after_reports(range(110, 130)) == one


async def test_dpu_joining_the_pool_counts_with_its_config(monkeypatch):
    async with serving(monkeypatch) as stage:
        stage.session.wake = lambda: None
        await add_other_dpus(stage, [100])
        joins = at("metadata labels", {pool_state.role_label("dpu"): ""})
        for patch in (DEGRADED, joins, note(mco_rules.CURRENT, "a")):
            await change(stage, 100, patch)
        _, plan = await stage.session._plan()
        assert plan.counts.total == 13
        running, pool = stage.controller.infra._running, stage.infra.objects[POOL]
        assert running.of(pool)[0] == "a"
        await change(stage, 100, note(mco_rules.CURRENT, "b"))
        assert running.of(pool)[0] == "b"


async def test_first_plan_has_all_its_inputs(monkeypatch):
    """Each input that arrives later costs another full plan for each tenant."""
    inputs, full_plan = [], replan.full_plan

    def recorded(infra, tenant, **options):
        inputs.append((infra.node_credential_unverified, tenant.objects))
        return full_plan(infra, tenant, **options)

    async def compare(*_):
        return dpu_cluster.Comparison(done=True)

    monkeypatch.setattr(replan, "full_plan", recorded)
    monkeypatch.setattr(dpu_cluster, "has_same_endpoint", lambda *_: False)
    monkeypatch.setattr(dpu_cluster, "compare", compare)
    async with serving(monkeypatch):
        assert inputs[0] == inputs[-1]
