"""Turns each DPU's maintenance stage into writes to its host, its Node and its gate pod, and into Events."""

import datetime as dt
from collections.abc import Iterable, Sequence

from dpu_operator.model.budget import Budget
from dpu_operator.model.clusters import InfraCluster, TenantCluster
from dpu_operator.model.fields import is_cordoned, map_at, name_of, parse_time, text_at
from dpu_operator.model.kinds import NODE, NODE_MAINTENANCE, POD, Obj
from dpu_operator.model.objects import FIELD_MANAGER, MANAGED_BY_LABEL, OWNER_ANNOTATION, Ref
from dpu_operator.model.planned import Apply, Delete, Evict, HostStep, HostWork, NodeNote, Patch
from dpu_operator.model.reasons import Reason
from dpu_operator.plan.maintenance import gate, pods
from dpu_operator.plan.maintenance.cases import HELD_FOR, Case, Former, Maintenance, drain_signal, held_for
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
        # The agent loses its permission to disrupt the host before the host gets pods again.
        if dpu.node is not None and drain_signal(dpu.node):
            steps += _revoke_disruption(dpu.node, infra.now)
        elif _may_restore(dpu, tenant, maintenance):
            why = f"{dpu.name} no longer serves it."
            steps += _give_back(infra.owner, maintenances.get(name_of(dpu.host), ()), dpu.host, why)
    return HostWork(
        steps=tuple(steps),
        hosts=_hosts_to_watch(maintenance),
        # Permitting a change for a hand-over needs no permissions in the tenant, so missing ones are no fault.
        needs_permissions=maintenance.wanted or any(held_for(node, infra.owner) for node in tenant.nodes),
        waiting=_waiting_since(maintenance),
    )


def _may_restore(dpu: Former, tenant: TenantCluster, maintenance: Maintenance) -> bool:
    if maintenance.unknown or dpu.kept_because:
        return False
    # Wait until the host has been observed: another controller may be draining it too.
    return name_of(dpu.host) in tenant.workloads


def _hosts_to_watch(maintenance: Maintenance) -> tuple[str, ...]:
    idle = (DrainStage.SERVING, DrainStage.UNKNOWN, DrainStage.QUEUED)
    hosts = {case.dpu.host for case in maintenance.cases if case.host is not None and case.stage not in idle}
    hosts |= {name_of(dpu.host) for dpu in maintenance.former}
    return tuple(sorted(hosts))


def _waiting_since(maintenance: Maintenance) -> dict[tuple[str, str], dt.datetime]:
    """Return since when each DPU has been waiting for its host's drain, by DPU and host."""
    waiting = (case for case in maintenance.cases if case.dpu.leaving and case.stage is not DrainStage.RELEASED)
    return {(case.dpu.name, case.dpu.host): case.since for case in waiting if case.since}


def by_node(maintenances: Iterable[Obj]) -> dict[str, list[Obj]]:
    """Group NodeMaintenances by their node, so that no host has to search all of them."""
    grouped: dict[str, list[Obj]] = {}
    for each in maintenances:
        grouped.setdefault(text_at(each, "spec", "nodeName"), []).append(each)
    return grouped


def _on_dpu(case: Case, now: dt.datetime, *, wanted: bool) -> Iterable[HostStep]:
    """Yield the patches that unblock the DPU's drain and its agent's change if it may go down, or else block both."""
    for pod in case.gates:
        if gate.holds(pod):
            yield from _open_gate(case, pod, wanted=wanted)
        elif wanted:
            yield gate.closed(pod, f"{case.dpu.name} must not go down before its host is drained.")

    is_drained_for_agent = case.stage is DrainStage.RELEASED and case.agent_waits
    if is_drained_for_agent or case.emptied_by_hand_over:
        yield from _permit_disruption(case)
    else:
        yield from _revoke_disruption(case.node, now)


def _open_gate(case: Case, pod: Obj, *, wanted: bool) -> Iterable[HostStep]:
    """Yield the patch that removes a gate's finalizer, if the gate no longer has to protect the host."""
    name = case.dpu.name
    if not wanted:
        yield gate.opened(pod, f"No host is drained for {name} any more.")
        return
    if pods.is_terminating(pod) and case.stage is DrainStage.RELEASED:
        empty_host = _drained_host(case)
        why = f"The host of {name} is empty." if empty_host else f"{name} serves no host."
        yield gate.opened(pod, why, empty_host=empty_host)
        return
    if case.dpu.leaving:
        return

    # An old gate goes only after its replacement is in place, so that the DPU is never without one.
    replacements = [each for each in case.gates if gate.holds(each) and not pods.is_terminating(each)]
    running = [each for each in replacements if not pods.has_ended(each)]
    if pods.is_terminating(pod) and replacements:
        yield gate.opened(pod, f"{name} is no longer being drained, and has another gate.")
    elif pods.has_ended(pod) and running:
        yield gate.opened(pod, f"It has exited, as in a shutdown of {name}, and has been replaced.")


def _drained_host(case: Case) -> str:
    """Return the host that must still be empty at the moment of its DPU's release, or an empty string."""
    is_drained = case.stage is DrainStage.RELEASED and case.host is not None
    return case.dpu.host if is_drained else ""


def _permit_disruption(case: Case) -> Iterable[HostStep]:
    """Let the agent apply a change that disrupts its host. The permission names the boot, so a reboot ends it."""
    boot = text_at(case.node, "status", "nodeInfo", "bootID")
    if drain_signal(case.node) != boot:
        yield _signal(case.node, boot, "Its agent may apply the pending change.", empty_host=_drained_host(case))


def _revoke_disruption(node: Obj, now: dt.datetime) -> Iterable[HostStep]:
    """Revoke the agent's permission to disrupt its host.

    The agent learns of a revocation from the response to its next report. The annotation is therefore first set to the
    time of the revocation, and removed once the agent has reported again. The host stays cordoned until then.
    """
    permission = drain_signal(node)
    if not permission:
        return
    if not permission.startswith(_ENDED):
        yield _signal(node, _ENDED + _revocation_time(node, now), "Its agent may no longer disrupt the host.")
    elif _knows_of_revocation(node, permission, now):
        yield _signal(node, None, "Its agent knows that it may no longer disrupt the host.")


def _signal(node: Obj, value: str | None, why: str, *, empty_host: str = "") -> Patch:
    body = {"metadata": {"annotations": {node_report.HOST_DRAINED: value}}}
    return Patch(Ref(NODE, None, name_of(node)), body, why, empty_host=empty_host)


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
    before = (notes.get(CORDONED_BEFORE) or "true") if is_cordoned(host) else "false"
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
    cordoned = is_cordoned(host)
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
    has_other_maintenance = any(not pods.is_terminating(each) for each in there)
    has_foreign_cordon = cordoned and (has_other_maintenance or before == "true")
    stays = has_foreign_cordon or before == _AGAIN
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
