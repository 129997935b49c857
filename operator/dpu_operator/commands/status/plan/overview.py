"""What `status` shows on a terminal: a summary of each tenant, and a few columns that need no legend."""

from collections.abc import Sequence

from dpu_operator.commands.status.plan.tenant import TenantStatus, in_words, is_transition
from dpu_operator.model.fields import map_at, text_at
from dpu_operator.model.health import Fact, Health, State, Subject
from dpu_operator.model.prose import natural
from dpu_operator.model.reasons import Reason
from dpu_operator.model.service import MOVES, Service

COLUMNS = ("DPU", "HOST", "AGENT", "STATUS")
ROW_LIMIT = 50
"""For each tenant. More rows would push its summary off the screen, and take long to lay out."""
_STATES = list(State)
_OF_ROLLOUT: dict[str, str] = {
    Reason.NOT_SELECTED: "Host is not selected",
    Reason.HOST_CORDONED: "Host is cordoned",
    Reason.HOST_AWAITS_DPU: "Host waits for this DPU",
    Reason.HOST_CHECK_FAILED: "Host failed a check",
    Reason.HOST_BLOCKED: "Host waits for you",
    Reason.HOSTS_PAUSED: "Rollout is paused",
    Reason.HANDING_OVER: "Handing over",
    Reason.TAKING_BACK: "Taking back",
}


def summary(tenant: TenantStatus) -> dict[str, str]:
    """Return the lines below a tenant's name, by their label."""
    dpus = tenant.dpus
    configured = sum(_agent(record) == Reason.READY for record in dpus)
    lines = {"DPUs": f"{configured} of {len(dpus)} configured"}
    if tenant.ignores_hosts:
        return lines
    served = sum(record.service is Service.SERVED for record in dpus)
    named_hosts = {_host(tenant, record) for record in tenant.records} - {""}
    lines["Hosts"] = "unknown" if tenant.read_error else f"{served} of {len(named_hosts)} served by a DPU"
    if hosts := map_at(tenant.config, "status", "hosts"):
        lines["Rollout"] = f"{hosts.get('done', 0)} of {hosts.get('total', 0)} in spec.hosts done"
    if version := text_at(tenant.config, "status", "tenantVersion"):
        lines["Tenant"] = f"OpenShift {version}"
    return lines


def rows(records: Sequence[Health]) -> list[Health]:
    """Return the records to show, by name. If there are too many, the healthiest are left out."""
    by_name = sorted(records, key=_name)
    worst_first = sorted(by_name, key=lambda record: _STATES.index(record.state))
    return sorted(worst_first[:ROW_LIMIT], key=_name)


def cells(tenant: TenantStatus, record: Health) -> tuple[str, ...]:
    agent = _capitalized(in_words(_agent(record)))
    is_configured = tenant.ignores_hosts and record.cause is None
    status = "Configured" if is_configured else _capitalized(_status(record))
    return record.dpu or "<none>", _host(tenant, record) or "<none>", agent or "<none>", status


def _host(tenant: TenantStatus, record: Health) -> str:
    return record.host or tenant.rejected_hosts.get(record.dpu, "")


def _status(record: Health) -> str:
    cause = record.cause
    fact = record.fact(Subject.ROLLOUT)
    if cause is None:
        return "Serving, with a warning" if record.warning else "Serving"
    if cause.reason == Reason.TENANT_NODE_UNKNOWN:
        return "Host is not in the tenant"
    if fact and (record.awaits_hand_over or is_transition(cause) or _is_normal_step(fact, cause)):
        return _rollout_status(fact, record)
    if record.awaits_hand_over:
        return "Host has its own network"
    return "Hand-over or take-back under way" if is_transition(cause) else in_words(cause.reason)


def _is_normal_step(fact: Fact, cause: Fact) -> bool:
    return fact.state is State.CHANGING and cause.state is not State.UNHEALTHY


def _rollout_status(fact: Fact, record: Health) -> str:
    is_due = fact.reason in (Reason.HANDING_OVER, Reason.TAKING_BACK)
    is_queued = is_due and record.host_service.work not in MOVES
    return "Host is queued" if is_queued else _OF_ROLLOUT.get(fact.reason, in_words(fact.reason))


def _agent(record: Health) -> str:
    fact = record.fact(Subject.AGENT)
    return fact.reason if fact else ""


def _name(record: Health) -> tuple[str, str]:
    return natural(record.dpu), natural(record.host)


def _capitalized(text: str) -> str:
    return f"{text[:1].upper()}{text[1:]}"
