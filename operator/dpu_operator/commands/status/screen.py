"""Draws `status` on a terminal. This is the only module that imports rich.

Every string becomes a `Text` of printable characters, so nothing from a cluster is read as markup or as a control code.
"""

import contextlib
from collections.abc import Callable, Iterator, Sequence

from rich.console import Console, Group, RenderableType
from rich.live import Live
from rich.table import Column, Table
from rich.text import Text

from dpu_operator.commands.status.plan import overview, verdict
from dpu_operator.commands.status.plan.tenant import TenantStatus
from dpu_operator.commands.status.plan.verdict import Outcome
from dpu_operator.commands.status.wrapping import wrap
from dpu_operator.model.health import State
from dpu_shared.safe_text import printable

_OUTCOME_COLORS = {Outcome.DONE: "green", Outcome.BLOCKED: "red", Outcome.INTERRUPTED: "red"}
_STATE_COLORS = {State.HEALTHY: "green", State.UNHEALTHY: "red", State.UNKNOWN: "red", State.CHANGING: "yellow"}


def show(tenants: Sequence[TenantStatus], *, unwell: bool, with_tables: bool = True) -> None:
    """Print each tenant's summary and table."""
    terminal = _terminal()
    for part in _parts(tenants, terminal.width, unwell=unwell, with_tables=with_tables):
        # The terminal itself breaks a command that is too long, so that it can still be copied as one line.
        terminal.print(part, soft_wrap=isinstance(part, Text))


@contextlib.contextmanager
def live(*, unwell: bool, keep: bool = False) -> Iterator[Callable[[Sequence[TenantStatus], str], None]]:
    """Yield a function that redraws the tenants below a heading. The view is erased at the end, unless it is kept."""
    terminal = _terminal()

    def redraw(tenants: Sequence[TenantStatus], heading: str) -> None:
        parts = _parts(tenants, terminal.width, unwell=unwell, with_tables=True)
        view.update(Group(_text(heading, "dim"), Text(), *parts), refresh=True)

    first = Text("Reading the infra cluster …", "dim")
    with Live(first, console=terminal, auto_refresh=False, transient=not keep) as view:
        # A hidden cursor would stay hidden if a signal ends the process.
        terminal.show_cursor()
        yield redraw


def _terminal() -> Console:
    return Console(markup=False, emoji=False, highlight=False)


def _text(text: str, style: str = "") -> Text:
    return Text(printable(text), style)


def _parts(tenants: Sequence[TenantStatus], width: int, *, unwell: bool, with_tables: bool) -> Iterator[RenderableType]:
    for tenant in tenants:
        if tenant is not tenants[0]:
            yield Text()
        yield from _summary(tenant, width)
        if with_tables:
            yield from _table(tenant, unwell=unwell)


def _summary(tenant: TenantStatus, width: int) -> Iterator[Text]:
    found = verdict.evaluate(tenant)
    color = _OUTCOME_COLORS.get(found.outcome, "yellow")
    yield _text(f"{tenant.name}: ", "bold") + _text(found.outcome, color)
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
        *names, status = overview.cells(record)
        table.add_row(*map(_text, names), _text(status, _STATE_COLORS.get(record.state, "")))
    yield Text()
    yield table
    if len(shown) < len(records):
        yield _text(f"{len(records) - len(shown):,} more are not shown. -o wide lists all.")
