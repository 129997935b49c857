"""The steps and conditions of an OVNKubeConfig that is being deleted."""

from collections.abc import Iterable

from dpu_operator.model.clusters import InfraCluster, TenantCluster, TenantKey
from dpu_operator.model.fields import name_of, text_at
from dpu_operator.model.kinds import DISRUPTION_BUDGET, REPLICA_SET
from dpu_operator.model.planned import Condition, Delete, Step, TenantPlan, Truth
from dpu_operator.model.reasons import Reason
from dpu_operator.plan.cluster_identity import verified
from dpu_operator.plan.compose import copy_step
from dpu_operator.plan.conditions import (
    host_drain_proceeds,
    host_taints_applied,
    removing,
    tenant_cluster_api_server_unreachable,
    tenant_credentials_valid,
)
from dpu_operator.plan.delivery import by_kind, pool_state
from dpu_operator.plan.diff import differs, is_ours
from dpu_operator.plan.health import drains as drain_facts
from dpu_operator.plan.health import findings, hosts, service
from dpu_operator.plan.health.dpu_service import may_have_leases
from dpu_operator.plan.maintenance import host_drains, taints
from dpu_operator.plan.maintenance import steps as host_steps
from dpu_operator.plan.maintenance.cases import held_for
from dpu_operator.plan.nodes.host_label import has_hosts
from dpu_operator.plan.nodes.variables import current_assignments
from dpu_operator.plan.ovnkube.tenant_copies import copy_problem, copy_ref, required
from dpu_operator.plan.tenant.topology import detect

_WHY = "The OVNKubeConfig is being deleted."


def removal(infra: InfraCluster, *, hosts_restored: bool = True) -> tuple[TenantPlan, str]:
    """Return the plan for a deleted resource, and what its finalizer waits for ('' if it can be removed).

    Garbage collection deletes only the namespaced objects, and does not remove the finalizers of drain gate pods. A
    ReplicaSet can still create such a pod while it is being deleted, so a plan that deletes one is never the last.
    """
    state = removing.removal(infra)
    # Removing the MachineConfig may reboot the pool's machines, and nothing would open the gates for them.
    deletions = tuple(
        Delete(ref, live["metadata"]["uid"], _WHY)
        for ref, live in infra.live.items()
        if ref.kind in (DISRUPTION_BUDGET, REPLICA_SET)
        and is_ours(live, infra.owner)
        and not live["metadata"].get("deletionTimestamp")
    )
    waits = state.message if not state.done else removing.gates_wait(deletions, host_drains.all_gates_opened(infra))
    waits = waits or ("" if hosts_restored else removing.taints_wait(infra))
    steps = (*_machine_config_deleted(infra), *deletions)
    return TenantPlan(steps=steps, conditions=_conditions(infra, waits or state.message)), waits


def drained_removal(infra: InfraCluster, tenant: TenantCluster) -> tuple[TenantPlan, str]:
    """Return the plan for a deleted resource whose hosts are drained or tainted, and what its finalizer waits for.

    Each DPU serves its host until it reboots: its ovnkube-node pod stays, and the copied certificates are still
    renewed. The reboot removes the agent, and the pods of a handed-over host have no network from then on.
    """
    tenant = verified(tenant, infra)
    topology = detect(tenant, last_known=text_at(infra.config, "status", "topology")).topology
    copied = required(topology) if topology else ()
    members = pool_state.members(infra.pool.object, infra.nodes)
    current = current_assignments(infra)
    host = infra.spec.host_config
    dpus = {current[dpu].tenant_node: dpu for dpu in map(name_of, members) if dpu in current}
    without_dpu = hosts.without_dpu(infra, tenant, dpus)
    services = service.evaluate(infra, tenant, dpus, without_dpu)
    tainted = taints.evaluate(infra, tenant, services, {*dpus, *without_dpu})
    maintenance = None
    if infra.pool.object is not None:  # otherwise it is not known which gates hold its DPUs
        maintenance = host_drains.evaluate(
            infra, tenant, members=members, mapped={}, current=current, host=host, services=services
        )
    state = removing.removal(infra)
    held = sorted(name_of(node) for node in tenant.nodes if held_for(node, infra.owner))
    waits = state.message if not state.done else removing.hosts_wait(infra, held)
    now = [tenant_cluster_api_server_unreachable.condition(tenant), tenant_credentials_valid.condition(infra, tenant)]
    message = waits or state.message
    draining = drain_facts.facts(tenant, maintenance, infra.now)
    if maintenance is not None:
        proceeds = host_drain_proceeds.condition(tenant, draining.values())
        now.append(proceeds)
        message += f" {proceeds.message}" if proceeds.status is Truth.FALSE else ""
    if tainted is not None:
        now.append(host_taints_applied.condition(infra, tenant, tainted))
    moments = (
        *service.deadlines(services),
        *(each.due for each in (tainted.hosts if tainted else ())),
        *(host_steps.wake_at(tenant, maintenance, infra.now) if maintenance else ()),
        *(drain_facts.deadlines(maintenance, infra.now) if maintenance else ()),
    )
    plan = TenantPlan(
        steps=(*_machine_config_deleted(infra), *_copies_renewed(infra, tenant, copied)),
        conditions=_conditions(infra, message, now),
        findings=findings.publish(findings.Findings(drains=draining)),
        tenant_keys=copied,
        node_notes=host_steps.dpu_notes(maintenance) if maintenance else (),
        host_work=host_drains.host_work(infra, tenant, maintenance, taints=tainted),
        polls_leases=may_have_leases(infra.config) and has_hosts(tenant),
        claim=service.build_claim(infra, tenant, frozenset(dpus), services),
        wake_at=min(filter(None, moments), default=None),
    )
    return plan, waits


def _machine_config_deleted(infra: InfraCluster) -> tuple[Step, ...]:
    ref = by_kind.ref_of(infra)
    live = infra.live.get(ref)
    if live is None or removing.removal(infra).done or live["metadata"].get("deletionTimestamp"):
        return ()
    return (Delete(ref, live["metadata"]["uid"], _WHY),)


def _copies_renewed(infra: InfraCluster, tenant: TenantCluster, keys: Iterable[TenantKey]) -> Iterable[Step]:
    for key in keys:
        ref = copy_ref(key, infra.namespace)
        live = infra.live.get(ref)
        source = tenant.object(key)
        if live is None or source is None or copy_problem(key, tenant) or not is_ours(live, infra.owner):
            continue
        step = copy_step(key, source, ref, infra.config, uid=text_at(live, "metadata", "uid"))
        if differs(step.object, live):
            yield step


def _conditions(infra: InfraCluster, message: str, now: Iterable[Condition] = ()) -> tuple[Condition, ...]:
    """Return the newly evaluated conditions, and all others unchanged."""
    evaluated = (
        *now,
        Condition("MachineConfigApplied", Truth.FALSE, Reason.REMOVING, message),
        Condition("Progressing", Truth.TRUE, Reason.REMOVING, f"{message} {removing.LEFT_ON_DPUS}"),
    )
    types = {condition.type for condition in evaluated}
    return (*(Condition.from_status(each) for each in infra.conditions if each["type"] not in types), *evaluated)
