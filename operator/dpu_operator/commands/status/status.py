"""`dpu-operator status`: every DPU of the cluster in a line, and what is wrong with it."""

import argparse
import asyncio
import contextlib
import datetime as dt
import gc
from collections.abc import AsyncIterator, Iterable, Sequence
from typing import Any

import yaml

from dpu_operator.commands.common.infra_cluster import asked
from dpu_operator.commands.status import fleet
from dpu_operator.commands.status.plan.chain import Chain, ChainState, Tenant, in_words, names, tenant_of
from dpu_operator.commands.status.plan.trouble import troubles
from dpu_operator.kube.client import Cluster
from dpu_operator.kube.kubeconfig.admin_access import admin_access
from dpu_operator.model.clusters import InfraCluster
from dpu_operator.reasons import Reason
from dpu_shared import console
from dpu_shared.errors import UserError

PACE = 5.0
"""Seconds between two looks with --watch."""
_COLUMNS = ("TENANT", "DPU", "HOST", "AGENT", "OVNKUBE", "LEASE", "HOST READY", "RELEASE", "WRONG")


def main(arguments: argparse.Namespace) -> int:
    """Show it. Returns 3 where a DPU is not well."""
    if not arguments.watch:
        gc.disable()  # it ends soon, and to look for cycles in what a thousand DPUs are takes a fifth of its time
    code = asyncio.run(_show(arguments))
    gc.freeze()  # or Python looks once more at its end, while the person waits for the prompt
    return code


async def _show(arguments: argparse.Namespace) -> int:
    access = admin_access(arguments.kubeconfig, arguments.context or "")
    table = _Table(wide=arguments.output == "wide")
    async with Cluster(access) as cluster:
        while True:
            if arguments.output in ("json", "yaml"):
                is_well = await _document(cluster, arguments)
            else:
                is_well = await _lines(cluster, arguments, table)
            if not arguments.watch:
                return 0 if is_well else 3
            await asyncio.sleep(PACE)


async def _document(cluster: Cluster, arguments: argparse.Namespace) -> bool:
    """Print all for programs; returns whether it is well."""
    tenants = await look(cluster, arguments.tenant or "")
    found = [chain for tenant in tenants for chain in tenant.dpus]
    shown = [chain for chain in found if not arguments.unwell or chain.broken]
    _dump({"tenants": list(map(of_tenant, tenants)), "dpus": list(map(as_data, shown))}, arguments.output)
    return all(map(_is_well, tenants))


async def _lines(cluster: Cluster, arguments: argparse.Namespace, table: "_Table") -> bool:
    """Print all for people, each tenant as soon as it has answered; returns whether it is well."""
    is_well = True
    async with _opened(cluster, arguments.tenant or "") as found:
        table.begin(found.infra)
        async for infra, seen in found.answers():
            tenant = tenant_of(infra, seen)
            table.add([chain for chain in tenant.dpus if not arguments.unwell or chain.broken])
            is_well = is_well and _is_well(tenant)
    table.end()
    return is_well


def _is_well(tenant: Tenant) -> bool:
    lasting = tenant.troubles and not tenant.troubles[0].moves
    return not lasting and not any(chain.broken for chain in tenant.dpus)


@contextlib.asynccontextmanager
async def _opened(cluster: Cluster, tenant: str, *, in_full: bool = False) -> AsyncIterator[fleet.Fleet]:
    with asked(cluster.access, "list nodes and ovnkubeconfigs"):
        async with fleet.opened(cluster, tenant=tenant, now=dt.datetime.now(dt.UTC), in_full=in_full) as found:
            if tenant and not found.infra:
                raise UserError(f"There is no OVNKubeConfig {tenant}.", "`kubectl get okc -A` lists them.")
            yield found


async def look(cluster: Cluster, tenant: str = "", *, in_full: bool = False) -> tuple[Tenant, ...]:
    """All tenants and their DPUs, by name; see `fleet.opened`.

    Raises:
        UserError: the infra cluster does not answer, or refuses.

    """
    async with _opened(cluster, tenant, in_full=in_full) as found:
        return tuple(tenant_of(infra, seen) for infra, seen in await found.all())


def of_tenant(tenant: Tenant) -> dict[str, Any]:
    """One tenant for programs, with its first cause of trouble."""
    first = next(iter(tenant.troubles), None)
    return {
        "tenant": tenant.name,
        "ok": first is None,
        "moves": bool(first and first.moves),
        "wrong": first.reason if first else "",
        "message": first.message if first else "",
    }


def as_data(chain: Chain) -> dict[str, Any]:
    """One DPU for programs."""
    broken = chain.broken
    return {
        "tenant": chain.tenant,
        "dpu": chain.dpu,
        "host": chain.host,
        "release": chain.release,
        "ok": broken is None,
        "moves": bool(broken and broken.moves),
        "wrong": str(broken.reason) if broken else "",
        "links": [
            {
                "name": link.name,
                "state": link.state.value,
                "reason": str(link.reason),
                "message": link.what,
                "remedy": link.remedy,
                "moves": link.moves,
            }
            for link in chain.links
        ],
    }


def _dump(data: dict[str, Any], output: str) -> None:
    if output == "json":
        console.show_json(data)
    else:
        console.show_document(yaml.safe_dump(data, sort_keys=False, explicit_start=True))


def _cells(chain: Chain) -> tuple[str, ...]:
    agent, pod = chain.link("agent"), chain.link("ovnkube")
    broken = chain.broken
    return (
        chain.tenant,
        chain.dpu,
        chain.host or "-",
        str(agent.reason) or "-",
        {ChainState.OK: "Ready", ChainState.UNKNOWN: "?"}.get(pod.state, "NotReady"),
        {ChainState.OK: "renewed", ChainState.BROKEN: "ended"}.get(chain.link("lease").state, "-"),
        "drained"
        if _drained(chain)
        else {ChainState.OK: "yes", ChainState.BROKEN: "no"}.get(chain.link("host").state, "?"),
        chain.release or "-",
        in_words(broken.reason) if broken else "",
    )


def _drained(chain: Chain) -> bool:
    return any(link.reason in (Reason.HOST_DRAINING, Reason.HOST_DRAINED) for link in chain.links)


class _Table:
    """A line for each DPU, and with --watch for each that has changed since the last look.

    The first lines are printed before the last are known. So a column is as wide as the names that infra knows at once, and
    grows where a longer word comes; it never shrinks. `kubectl get -w` does the same.
    """

    def __init__(self, *, wide: bool) -> None:
        self._titles = (*_COLUMNS, "WHY") if wide else _COLUMNS
        self._widths = list(map(len, self._titles))
        self._told: list[str] = []
        self._before: dict[tuple[str, str], tuple[str, ...]] | None = None
        self._now: dict[tuple[str, str], tuple[str, ...]] = {}

    def begin(self, found: Iterable[InfraCluster]) -> None:
        """What is wrong with whole tenants, beside the table and not in it; each sentence once."""
        sentences = []
        for infra in found:
            self._widen(names(infra))
            sentences += [f"{infra.owner}: {in_words(each.reason)}. {each.message}" for each in troubles(infra)[:1]]
        for sentence in sentences:
            if sentence not in self._told:
                console.warn(sentence)
        self._told = sentences

    def add(self, chains: Iterable[Chain]) -> None:
        """Print the lines of some more DPUs."""
        rows = []
        is_first = self._before is None and not self._now
        for chain in chains:
            key, cells = (chain.tenant, chain.dpu), _cells(chain)
            if (self._before or {}).get(key) != cells:
                rows.append((*cells, chain.broken.what if chain.broken else ""))
            self._now[key] = cells
        if not rows:
            return
        self._widen(rows)
        if is_first:
            console.show(self._line(self._titles))
        for row in rows:
            console.show(self._line(row), red=bool(row[len(_COLUMNS) - 1]))

    def end(self) -> None:
        """All have been looked at once."""
        if self._before is None and not self._now:
            console.warn("There is no DPU to show.")
        self._before, self._now = self._now, {}

    def _widen(self, rows: Iterable[Sequence[str]]) -> None:
        for row in rows:
            self._widths[: len(row)] = map(max, self._widths, map(len, row))

    def _line(self, cells: Sequence[str]) -> str:
        return "   ".join(map(str.ljust, cells, self._widths)).rstrip()
