"""`dpu-operator hosts --list`: shows where each host stands."""

import argparse
import asyncio
from collections import Counter
from pathlib import Path

from dpu_operator.commands.common.tenant_admin import tenant_admin_access
from dpu_operator.commands.files.resource_file import load_config
from dpu_operator.commands.hosts import observer
from dpu_operator.commands.hosts.plan import standing
from dpu_operator.commands.hosts.plan.standing import Stage, Standing
from dpu_operator.kube.kubeconfig.admin_access import admin_access
from dpu_operator.model.prose import counted
from dpu_shared import console


def main(arguments: argparse.Namespace) -> int:
    found = asyncio.run(_read(arguments))
    if arguments.output == "json":
        hosts = [{"name": e.host, "dpu": e.dpu or None, "state": e.stage, "message": e.message} for e in found]
        console.show_json({"hosts": hosts})
        return 0
    rows = [("HOST", "DPU", "STATE", "MESSAGE"), *((e.host, e.dpu or "-", e.stage, e.message) for e in found)]
    widths = [*(max(len(row[column]) for row in rows) for column in range(3)), 0]
    console.show(*("  ".join(map(str.ljust, row, widths)).rstrip() for row in rows))
    counts = Counter(each.stage for each in found)
    totals = ", ".join(f"{counts[stage]} {stage}" for stage in Stage if counts[stage])
    console.warn(f"{counted(len(found), 'host')}: {totals}." if found else "No hosts were found.")
    return 0


async def _read(arguments: argparse.Namespace) -> list[Standing]:
    config, tenant = load_config(Path(arguments.filename)), tenant_admin_access(arguments.kubeconfig)
    async with observer.connect(config, tenant, admin_access(arguments.infra, arguments.context or "")) as clusters:
        seen = await clusters.observe()
        names = {*seen.dpus, *seen.marked_hosts}
        if arguments.selector:
            names &= await clusters.matching(arguments.selector)
    return [standing.evaluate(seen.host(name), seen.dpus.get(name), seen.plan) for name in sorted(names)]
