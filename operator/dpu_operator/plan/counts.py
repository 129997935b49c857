"""Formats the health records as numbers, for `status.dpus` and the metrics, and as Events."""

import datetime as dt
from collections import Counter
from collections.abc import Iterator

from dpu_operator.model.clusters import Evaluated
from dpu_operator.model.fields import creation_time, name_of, parse_time, uid_of
from dpu_operator.model.health import Health, State, Subject
from dpu_operator.model.kinds import Obj
from dpu_operator.model.planned import Counts, NodeNote
from dpu_operator.model.reasons import Reason, known_reason
from dpu_operator.model.service import UNSERVED
from dpu_operator.model.shell import quoted
from dpu_operator.plan.conditions.ovnkube_ready import ready_pods
from dpu_operator.plan.conditions.situation import Situation
from dpu_operator.plan.delivery import pool_state
from dpu_operator.plan.health.causes import HARMLESS_TO_TRAFFIC
from dpu_operator.plan.maintenance.taints import Taints, effects
from dpu_operator.plan.reports import report_on

_CATEGORIES = {
    Subject.MAPPING: Reason.NOT_MAPPED,
    Subject.NODE: Reason.OVN_KUBE_NOT_READY,
    Subject.OVNKUBE: Reason.OVN_KUBE_NOT_READY,
    Subject.AGENT: None,
    Subject.LEASE: None,
    Subject.HOST_OVNKUBE: None,
    Subject.HOST: None,
    Subject.PODS: None,
    Subject.DRAIN: None,
    Subject.CONFIGURATION: None,
}
"""The `reason` label of the metric `dpu_unwell`, or None for the fact's own reason.

Alerts select by this label. Subjects that cost a host its network come first, so that no other one hides them.
Problems that are harmless to traffic keep their own reason, and come last.
"""


def count(situation: Situation, records: Evaluated[Health], taints: Taints | None) -> Counts:
    """Return all counts of one resource."""
    infra = situation.infra
    members = situation.members
    agents = Counter(str(fact.reason) for record in records if (fact := record.fact(Subject.AGENT)))
    agents += Counter({str(Reason.READY): infra.at_rest.total})
    reports = map(report_on, members)
    hosts = taints.hosts if taints else ()
    return Counts(
        total=pool_state.size(infra),
        mapped=len(situation.mapping.entries),
        configured=agents.get(Reason.READY, 0),
        unwell={record.dpu: _category(record) for record in records if record.dpu and record.needs_administrator},
        without_dpu=tuple(record.host for record in records if not record.dpu),
        hosts=situation.mapping.tenant_nodes,
        unserved=sum(record.service in UNSERVED for record in records),
        tainted={name_of(each.node): list(has)[-1] for each in hosts if (has := effects(each.node, infra.now))},
        updated=pool_state.progress(infra, infra.pool.object).done if infra.pool.object else 0,
        serving=ready_pods(situation.daemon_set, infra.owner, situation.waits),
        agents=agents,
        last_heard=min((report.time for report in reports if report and report.time), default=None),
        heard=_heard(members),
    )


def warnings(members: Evaluated[Obj], records: Evaluated[Health]) -> Iterator[NodeNote]:
    """Return an Event for each DPU that needs an administrator."""
    for node, record in zip(members, records, strict=False):
        if (cause := record.cause) and cause.state is State.UNHEALTHY:
            reason = known_reason(cause.reason)
            # Each new message is a new Event, and most facts contain times or numbers that keep changing.
            general = f"{reason.description} Run `dpu-operator explain {quoted(record.dpu)}`."
            message = cause.text if cause.subject is Subject.MAPPING else general
            yield NodeNote(record.dpu, uid_of(node), reason, message, warning=True)


def _category(record: Health) -> str:
    facts = [fact for fact in record.facts if fact.state is State.UNHEALTHY]
    reasons = {fact.subject: fact.reason for fact in facts if fact.reason not in HARMLESS_TO_TRAFFIC}
    categories = (category or reasons[subject] for subject, category in _CATEGORIES.items() if subject in reasons)
    return next(categories, facts[0].reason)


def _heard(members: Evaluated[Obj]) -> dict[str, dt.datetime]:
    found = {}
    for node in members:
        report = report_on(node)
        if time := report.time if report else parse_time(creation_time(node)):
            found[name_of(node)] = time
    return found
