"""Convert a dashboard for the OpenShift console, which supports a subset of Grafana's legacy JSON model."""

from collections.abc import Iterator
from string import ascii_uppercase

from tools.dashboards.panels import Colours, Dashboard, Number, Panel, Table, Variable, queries
from tools.lab.cluster.client import Object

LOWEST = -1_000_000
"""Lower than any displayed value, so that the first colour has no lower bound."""


def model(dashboard: Dashboard) -> Object:
    """Return the dashboard's JSON model."""
    numbers = iter(range(1, 1000))
    return {
        "title": dashboard.title,
        "tags": ["dpu"],
        "schemaVersion": 16,
        "templating": {"list": [_variable(dashboard.variable)]},
        "rows": [
            {
                "title": row.title,
                "showTitle": True,
                "collapse": False,
                "panels": [_panel(panel) | {"id": next(numbers)} for panel in row.panels],
            }
            for row in dashboard.rows
        ],
    }


def _variable(variable: Variable) -> Object:
    # The console parses this query itself and requires both the comma and the space.
    query = f"label_values({variable.metric}, {variable.label})"
    return {"name": variable.name, "type": "query", "query": query, "includeAll": True, "hide": 0, "options": []}


def _panel(panel: Panel) -> Object:
    targets = [{"expr": query, "refId": letter} for letter, query in zip(ascii_uppercase, queries(panel), strict=False)]
    common = {"title": panel.title, "span": panel.width, "targets": targets}
    if isinstance(panel, Number):
        mappings = [{"op": "=", "value": str(value), "text": word} for value, word in panel.value_labels.items()]
        return common | {
            "type": "singlestat",
            "format": "short",
            "decimals": 0,
            "valueMaps": mappings,
            "options": {"fieldOptions": {"thresholds": _thresholds(panel.colours)}},
        }
    if isinstance(panel, Table):
        return common | {"type": "table", "transform": "table", "styles": list(_columns(panel))}
    targets[0]["legendFormat"] = f"{{{{{panel.name}}}}}"
    return common | {
        "type": "graph",
        "stack": panel.stacked,
        "legend": {"show": True},
        "yaxes": [{"format": panel.unit}],
    }


def _thresholds(colours: Colours | None) -> list[Object]:
    """Return the thresholds. The console compares with `>`, so subtract 0.5; all values are integers."""
    if colours is None:
        return []
    return [{"color": colours.first, "value": LOWEST}, {"color": colours.then, "value": colours.at - 0.5}]


def _columns(table: Table) -> Iterator[Object]:
    """Yield a style for each visible column. The console hides columns without one."""
    for label, head in table.labels.items():
        yield {"pattern": label, "alias": head, "type": "string"}
    for letter, head in zip(ascii_uppercase, table.values, strict=False):
        if head:
            yield {"pattern": f"Value #{letter}", "alias": head, "type": "number", "unit": "short", "decimals": 0}
