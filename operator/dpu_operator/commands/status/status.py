"""`dpu-operator status`: prints one line for each DPU, with its health."""

import asyncio
import gc
from collections.abc import Iterable, Iterator, Sequence
from typing import Any, NoReturn

from dpu_operator.commands.common.access import infra_access
from dpu_operator.commands.files.yaml_text import as_yaml
from dpu_operator.commands.status import fleet_reader, wrapping
from dpu_operator.commands.status.options import StatusOptions
from dpu_operator.commands.status.plan import rollout
from dpu_operator.commands.status.plan.tenant import TenantStatus, as_data, in_words, is_transition, observe
from dpu_operator.kube.client import Cluster
from dpu_operator.kube.user_errors import user_errors
from dpu_operator.model.health import Health, State, Subject
from dpu_operator.model.prose import listed, natural
from dpu_operator.model.reasons import Reason
from dpu_shared import console

PACE = 5.0
"""Seconds between two refreshes with --watch."""
_HELD_LIMIT = 5
_NO_DPU = "There is no DPU to show."
_COLUMNS = ("TENANT", "DPU", "HOST", "AGENT", "OVNKUBE", "LEASE", "HOST READY", "VFS", "RELEASE", "WRONG")


def main(options: StatusOptions) -> int:
    """Run the command. Return 3 unless all tenants, DPUs and hosts are healthy."""
    code = asyncio.run(_show(options))
    gc.freeze()  # skips the collection at exit, which would delay the prompt
    return code


async def _show(options: StatusOptions) -> int:
    async with Cluster(infra_access(options)) as cluster:
        if options.watch:
            await _watch(cluster, options)
        tenants = await read_tenants(cluster, options.tenant or "")
    show_once(tenants, options)
    return 0 if all(map(is_healthy, tenants)) else 3


async def _watch(cluster: Cluster, options: StatusOptions) -> NoReturn:
    if has_summary(options) and options.output == "text":
        from dpu_operator.commands.status import screen  # noqa: PLC0415 - only a terminal needs rich

        view = screen.LiveView(unwell=options.unwell)
        while True:
            tenants = await read_tenants(cluster, options.tenant or "", shows_progress=False)
            view.redraw(tenants, "Watching. Press Ctrl-C to stop." if tenants else _NO_DPU)
            await asyncio.sleep(PACE)
    table = _Table(wide=options.output == "wide")
    while True:
        _print(await read_tenants(cluster, options.tenant or ""), options, table)
        await asyncio.sleep(PACE)


def has_summary(options: StatusOptions) -> bool:
    """Return whether the output is for a person. Otherwise it keeps the format that scripts rely on."""
    return options.output in ("text", "wide") and wrapping.is_terminal()


def show_once(tenants: Sequence[TenantStatus], options: StatusOptions, *, with_troubles: bool = True) -> None:
    """Print one observation. Without `with_troubles`, the problems of whole tenants are left to the caller."""
    is_wide = options.output == "wide"
    if not (tenants and has_summary(options)):
        _print(tenants, options, _Table(wide=is_wide, with_troubles=with_troubles))
        return
    from dpu_operator.commands.status import screen  # noqa: PLC0415 - only a terminal needs rich

    screen.show(tenants, unwell=options.unwell, with_tables=not is_wide)
    if is_wide:
        console.show("")
        _print(tenants, options, _Table(wide=True, with_troubles=False))


def _print(tenants: Sequence[TenantStatus], options: StatusOptions, table: "_Table") -> None:
    records = ((tenant, record) for tenant in tenants for record in tenant.records)
    shown = [(tenant, record) for tenant, record in records if record.cause or not options.unwell]
    if options.output in ("json", "yaml"):
        _dump(_document(tenants, shown), options.output)
    else:
        table.update(tenants, shown)


def is_healthy(tenant: TenantStatus) -> bool:
    """Return whether the exit code may be 0. A host that waits for its hand-over counts as healthy."""
    if tenant.troubles and tenant.troubles[0].state is State.UNHEALTHY:
        return False
    return all(record.state is State.HEALTHY or record.awaits_hand_over for record in tenant.records)


async def read_tenants(cluster: Cluster, tenant: str = "", *, shows_progress: bool = True) -> list[TenantStatus]:
    """Return all tenants with their DPUs, sorted by name. On a terminal, show what is being read meanwhile.

    Raises:
        UserError: the infra cluster does not respond or denies access, or `tenant` selects nothing.
    """

    def progress(pending: Sequence[str]) -> None:
        if shows_progress:
            console.progress(f"Reading {listed(pending)} …" if pending else "")

    progress(["the infra cluster"])
    try:
        with user_errors(cluster.access, "list nodes and ovnkubeconfigs"):
            return await fleet_reader.evaluate_each(cluster, observe, tenant=tenant, progress=progress)
    finally:
        progress([])


def _document(tenants: Iterable[TenantStatus], shown: Iterable[tuple[TenantStatus, Health]]) -> dict[str, Any]:
    records = [as_data(*each) for each in shown]
    return {
        "tenants": list(map(_tenant_data, tenants)),
        "dpus": [each for each in records if each["dpu"]],
        "hostsWithoutDpu": [each for each in records if not each["dpu"]],
    }


def _tenant_data(tenant: TenantStatus) -> dict[str, Any]:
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
        console.show_document(as_yaml(data))


def _cells(tenant: TenantStatus, record: Health) -> tuple[str, ...]:
    def word(subject: Subject, healthy: str, unknown: str, otherwise: str) -> str:
        fact = record.fact(subject)
        words = {State.HEALTHY: healthy, State.UNKNOWN: unknown, State.WAITING: "Waiting"}
        return words.get(fact.state, otherwise) if fact else "-"

    agent = str(fact.reason) if (fact := record.fact(Subject.AGENT)) else ""
    functions = tenant.functions.get(record.dpu, ())
    drained = any(fact.reason in (Reason.HOST_DRAINING, Reason.HOST_DRAINED) for fact in record.facts)
    return (
        tenant.name,
        record.dpu or "-",
        record.host or "-",
        word(Subject.AGENT, agent, agent, agent),
        word(Subject.OVNKUBE, "Ready", "?", "NotReady"),
        word(Subject.LEASE, "renewed", "-", "ended"),
        "drained" if drained else {True: "yes", False: "no", None: "?"}[tenant.nodes.get(record.host)],
        "/".join("?" if each is None else str(each) for each in functions) if any(functions) else "-",
        tenant.releases.get(record.dpu) or "-",
        _wrong(record),
    )


def _wrong(record: Health) -> str:
    if record.cause is None:
        return "agent warning" if record.warning else ""
    if record.awaits_hand_over:
        return "nothing; host has its own network"
    return "nothing; hand-over or take-back under way" if is_transition(record.cause) else in_words(record.cause.reason)


def _trouble_lines(tenant: TenantStatus) -> Iterator[str]:
    """Yield the tenant's first problem, and why hosts do not start, which the table has no column for."""
    held = [fact for fact in tenant.pending.values() if rollout.is_held(fact)]
    for first in tenant.troubles[:1]:
        if first.state is not State.WAITING:
            yield f"{tenant.name}: {in_words(first.reason)}. {first.message}"
        elif not held:
            yield f"{tenant.name}: {in_words(Reason.WAITING_FOR_HAND_OVER)}. {first.message}"
    yield from (f"{tenant.name}: {in_words(fact.reason)}. {fact.text}" for fact in held[:_HELD_LIMIT])


class _Table:
    """Prints a line for each DPU, and with --watch another one whenever it changes. Columns never shrink."""

    def __init__(self, *, wide: bool, with_troubles: bool = True) -> None:
        self._with_troubles = with_troubles
        self._titles = (*_COLUMNS, "WHY") if wide else _COLUMNS
        self._widths = list(map(len, self._titles))
        self._warned: list[str] = []
        self._before: set[tuple[str, ...]] | None = None

    def update(self, tenants: Iterable[TenantStatus], shown: Iterable[tuple[TenantStatus, Health]]) -> None:
        """Print what is new: the problems of whole tenants on standard error, and then the DPUs."""
        troubles = [line for tenant in tenants for line in _trouble_lines(tenant)] if self._with_troubles else []
        console.warn(*(line for line in troubles if line not in self._warned))
        self._warned = troubles
        rows = sorted(((_cells(*each), each[1]) for each in shown), key=lambda row: list(map(natural, row[0][:3])))
        for cells, _ in rows:
            self._widths[: len(cells)] = map(max, self._widths, map(len, cells))
        if self._before is None and not rows:
            console.warn(_NO_DPU)
        elif self._before is None:
            console.show(self._line(self._titles))
        for cells, record in rows:
            if cells not in (self._before or ()):
                why = record.cause.message if record.cause else record.warning
                console.show(self._line((*cells, why)), red=record.state in (State.UNHEALTHY, State.UNKNOWN))
        self._before = {cells for cells, _ in rows}

    def _line(self, cells: Sequence[str]) -> str:
        return "   ".join(map(str.ljust, cells, self._widths)).rstrip()
