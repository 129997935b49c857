"""Draw a dashboard as SVG from its definition and Prometheus query results."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from xml.sax.saxutils import escape

from tools.dashboards.panels import WIDTH, Dashboard, Lines, Number, Panel, Table
from tools.programs.prometheus import Prometheus

COLUMN = 82.0
GAP = 10.0
LINE = 17.0
PAD = 12.0
HOURS = 6
STEP = 300
PAPER = "#f0f0f0"
CARD = "#ffffff"
INK = "#151515"
PALE = "#6a6e73"
COLOURS = {"green": "#3e8635", "red": "#c9190b", "orange": "#ec7a08"}
PENS = ("#0066cc", "#ec7a08", "#3e8635", "#5752d1", "#009596", "#f0ab00", "#8a8d90", "#a30000")


@dataclass(frozen=True)
class QueryResults:
    """Prometheus query results at one point in time, with all tenants selected."""

    prometheus: Prometheus
    at: float

    def now(self, query: str) -> list[tuple[Mapping[str, str], float]]:
        """Return the labels and value of each series."""
        return [(one["metric"], float(one["value"][1])) for one in self.prometheus.now(_chosen(query), self.at)]

    def by_time(self, query: str) -> list[tuple[Mapping[str, str], list[tuple[float, float]]]]:
        """Return the labels and points of each series. A point is a horizontal position from 0 to 1 and a value."""
        start = self.at - HOURS * 3600
        found = self.prometheus.by_time(_chosen(query), start, self.at, STEP)
        return [
            (one["metric"], [((time - start) / (self.at - start), float(value)) for time, value in one["values"]])
            for one in found
        ]


def _chosen(query: str) -> str:
    return query.replace("$tenant", ".+")


@dataclass(frozen=True)
class Card:
    """A rendered panel and its size, not yet positioned."""

    title: str
    width: float
    height: float
    content: str


def svg(dashboard: Dashboard, results: QueryResults) -> str:
    """Return the whole dashboard as an SVG document."""
    width = WIDTH * COLUMN + 2 * GAP
    chosen = f"{dashboard.variable.name.capitalize()}: All"
    y = 34.0
    drawn = [_text(GAP, 22, dashboard.title, size=17), _text(width - 90, 22, chosen, size=12, colour=PALE)]
    for row in dashboard.rows:
        drawn.append(_text(GAP, y + 14, row.title, size=14))
        y += 22
        for line in _group_into_lines([_card(panel, results) for panel in row.panels]):
            x = GAP
            height = max(card.height for card in line) + 26
            for card in line:
                frame = f'<rect width="{card.width - GAP / 2:.0f}" height="{height:.0f}" rx="3" fill="{CARD}"/>'
                inner = f"{frame}{_text(PAD, 18, card.title, size=12, bold=True)}{card.content}"
                drawn.append(f'<g transform="translate({x:.0f} {y:.0f})">{inner}</g>')
                x += card.width
            y += height + GAP / 2
        y += GAP
    body = "\n".join(drawn)
    return (
        f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {width:.0f} {y:.0f}" '
        f'font-family="Red Hat Text, DejaVu Sans, Arial, sans-serif" fill="{INK}">\n'
        f'<rect width="100%" height="100%" fill="{PAPER}"/>\n{body}\n</svg>\n'
    )


def _group_into_lines(cards: Sequence[Card]) -> Iterator[list[Card]]:
    """Group the cards into lines that fit the dashboard's width."""
    line: list[Card] = []
    for card in cards:
        if sum(each.width for each in line) + card.width > WIDTH * COLUMN + 1:
            yield line
            line = []
        line.append(card)
    yield line


def _card(panel: Panel, results: QueryResults) -> Card:
    width = panel.width * COLUMN
    if isinstance(panel, Number):
        return Card(panel.title, width, 40, _number(panel, results))
    if isinstance(panel, Table):
        rows = _rows(panel, results)
        return Card(panel.title, width, len(rows) * LINE + 8, _table(rows, width))
    content, legend = _graph(panel, results, width)
    return Card(panel.title, width, 130 + legend * LINE, content)


def _number(panel: Number, results: QueryResults) -> str:
    found = results.now(panel.query)
    if not found:
        return _text(PAD, 52, "-", size=26)
    value = round(found[0][1])
    colours = panel.colours
    colour = COLOURS[colours.then if value >= colours.at else colours.first] if colours else INK
    return _text(PAD, 52, panel.value_labels.get(value, str(value)), size=26, colour=colour)


def _rows(panel: Table, results: QueryResults) -> list[list[str]]:
    """Return the headings, followed by one row per label set in the query results."""
    found: dict[tuple[str, ...], dict[str, str]] = {}
    for head, query in panel.values.items():
        for labels, value in results.now(query):
            key = tuple(labels.get(label, "-") for label in panel.labels)
            found.setdefault(key, {})[head] = f"{value:.0f}"
    heads = [head for head in panel.values if head]
    lines = [[*key, *(values.get(head, "-") for head in heads)] for key, values in sorted(found.items())]
    return [[*panel.labels.values(), *heads], *lines]


def _table(rows: list[list[str]], width: float) -> str:
    """Draw a table with column widths proportional to their content."""
    widest = [max(len(cell) for cell in column) + 2 for column in zip(*rows, strict=True)]
    room = (width - 2 * PAD) / sum(widest)
    places = [PAD + sum(widest[:index]) * room for index in range(len(widest))]
    return "".join(
        _text(x, 40 + LINE * line, cell, size=11, colour=INK if line else PALE)
        for line, row in enumerate(rows)
        for x, cell in zip(places, row, strict=True)
    )


def _graph(panel: Lines, results: QueryResults, width: float) -> tuple[str, int]:
    """Return the graph and the number of lines in its legend."""
    series = sorted(results.by_time(panel.query), key=lambda one: one[0].get(panel.name, ""))
    left = 44.0
    top = 32.0
    right = width - PAD - GAP
    bottom = 138.0
    floor = dict.fromkeys((x for _, points in series for x, _ in points), 0.0)
    lines = []
    for _, points in series:
        if panel.stacked:
            floor |= {x: floor[x] + value for x, value in points}
            lines.append([(x, floor[x]) for x, _ in points])
        else:
            lines.append(points)
    highest = max((value for points in lines for _, value in points), default=0) or 1
    drawn = [
        _text(PAD, y + 4, f"{value:.3g}{'s' if panel.unit == 's' else ''}", size=10, colour=PALE)
        + f'<path d="M{left:.0f} {y:.0f}H{right:.0f}" stroke="#d2d2d2"/>'
        for value, y in ((highest, top), (0, bottom))
    ]
    x = left
    legend = 1
    for pen, (labels, _), points in zip(PENS, series, lines, strict=False):
        path = " ".join(
            f"{left + (right - left) * where:.0f},{bottom - (bottom - top) * value / highest:.1f}"
            for where, value in points
        )
        drawn.append(f'<polyline points="{path}" fill="none" stroke="{pen}" stroke-width="1.5"/>')
        name = labels.get(panel.name, "")
        if x + len(name) * 6 > right:
            x = left
            legend = legend + 1
        drawn.append(_text(x, 148 + LINE * legend, name, size=10, colour=pen))
        x += len(name) * 6 + 14
    for hour in range(0, HOURS + 1, 2):
        ago = f"-{HOURS - hour}h" if hour < HOURS else "now"
        drawn.append(_text(left + (right - left) * hour / HOURS - 10, 150, ago, size=9, colour=PALE))
    return "".join(drawn), legend


def _text(x: float, y: float, text: str, *, size: int, colour: str = INK, bold: bool = False) -> str:
    weight = ' font-weight="bold"' if bold else ""
    return f'<text x="{x:.0f}" y="{y:.0f}" font-size="{size}" fill="{colour}"{weight}>{escape(text)}</text>'
