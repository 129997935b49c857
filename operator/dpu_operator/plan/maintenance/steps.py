"""Turns each DPU's maintenance stage into writes to its host, its Node and its gate pod, and into Events."""

import datetime as dt
from collections.abc import Iterable, Sequence

from dpu_operator.model.budget import Budget
from dpu_operator.model.clusters import InfraCluster, TenantCluster
from dpu_operator.model.fields import dig, map_at, name_of, parse_time, text_at
from dpu_operator.model.kinds import NODE, NODE_MAINTENANCE, POD, Obj
from dpu_operator.model.objects import FIELD_MANAGER, MANAGED_BY_LABEL, OWNER_ANNOTATION, Ref
from dpu_operator.model.planned import Apply, Delete, Evict, HostStep, HostWork, NodeNote, Patch
from dpu_operator.model.reasons import Reason
from dpu_operator.plan.maintenance import gate, pods
from dpu_operator.plan.maintenance.cases import HELD_FOR, Case, Maintenance, drain_signal, held_for
from dpu_operator.plan.maintenance.pods import DRAINED_SINCE
from dpu_operator.plan.maintenance.stages import DrainStage
from dpu_operator.plan.nodes.host_label import is_in_transition
from dpu_operator.plan.reports import report_on
from dpu_shared import node_report

CORDONED_BEFORE = "dpu.openshift.io/cordoned-before"
"""Annotation on a drained host: `true` if it was already cordoned, and must stay cordoned afterwards."""
EXCLUDED = "dpu.openshift.io/excluded-from-remediation"
"""Annotation on a drained host: the operator added the REMEDIATION label, and must remove it."""
REMEDIATION = "remediation.medik8s.io/exclude-from-remediation"
"""Keeps medik8s health checks from rebooting or powering off a host while its DPU is being updated."""
MAINTENANCE_TIMEOUT = dt.timedelta(minutes=1)
"""A NodeMaintenance with no phase after this time has no operator. The CRD remains when that is uninstalled."""
_AGAIN = "again"
"""Replaces `true` in CORDONED_BEFORE before the NodeMaintenance is deleted, which uncordons the node unasked."""
AGENT_FORGETS = dt.timedelta(minutes=6)
"""An agent that cannot reach the API server keeps its permission to disrupt the host for five minutes."""
_ENDED = "ended "


def work(infra: InfraCluster, tenant: TenantCluster, maintenance: Maintenance) -> HostWork:
    """Return the steps to execute now, and the hosts to watch."""
    steps: list[HostStep] = []
    maintenances = by_node(tenant.maintenances or ())
    for case in maintenance.cases:
        steps += _on_dpu(case, infra.now, wanted=maintenance.wanted and not case.retired)
        steps += _on_host(infra, tenant, case, maintenance.budget, maintenances.get(case.dpu.host, ()))
    for pod in maintenance.stray_gates:
        steps.append(gate.opened(pod, "It protects no DPU of the pool."))
    for dpu in maintenance.former:
        if dpu.node is not None and drain_signal(dpu.node):
            steps += _on_agent(dpu.node, infra.now)
        elif not (maintenance.unknown or dpu.kept_because) and name_of(dpu.host) in tenant.workloads:
            why = f"{dpu.name} no longer serves it."
            steps += _give_back(infra.owner, maintenances.get(name_of(dpu.host), ()), dpu.host, why)
    idle = (DrainStage.SERVING, DrainStage.UNKNOWN, DrainStage.QUEUED)
    hosts = {case.dpu.host for case in maintenance.cases if case.host is not None and case.stage not in idle}
    hosts |= {name_of(dpu.host) for dpu in maintenance.former}
    return HostWork(
        steps=tuple(steps),
        hosts=tuple(sorted(hosts)),
        # Permitting a change for a hand-over needs no permissions in the tenant, so missing ones are no fault.
        needs_permissions=maintenance.wanted or any(held_for(node, infra.owner) for node in tenant.nodes),
        waiting={
            (case.dpu.name, case.dpu.host): case.since
            for case in maintenance.cases
            if case.dpu.leaving and case.stage is not DrainStage.RELEASED and case.since
        },
    )


def by_node(maintenances: Iterable[Obj]) -> dict[str, list[Obj]]:
    """Group NodeMaintenances by their node, so that no host has to search all of them."""
    grouped: dict[str, list[Obj]] = {}
    for each in maintenances:
        grouped.setdefault(text_at(each, "spec", "nodeName"), []).append(each)
    return grouped


def _on_dpu(case: Case, now: dt.datetime, *, wanted: bool) -> Iterable[HostStep]:
    """Yield the patches that unblock the DPU's drain and its agent's change if it may go down, or else block both."""
    released = case.stage is DrainStage.RELEASED
    empty = case.dpu.host if released and case.host is not None else ""
    name = case.dpu.name
    another = any(gate.holds(pod) and not pods.is_terminating(pod) for pod in case.gates)
    running = any(gate.holds(pod) and not (pods.is_terminating(pod) or pods.has_ended(pod)) for pod in case.gates)
    for pod in case.gates:
        if not gate.holds(pod):
            if wanted:
                yield gate.closed(pod, f"{name} must not go down before its host is drained.")
        elif not wanted:
            yield gate.opened(pod, f"No host is drained for {name} any more.")
        elif pods.is_terminating(pod) and released:
            why = f"The host of {name} is empty." if empty else f"{name} serves no host."
            yield gate.opened(pod, why, empty_host=empty)
        elif pods.is_terminating(pod) and another and not case.dpu.leaving:
            yield gate.opened(pod, f"{name} is no longer being drained, and has another gate.")
        elif pods.has_ended(pod) and running and not case.dpu.leaving:
            yield gate.opened(pod, f"It has exited, as in a shutdown of {name}, and has been replaced.")
    may = (released and case.agent_waits) or case.emptied_by_hand_over
    yield from _on_agent(case.node, now, may=may, empty=empty)


def _on_agent(node: Obj, now: dt.datetime, *, may: bool = False, empty: str = "") -> Iterable[HostStep]:
    """Grant (if `may`) or revoke the agent's permission to apply a change that disrupts its host.

    The agent learns of a revocation from the response to its next report. The annotation is therefore first set to the
    time of the revocation, and removed once the agent has reported again. The host stays cordoned until then.
    """
    boot = text_at(node, "status", "nodeInfo", "bootID")
    permission = drain_signal(node)
    if may:
        if permission == boot:
            return
        value = boot
        why = "Its agent may apply the pending change."
    elif permission and not permission.startswith(_ENDED):
        value = _ENDED + _revocation_time(node, now)
        why = "Its agent may no longer disrupt the host."
        empty = ""
    elif permission and _knows_of_revocation(node, permission, now):
        value = None
        why = "Its agent knows that it may no longer disrupt the host."
        empty = ""
    else:
        return
    body = {"metadata": {"annotations": {node_report.HOST_DRAINED: value}}}
    yield Patch(Ref(NODE, None, name_of(node)), body, why, empty_host=empty)


def _ended_at(permission: str) -> dt.datetime | None:
    """Return when a permission was revoked, or None if it was not or the time is invalid."""
    return parse_time(permission.removeprefix(_ENDED)) if permission.startswith(_ENDED) else None


def _revocation_time(node: Obj, now: dt.datetime) -> str:
    """Return now, or the time of the last report if the DPU's clock is ahead, so that only a new report is later."""
    report = report_on(node)
    latest = max(now, report.time) if report and report.time else now
    return f"{min(latest, now + AGENT_FORGETS):%Y-%m-%dT%H:%M:%SZ}"


def _knows_of_revocation(node: Obj, permission: str, now: dt.datetime) -> bool:
    """Return whether the agent has reported since the revocation, or its permission has timed out."""
    ended = _ended_at(permission)
    if ended is None:
        return True
    report = report_on(node)
    return now - ended > AGENT_FORGETS or bool(report and report.time and report.time > ended)


def _ref(pod: Obj) -> Ref:
    return Ref(POD, text_at(pod, "metadata", "namespace"), name_of(pod))


def wake_at(tenant: TenantCluster, maintenance: Maintenance, now: dt.datetime) -> Iterable[dt.datetime]:
    """Yield the times at which a silent agent's permission, or the wait for a NodeMaintenance, times out."""
    for each in tenant.maintenances or ():
        made = parse_time(text_at(each, "metadata", "creationTimestamp"))
        if made and not text_at(each, "status", "phase") and made + MAINTENANCE_TIMEOUT >= now:
            yield made + MAINTENANCE_TIMEOUT
    for case in maintenance.cases:
        if (ended := _ended_at(drain_signal(case.node))) and ended + AGENT_FORGETS >= now:
            yield ended + AGENT_FORGETS + dt.timedelta(seconds=1)


def _on_host(
    infra: InfraCluster, tenant: TenantCluster, case: Case, budget: Budget, there: Sequence[Obj]
) -> Iterable[HostStep]:
    """Yield the steps that cordon, drain or restore one host. `there` are its existing NodeMaintenances."""
    if case.host is None:
        return
    match case.stage:
        case DrainStage.CORDON:
            yield _hold(infra, case.host, case.dpu.name, budget)
        case DrainStage.EVICT if (other := _maintainer(infra, tenant, case, there)) is not None:
            yield from other
        case DrainStage.EVICT:
            for pod in case.left:
                if not pods.is_terminating(pod):
                    why = f"Its node's DPU {case.dpu.name} is about to go down."
                    yield Evict(_ref(pod), text_at(pod, "metadata", "uid"), why)
        case DrainStage.UNCORDON:
            why = f"{case.dpu.name} no longer serves it." if case.retired else f"{case.dpu.name} serves it again."
            yield from _give_back(infra.owner, there, case.host, why)


def _hold(infra: InfraCluster, host: Obj, dpu: str, budget: Budget) -> HostStep:
    """Return the patch that cordons the host. It also records for which DPU, and whether it was already cordoned."""
    notes = map_at(host, "metadata", "annotations")
    # If the host was uncordoned manually during the drain, that overrides what was recorded before.
    before = (notes.get(CORDONED_BEFORE) or "true") if dig(host, "spec", "unschedulable") else "false"
    marks = {
        HELD_FOR: f"{infra.owner} {dpu}",
        CORDONED_BEFORE: before,
        DRAINED_SINCE: f"{infra.now:%Y-%m-%dT%H:%M:%SZ}",
    }
    labels = {}
    if REMEDIATION not in map_at(host, "metadata", "labels"):
        marks[EXCLUDED] = "true"
        labels[REMEDIATION] = "true"
    body = {"metadata": _same(host) | {"annotations": marks, "labels": labels}, "spec": {"unschedulable": True}}
    why = f"Draining the node because its DPU {dpu} is about to go down."
    note = _note(host, Reason.HOST_DRAINING, why)
    return Patch(Ref(NODE, None, name_of(host)), body, why, in_tenant=True, budget=budget, note=note)


def _note(host: Obj, reason: Reason, why: str) -> NodeNote:
    return NodeNote(name_of(host), text_at(host, "metadata", "uid"), reason, why)


def _same(host: Obj) -> Obj:
    return {"resourceVersion": text_at(host, "metadata", "resourceVersion")}


def _maintainer(
    infra: InfraCluster, tenant: TenantCluster, case: Case, there: Sequence[Obj]
) -> tuple[HostStep, ...] | None:
    """Return the steps that delegate the drain to the Node Maintenance Operator, or None to evict directly.

    An existing NodeMaintenance is used regardless of who created it. If it has finished and pods remain, the operator
    evicts them itself.
    """
    if tenant.maintenances is None:
        return None
    if there:
        return () if any(_is_at_work(each, infra.now) for each in there) else None
    ref = Ref(NODE_MAINTENANCE, None, f"dpu-{case.dpu.host}")
    obj = {
        "apiVersion": NODE_MAINTENANCE.api_version,
        "kind": NODE_MAINTENANCE.kind,
        "metadata": {
            "name": ref.name,
            "labels": {MANAGED_BY_LABEL: FIELD_MANAGER},
            "annotations": {OWNER_ANNOTATION: infra.owner},
        },
        "spec": {"nodeName": case.dpu.host, "reason": f"{case.dpu.name}, its DPU, is about to go down."},
    }
    return (Apply(ref, obj, f"{case.dpu.name}, its DPU, is about to go down."),)


def _is_at_work(maintenance: Obj, now: dt.datetime) -> bool:
    """Return whether a NodeMaintenance is in progress, or may still start."""
    phase = text_at(maintenance, "status", "phase")
    made = parse_time(text_at(maintenance, "metadata", "creationTimestamp"))
    if not phase and made:
        return now - made < MAINTENANCE_TIMEOUT
    return phase not in ("Succeeded", "Failed")


def restore_all_hosts(owner: str, nodes: Iterable[Obj], maintenances: Sequence[Obj]) -> tuple[HostStep, ...]:
    """Return the steps that restore all hosts of a deleted OVNKubeConfig. `owner` is its `<namespace>/<name>`."""
    held = (node for node in nodes if held_for(node, owner))
    grouped = by_node(maintenances)
    why = "Its OVNKubeConfig is being deleted."
    return tuple(step for node in held for step in _give_back(owner, grouped.get(name_of(node), ()), node, why))


def _give_back(owner: str, there: Sequence[Obj], host: Obj, why: str) -> Iterable[HostStep]:
    """Restore the host's earlier state. The NodeMaintenance is deleted first, because that always uncordons it."""
    ours = [each for each in there if text_at(each, "metadata", "annotations", OWNER_ANNOTATION) == owner]
    before = text_at(host, "metadata", "annotations", CORDONED_BEFORE)
    cordoned = bool(dig(host, "spec", "unschedulable"))
    if ours and before == "true" and cordoned:
        body = {"metadata": _same(host) | {"annotations": {CORDONED_BEFORE: _AGAIN}}}
        again = "The host must be cordoned again after its NodeMaintenance is deleted, because it was cordoned before."
        yield Patch(Ref(NODE, None, name_of(host)), body, again, in_tenant=True)
        return
    if ours:
        for each in ours:
            if not pods.is_terminating(each):
                yield Delete(Ref(NODE_MAINTENANCE, None, name_of(each)), text_at(each, "metadata", "uid"), why)
        return
    if is_in_transition(host):
        # The hand-over or take-back still needs the cordon and the label, and removes them at its end.
        body = {"metadata": _same(host) | {"annotations": dict.fromkeys((HELD_FOR, CORDONED_BEFORE, DRAINED_SINCE))}}
        yield Patch(Ref(NODE, None, name_of(host)), body, why, in_tenant=True)
        return
    others = any(not pods.is_terminating(each) for each in there)
    stays = before == _AGAIN or (cordoned and (others or before == "true"))
    labels = {REMEDIATION: None} if text_at(host, "metadata", "annotations", EXCLUDED) else {}
    marks = dict.fromkeys((HELD_FOR, CORDONED_BEFORE, DRAINED_SINCE, EXCLUDED))
    body = {
        "metadata": _same(host) | {"annotations": marks, "labels": labels},
        "spec": {"unschedulable": stays or None},
    }
    yield Patch(Ref(NODE, None, name_of(host)), body, why, in_tenant=True, note=_note(host, Reason.HOST_BACK, why))


def dpu_notes(maintenance: Maintenance) -> tuple[NodeNote, ...]:
    """Return an Event for each DPU that is about to go down, with the progress of its host's drain."""
    notes = []
    for case in maintenance.cases:
        if case.dpu.leaving and case.stage in _DPU_EVENTS:
            reason, text = _DPU_EVENTS[case.stage]
            message = text.format(host=case.dpu.host or "it serves none")
            notes.append(NodeNote(case.dpu.name, text_at(case.node, "metadata", "uid"), reason, message))
    return tuple(notes)


_DRAINING = (Reason.HOST_DRAINING, "The DPU cannot go down until its host {host} is drained.")
_DPU_EVENTS = {
    DrainStage.QUEUED: (Reason.OTHER_HOSTS_AWAY, "The DPU cannot go down yet because other hosts are unavailable."),
    DrainStage.UNKNOWN: (
        Reason.HOST_NOT_KNOWN,
        "The DPU cannot go down yet because its host {host} cannot be drained.",
    ),
    **dict.fromkeys((DrainStage.CORDON, DrainStage.LIST_PODS, DrainStage.EVICT), _DRAINING),
    DrainStage.RELEASED: (Reason.HOST_DRAINED, "The DPU may go down: its host is drained ({host})."),
}
