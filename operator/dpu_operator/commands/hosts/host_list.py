"""`dpu-operator hosts list`: shows where each host stands."""

import asyncio
import dataclasses
import shutil
from collections import Counter
from collections.abc import Sequence

from dpu_operator.commands.common import resource
from dpu_operator.commands.common.access import infra_access, tenant_access
from dpu_operator.commands.hosts import progress
from dpu_operator.commands.hosts.options import ListOptions
from dpu_operator.hosts import observer
from dpu_operator.hosts.observer import Observer
from dpu_operator.hosts.plan import list_entry
from dpu_operator.hosts.plan.list_entry import HostStage, ListEntry
from dpu_operator.kube.access import Access
from dpu_operator.model.fields import list_at, map_at
from dpu_operator.model.kinds import Obj
from dpu_operator.model.prose import counted, natural
from dpu_shared import console
from dpu_shared.safe_text import printable

PACE = 2.0
"""Seconds between two observations with --watch."""
_TITLES = ("HOST", "DPU", "STATE", "MESSAGE")


def main(options: ListOptions) -> int:
    tenant = tenant_access(options)
    asyncio.run(_follow(options, resource.find(options, tenant), tenant))
    return 0


async def _follow(options: ListOptions, config: Obj, tenant: Access) -> None:
    before: list[ListEntry] | None = None
    live = options.watch and progress.can_redraw()
    drawn = 0
    async with observer.connect(config, tenant, infra_access(options)) as clusters:
        if options.watch:
            clusters.watch_settings()
        while True:
            found = await _read(clusters, options.selector)
            if found != before and options.output == "json":
                _show_json(found)
            elif found != before and live:
                drawn = _redraw(found, drawn)
            elif found != before:
                _show_table(found, before)
            if not options.watch:
                return
            before = found
            await asyncio.sleep(PACE)


async def _read(clusters: Observer, selector: str | None) -> list[ListEntry]:
    seen = await clusters.observe()
    names = {*seen.dpus, *seen.marked_hosts}
    if selector:
        names &= await clusters.matching(selector)
    found = [
        list_entry.evaluate(seen.host(name), seen.dpus.get(name), seen.plan) for name in sorted(names, key=natural)
    ]
    status = map_at(seen.infra.config if seen.infra else None, "status", "hosts")
    says = {each["name"]: each.get("message") for key in ("pending", "failures") for each in list_at(status, key)}
    return [dataclasses.replace(each, message=says.get(each.host) or each.message) for each in found]


def _show_json(found: Sequence[ListEntry]) -> None:
    hosts = [{"name": e.host, "dpu": e.dpu or None, "state": e.stage, "message": e.message} for e in found]
    console.show_json({"hosts": hosts})


def _show_table(found: Sequence[ListEntry], before: Sequence[ListEntry] | None) -> None:
    """Print the hosts that have changed, and the totals on standard error."""
    header, *rows = _lines(found)
    changed = [row for each, row in zip(found, rows, strict=True) if each not in (before or ())]
    console.show(*([header] if before is None else []), *changed)
    console.warn(_totals(found))


def _redraw(found: Sequence[ListEntry], drawn: int) -> int:
    """Replace the last table with one that fits the terminal, moving hosts first. Return its number of lines."""
    columns, height = shutil.get_terminal_size()
    shown = sorted(found, key=lambda each: (each.stage is not HostStage.IN_PROGRESS, not each.message))
    lines = [*_lines(shown[: max(height - 3, 1)]), _totals(found)]
    console.erase(drawn)
    console.show(*(printable(line)[: columns - 1] for line in lines))
    return len(lines)


def _lines(found: Sequence[ListEntry]) -> list[str]:
    rows = [_TITLES, *map(_cells, found)]
    widths = [*(max(len(row[column]) for row in rows) for column in range(3)), 0]
    return ["  ".join(map(str.ljust, row, widths)).rstrip() for row in rows]


def _totals(found: Sequence[ListEntry]) -> str:
    counts = Counter(each.stage for each in found)
    totals = ", ".join(f"{counts[stage]} {stage}" for stage in HostStage if counts[stage])
    return f"{counted(len(found), 'host')}: {totals}." if found else "No hosts were found."


def _cells(host: ListEntry) -> tuple[str, str, str, str]:
    return host.host, host.dpu or "-", host.stage, host.message
