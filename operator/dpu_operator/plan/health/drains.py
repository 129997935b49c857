"""The facts about drains: of each DPU that is about to go down, whose host is still cordoned, or that has no gate."""

import datetime as dt
from collections.abc import Iterable, Mapping, Sequence

from dpu_operator.model.budget import Budget
from dpu_operator.model.clusters import InfraCluster, TenantCluster
from dpu_operator.model.course import Course
from dpu_operator.model.fields import full_name, is_cordoned, is_ready, name_of, text_at
from dpu_operator.model.health import Fact, State, Subject
from dpu_operator.model.kinds import Obj
from dpu_operator.model.reasons import Reason, known_reason
from dpu_operator.model.shell import NO_FINALIZERS, quoted
from dpu_operator.plan.maintenance import gate
from dpu_operator.plan.maintenance.cases import Case, Former, Maintenance
from dpu_operator.plan.maintenance.pods import drained_since, is_terminating
from dpu_operator.plan.maintenance.stages import DrainStage
from dpu_operator.plan.maintenance.steps import by_node
from dpu_operator.plan.nodes.host_label import hosts_command

TIMEOUT = dt.timedelta(minutes=15)
"""After this time, a host that is not empty is reported, whatever the cause."""
NAMING_DELAY = dt.timedelta(minutes=1)
"""After this time, the message names a pod that is still on the host. Before, it would change with each eviction."""
_DOWN = (DrainStage.RELEASED, DrainStage.RETURNING)
_DRAINING = (DrainStage.CORDON, DrainStage.LIST_PODS, DrainStage.EVICT)
_SAFE_REMEDIES = {
    Reason.EVICTION_REFUSED: "For a PodDisruptionBudget, add a replica elsewhere, or relax the budget.",
    Reason.HOST_NOT_EMPTY: "Check that pod's finalizers, and the host's kubelet.",
    Reason.HOST_NOT_KNOWN: "Restore the operator's access to the tenant.",
    Reason.OTHER_HOSTS_AWAY: "Bring those hosts back, or raise spec.maintenance.maxUnavailable.",
}
"""They come before the override, which lets a DPU reboot under its host's pods."""


def facts(
    tenant: TenantCluster, maintenance: Maintenance | None, now: dt.datetime, *, overdue: bool = False
) -> dict[str, Fact]:
    """Return the state of each drain, by DPU. With `overdue`, a slow drain is no longer tolerated as transient."""
    if maintenance is None:
        return {}
    cases = [case for case in maintenance.cases if case.stage is not DrainStage.SERVING or case.stranded]
    queued = next((case for case in cases if case.stage is DrainStage.QUEUED), None)
    maintenances = by_node(tenant.maintenances or ())
    found = {each.name: _without_dpu(each) for each in maintenance.former if each.kept_because}
    for case in cases:
        blocked = _blocked(case, tenant, maintenance, maintenances, now)
        if fact := blocked or _proceeding(case, queued, maintenance.budget, now):
            tolerated = known_reason(fact.reason).course is Course.SLOW and not overdue
            found[case.dpu.name] = fact._replace(state=State.CHANGING) if tolerated else fact
    return found


def _without_dpu(former: Former) -> Fact:
    host = name_of(former.host)
    message = f"The host {host} was drained for {former.name}, and stays cordoned because {former.kept_because}."
    remedy = f"Give it a working DPU, or run {hosts_command('take-back', host)}."
    return Fact(Subject.DRAIN, State.UNHEALTHY, message, Reason.HOST_WITHOUT_NETWORK, remedy)


def missing_gates(infra: InfraCluster, maintenance: Maintenance, *, overdue: bool = False) -> dict[str, Fact]:
    """Return a fact for each DPU that needs a drain gate pod and has none. Until `overdue`, the pod may still start."""
    if not maintenance.wanted or not infra.gates_complete:
        return {}
    no_image = "" if gate.image_of(infra) else "the operator knows no image for its gate (RELATED_IMAGE_AGENT)"
    state = State.UNHEALTHY if overdue else State.CHANGING
    found = {}
    for case in maintenance.cases:
        if not case.gates and not _is_released_or_down(case):
            # Without the DPU's name, the DPUs of a new pool share one entry in the status.
            why = no_image or gate.why_missing(case.node)
            message = f"It would not wait for its host when it is drained, because {why}."
            found[case.dpu.name] = Fact(Subject.DRAIN, state, message, Reason.GATE_MISSING)
    return found


def _is_released_or_down(case: Case) -> bool:
    """Return whether a DPU is down or may go down, and so needs no drain gate pod until it is schedulable again."""
    back = is_ready(case.node) and not is_cordoned(case.node)
    return case.stage is DrainStage.RELEASED or (case.stage is DrainStage.RETURNING and not back)


def missing_permission(tenant: TenantCluster) -> str:
    """Return a message about the permissions that drains lack, or an empty string."""
    if not (missing := tenant.drain_permissions.missing):
        return ""
    return (
        f"The tenant's kubeconfig may not {' or '.join(missing)}, so no host is drained. Ask the tenant's "
        "administrator to apply the output of `dpu-operator tenant-rbac --maintenance`."
    )


def deadlines(maintenance: Maintenance, now: dt.datetime) -> Iterable[dt.datetime]:
    """Return the times at which drains that are in progress name a pod, or time out."""
    ends = (_deadline(case, delay) for case in maintenance.cases for delay in (NAMING_DELAY, TIMEOUT))
    return (end for end in ends if end and end >= now)


def _deadline(case: Case, delay: dt.timedelta) -> dt.datetime | None:
    since = drained_since(case.host) if case.host is not None and case.stage is DrainStage.EVICT else None
    return since + delay if since else None


def _oldest(pods: Iterable[Obj]) -> str:
    return full_name(min(pods, key=lambda pod: (text_at(pod, "metadata", "creationTimestamp"), full_name(pod))))


def _blocked(
    case: Case,
    tenant: TenantCluster,
    maintenance: Maintenance,
    maintenances: Mapping[str, Sequence[Obj]],
    now: dt.datetime,
) -> Fact | None:
    host = case.dpu.host
    if case.stage is DrainStage.UNKNOWN:
        if message := missing_permission(tenant):
            return Fact(Subject.DRAIN, State.UNHEALTHY, message, Reason.DRAIN_NOT_PERMITTED, _override(case))
        return _waiting(case, Reason.HOST_NOT_KNOWN, maintenance.unknown)
    if case.stage in _DRAINING and (refusal := _refusal(case, tenant, maintenances)):
        return _waiting(case, Reason.EVICTION_REFUSED, refusal)
    if case.stage is DrainStage.RELEASED and host in tenant.refusals:
        why = f"the tenant does not report whether its host {host} is empty ({tenant.refusals[host].rstrip('.')})"
        return _waiting(case, Reason.HOST_NOT_KNOWN, why)
    if (end := _deadline(case, TIMEOUT)) and end < now:
        return _waiting(case, Reason.HOST_NOT_EMPTY, f"pod {_oldest(case.left)} does not terminate on its host {host}")
    return None


def _proceeding(case: Case, queued: Case | None, budget: Budget, now: dt.datetime) -> Fact | None:
    dpu = case.dpu.name
    host = case.dpu.host
    if case.stage in _DRAINING:
        message = f"{dpu} is about to go down, and its host {host} is being drained."
        if (end := _deadline(case, NAMING_DELAY)) and end <= now:
            message += f" Pod {_oldest(case.left)} is still there."
        return Fact(Subject.DRAIN, State.CHANGING, message, Reason.HOST_DRAINING)
    if case.stranded and (case.stage in _DOWN or queued):
        message = f"The host {host} has no network: {dpu} no longer serves it, but it is still labelled as a DPU host."
        blocked = f"{queued.dpu.name} waits for that. {_override(queued)}" if queued else ""
        remedy = f"Run {hosts_command('take-back', host)}. {blocked}".strip()
        return Fact(Subject.DRAIN, State.UNHEALTHY, message, Reason.HOST_WITHOUT_NETWORK, remedy)
    if case.stage is DrainStage.QUEUED:
        others = budget.describe(host) or "those that are about to be drained"
        return _waiting(case, Reason.OTHER_HOSTS_AWAY, f"other hosts are unavailable: {others}")
    if case.stage is DrainStage.SERVING:
        return None
    if case.retired:
        message = f"The host {host} no longer needs {dpu}, and is about to be uncordoned."
    elif case.stage is not DrainStage.RELEASED:
        message = f"The host {host} is cordoned until its DPU {dpu} serves it again."
    else:
        message = f"{dpu} may go down: " + ("it serves no host." if case.host is None else f"its host {host} is empty.")
    if case.returned and case.stage in _DOWN:
        message += f" Pod {_oldest(case.returned)} has arrived despite the cordon, and is left alone."
    return Fact(Subject.DRAIN, State.CHANGING, message, Reason.HOST_DRAINED)


def _waiting(case: Case, reason: Reason, why: str) -> Fact:
    since = f"has been waiting to go down since {case.since:%Y-%m-%d %H:%M} UTC" if case.since else ""
    message = f"{case.dpu.name} {since or 'is waiting to go down'}, because {why}."
    remedy = f"{_SAFE_REMEDIES[reason]} {_override(case)}".strip()
    return Fact(Subject.DRAIN, State.UNHEALTHY, message, reason, remedy)


def _override(case: Case) -> str:
    """Return how to let a DPU go down regardless of its host, or an empty string if it is not being drained."""
    pod = next(filter(is_terminating, case.gates), None)
    if pod is None:
        return ""
    namespace = text_at(pod, "metadata", "namespace")
    command = f"kubectl patch pod -n {quoted(namespace)} {quoted(name_of(pod))} --type=merge -p {NO_FINALIZERS}"
    return f"To let {case.dpu.name} go down anyway: `{command}`."


def _refusal(case: Case, tenant: TenantCluster, maintenances: Mapping[str, Sequence[Obj]]) -> str:
    """Return why the tenant, or its operator for NodeMaintenances, does not drain the host; or an empty string."""
    host = case.dpu.host
    for pod in case.left:
        if why := tenant.refusals.get(text_at(pod, "metadata", "uid")):
            return f"pod {full_name(pod)} can't be evicted from its host {host} ({why.rstrip('.')})"
    errors = (text_at(each, "status", "lastError") for each in maintenances.get(host, ()))
    why = tenant.refusals.get(host) or next(filter(None, errors), "")
    return f"its host {host} is not drained ({why.rstrip('.')})" if why else ""
