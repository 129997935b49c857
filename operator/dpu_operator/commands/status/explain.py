"""`dpu-operator explain NODE`: the health record of one DPU or host, with its causes and their remedies."""

import asyncio
from collections.abc import Mapping, Sequence

from dpu_operator.commands.common.access import infra_access
from dpu_operator.commands.status import wrapping
from dpu_operator.commands.status.options import ExplainOptions
from dpu_operator.commands.status.plan import rollout
from dpu_operator.commands.status.plan.tenant import TenantStatus, as_data, is_transition
from dpu_operator.commands.status.status import read_tenants
from dpu_operator.kube.access import Access
from dpu_operator.kube.client import Cluster
from dpu_operator.model.course import Course
from dpu_operator.model.health import Fact, Health, State, Subject
from dpu_operator.model.outlook import outlook
from dpu_operator.model.prose import listed
from dpu_operator.model.reasons import Reason, known_reason
from dpu_operator.model.shell import quoted
from dpu_shared import console, firmware
from dpu_shared.errors import UserError

_MARKS = {
    State.HEALTHY: "ok",
    State.UNHEALTHY: "broken",
    State.CHANGING: "moves",
    State.WAITING: "waits",
    State.UNKNOWN: "?",
}
_TERMINAL_MARKS = _MARKS | {State.CHANGING: "changing", State.WAITING: "waiting", State.UNKNOWN: "unknown"}
"""Scripts may read the released marks from a pipe."""


def main(options: ExplainOptions) -> int:
    """Print the record. Return 3 unless it is healthy or only waits for its hand-over."""
    access = infra_access(options)
    tenant, record = find(asyncio.run(_read(access, options.tenant or "")), options.node)
    if options.output == "json":
        console.show_json(as_data(tenant, record, with_cause=True))
    elif wrapping.is_terminal():
        console.show(*fitted_text(tenant, record, wrapping.terminal_width()))
    else:
        console.show(*text(tenant, record))
    return 0 if is_good(tenant, record) else 3


def is_good(tenant: TenantStatus, record: Health) -> bool:
    planned = all(known_reason(cause.reason).course is Course.PLANNED for cause in tenant.causes(record))
    return planned and (record.state is State.HEALTHY or record.awaits_hand_over)


async def _read(access: Access, tenant: str) -> Sequence[TenantStatus]:
    async with Cluster(access) as cluster:
        return await read_tenants(cluster, tenant)


def find(tenants: Sequence[TenantStatus], name: str) -> tuple[TenantStatus, Health]:
    """Return the record of the DPU with this name, which is unique, or else of the only host with this name.

    Raises:
        UserError: there is no such record, or there are several.

    """
    found = [(tenant, record) for tenant in tenants for record in tenant.records if name in (record.dpu, record.host)]
    if not name or not found:
        raise _not_found(name, tenants)
    dpus = [pair for pair in found if pair[1].dpu == name]
    if len(dpus or found) > 1:
        raise UserError(
            f"{name} is ambiguous: it is {_places(found)}.", "Select the tenant with --tenant, or name the DPU."
        )
    if dpus and (hosts := [pair for pair in found if pair[1].dpu != name]):
        console.warn(f"This is the DPU {name}. That is also the name of {_places(hosts)}.")
    return (dpus or found)[0]


def _places(found: Sequence[tuple[TenantStatus, Health]]) -> str:
    return listed([f"the host of {record.dpu or 'no DPU'} in {tenant.name}" for tenant, record in found], 10)


def _not_found(name: str, tenants: Sequence[TenantStatus]) -> UserError:
    for tenant in tenants:
        if (fact := tenant.pending.get(name)) and name not in tenant.nodes:
            return UserError(fact.message, fact.remedy)
        if name in tenant.nodes:
            unmapped = next((record.fact(Subject.MAPPING) for record in tenant.dpus if not record.host), None)
            annotate = f"Run `kubectl annotate node <DPU> dpu.openshift.io/tenant-node={quoted(name)}`."
            message = f"No DPU is mapped to {name}, a node of {tenant.name}."
            return (
                UserError(f"{message} {unmapped.message}", unmapped.remedy)
                if unmapped
                else UserError(message, annotate)
            )
    empty = next((tenant for tenant in tenants if not tenant.dpus and tenant.troubles), None)
    why = f" {empty.name} has no DPU: {empty.troubles[0].message}" if empty else ""
    return UserError(
        f"{name[:60]!r} is neither a DPU of an OVNKubeConfig nor the host of one.{why}",
        "`dpu-operator status` lists both names."
        if any(tenant.dpus for tenant in tenants)
        else "`kubectl get okc -A` lists the OVNKubeConfigs.",
    )


def text(tenant: TenantStatus, record: Health) -> list[str]:
    """Return one line for each fact, and then the causes."""
    facts = [f"{_mark(fact, _MARKS):<8}{fact.subject:<15}{fact.message}" for fact in record.facts]
    return [_title(tenant, record), "", *facts, *_firmware(tenant, record), "", *_conclusion(tenant, record)]


def fitted_text(tenant: TenantStatus, record: Health, width: int) -> list[str]:
    """Return the same as `text`, for a terminal of this width."""
    lines = [*wrapping.wrap(_title(tenant, record), width), ""]
    for fact in record.facts:
        columns = f"{_mark(fact, _TERMINAL_MARKS):<10}{fact.subject:<15}"
        lines += wrapping.wrap(fact.message, width, first=columns, indent=len(columns))
    for paragraph in (*_firmware(tenant, record), "", *_conclusion(tenant, record)):
        lines += wrapping.wrap(paragraph, width)
    return lines


def _title(tenant: TenantStatus, record: Health) -> str:
    return f"{record.dpu or 'No DPU'}, of {tenant.name}, in {record.host or 'no host'}"


def _firmware(tenant: TenantStatus, record: Health) -> list[str]:
    settings = tenant.settings.get(record.dpu)
    if not settings:
        return []
    warnings = [f"Warning: {message}" for message in firmware.warnings(settings)]
    return ["", f"Firmware settings: {firmware.summary(settings)}.", *warnings]


def _conclusion(tenant: TenantStatus, record: Health) -> list[str]:
    """Return what the facts mean, and what to do."""
    place = record.fact(Subject.ROLLOUT)
    if record.awaits_hand_over and record.cause and is_good(tenant, record):
        return _before_hand_over(record, place, remedy=record.cause.remedy)
    if lines := _describe_causes(tenant, record, place):
        return lines
    if tenant.troubles:
        return [f"This DPU has no problem of its own. {tenant.name} reports: {tenant.troubles[0].message}"]
    if record.warning:
        return ["The host's network is not affected by the warning."]
    return ["Nothing is broken."]


def _before_hand_over(record: Health, place: Fact | None, *, remedy: str) -> list[str]:
    """Explain why a healthy DPU does not serve its host yet. `place` is the host's place in the rollout."""
    if place and rollout.is_held(place):
        return _paragraph(place.message, place.remedy)
    if place and place.reason == Reason.NOT_SELECTED:
        return [f"{record.host} keeps its own network. {place.message}", place.remedy]
    return _paragraph(f"Nothing is broken. {record.dpu} waits for the hand-over of {record.host}.", remedy)


def _describe_causes(tenant: TenantStatus, record: Health, place: Fact | None) -> list[str]:
    """Return a paragraph for each cause, and one more if something else holds the host's hand-over back."""
    causes = tenant.causes(record)
    if not causes:
        return []
    lines = []
    for cause in causes:
        rank = "First cause" if cause is causes[0] else "Another cause"
        label = "In progress" if is_transition(cause) else rank
        remedy = cause.remedy if isinstance(cause, Fact) else ""
        advice = _advice(cause.state, cause.reason, remedy)
        lines += ["", *_paragraph(f"{label}: {cause.message}", advice)]
    shown = {cause.reason for cause in causes}
    if place and rollout.is_held(place) and place.reason not in shown:
        lines += ["", *_paragraph(place.message, place.remedy)]
    return lines[1:]  # without the empty line before the first


def _paragraph(message: str, remedy: str) -> list[str]:
    return [message, remedy] if remedy else [message]


def _mark(fact: Fact, marks: Mapping[State, str]) -> str:
    return "warning" if fact.warning else marks[fact.state]


def _advice(state: State, reason: str, remedy: str) -> str:
    if state is not State.CHANGING:
        return remedy
    return f"{outlook(reason)} If it persists: {remedy}" if remedy else outlook(reason)
