"""Evaluates the health records and all conditions of one OVNKubeConfig. Each condition has a module of its name."""

from typing import NamedTuple

from dpu_operator.model.clusters import Evaluated, Visibility
from dpu_operator.model.fields import name_of
from dpu_operator.model.health import Fact, Health, State, Subject
from dpu_operator.model.planned import Condition, Truth
from dpu_operator.model.reasons import Reason
from dpu_operator.plan.conditions import (
    deletion_protected,
    drain_gate_ready,
    host_drain_proceeds,
    host_pods_connected,
    host_taints_applied,
    hosts_configured,
    machine_config_applied,
    nodes_mapped,
    ovnkube_ready,
    summary,
    tenant_cluster_api_server_unreachable,
    tenant_credentials_valid,
    tenant_objects_synced,
    version_aligned,
)
from dpu_operator.plan.conditions.situation import Situation
from dpu_operator.plan.health import drains, host_pods, mapping, records
from dpu_operator.plan.health.findings import Findings
from dpu_operator.plan.health.stuck_pods import StuckPods
from dpu_operator.plan.maintenance import taints as host_taints
from dpu_operator.plan.maintenance.taints import Taints


class Evaluation(NamedTuple):
    """Everything that is reported about one resource."""

    conditions: tuple[Condition, ...]
    """In the order in which they are shown."""
    records: Evaluated[Health]
    findings: Findings
    taints: Taints | None


def evaluate(situation: Situation) -> Evaluation:
    """Evaluate the conditions about the whole pool, then the records, then the conditions that summarize records."""
    infra = situation.infra
    tenant = situation.tenant
    maintenance = situation.maintenance
    of_pool = (
        machine_config_applied.condition(infra, situation.delivery, situation.delivery_problem),
        ovnkube_ready.condition(situation),
    )
    missing_gates = _missing_gates(situation)
    in_progress = _drains(situation)
    findings = _findings(situation, missing_gates | in_progress)
    health = records.evaluate(
        infra,
        tenant,
        mapping=situation.mapping,
        waits=situation.waits,
        conditions=of_pool,
        findings=findings,
        services=situation.services,
    )
    mapped = {record.dpu: fact for record in health if record.dpu and (fact := record.fact(Subject.MAPPING))}
    conditions = [
        *of_pool,
        tenant_cluster_api_server_unreachable.condition(tenant),
        tenant_objects_synced.condition(situation),
        tenant_credentials_valid.condition(infra, tenant, situation.wanted),
        nodes_mapped.condition(infra, mapped, situation.mapping, situation.wanted),
        hosts_configured.condition(infra, health),
        version_aligned.condition(situation),
        situation.system_pods,
    ]
    if maintenance and maintenance.wanted:
        conditions.append(drain_gate_ready.condition(infra, maintenance, missing_gates))
    if maintenance:  # also while hosts are still held after drains were switched off
        conditions.append(host_drain_proceeds.condition(tenant, in_progress.values()))
    taints = host_taints.evaluate(infra, tenant, situation.services, {record.host for record in health})
    if tenant.nodes_visibility is not Visibility.PRESENT and host_taints_applied.may_have_taints(infra.config):
        taints = Taints(known=False)  # also if taintHosts has been switched off, so that a deletion knows of them
    if taints:
        conditions.append(host_taints_applied.condition(infra, tenant, taints))
    if connected := host_pods_connected.condition(health, tenant.pod_list_gap):
        conditions.append(connected)
    if infra.spec.deletion_protection:
        conditions.append(deletion_protected.condition(infra))
    serving = ovnkube_ready.ready_pods(situation.daemon_set, infra.owner, situation.waits)
    overall = summary.summary(conditions, infra.conditions, infra.now, serving=serving, records=health)
    return Evaluation((*conditions, *overall), health, findings, taints)


def _missing_gates(situation: Situation) -> dict[str, Fact]:
    infra = situation.infra
    maintenance = situation.maintenance
    if maintenance is None or drain_gate_ready.never_drained(situation.members):
        return {}
    overdue = summary.is_overdue(drain_gate_ready.TYPE, Truth.FALSE, infra.conditions, infra.now)
    return drains.missing_gates(infra, maintenance, overdue=overdue)


def _drains(situation: Situation) -> dict[str, Fact]:
    infra = situation.infra
    overdue = summary.is_overdue(host_drain_proceeds.TYPE, Truth.FALSE, infra.conditions, infra.now)
    return drains.facts(situation.tenant, situation.maintenance, infra.now, overdue=overdue)


def _pod_facts(situation: Situation) -> dict[str, Fact]:
    """Return one fact for each DPU. A reboot's comes first, unless new pods would get no network either."""
    facts = host_pods.after_reboots(situation.tenant, situation.reboots)
    stuck_pods = StuckPods(situation.infra, situation.tenant)
    hosts = situation.mapping.tenant_nodes
    for dpu in map(name_of, situation.members):
        fact = stuck_pods.fact(dpu, situation.services.get(hosts.get(dpu, "")))
        if fact is None:
            continue
        # A finished pod may be what keeps a rebooted DPU from serving.
        if dpu not in facts or fact.reason == Reason.PODS_STUCK or facts[dpu].reason == Reason.WAITING_FOR_DPU:
            facts[dpu] = fact
    return facts


def _findings(situation: Situation, drain_facts: dict[str, Fact]) -> Findings:
    infra = situation.infra
    reboots = situation.reboots
    common = []
    problem = tenant_credentials_valid.dpu_credential_problem(infra, situation.wanted.identity.method)
    if problem and problem.status is Truth.FALSE:
        common.append(Fact(Subject.KUBECONFIG, State.WAITING, problem.message, problem.reason))
    if situation.maintenance:
        common.append(Fact(Subject.DRAIN, State.HEALTHY, "It is not being drained.", Reason.NO_DRAIN))
    if unobservable := host_pods.not_observable(reboots):
        common.append(unobservable)
    elif reboots and not reboots.hidden:
        message = "No pod on its host has lost its network in a reboot."
        common.append(Fact(Subject.PODS, State.HEALTHY, message, Reason.CONNECTED))
    return Findings(
        mapping=mapping.findings(infra, situation.members, situation.mapping, situation.wanted.problems),
        drains=drain_facts,
        pods=_pod_facts(situation),
        common=tuple(common),
        hosts_without_dpu=situation.hosts_without_dpu,
    )
