"""`dpu-operator hosts list`: shows where each host stands."""

import asyncio
from collections import Counter
from collections.abc import Sequence

from dpu_operator.commands.common import resource
from dpu_operator.commands.common.access import infra_access, tenant_access
from dpu_operator.commands.hosts.options import ListOptions
from dpu_operator.hosts import observer
from dpu_operator.hosts.observer import Observer
from dpu_operator.hosts.plan import standing
from dpu_operator.hosts.plan.standing import Stage, Standing
from dpu_operator.kinds import Obj
from dpu_operator.kube.access import Access
from dpu_operator.model.prose import counted, natural
from dpu_shared import console

PACE = 2.0
"""Seconds between two observations with --watch."""
_TITLES = ("HOST", "DPU", "STATE", "MESSAGE")


def main(options: ListOptions) -> int:
    tenant = tenant_access(options)
    asyncio.run(_follow(options, resource.find(options, tenant), tenant))
    return 0


async def _follow(options: ListOptions, config: Obj, tenant: Access) -> None:
    before: list[Standing] | None = None
    async with observer.connect(config, tenant, infra_access(options)) as clusters:
        if options.watch:
            clusters.watch_settings()
        while True:
            found = await _read(clusters, options.selector)
            if found != before and options.output == "json":
                _show_json(found)
            elif found != before:
                _show_table(found, before)
            if not options.watch:
                return
            before = found
            await asyncio.sleep(PACE)


async def _read(clusters: Observer, selector: str | None) -> list[Standing]:
    seen = await clusters.observe()
    names = {*seen.dpus, *seen.marked_hosts}
    if selector:
        names &= await clusters.matching(selector)
    return [standing.evaluate(seen.host(name), seen.dpus.get(name), seen.plan) for name in sorted(names, key=natural)]


def _show_json(found: Sequence[Standing]) -> None:
    hosts = [{"name": e.host, "dpu": e.dpu or None, "state": e.stage, "message": e.message} for e in found]
    console.show_json({"hosts": hosts})


def _show_table(found: Sequence[Standing], before: Sequence[Standing] | None) -> None:
    """Print the hosts that have changed, and the totals on standard error."""
    rows = [_TITLES, *map(_cells, found)]
    widths = [*(max(len(row[column]) for row in rows) for column in range(3)), 0]
    known = set() if before is None else {_TITLES, *map(_cells, before)}
    console.show(*("  ".join(map(str.ljust, row, widths)).rstrip() for row in rows if row not in known))
    counts = Counter(each.stage for each in found)
    totals = ", ".join(f"{counts[stage]} {stage}" for stage in Stage if counts[stage])
    console.warn(f"{counted(len(found), 'host')}: {totals}." if found else "No hosts were found.")


def _cells(host: Standing) -> tuple[str, str, str, str]:
    return host.host, host.dpu or "-", host.stage, host.message
