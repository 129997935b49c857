"""/metrics reflects the last plan of each resource, and drops resources that are deleted."""

import datetime as dt

import pytest
import pytest_asyncio

from dpu_operator.model.planned import Counts, TenantPlan
from dpu_operator.report.metrics import LABEL_LIMIT, Metrics, Record
from tests.unit.card_telemetry import FUNCTION, RUNNING, UPDATE, card, node_with
from tests.unit.operator.example_world import NOW, healthy
from tests.unit.operator.operator_stage import CONFIG, opened
from tests.unit.operator.plan.conditions.condition_changes import credential, first_node, forgotten
from tests.unit.operator.report.scraped_metrics import scraped

AGENT = "dpu.openshift.io/agent-"
Samples = dict[tuple[str, ...], float]


def scrape_plan(plan, now=NOW):
    records = {"tenant-1/cluster": Record(plan, done=2, failed=1, seconds=0.5)}
    return scraped(Metrics(lambda: records, lambda: now).text())


def test_metrics_match_the_plan():
    world = healthy()
    first_node(world, **{"dpu.openshift.io/tenant-node": "", "dpu.openshift.io/agent-time": "2026-01-01T00:00:00Z"})
    end = NOW + dt.timedelta(days=90)
    credential(world, expires=end)
    plan = world.plan()
    found, name = scrape_plan(plan), "tenant-1/cluster"
    assert found["condition"] == {(name, c.type, str(c.status), c.reason): 1 for c in plan.conditions}
    assert found["credential_expiry_timestamp_seconds"] == {(name, "tenant-kubeconfig"): end.timestamp()}
    assert found["dpus"] == {(name, "Ready"): 2, (name, "AgentSilent"): 1}
    assert (found["dpus_mapped"], found["dpus_serving"]) == ({(name,): 2}, {(name,): 3})
    assert found["dpu_unwell"] == {(name, "dpu-0", "NotMapped"): 1}
    assert found["dpus_unwell"] == {(name,): 1}
    assert found["tenant_info"] == {(name, plan.facts["tenantVersion"]): 1}
    silent = dt.datetime(2026, 1, 1, tzinfo=dt.UTC).timestamp()
    assert found["agent_oldest_report_timestamp_seconds"] == {(name,): silent}
    assert found["reconciles_total"] == {(name, "done"): 2, (name, "failed"): 1}
    assert (found["reconcile_seconds_count"], found["reconcile_seconds_sum"]) == ({(name,): 3}, {(name,): 0.5})


def test_agent_is_silent_after_five_minutes():
    world, name = healthy(), "tenant-1/cluster"
    for ref, minutes in zip(world.nodes(), (4, 6, 0), strict=True):
        last_report = NOW - dt.timedelta(minutes=minutes)
        world.edit(ref, lambda n, h=last_report: n["metadata"]["annotations"].update({AGENT + "time": h.isoformat()}))
    found = scrape_plan(world.plan())
    assert found["agents_silent"] == {(name,): 1}
    assert found["agent_silent_since_timestamp_seconds"] == {(name, "dpu-1"): NOW.timestamp() - 360}
    assert scrape_plan(world.plan(), NOW + dt.timedelta(minutes=2))["agents_silent"] == {(name,): 2}, (
        "nothing else happened"
    )
    first_node(world, **{AGENT + "state": ""})
    world.edit(world.nodes()[0], lambda node: node["metadata"].update(creationTimestamp="2026-05-20T10:00:00Z"))
    found = scrape_plan(world.plan())["agent_silent_since_timestamp_seconds"]
    assert found[name, "dpu-0"] == NOW.timestamp() - 7200


def test_unknown_release_has_no_tenant_info():
    world = healthy()
    forgotten(world)
    assert "tenant_info" not in scrape_plan(world.plan())


def test_unhealthy_dpus_are_all_counted_and_twenty_named():
    names = [f"dpu-{number}" for number in range(50)]
    counts = Counts(unwell=dict.fromkeys(names, "Blocked"), heard=dict.fromkeys(names, NOW - dt.timedelta(hours=1)))
    found = scrape_plan(TenantPlan((), (), counts=counts))
    for number, named in (("dpus_unwell", "dpu_unwell"), ("agents_silent", "agent_silent_since_timestamp_seconds")):
        assert (found[number], len(found[named])) == ({("tenant-1/cluster",): 50}, 20)


def scrape_card(node):
    records = {"a/b": Record(TenantPlan((), (), counts=Counts(heard={"dpu": NOW})))}
    found = scraped(Metrics(lambda: records, lambda: NOW, {"dpu": node}.get).text())
    return {name: values for name, values in found.items() if name.startswith("dpu_")}


def test_card_metrics_match_the_report():
    dpu = ("a/b", "dpu")
    assert scrape_card(node_with(card(link="down", fatal=True, stored=UPDATE), NOW)) == {
        "dpu_uplink_up": {dpu: 0},
        "dpu_firmware_info": {(*dpu, RUNNING, UPDATE): 1},
        "dpu_health_reporter_error": {(*dpu, FUNCTION, "fw_fatal"): 1},
        "dpu_health_errors_total": {(*dpu, FUNCTION): 1},
        "dpu_firmware_errors_total": {(*dpu, FUNCTION): 0},
        "dpu_flows": {dpu: 40},
        "dpu_flows_offloaded": {dpu: 36},
    }
    assert scrape_card(node_with(card(flows=None), NOW)) == {
        "dpu_uplink_up": {dpu: 1},
        "dpu_firmware_info": {(*dpu, RUNNING, RUNNING): 1},
        "dpu_firmware_errors_total": {(*dpu, FUNCTION): 0},
        "dpu_health_errors_total": {(*dpu, FUNCTION): 0},
    }


@pytest.mark.parametrize(
    "node",
    [None, node_with(None, NOW), node_with(card(), NOW - dt.timedelta(minutes=6)), node_with(card(), NOW, boot="old")],
    ids=["deleted", "older agent", "silent", "earlier boot"],
)
def test_card_without_a_current_report_has_no_metrics(node):
    assert scrape_card(node) == {}


@pytest_asyncio.fixture
async def stage(monkeypatch):
    async with opened(monkeypatch) as made:
        yield made


async def test_deleted_resource_has_no_metrics(stage):
    await stage.start()
    await stage.settled()
    metrics = Metrics(stage.controller.records, stage.controller.clock)
    assert scraped(metrics.text())["reconciles_total"][f"{CONFIG.namespace}/{CONFIG.name}", "done"] > 0
    for uid in list(stage.controller.configs):
        await stage.controller.deleted(uid)
    assert set(scraped(metrics.text())) == {"info"}


def test_label_values_have_a_bounded_length_and_character_set():
    counts = Counts(unwell={"a\x1b": "NotMapped", "a\ud800": "NotMapped"})
    plan = TenantPlan((), (), facts={"tenantVersion": '4.20"\n<$(x)' + "9" * 100_000}, counts=counts)
    text = Metrics(lambda: {"a/b": Record(plan)}, lambda: NOW).text()
    assert scraped(text)["tenant_info"] == {("a/b", "4.20_____x_".ljust(LABEL_LIMIT, "9")): 1}
    assert text.count(b'dpu="a_"') == 1
