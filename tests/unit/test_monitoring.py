"""Metrics, alerts and documents speak of the same things."""

import dataclasses
import datetime as dt
import re
from functools import cache

import pytest

from dpu_operator.model.planned import HostWork
from dpu_operator.report.metrics import Metrics, Record
from tests import libyaml as yaml
from tests.unit.docpages import ROOT, page, rows, ticked
from tests.unit.operator.plan.conditions.test_conditions_turn import expiring, first_node
from tests.unit.operator.worlds import NOW, healthy
from tests.unit.test_docs import anchors

RULES = yaml.safe_load((ROOT / "charts/dpu-network-operator/monitoring/prometheusrule.yaml").read_text())
ALERTS = {rule["alert"]: rule for group in RULES["spec"]["groups"] for rule in group["rules"]}
TABLES = page("metrics.md")


@cache
def families():
    """Each metric with its labels, from a world that has something to say of everything."""
    world = healthy()
    expiring(world)
    first_node(world, **{"dpu.openshift.io/tenant-node": "", "dpu.openshift.io/agent-time": "2026-01-01T00:00:00Z"})
    waiting = HostWork(waiting={("dpu-0", "dpu-host-0"): dt.datetime(2026, 1, 1, tzinfo=dt.UTC)})
    plan = dataclasses.replace(world.plan(), host_work=waiting)
    text = Metrics(lambda: {"tenant-1/cluster": Record(plan)}, lambda: NOW).text().decode()
    found = re.findall(r"^(dpu_operator_\w+)\{(.*)\} ", text, re.MULTILINE)
    return {name: set(re.findall(r'(\w+)="', labels)) for name, labels in found}


def test_the_table_of_metrics_is_what_is_served():
    table = {ticked(row[0])[0]: set(ticked(row[1])) for row in rows(TABLES) if row[0].startswith("`dpu_operator_")}
    summary = "dpu_operator_reconcile_seconds"
    served = {re.sub(f"{summary}_(sum|count)", summary, name): labels for name, labels in families().items()}
    assert table == served


def test_the_table_of_alerts_is_that_of_the_rules():
    table = {ticked(row[0])[0]: row[2] for row in rows(TABLES) if row[0].startswith("`DPU")}
    assert table == {name: rule["for"] for name, rule in ALERTS.items()}


@pytest.mark.parametrize("alert", ALERTS)
def test_an_alert_rests_upon_what_is_served_and_leads_to_where_it_is_explained(alert):
    rule = ALERTS[alert]
    selectors = re.findall(r"(dpu_operator_\w+)(?:\{(.*?)\})?", rule["expr"], re.DOTALL)
    assert selectors
    for name, labels in selectors:
        assert set(re.findall(r"(\w+)!?=", labels)) <= families()[name], name
    explained = set(ticked(page("troubleshooting.md")))
    assert {word for words in re.findall(r'reason!~"(.*?)"', rule["expr"]) for word in words.split("|")} <= explained
    file, _, anchor = rule["annotations"]["runbook"].partition("#")
    assert anchor in anchors(ROOT / file)
