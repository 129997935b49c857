"""Draws `status` on a terminal. This is the only module that imports rich.

rich lays the lines out, and `console` writes them. Every string becomes a `Text` of printable characters first, so
nothing from a cluster is read as markup or as a control code.
"""

import io
import shutil
from collections.abc import Iterator, Sequence

from rich.console import Console, RenderableType
from rich.segment import Segment
from rich.table import Column, Table
from rich.text import Text

from dpu_operator.commands.status.plan import dpus_only, overview, verdict
from dpu_operator.commands.status.plan.tenant import TenantStatus
from dpu_operator.commands.status.plan.verdict import Outcome
from dpu_operator.commands.status.wrapping import wrap
from dpu_operator.model.health import State
from dpu_shared import console
from dpu_shared.safe_text import printable

_OUTCOME_COLORS = {Outcome.DONE: "green", Outcome.BLOCKED: "red", Outcome.INTERRUPTED: "red"}
_STATE_COLORS = {State.HEALTHY: "green", State.UNHEALTHY: "red", State.UNKNOWN: "red", State.CHANGING: "yellow"}

_Line = Sequence[Segment]


def show(tenants: Sequence[TenantStatus], *, unwell: bool, with_tables: bool = True) -> None:
    """Print each tenant's summary and table."""
    layout = _layout()
    for part in _parts(tenants, layout.width, unwell=unwell, with_tables=with_tables):
        # The terminal itself breaks a command that is too long, so that it can still be copied as one line.
        width = max(layout.width, part.cell_len) if isinstance(part, Text) else layout.width
        _write(layout.render_lines(part, layout.options.update_width(width), pad=False))


class LiveView:
    """The tenants below a heading, drawn again in the same place. It never exceeds the screen, which would scroll."""

    def __init__(self, *, unwell: bool) -> None:
        self._unwell = unwell
        self._height = 0
        self.redraw((), "Reading the infra cluster …")

    def redraw(self, tenants: Sequence[TenantStatus], heading: str) -> None:
        layout = _layout()
        parts = [_text(heading), Text(), *_parts(tenants, layout.width, unwell=self._unwell, with_tables=True)]
        lines: list[_Line] = [line for part in parts for line in layout.render_lines(part, pad=False)]
        if len(lines) >= layout.height:
            lines = [*lines[: max(layout.height - 2, 0)], [Segment("…")]]
        self.close()
        _write(lines)
        self._height = len(lines)

    def close(self) -> None:
        console.erase(self._height)
        self._height = 0


def _layout() -> Console:
    width, height = shutil.get_terminal_size()
    return Console(file=io.StringIO(), width=width, height=height, markup=False, emoji=False, highlight=False)


def _write(lines: Sequence[_Line]) -> None:
    console.show_colored(*([(each.text, _color(each)) for each in line] for line in lines))


def _color(segment: Segment) -> str:
    return segment.style.color.name if segment.style and segment.style.color else ""


def _text(text: str, color: str = "") -> Text:
    return Text.assemble((printable(text), color))


def _parts(tenants: Sequence[TenantStatus], width: int, *, unwell: bool, with_tables: bool) -> Iterator[RenderableType]:
    for tenant in tenants:
        if tenant is not tenants[0]:
            yield Text()
        yield from _summary(tenant, width)
        if with_tables:
            yield from _table(dpus_only.relevant_part(tenant), unwell=unwell)


def _summary(tenant: TenantStatus, width: int) -> Iterator[Text]:
    found = verdict.evaluate(tenant)
    yield _text(f"{tenant.name}: ") + _text(found.outcome, _OUTCOME_COLORS.get(found.outcome, "yellow"))
    for label, value in overview.summary(tenant).items():
        yield _text(f"  {f'{label}:':<10}{value}")
    if found.messages:
        yield Text()
    for message in found.messages:
        yield from map(_text, wrap(message, width, first="  - ", indent=4))


def _table(tenant: TenantStatus, *, unwell: bool) -> Iterator[RenderableType]:
    records = [record for record in tenant.records if record.cause or not unwell]
    if not records:
        return
    columns = (Column(title, overflow="fold") for title in overview.COLUMNS)
    table = Table(*columns, box=None, padding=(0, 3, 0, 0), pad_edge=False)
    shown = overview.rows(records)
    for record in shown:
        *names, status = overview.cells(tenant, record)
        table.add_row(*map(_text, names), _text(status, _STATE_COLORS.get(record.state, "")))
    yield Text()
    yield table
    if len(shown) < len(records):
        yield _text(f"{len(records) - len(shown):,} more are not shown. -o wide lists all.")
