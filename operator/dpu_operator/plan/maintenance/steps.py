"""What the operator does to hosts and DPUs, as `drain` has judged, and what it says of that on the DPUs' Nodes."""

import datetime as dt
from collections.abc import Iterable, Sequence

from dpu_operator.kinds import NODE, NODE_MAINTENANCE, POD, Obj
from dpu_operator.model.clusters import InfraCluster, TenantCluster
from dpu_operator.model.fields import dig, is_ready, map_at, moment, name_of, text_at
from dpu_operator.model.objects import FIELD_MANAGER, MANAGED_BY_LABEL, OWNER_ANNOTATION, Ref
from dpu_operator.model.planned import Apply, Delete, Evict, HostStep, HostWork, NodeNote, Patch
from dpu_operator.plan.maintenance import gate, pods
from dpu_operator.plan.maintenance.cases import HELD_FOR, Case, Maintenance, held_for, told_agent
from dpu_operator.plan.maintenance.drain import Stage
from dpu_operator.plan.maintenance.pods import DRAINED_SINCE
from dpu_operator.plan.reports import report_on
from dpu_operator.reasons import Reason
from dpu_shared import node_report

CORDONED_BEFORE = "dpu.openshift.io/cordoned-before"
"""On such a node: `true` where somebody else had cordoned it, so that it stays so afterwards."""
EXCLUDED = "dpu.openshift.io/excluded-from-remediation"
"""On such a node: that the label REMEDIATION is ours."""
REMEDIATION = "remediation.medik8s.io/exclude-from-remediation"
"""Health checks of medik8s leave such a node alone. They would reboot a host whose DPU is being updated, or switch its power off."""
NOBODY_MAINTAINS = dt.timedelta(minutes=1)
"""After that a NodeMaintenance without a phase has no operator: its type stays when that is removed."""
_AGAIN = "again"
"""In place of `true`, from when our NodeMaintenance goes: its operator uncordons the node, and nobody else meant to."""
AGENT_FORGETS = dt.timedelta(minutes=6)
"""An agent that gets no answer from the API server believes in its permission for five minutes."""
_ENDED = "ended "


def work(infra: InfraCluster, tenant: TenantCluster, maintenance: Maintenance) -> HostWork:
    """What is to be done now."""
    steps: list[HostStep] = []
    maintenances = by_node(tenant.maintenances or ())
    for case in maintenance.cases:
        steps += _on_dpu(case, infra.now, wanted=maintenance.wanted and not case.retired)
        steps += _on_host(infra, tenant, case, maintenance.most, maintenances.get(case.dpu.host, ()))
    for pod in maintenance.stray_gates:
        steps.append(gate.opened(pod, "It holds no DPU of the pool."))
    for dpu in maintenance.former:
        if dpu.node is not None and told_agent(dpu.node):
            steps += _on_agent(dpu.node, infra.now)
        elif not maintenance.unknown and name_of(dpu.host) in tenant.workloads:
            why = f"{dpu.name} no longer serves it."
            steps += _give_back(infra.owner, maintenances.get(name_of(dpu.host), ()), dpu.host, why)
    idle = (Stage.SERVING, Stage.UNKNOWN, Stage.QUEUED)
    hosts = {case.dpu.host for case in maintenance.cases if case.host is not None and case.stage not in idle}
    hosts |= {name_of(dpu.host) for dpu in maintenance.former}
    return HostWork(
        steps=tuple(steps),
        hosts=tuple(sorted(hosts)),
        waiting={
            (case.dpu.name, case.dpu.host): case.since
            for case in maintenance.cases
            if case.dpu.leaving and case.stage is not Stage.RELEASED and case.since
        },
    )


def by_node(maintenances: Iterable[Obj]) -> dict[str, list[Obj]]:
    """Group NodeMaintenances by their node, so that no host has to search all of them."""
    grouped: dict[str, list[Obj]] = {}
    for each in maintenances:
        grouped.setdefault(text_at(each, "spec", "nodeName"), []).append(each)
    return grouped


def _on_dpu(case: Case, now: dt.datetime, *, wanted: bool) -> Iterable[HostStep]:
    """Open the gate and tell the agent where the DPU may go, and take both back where it may not."""
    released = case.stage is Stage.RELEASED
    empty = case.dpu.host if released and case.host is not None else ""
    name = case.dpu.name
    another = any(gate.holds(pod) and not pods.is_going(pod) for pod in case.gates)
    for pod in case.gates:
        if not gate.holds(pod):
            if wanted:
                yield gate.closed(pod, f"{name} must not go down without its host.")
        elif not wanted:
            yield gate.opened(pod, f"No host is drained for {name} any more.")
        elif pods.is_going(pod) and released:
            why = f"The host of {name} is empty." if empty else f"{name} serves no host."
            yield gate.opened(pod, why, empty_host=empty)
        elif pods.is_going(pod) and another and not case.dpu.leaving:
            yield gate.opened(pod, f"{name} is not drained any more, and has another gate.")
    yield from _on_agent(case.node, now, may=released and case.agent_waits, empty=empty)


def _on_agent(node: Obj, now: dt.datetime, *, may: bool = False, empty: str = "") -> Iterable[HostStep]:
    """Tell the agent of a DPU whether it may do what it waits with.

    It hears of it with the answer to its next report. So a permission that ends is first replaced by the time of its end, and taken
    away when the agent has reported since: before that the host must not be in use again.
    """
    boot = text_at(node, "status", "nodeInfo", "bootID")
    told = told_agent(node)
    if may:
        if told == boot:
            return
        value, why = boot, "Its agent may do what it waits with."
    elif told and not told.startswith(_ENDED):
        value, why, empty = _ENDED + _end(node, now), "Its agent may disturb its host no more.", ""
    elif told and _has_heard(node, told, now):
        value, why, empty = None, "Its agent knows that it may disturb its host no more.", ""
    else:
        return
    body = {"metadata": {"annotations": {node_report.HOST_DRAINED: value}}}
    yield Patch(Ref(NODE, None, name_of(node)), body, why, empty_host=empty)


def _ended_at(told: str) -> dt.datetime | None:
    """When a permission has ended; None where it has not, or somebody has spoiled the time."""
    return moment(told.removeprefix(_ENDED)) if told.startswith(_ENDED) else None


def _end(node: Obj, now: dt.datetime) -> str:
    """Now, or what the DPU's clock said last where that is ahead: the next report is to be later than this."""
    report = report_on(node)
    latest = max(now, report.time) if report and report.time else now
    return f"{min(latest, now + AGENT_FORGETS):%Y-%m-%dT%H:%M:%SZ}"


def _has_heard(node: Obj, told: str, now: dt.datetime) -> bool:
    """Whether the agent has reported since its permission ended, or believes in none by now without an answer."""
    ended = _ended_at(told)
    if ended is None:
        return True
    report = report_on(node)
    return now - ended > AGENT_FORGETS or bool(report and report.time and report.time > ended)


def _ref(pod: Obj) -> Ref:
    return Ref(POD, text_at(pod, "metadata", "namespace"), name_of(pod))


def wake_at(tenant: TenantCluster, maintenance: Maintenance, now: dt.datetime) -> Iterable[dt.datetime]:
    """When agents that do not report will have forgotten what they may do, and a NodeMaintenance has no operator."""
    for each in tenant.maintenances or ():
        made = moment(text_at(each, "metadata", "creationTimestamp"))
        if made and not text_at(each, "status", "phase") and made + NOBODY_MAINTAINS >= now:
            yield made + NOBODY_MAINTAINS
    for case in maintenance.cases:
        if (ended := _ended_at(told_agent(case.node))) and ended + AGENT_FORGETS >= now:
            yield ended + AGENT_FORGETS + dt.timedelta(seconds=1)


def _on_host(
    infra: InfraCluster, tenant: TenantCluster, case: Case, most: int, there: Sequence[Obj]
) -> Iterable[HostStep]:
    """Yield the steps for one host. `there` are its NodeMaintenances."""
    if case.host is None:
        return
    match case.stage:
        case Stage.CORDON:
            yield _hold(infra, case.host, case.dpu.name, most)
        case Stage.EVICT if (other := _maintainer(infra, tenant, case, there)) is not None:
            yield from other
        case Stage.EVICT:
            for pod in case.left:
                if not pods.is_going(pod):
                    yield Evict(
                        _ref(pod),
                        text_at(pod, "metadata", "uid"),
                        f"{case.dpu.name}, the DPU of its node, is about to go down.",
                    )
        case Stage.UNCORDON:
            why = f"{case.dpu.name} serves it {'no more' if case.retired else 'again'}."
            yield from _give_back(infra.owner, there, case.host, why)


def _hold(infra: InfraCluster, host: Obj, dpu: str, most: int) -> HostStep:
    """Cordon the host, and note in the same write for whom, and how it was."""
    notes = map_at(host, "metadata", "annotations")
    # A host that is held and not cordoned was uncordoned by somebody, whose word is the newest.
    before = (notes.get(CORDONED_BEFORE) or "true") if dig(host, "spec", "unschedulable") else "false"
    marks = {
        HELD_FOR: f"{infra.owner} {dpu}",
        CORDONED_BEFORE: before,
        DRAINED_SINCE: f"{infra.now:%Y-%m-%dT%H:%M:%SZ}",
    }
    labels = {}
    if REMEDIATION not in map_at(host, "metadata", "labels"):
        marks[EXCLUDED], labels[REMEDIATION] = "true", "true"
    body = {"metadata": _same(host) | {"annotations": marks, "labels": labels}, "spec": {"unschedulable": True}}
    why = f"Its DPU {dpu} is about to go down, so that it is drained."
    return Patch(
        Ref(NODE, None, name_of(host)), body, why, in_tenant=True,
        # One that is down loses nothing.
        most_held=most if is_ready(host) else 0, note=_note(host, Reason.HOST_DRAINING, why),
    )  # fmt: skip


def _note(host: Obj, reason: Reason, why: str) -> NodeNote:
    return NodeNote(name_of(host), text_at(host, "metadata", "uid"), reason, why)


def _same(host: Obj) -> Obj:
    return {"resourceVersion": text_at(host, "metadata", "resourceVersion")}


def _maintainer(
    infra: InfraCluster, tenant: TenantCluster, case: Case, there: Sequence[Obj]
) -> tuple[HostStep, ...] | None:
    """How the tenant's own operator is made to drain the node; None where there is none, or it takes its work for done.

    It may do so by an object that somebody else has made. What counts is that the pods are gone, whatever it says of itself.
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
    """Whether somebody still drains the node for a NodeMaintenance, or may begin to."""
    phase, made = text_at(maintenance, "status", "phase"), moment(text_at(maintenance, "metadata", "creationTimestamp"))
    if not phase and made:
        return now - made < NOBODY_MAINTAINS
    return phase not in ("Succeeded", "Failed")


def give_all_back(owner: str, nodes: Iterable[Obj], maintenances: Sequence[Obj]) -> tuple[HostStep, ...]:
    """What is to be done in the tenant when a resource goes; nothing once every host is as it was.

    Args:
        owner: `<namespace>/<name>` of the OVNKubeConfig.
        nodes: the tenant's.
        maintenances: every NodeMaintenance there.

    """
    held = (node for node in nodes if held_for(node, owner))
    grouped, why = by_node(maintenances), "Its OVNKubeConfig is being deleted."
    return tuple(step for node in held for step in _give_back(owner, grouped.get(name_of(node), ()), node, why))


def _give_back(owner: str, there: Sequence[Obj], host: Obj, why: str) -> Iterable[HostStep]:
    """Leave the host as it was. A NodeMaintenance goes first: its operator uncordons the node, whoever had cordoned it."""
    ours = [each for each in there if text_at(each, "metadata", "annotations", OWNER_ANNOTATION) == owner]
    before, cordoned = (
        text_at(host, "metadata", "annotations", CORDONED_BEFORE),
        bool(dig(host, "spec", "unschedulable")),
    )
    if ours and before == "true" and cordoned:
        body = {"metadata": _same(host) | {"annotations": {CORDONED_BEFORE: _AGAIN}}}
        yield Patch(Ref(NODE, None, name_of(host)), body, "It was cordoned before its maintenance.", in_tenant=True)
        return
    if ours:
        for each in ours:
            if not pods.is_going(each):
                yield Delete(Ref(NODE_MAINTENANCE, None, name_of(each)), text_at(each, "metadata", "uid"), why)
        return
    others = any(not pods.is_going(each) for each in there)
    stays = before == _AGAIN or (cordoned and (others or before == "true"))
    labels = {REMEDIATION: None} if text_at(host, "metadata", "annotations", EXCLUDED) else {}
    marks = dict.fromkeys((HELD_FOR, CORDONED_BEFORE, DRAINED_SINCE, EXCLUDED))
    body = {
        "metadata": _same(host) | {"annotations": marks, "labels": labels},
        "spec": {"unschedulable": stays or None},
    }
    yield Patch(Ref(NODE, None, name_of(host)), body, why, in_tenant=True, note=_note(host, Reason.HOST_BACK, why))


def dpu_notes(maintenance: Maintenance) -> tuple[NodeNote, ...]:
    """Events for the DPUs' own Nodes."""
    notes = []
    for case in maintenance.cases:
        if said := _DPU_SAYS.get(case.stage) if case.dpu.leaving else None:
            reason, text = said
            message = text.format(host=case.dpu.host or "it serves none")
            notes.append(NodeNote(case.dpu.name, text_at(case.node, "metadata", "uid"), reason, message))
    return tuple(notes)


_DPU_SAYS = {
    Stage.QUEUED: (Reason.OTHER_HOSTS_AWAY, "It waits to go down, because other hosts are away."),
    Stage.UNKNOWN: (Reason.HOST_NOT_KNOWN, "It waits to go down, because nothing can be done for its host {host}."),
    Stage.CORDON: (Reason.HOST_DRAINING, "It waits to go down until its host {host} is empty."),
    Stage.LOOK: (Reason.HOST_DRAINING, "It waits to go down until its host {host} is empty."),
    Stage.EVICT: (Reason.HOST_DRAINING, "It waits to go down until its host {host} is empty."),
    Stage.RELEASED: (Reason.HOST_DRAINED, "It may go down: its host is empty ({host})."),
}
