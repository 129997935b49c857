"""The shipped dashboards match their common definition, and the OpenShift console and Grafana can read them."""

import json
import re

import pytest
from grafana_foundation_sdk.cog.encoder import JSONEncoder
from grafana_foundation_sdk.cog.plugins import register_default_plugins
from grafana_foundation_sdk.models.dashboard import Dashboard

from tests import libyaml as yaml
from tests.unit.metric_catalog import families
from tools.dashboards.__main__ import FOLDER, manifests
from tools.dashboards.fleet import FLEET
from tools.dashboards.panels import WIDTH

READERS = ("console", "grafana")


def shipped(reader):
    """Return the JSON model in the ConfigMap. The console uses the first key."""
    manifest = yaml.safe_load((FOLDER / f"{reader}.yaml").read_text())
    (text,) = manifest["data"].values()
    return json.loads(text)


def panels(model):
    """Return the queries of each panel that has any, by title."""
    for item in model.get("rows") or model["panels"]:
        yield from item.get("panels", [item])


def panel_queries(model):
    return {panel["title"]: [target["expr"] for target in panel["targets"]] for panel in panels(model)}


@pytest.mark.parametrize("reader", READERS)
def test_shipped_dashboards_are_up_to_date(reader):
    text = (FOLDER / f"{reader}.yaml").read_text()
    assert yaml.safe_load(text) == manifests()[f"{reader}.yaml"], "run `make dashboards`"


def test_console_and_grafana_have_the_same_queries():
    assert panel_queries(shipped("console")) == panel_queries(shipped("grafana"))
    assert len(panel_queries(shipped("console"))) == sum(len(row.panels) for row in FLEET.rows), "titles are unique"


def test_every_metric_and_label_of_a_query_is_served():
    made_by_queries = {"resource", "version", "problem"}
    known = made_by_queries | {label for labels in families().values() for label in labels}
    for title, queries in panel_queries(shipped("console")).items():
        for query in queries:
            selectors = re.findall(r"(dpu_operator_\w+)(?:\{(.*?)\})?", query)
            assert selectors, title
            for name, labels in selectors:
                assert set(re.findall(r'(\w+)[!=]~?=?"', labels)) <= families()[name], (title, name)
            for labels in re.findall(r"\b(?:by|on) \((.*?)\)", query):
                assert set(filter(None, labels.split(", "))) <= known, title
    (variable,) = shipped("console")["templating"]["list"]
    assert variable["query"] == "label_values(dpu_operator_condition, resource)"
    assert "resource" in families()["dpu_operator_condition"]


def test_console_supports_every_panel():
    """The console's code skips other panel types, and a panel without one of these fields stays empty or fails."""
    model = shipped("console")
    found = list(panels(model))
    assert len({panel["id"] for panel in found}) == len(found)
    for panel in found:
        assert panel["type"] in {"singlestat", "graph", "table"}
        assert 3 <= panel["span"] <= WIDTH, "a narrower one is widened"
        if panel["type"] == "table":
            heads = {style["pattern"]: style["alias"] for style in panel["styles"]}
            assert [f"Value #{target['refId']}" in heads for target in panel["targets"]].count(False) <= 1
            assert all(heads.values())
        if panel["type"] == "graph":
            assert panel["yaxes"][0]["format"] in {"short", "s"}
        if panel["type"] == "singlestat":
            values = [step["value"] for step in panel["options"]["fieldOptions"]["thresholds"]]
            assert values == sorted(values)
    for row in model["rows"]:
        assert sum(panel["span"] for panel in row["panels"]) % WIDTH == 0, "no line has a gap"


def test_grafana_knows_every_field():
    register_default_plugins()
    model = shipped("grafana")
    read = Dashboard.from_json(model)
    assert json.loads(JSONEncoder().encode(read)) == model
    places = [panel["gridPos"] for panel in model["panels"]]
    cells = [(x, y) for p in places for x in range(p["x"], p["x"] + p["w"]) for y in range(p["y"], p["y"] + p["h"])]
    assert len(set(cells)) == len(cells), "panels do not overlap"
    assert max(x for x, _ in cells) < 24
