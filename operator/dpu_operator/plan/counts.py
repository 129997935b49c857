"""How many DPUs are how, for `status.dpus`, the printer columns and the metrics."""

import datetime as dt
from collections import Counter
from collections.abc import Mapping, Sequence

from dpu_operator.kinds import Obj
from dpu_operator.model.fields import made, moment, name_of
from dpu_operator.model.planned import Counts
from dpu_operator.plan.conditions.hosts_configured import host_state
from dpu_operator.plan.conditions.ovnkube_ready import ready_pods
from dpu_operator.plan.conditions.situation import Situation
from dpu_operator.plan.delivery import pool_state
from dpu_operator.plan.reports import report_on
from dpu_operator.reasons import Reason
from dpu_shared.node_report import State

_UNWELL = (Reason.BLOCKED, Reason.DEGRADED, Reason.REBOOT_REQUIRED)
"""What an agent says when it needs somebody."""


def count(situation: Situation) -> Counts:
    """All counts of one resource."""
    infra, members = situation.infra, situation.members
    config_hash = situation.host.config_hash()
    states = {name_of(node): host_state(node, config_hash)[0] for node in members}
    agents = Counter(map(str, states.values())) + Counter({str(Reason.READY): infra.at_rest.total})
    failing = {wait.dpu for wait in situation.waits if wait.blocks}
    lost = (
        {name_of(each.dpu) for each in situation.reboots.hosts if each.lost and each.serves}
        if situation.reboots
        else set()
    )
    return Counts(
        total=len(members) + infra.at_rest.total,
        mapped=len(situation.mapped),
        configured=agents.get(State.READY, 0),
        unwell=_unwell(states, situation.mapped, failing, lost),
        updated=pool_state.progress(infra, infra.pool.object).done if infra.pool.object else 0,
        serving=ready_pods(situation.daemon_set, infra.owner),
        agents=agents,
        last_heard=last_heard(members),
        heard=_heard(members),
    )


def last_heard(members: Sequence[Obj]) -> dt.datetime | None:
    """When that agent reported which has been silent for longest."""
    reports = map(report_on, members)
    return min((report.time for report in reports if report and report.time), default=None)


def _heard(members: Sequence[Obj]) -> dict[str, dt.datetime]:
    found = {}
    for node in members:
        report = report_on(node)
        if time := report.time if report else moment(made(node)):
            found[name_of(node)] = time
    return found


def _unwell(
    states: Mapping[str, Reason], mapped: Mapping[str, str], failing: set[str], lost: set[str]
) -> dict[str, str]:
    """The DPUs that somebody should look at, and why.

    They are not mapped, their pod fails, their agent asks for help, or pods on their host have lost their network.
    """
    found: dict[str, str] = {}
    for name, state in sorted(states.items()):
        if name not in mapped:
            found[name] = Reason.NOT_MAPPED
        elif name in failing:
            found[name] = Reason.OVN_KUBE_NOT_READY
        elif state in _UNWELL:
            found[name] = state
        elif name in lost:
            found[name] = Reason.NETWORK_LOST
    return found
