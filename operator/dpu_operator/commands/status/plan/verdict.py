"""Decides whether a tenant has reached what its OVNKubeConfig requests, is on the way, or needs an administrator.

The first row that applies is the verdict:

| outcome | when |
| --- | --- |
| interrupted | no operator runs, or it can't reach the tenant, or a write has failed |
| in progress | the resource is being deleted |
| unknown | the status is about an earlier generation, so none of its problems may be true any longer |
| blocked | a condition reports a lasting problem |
| interrupted | this command can't read the tenant |
| blocked | a DPU or host is unhealthy, or a host of `spec.hosts` is missing, cordoned or blocked |
| in progress | something changes without help |
| unknown | evidence is missing, such as an agent's first report |
| blocked | what remains would not end: a host that is held back, a pause, or a warning |
| done | otherwise |

Work in progress comes before the last problems, because it may resolve them. A host waits for its DPU's reboot, for
example.
"""

import enum
from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from dpu_operator.commands.status.plan import dpus_only, rollout
from dpu_operator.commands.status.plan.tenant import TenantStatus
from dpu_operator.commands.status.plan.trouble import Trouble, independent_troubles
from dpu_operator.hosts.plan import status_report
from dpu_operator.model.course import Course
from dpu_operator.model.fields import condition, dig, list_at
from dpu_operator.model.health import Fact, State, Subject
from dpu_operator.model.planned import Condition
from dpu_operator.model.prose import counted
from dpu_operator.model.reasons import Reason, known_reason
from dpu_operator.model.spec import ResourceSpec
from dpu_operator.plan.conditions import summary

_INTERRUPTIONS = (Reason.NO_OPERATOR, Reason.UNREACHABLE, Reason.WRITE_FAILED)
"""The problems that a restart of an API server, a webhook or the operator causes for a while."""
_HELD_BY_PEOPLE = (Reason.HOST_NOT_FOUND, Reason.HOST_CORDONED)
_SHOWN = 5


class Outcome(enum.StrEnum):
    """Where a tenant stands. The values are shown to the user."""

    DONE = "Ready"
    IN_PROGRESS = "In progress"
    UNKNOWN = "Waiting for a report"
    INTERRUPTED = "Interrupted"
    BLOCKED = "Action required"


@dataclass(frozen=True, slots=True)
class TenantVerdict:
    """An outcome, and the messages that explain it."""

    outcome: Outcome
    messages: tuple[str, ...] = ()


def evaluate(tenant: TenantStatus) -> TenantVerdict:
    """Return the verdict for one observation."""
    tenant = dpus_only.relevant_part(tenant)
    if interruptions := [each.message for each in tenant.troubles if each.reason in _INTERRUPTIONS]:
        return _verdict(Outcome.INTERRUPTED, interruptions)
    if is_being_deleted(tenant):
        removal = [each.message for each in tenant.troubles[:1]]
        return _verdict(Outcome.IN_PROGRESS, removal or ["The OVNKubeConfig is being deleted."])
    if not _is_current(tenant):
        return _verdict(Outcome.UNKNOWN, ["The operator has not reported on the current spec yet."])
    lasting = _lasting_troubles(tenant)
    if tenant.read_error and not lasting:
        return _verdict(Outcome.INTERRUPTED, [f"This command can't read the tenant: {tenant.read_error}"])
    if blockers := _blockers(tenant, lasting):
        return _verdict(Outcome.BLOCKED, blockers)
    held = [fact.text for fact in tenant.pending.values() if rollout.is_held(fact)]
    if progress := _progress(tenant):
        failed_checks = [fact.text for fact in tenant.pending.values() if fact.reason == Reason.HOST_CHECK_FAILED]
        return _verdict(Outcome.IN_PROGRESS, [*progress, *failed_checks])
    if unknown := _missing_evidence(tenant):
        return _verdict(Outcome.UNKNOWN, unknown)
    if remaining := held or _remaining(tenant):
        return _verdict(Outcome.BLOCKED, remaining)
    return TenantVerdict(Outcome.DONE)


def is_being_deleted(tenant: TenantStatus) -> bool:
    return bool(dig(tenant.config, "metadata", "deletionTimestamp"))


def _verdict(outcome: Outcome, messages: Iterable[str]) -> TenantVerdict:
    unique = list(dict.fromkeys(messages))
    if len(unique) > _SHOWN:
        unique[_SHOWN:] = [f"{counted(len(unique) - _SHOWN, 'more message')} omitted."]
    return TenantVerdict(outcome, tuple(unique))


def _is_current(tenant: TenantStatus) -> bool:
    config = tenant.config
    if ResourceSpec.of(config).has_hosts and condition(config, status_report.TYPE) is None:
        return False
    return bool(dig(config, "status", "observedGeneration") == dig(config, "metadata", "generation"))


def _tolerated(tenant: TenantStatus) -> Sequence[Reason]:
    """Return the problems that stop no work. A machine that joins as a host has no network until it is handed over."""
    is_moving = any(each.reason in status_report.MOVING.values() for each in tenant.troubles)
    return (*summary.WARNINGS, Reason.HAND_OVER_INCOMPLETE) if is_moving else summary.WARNINGS


def _lasting_troubles(tenant: TenantStatus) -> list[Trouble]:
    """Return the problems that the operator has found, without their consequences."""
    conditions = map(Condition.from_status, list_at(tenant.config, "status", "conditions"))
    failing = {each.type for each in conditions if summary.is_failing(each)}
    tolerated = _tolerated(tenant)
    found = [
        each
        for each in tenant.troubles
        if each.condition in failing and each.state is State.UNHEALTHY and each.reason not in tolerated
    ]
    # An idle condition follows from another one, or from a report that may still come.
    found = [each for each in found if known_reason(each.reason).course is not Course.IDLE]
    return independent_troubles(found) or found[:1]


def _blockers(tenant: TenantStatus, lasting: Sequence[Trouble]) -> list[str]:
    """Return each problem once, as the fact about its DPU or host if there is one."""
    tolerated = _tolerated(tenant)
    facts = [fact for fact in _causes(tenant, State.UNHEALTHY) if fact.reason not in tolerated]
    with_record = {record.host for record in tenant.records if record.needs_administrator}
    for host, fact in tenant.pending.items():
        is_stuck = fact.state is State.UNHEALTHY and host not in with_record
        is_reported = fact.reason == Reason.HOST_CHECK_FAILED and any(each.reason == fact.reason for each in lasting)
        if is_stuck or is_reported or (rollout.is_held(fact) and fact.reason in _HELD_BY_PEOPLE):
            facts.append(fact)
    covered = {fact.reason for fact in facts}
    if covered.intersection(rollout.FAILURES):
        covered.update(rollout.FAILURES)
    repeated = _mappings_to_missing_hosts(tenant)
    facts = [fact for fact in facts if fact not in repeated]
    return [*(each.message for each in lasting if each.reason not in covered), *(fact.text for fact in facts)]


def _mappings_to_missing_hosts(tenant: TenantStatus) -> set[Fact | None]:
    """Return the DPUs' facts that only repeat that a host of `spec.hosts` does not exist."""
    missing = {host for host, fact in tenant.pending.items() if fact.reason == Reason.HOST_NOT_FOUND}
    return {record.fact(Subject.MAPPING) for record in tenant.dpus if tenant.rejected_hosts.get(record.dpu) in missing}


def _progress(tenant: TenantStatus) -> list[str]:
    steps = [fact.message for fact in tenant.pending.values() if fact.state is State.CHANGING]
    changing = [each.message for each in tenant.troubles if each.moves]
    if steps:
        others = [each.message for each in tenant.troubles if each.reason in (Reason.UPDATING, Reason.ROLLING_OUT)]
        return [*others[:1], *steps]
    return changing[:1] or [fact.message for fact in _causes(tenant, State.CHANGING)]


def _missing_evidence(tenant: TenantStatus) -> list[str]:
    unknown = _causes(tenant, State.UNKNOWN)
    unexplained = [
        record.cause for record in tenant.records if record.state is State.WAITING and not record.awaits_hand_over
    ]
    return [fact.text for fact in (*unknown, *unexplained) if fact]


def _remaining(tenant: TenantStatus) -> list[str]:
    """Return what is left when nothing changes. That a host is not handed over matters only if it is selected."""
    troubles = [
        each for each in tenant.troubles if each.state is not State.WAITING or each.condition == status_report.TYPE
    ]
    return [each.message for each in troubles[:1]] or [fact.text for fact in _causes(tenant, State.UNHEALTHY)]


def _causes(tenant: TenantStatus, state: State) -> list[Fact]:
    return [cause for record in tenant.records if (cause := record.cause) and cause.state is state]
