"""Metrics, alerts and docs are consistent with each other."""

import re

import pytest

from tests.unit.docpages import ROOT, anchors, code_spans, page, rows
from tests.unit.metric_catalog import RULES, families

ALERTS = {rule["alert"]: rule for group in RULES["spec"]["groups"] for rule in group["rules"]}
TABLES = page("metrics.md")


def test_metric_table_matches_served_metrics():
    table = {
        code_spans(row[0])[0]: set(code_spans(row[2])) for row in rows(TABLES) if row[0].startswith("`dpu_operator_")
    }
    summary = "dpu_operator_reconcile_seconds"
    served = {re.sub(f"{summary}_(sum|count)", summary, name): labels for name, labels in families().items()}
    assert table == served


@pytest.mark.parametrize("alert", ALERTS)
def test_alerts_use_served_metrics_and_link_to_docs(alert):
    rule = ALERTS[alert]
    selectors = re.findall(r"(dpu_operator_\w+)(?:\{(.*?)\})?", rule["expr"], re.DOTALL)
    assert selectors
    for name, labels in selectors:
        assert set(re.findall(r"(\w+)!?=", labels)) <= families()[name], name
    explained = set(code_spans(page("troubleshooting.md")))
    assert {
        word for alternatives in re.findall(r'reason!~"(.*?)"', rule["expr"]) for word in alternatives.split("|")
    } <= explained
    file, _, anchor = rule["annotations"]["runbook"].partition("#")
    assert anchor in anchors(ROOT / file)
