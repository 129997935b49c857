"""The condition HostDrainProceeds: whether hosts are drained before their DPUs go down. Only where that is wanted."""

import datetime as dt
from collections.abc import Iterable, Mapping, Sequence

from dpu_operator.kinds import Obj
from dpu_operator.model.clusters import TenantCluster
from dpu_operator.model.fields import name_of, text_at
from dpu_operator.model.planned import Condition, Truth
from dpu_operator.model.shell import NO_FINALIZERS, quoted
from dpu_operator.plan.maintenance.cases import Case, Maintenance
from dpu_operator.plan.maintenance.drain import Stage
from dpu_operator.plan.maintenance.pods import drained_since, is_going
from dpu_operator.plan.maintenance.steps import by_node
from dpu_operator.reasons import Reason

TYPE = "HostDrainProceeds"
PATIENCE = dt.timedelta(minutes=15)
"""After that a host that is not empty is told of, whatever keeps it."""
_MIGRATES = "triggered evacuation"
"""How KubeVirt and the descheduler say that an eviction is under way: the virtual machine moves, and its pod ends then."""
_AWAY = (Stage.RELEASED, Stage.RETURNING)
_DRAINING = (Stage.CORDON, Stage.LOOK, Stage.EVICT)


def condition(tenant: TenantCluster, maintenance: Maintenance, now: dt.datetime) -> Condition:
    """What is in the way of a drain, or else what is going on."""
    if missing := tenant.drain_rights.missing:
        message = (
            f"The tenant's kubeconfig may not {' or '.join(missing)}, so that no host is drained. Let the tenant's administrator "
            "apply what `dpu-operator tenant-rbac --maintenance` prints."
        )
        held = [way_out for case in maintenance.cases if (way_out := _way_out(case))]
        return Condition(TYPE, Truth.FALSE, Reason.DRAIN_NOT_PERMITTED, " ".join([message, *held[:1]]))
    cases = maintenance.cases
    if unknown := [case for case in cases if case.stage is Stage.UNKNOWN]:
        return _stopped(unknown, Reason.HOST_NOT_KNOWN, maintenance.unknown)
    maintenances = by_node(tenant.maintenances or ())
    if refused := [case for case in cases if case.stage in _DRAINING and _refusal(case, tenant, maintenances)]:
        return _stopped(refused, Reason.EVICTION_REFUSED, _refusal(refused[0], tenant, maintenances))
    if unseen := [case for case in cases if case.stage is Stage.RELEASED and case.dpu.host in tenant.refusals]:
        host = unseen[0].dpu.host
        why = f"the tenant does not say whether its host {host} is empty ({tenant.refusals[host].rstrip('.')})"
        return _stopped(unseen, Reason.HOST_NOT_KNOWN, why)
    if stuck := [case for case in cases if (end := _patience_end(case)) and end < now]:
        pod = min(stuck[0].left, key=lambda pod: text_at(pod, "metadata", "creationTimestamp"))
        name = f"{text_at(pod, 'metadata', 'namespace')}/{name_of(pod)}"
        return _stopped(stuck, Reason.HOST_NOT_EMPTY, f"pod {name} does not end on its host {stuck[0].dpu.host}")
    if draining := [case for case in cases if case.stage in _DRAINING]:
        first = draining[0].dpu
        return _going_on(
            Reason.HOST_DRAINING, f"{first.name} is about to go down, and its host {first.host} is being drained."
        )
    if stranded := [case for case in cases if case.stranded and (case.stage in _AWAY or _waits(cases))]:
        return _without_network(stranded[0], cases)
    if queued := [case for case in cases if case.stage is Stage.QUEUED]:
        others = [case.dpu.host for case in cases if case.host_away and case is not queued[0]]
        others += maintenance.elsewhere
        return _stopped(
            queued, Reason.OTHER_HOSTS_AWAY, f"other hosts are cordoned or not Ready: {', '.join(others[:3])}"
        )
    if away := [case for case in cases if case.stage in (*_AWAY, Stage.UNCORDON)]:
        return _going_on(Reason.HOST_DRAINED, _away(away[0]))
    return _going_on(Reason.NO_DRAIN, "No DPU is about to go down.")


def patience_ends(maintenance: Maintenance, now: dt.datetime) -> Iterable[dt.datetime]:
    """When time alone makes a drain a stuck one."""
    return (end for case in maintenance.cases if (end := _patience_end(case)) and end >= now)


def _patience_end(case: Case) -> dt.datetime | None:
    since = drained_since(case.host) if case.host is not None and case.stage is Stage.EVICT else None
    return since + PATIENCE if since else None


def _going_on(reason: Reason, message: str) -> Condition:
    return Condition(TYPE, Truth.TRUE, reason, message)


def _stopped(cases: Sequence[Case], reason: Reason, why: str) -> Condition:
    """With the command by which a person lets the DPU go whatever becomes of its host."""
    case = cases[0]
    since = (
        f"has been waiting to go down since {case.since:%Y-%m-%d %H:%M} UTC" if case.since else "is waiting to go down"
    )
    sentences = [f"{case.dpu.name} {since}, because {why}."]
    sentences += [way_out] if (way_out := _way_out(case)) else []
    if len(cases) > 1:
        sentences.append(f"So {'does' if len(cases) == 2 else 'do'} {_count(len(cases) - 1, 'other DPU')}.")
    return Condition(TYPE, Truth.FALSE, reason, " ".join(sentences))


def _waits(cases: Iterable[Case]) -> bool:
    return any(case.stage is Stage.QUEUED for case in cases)


def _without_network(case: Case, cases: Sequence[Case]) -> Condition:
    """What the tenant's administrator has to do when a DPU has been given back, and what waits for that."""
    sentences = [
        f"The host {case.dpu.host} has no network, since {case.dpu.name} serves it no more, and its label keeps it from having its own.",
        f"Run `dpu-operator hosts -f FILE --kubeconfig ADMIN --take-back {quoted(case.dpu.host)}`.",
    ]
    if waiting := next((each for each in cases if each.stage is Stage.QUEUED), None):
        sentences.append(f"{waiting.dpu.name} waits for that. {_way_out(waiting)}".strip())
    return Condition(TYPE, Truth.FALSE, Reason.HOST_WITHOUT_NETWORK, " ".join(sentences))


def _way_out(case: Case) -> str:
    """The command by which a DPU goes down that somebody drains; '' where nobody does."""
    pod = next((pod for pod in case.gates if is_going(pod)), None)
    if pod is None:
        return ""
    space, name = text_at(pod, "metadata", "namespace"), name_of(pod)
    command = f"kubectl patch pod -n {quoted(space)} {quoted(name)} --type=merge -p {NO_FINALIZERS}"
    return f"To let {case.dpu.name} go down all the same: `{command}`."


def _refusal(case: Case, tenant: TenantCluster, maintenances: Mapping[str, Sequence[Obj]]) -> str:
    """Which pod of a host can't be evicted, and why; '' where each may."""
    for pod in case.left:
        why = tenant.refusals.get(text_at(pod, "metadata", "uid"), "")
        if why and _MIGRATES not in why.lower():
            where = f"{text_at(pod, 'metadata', 'namespace')}/{name_of(pod)}"
            return f"pod {where} can't be evicted from its host {case.dpu.host} ({why.rstrip('.')})"
    why = tenant.refusals.get(case.dpu.host) or _maintainer_says(maintenances.get(case.dpu.host, ()))
    return f"its host {case.dpu.host} is not drained ({why.rstrip('.')})" if why else ""


def _maintainer_says(maintenances: Iterable[Obj]) -> str:
    """What is in the way of the tenant's own operator for maintenances."""
    for each in maintenances:
        if error := text_at(each, "status", "lastError"):
            return error
    return ""


def _away(case: Case) -> str:
    name, host = case.dpu.name, case.dpu.host
    if case.retired:
        return f"The host {host} needs {name} no more, and is about to be uncordoned."
    if case.stage is not Stage.RELEASED:
        return f"The host {host} is cordoned until its DPU {name} serves it again."
    return f"{name} may go down: " + (f"its host {host} is empty." if case.host is not None else "it serves no host.")


def _count(number: int, what: str) -> str:
    return f"{number} {what}{'' if number == 1 else 's'}"
