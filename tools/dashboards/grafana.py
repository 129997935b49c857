"""Convert a dashboard to Grafana's current JSON model, using Grafana's SDK."""

import json
from string import ascii_uppercase
from typing import Any

from grafana_foundation_sdk.builders import common, dashboard, prometheus, stat, table, timeseries
from grafana_foundation_sdk.cog.encoder import JSONEncoder
from grafana_foundation_sdk.models import common as kinds
from grafana_foundation_sdk.models import dashboard as parts
from grafana_foundation_sdk.models.prometheus import PromQueryFormat

from tools.dashboards.panels import WIDTH, Colours, Dashboard, Lines, Number, Panel, Table, queries
from tools.lab.cluster.client import Object

GRID = 24
SOURCE = parts.DataSourceRef(type_val="prometheus", uid="${datasource}")


def model(described: Dashboard) -> Object:
    """Return the dashboard's JSON model."""
    variable = described.variable
    made = (
        dashboard.Dashboard(described.title)
        .uid(described.name)
        .tags(["dpu"])
        .time("now-6h", "now")
        .refresh("1m")
        .with_variable(dashboard.DatasourceVariable("datasource").label("Prometheus").type("prometheus"))
        .with_variable(
            dashboard.QueryVariable(variable.name)
            .label(variable.name.capitalize())
            .datasource(SOURCE)
            .query(f"label_values({variable.metric}, {variable.label})")
            .refresh(parts.VariableRefresh.ON_TIME_RANGE_CHANGED)
            .sort(parts.VariableSort.ALPHABETICAL_ASC)
            .include_all(include_all=True)
            .all_value(".+")
            .current(parts.VariableOption(selected=True, text="All", value="$__all"))
        )
    )
    numbers = iter(range(1, 1000))
    for row in described.rows:
        made.with_row(dashboard.Row(row.title).id(next(numbers)))
        for panel in row.panels:
            shown = _panel(panel).id(next(numbers)).title(panel.title).datasource(SOURCE)
            if panel.about:
                shown.description(panel.about)
            made.with_panel(shown.span(panel.width * GRID // WIDTH))
    found: Object = json.loads(JSONEncoder().encode(made.build()))
    return found


def _panel(panel: Panel) -> Any:
    if isinstance(panel, Number):
        return _number(panel)
    return _table(panel) if isinstance(panel, Table) else _lines(panel)


def _number(panel: Number) -> stat.Panel:
    mappings = {str(value): parts.ValueMappingResult(text=word) for value, word in panel.value_labels.items()}
    return (
        stat.Panel()
        .height(4)
        .unit("none")
        .no_value("-")
        .mappings([parts.ValueMap(mappings)] if mappings else [])
        .thresholds(_thresholds(panel.colours))
        .color_mode(kinds.BigValueColorMode.VALUE)
        .graph_mode(kinds.BigValueGraphMode.NONE)
        .reduce_options(common.ReduceDataOptions().calcs(["lastNotNull"]))
        .with_target(prometheus.Dataquery().ref_id("A").expr(panel.query).instant())
    )


def _thresholds(colours: Colours | None) -> dashboard.ThresholdsConfig:
    steps = [parts.Threshold(color=colours.first if colours else "text")]
    if colours:
        steps.append(parts.Threshold(color=colours.then, value=colours.at))
    return dashboard.ThresholdsConfig().mode(parts.ThresholdsMode.ABSOLUTE).steps(steps)


def _table(panel: Table) -> table.Panel:
    """Build a table that merges the query results, renames the columns and hides the time."""
    targets = queries(panel)
    made = table.Panel().height(8).decimals(0).show_header(show_header=True)
    for letter, query in zip(ascii_uppercase, targets, strict=False):
        made.with_target(prometheus.Dataquery().ref_id(letter).expr(query).instant().format(PromQueryFormat.TABLE))
    # With a single query, Grafana does not append a letter to the value column.
    fields = [f"Value #{letter}" for letter in ascii_uppercase[: len(targets)]] if len(targets) > 1 else ["Value"]
    heads = dict(panel.labels) | dict(zip(fields, panel.values, strict=True))
    return made.with_transformation(parts.DataTransformerConfig("merge", options={})).with_transformation(
        parts.DataTransformerConfig(
            "organize",
            options={
                "excludeByName": {"Time": True} | {name: True for name, head in heads.items() if not head},
                "indexByName": {name: place for place, name in enumerate(heads)},
                "renameByName": {name: head for name, head in heads.items() if head},
            },
        )
    )


def _lines(panel: Lines) -> timeseries.Panel:
    stacking = kinds.StackingMode.NORMAL if panel.stacked else kinds.StackingMode.NONE
    return (
        timeseries.Panel()
        .height(8)
        .unit(panel.unit)
        .min(0)
        .fill_opacity(30 if panel.stacked else 0)
        .stacking(common.StackingConfig().mode(stacking))
        .legend(common.VizLegendOptions().show_legend(show_legend=True).placement(kinds.LegendPlacement.BOTTOM))
        .tooltip(common.VizTooltipOptions().mode(kinds.TooltipDisplayMode.MULTI))
        .with_target(
            prometheus.Dataquery().ref_id("A").expr(panel.query).range().legend_format(f"{{{{{panel.name}}}}}")
        )
    )
