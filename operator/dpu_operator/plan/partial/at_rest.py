"""Finds the DPUs at rest: those with nothing to do or report until their Node, their pods or their host change."""

from collections import defaultdict
from collections.abc import Iterable, Iterator
from typing import NamedTuple

from dpu_operator.model.clusters import Evaluated
from dpu_operator.model.fields import is_cordoned, is_ready, labels_of, list_at, name_of, text_at
from dpu_operator.model.health import Fact, Health, State, Subject
from dpu_operator.model.kinds import Obj
from dpu_operator.plan.conditions.drain_gate_ready import TOPOLOGY
from dpu_operator.plan.conditions.situation import Situation
from dpu_operator.plan.delivery import pool_state
from dpu_operator.plan.maintenance import cases, gate, reboots
from dpu_operator.plan.maintenance.pods import has_ended, is_terminating
from dpu_operator.plan.maintenance.stages import DrainStage
from dpu_operator.plan.ovnkube import node_certificates
from dpu_operator.plan.pods import rollout, underlay, waiting
from dpu_operator.plan.reports import REPORT_CHECK_AGE, is_recent, report_on


class Traits(NamedTuple):
    """What a plan can distinguish healthy, unchanged DPUs by, apart from their names."""

    updated: bool
    machine_state: tuple[str, str, str]
    control_plane: str
    roles: tuple[str, ...]
    taints: tuple[tuple[str, str], ...]
    reports_boot: bool
    revision: str
    image: str


def groups(situation: Situation, records: Evaluated[Health]) -> dict[Traits, list[str]]:
    """Group the names of the healthy, unchanged DPUs that a plan treats alike, keeping their order."""
    target = pool_state.target(situation.infra.pool.object or {})
    found = defaultdict(list)
    for node, pod in _at_rest(situation, records):
        found[_traits(node, pod, target)].append(name_of(node))
    return dict(found)


def by_node(pods: Iterable[Obj]) -> dict[str, list[Obj]]:
    """Group pods by node name. Unscheduled pods are under ''."""
    found = defaultdict(list)
    for pod in pods:
        found[text_at(pod, "spec", "nodeName")].append(pod)
    return dict(found)


def _at_rest(situation: Situation, records: Evaluated[Health]) -> Iterator[tuple[Obj, Obj]]:
    """Return the Node and the pod of each DPU that has nothing to do or report."""
    infra = situation.infra
    pods = by_node(infra.pods)
    steady = waiting.steady_pods(situation.daemon_set, infra.pods, infra.now)
    hosts = {host for host, each in situation.services.items() if each.is_available}
    busy = {*_drained(situation), *_rebooted(situation)}
    for node, record in zip(situation.members, records, strict=False):
        own = pods.get(record.dpu, ())
        if record.dpu in busy or len(own) != 1 or name_of(own[0]) not in steady or record.host not in hosts:
            continue
        if not is_recent(node, infra.now, REPORT_CHECK_AGE):
            continue  # it may fall silent before the next full plan
        if (report := report_on(node)) and underlay.unreachable_tenant(report):
            continue  # only its Lease keeps it healthy
        if node_certificates.describe_wait(node):
            continue
        if _is_in_use(node) and not cases.drain_signal(node) and all(map(_is_quiet, record.facts)):
            yield node, own[0]


def _is_in_use(node: Obj) -> bool:
    return is_ready(node) and not pool_state.failing_condition(node) and not is_cordoned(node)


def _is_quiet(fact: Fact) -> bool:
    """Return whether a fact is healthy, or common to the whole pool so that a few sample DPUs can report it."""
    shared = fact.subject in (Subject.CONFIGURATION, Subject.KUBECONFIG) or fact.state is State.UNKNOWN
    return fact.state is State.HEALTHY or (
        shared and fact.state is not State.UNHEALTHY and fact.subject is not Subject.AGENT
    )


def _drained(situation: Situation) -> Iterator[str]:
    """Yield the DPUs that are being drained, or whose drain gate pods need a change."""
    maintenance = situation.maintenance
    gates = by_node(situation.infra.gate_pods)
    if maintenance is None or not maintenance.wanted:
        yield from gates
        return
    for case in maintenance.cases:
        # A gate that has exited stays until the pod garbage collector deletes it.
        own = (pod for pod in gates.get(case.dpu.name, ()) if gate.holds(pod) or not has_ended(pod))
        closed = [gate.holds(pod) and not is_terminating(pod) for pod in own]
        if case.stage is not DrainStage.SERVING or closed != [True]:
            yield case.dpu.name


def _rebooted(situation: Situation) -> set[str]:
    """Return the rebooted DPUs whose hosts' pods still need checking, unless reading those pods is forbidden."""
    found = situation.reboots
    never = {name_of(each.dpu) for each in found.hosts} if found and found.hidden else set()
    return {name_of(node) for node in situation.members if reboots.is_unchecked(node)} - never


def _traits(node: Obj, pod: Obj, target: str) -> Traits:
    role = pool_state.role_label("")
    return Traits(
        updated=pool_state.runs(node, target),
        machine_state=pool_state.machine_state(node),
        control_plane=text_at(node, "metadata", "annotations", TOPOLOGY),
        roles=tuple(label for label in labels_of(node) if label.startswith(role)),
        taints=tuple((text_at(taint, "key"), text_at(taint, "effect")) for taint in list_at(node, "spec", "taints")),
        reports_boot=reboots.boot_report(node) is not None,
        revision=text_at(pod, "metadata", "labels", waiting.HASH_LABEL),
        image=rollout.ovnkube_image(pod),
    )
