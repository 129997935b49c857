"""`dpu-operator status`: prints one line for each DPU, with its health."""

import argparse
import asyncio
import contextlib
import datetime as dt
import gc
from collections.abc import AsyncIterator, Iterable, Sequence
from typing import Any

import yaml

from dpu_operator.commands.common.infra_cluster import user_errors
from dpu_operator.commands.status import fleet
from dpu_operator.commands.status.plan.tenant import Tenant, as_data, in_words, known_names, observe
from dpu_operator.commands.status.plan.trouble import troubles
from dpu_operator.kube.client import Cluster
from dpu_operator.kube.kubeconfig.admin_access import admin_access
from dpu_operator.model.clusters import InfraCluster
from dpu_operator.model.health import Health, State, Subject
from dpu_operator.reasons import Reason
from dpu_shared import console
from dpu_shared.errors import UserError

PACE = 5.0
"""Seconds between two refreshes with --watch."""
_COLUMNS = ("TENANT", "DPU", "HOST", "AGENT", "OVNKUBE", "LEASE", "HOST READY", "RELEASE", "WRONG")


def main(arguments: argparse.Namespace) -> int:
    """Run the command. Return 3 unless all tenants, DPUs and hosts are healthy."""
    if not arguments.watch:
        gc.disable()  # the process is short-lived, and with 1,000 DPUs collection takes a fifth of its time
    code = asyncio.run(_show(arguments))
    gc.freeze()  # skips the collection at exit, which would delay the prompt
    return code


async def _show(arguments: argparse.Namespace) -> int:
    access = admin_access(arguments.kubeconfig, arguments.context or "")
    table = _Table(wide=arguments.output == "wide")
    async with Cluster(access) as cluster:
        while True:
            if arguments.output in ("json", "yaml"):
                healthy = await _document(cluster, arguments)
            else:
                healthy = await _lines(cluster, arguments, table)
            if not arguments.watch:
                return 0 if healthy else 3
            await asyncio.sleep(PACE)


async def _document(cluster: Cluster, arguments: argparse.Namespace) -> bool:
    """Print the status as JSON or YAML. Return whether everything is healthy."""
    tenants = await read_tenants(cluster, arguments.tenant or "")
    shown = [as_data(tenant, record) for tenant in tenants for record in _shown(tenant, arguments)]
    document = {
        "tenants": list(map(_tenant_data, tenants)),
        "dpus": [each for each in shown if each["dpu"]],
        "hostsWithoutDpu": [each for each in shown if not each["dpu"]],
    }
    _dump(document, arguments.output)
    return all(map(is_healthy, tenants))


async def _lines(cluster: Cluster, arguments: argparse.Namespace, table: "_Table") -> bool:
    """Print the table, each tenant as soon as it has responded. Return whether all are healthy."""
    healthy = True
    async with _opened(cluster, arguments.tenant or "") as found:
        table.begin(found.infra)
        async for infra, seen in found.as_completed():
            tenant = observe(infra, seen)
            table.add(tenant, _shown(tenant, arguments))
            healthy = healthy and is_healthy(tenant)
    table.end()
    return healthy


def _shown(tenant: Tenant, arguments: argparse.Namespace) -> list[Health]:
    return [record for record in tenant.records if not arguments.unwell or record.cause]


def is_healthy(tenant: Tenant) -> bool:
    """Return whether the exit code may be 0. A host that waits for its hand-over counts as healthy."""
    if tenant.troubles and tenant.troubles[0].state is State.UNHEALTHY:
        return False
    return all(record.state in (State.HEALTHY, State.WAITING) for record in tenant.records)


@contextlib.asynccontextmanager
async def _opened(cluster: Cluster, tenant: str, *, in_full: bool = False) -> AsyncIterator[fleet.Fleet]:
    with user_errors(cluster.access, "list nodes and ovnkubeconfigs"):
        async with fleet.start_observing(cluster, tenant=tenant, now=dt.datetime.now(dt.UTC), in_full=in_full) as found:
            if tenant and not found.infra:
                raise UserError(f"There is no OVNKubeConfig {tenant}.", "`kubectl get okc -A` lists them.")
            yield found


async def read_tenants(cluster: Cluster, tenant: str = "", *, in_full: bool = False) -> tuple[Tenant, ...]:
    """Return all tenants with their DPUs, sorted by name. `in_full` reads whole objects for healthy pods too.

    Raises:
        UserError: the infra cluster does not respond or denies access.
    """
    async with _opened(cluster, tenant, in_full=in_full) as found:
        return tuple(observe(infra, seen) for infra, seen in await found.all())


def _tenant_data(tenant: Tenant) -> dict[str, Any]:
    """Return a tenant and its first problem for the JSON and YAML output."""
    first = next(iter(tenant.troubles), None)
    return {
        "tenant": tenant.name,
        "ok": first is None,
        "moves": bool(first and first.moves),
        "wrong": first.reason if first else "",
        "message": first.message if first else "",
    }


def _dump(data: dict[str, Any], output: str) -> None:
    if output == "json":
        console.show_json(data)
    else:
        console.show_document(yaml.safe_dump(data, sort_keys=False, explicit_start=True))


def _cells(tenant: Tenant, record: Health) -> tuple[str, ...]:
    def word(subject: Subject, healthy: str, unknown: str, otherwise: str) -> str:
        fact = record.fact(subject)
        return {State.HEALTHY: healthy, State.UNKNOWN: unknown}.get(fact.state, otherwise) if fact else "-"

    agent, host, cause = record.fact(Subject.AGENT), record.fact(Subject.HOST), record.cause
    drained = any(fact.reason in (Reason.HOST_DRAINING, Reason.HOST_DRAINED) for fact in record.facts)
    own_network = host is not None and host.reason == Reason.WAITING_FOR_HAND_OVER
    return (
        tenant.name,
        record.dpu or "-",
        record.host or "-",
        str(agent.reason) if agent else "-",
        word(Subject.OVNKUBE, "Ready", "?", "NotReady"),
        word(Subject.LEASE, "renewed", "-", "ended"),
        "drained" if drained else "-" if own_network else word(Subject.HOST, "yes", "?", "no"),
        tenant.releases.get(record.dpu) or "-",
        in_words(cause.reason) if cause else "agent warning" if record.warning else "",
    )


class _Table:
    """Prints a line for each DPU, and with --watch another one whenever it changes.

    The first lines are printed before the last are known. As in `kubectl get -w`, a column starts as wide as the values
    known so far, grows if needed, and never shrinks.
    """

    def __init__(self, *, wide: bool) -> None:
        self._titles = (*_COLUMNS, "WHY") if wide else _COLUMNS
        self._widths = list(map(len, self._titles))
        self._warned: list[str] = []
        self._before: dict[tuple[str, str], tuple[str, ...]] | None = None
        self._now: dict[tuple[str, str], tuple[str, ...]] = {}

    def begin(self, found: Iterable[InfraCluster]) -> None:
        """Print the problems of whole tenants on standard error, unless the last refresh had them too."""
        messages = []
        for infra in found:
            self._widen(known_names(infra))
            messages += [f"{infra.owner}: {in_words(each.reason)}. {each.message}" for each in troubles(infra)[:1]]
        for message in messages:
            if message not in self._warned:
                console.warn(message)
        self._warned = messages

    def add(self, tenant: Tenant, records: Iterable[Health]) -> None:
        """Print the lines of one more tenant."""
        rows = []
        is_first = self._before is None and not self._now
        for record in records:
            key, cells = (tenant.name, record.dpu or f"/{record.host}"), _cells(tenant, record)
            if (self._before or {}).get(key) != cells:
                rows.append(((*cells, record.cause.message if record.cause else record.warning), record.state))
            self._now[key] = cells
        self._widen(row for row, _ in rows)
        if rows and is_first:
            console.show(self._line(self._titles))
        for row, state in rows:
            console.show(self._line(row), red=state not in (State.HEALTHY, State.WAITING))

    def end(self) -> None:
        """Finish one refresh."""
        if self._before is None and not self._now:
            console.warn("There is no DPU to show.")
        self._before, self._now = self._now, {}

    def _widen(self, rows: Iterable[Sequence[str]]) -> None:
        for row in rows:
            self._widths[: len(row)] = map(max, self._widths, map(len, row))

    def _line(self, cells: Sequence[str]) -> str:
        return "   ".join(map(str.ljust, cells, self._widths)).rstrip()
