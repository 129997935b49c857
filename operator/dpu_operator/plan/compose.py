"""Assembles the plan of one OVNKubeConfig: the steps and conditions for a snapshot of both clusters."""

import dataclasses
import datetime as dt
from collections.abc import Iterator, Mapping

from dpu_operator.model.clusters import InfraCluster, TenantCluster, TenantKey
from dpu_operator.model.fields import text_at
from dpu_operator.model.kinds import DAEMON_SET, MACHINE_CONFIG, Obj
from dpu_operator.model.objects import Ref, ref_of
from dpu_operator.model.planned import Apply, Condition, Delete, HostsReport, Problem, Step, TenantPlan, Truth
from dpu_operator.model.prose import counted
from dpu_operator.model.reasons import Reason
from dpu_operator.model.service import Services
from dpu_operator.plan import dependent_hosts
from dpu_operator.plan.cluster_identity import tenant_id, verified
from dpu_operator.plan.conditions import (
    machine_config_applied,
    ovnkube_ready,
    summary,
    tenant_cluster_api_server_unreachable,
    tenant_credentials_valid,
    tenant_objects_synced,
)
from dpu_operator.plan.conditions.evaluate import Evaluation, evaluate
from dpu_operator.plan.conditions.situation import Situation
from dpu_operator.plan.counts import count, warnings
from dpu_operator.plan.delivery import by_kind, machineconfig, pool_state
from dpu_operator.plan.delivery.conflict import conflict, conflict_problem
from dpu_operator.plan.diff import differs, extra_keys, is_ours, retyped
from dpu_operator.plan.dry_runs import plan_dry_runs
from dpu_operator.plan.health import drains as drain_facts
from dpu_operator.plan.health import findings, host_ovnkube, service, stuck_pods
from dpu_operator.plan.health.hosts import Hosts
from dpu_operator.plan.layout import Layout, build_layout, operand
from dpu_operator.plan.maintenance import finished_pods, gate, host_drains, reboots
from dpu_operator.plan.maintenance import steps as host_steps
from dpu_operator.plan.objects import owner_meta
from dpu_operator.plan.ovnkube import node_certificates
from dpu_operator.plan.ovnkube.image import daemon_set_ref
from dpu_operator.plan.ovnkube.tenant_copies import copy_one, copy_ref, required
from dpu_operator.plan.pods import pace, superseded, waiting
from dpu_operator.plan.reports import REPORT_CHECK_AGE
from dpu_operator.plan.tenant import token_renewal
from dpu_operator.plan.tenant.topology import Detection, Topology
from dpu_shared.steps import Disruption

RECHECK_INTERVAL = dt.timedelta(minutes=1)
_TAINTED_LEASE_LIMIT = 20
"""It matters only for an account that has to read each Lease by its name."""


def plan(infra: InfraCluster, tenant: TenantCluster, *, tree: machineconfig.Tree) -> TenantPlan:
    """Return the steps and the status for one resource. `tree` has the files for the MachineConfig."""
    tenant = verified(tenant, infra)
    if conflict(infra) is not None:
        return _idle(infra, tenant)
    return with_layout(build_layout(infra, tenant), infra, tenant, tree=tree)[0]


def with_layout(
    layout: Layout, infra: InfraCluster, tenant: TenantCluster, *, tree: machineconfig.Tree
) -> tuple[TenantPlan, Situation, Evaluation]:
    """Complete a plan whose DPU-to-host mapping and objects (`layout`) are known, by adding what depends on health.

    The snapshots may omit healthy, unchanged DPUs. `tree` has the files for the MachineConfig.
    """
    members = pool_state.members(infra.pool.object, infra.nodes)
    detection = layout.detection
    mapped = layout.mapping.tenant_nodes
    stuck = stuck_pods.stuck_dpus(infra, tenant, mapped)
    waits = waiting.waits(
        infra, tenant, daemon_set=operand(infra), mapped=mapped, topology=detection.topology, stuck=stuck
    )
    services = service.evaluate(infra, tenant, layout.mapping.dpus, layout.hosts_without_dpu)
    drained_at_once = infra.spec.maintenance.max_unavailable
    rolling = pace.paced(
        layout.wanted, operand(infra), infra, tenant,
        mapped=mapped, waits=waits, stuck=stuck, services=services, drained_at_once=drained_at_once,
    )  # fmt: skip
    wanted = rolling.wanted
    host = infra.spec.host_config
    maintenance = host_drains.evaluate(
        infra, tenant, members=members, mapped=mapped, current=layout.mapping.current, host=host, services=services
    )
    rebooted = reboots.evaluate(
        infra, tenant, members=members, mapped=mapped, config_hash=host.config_hash(), release=detection.version
    )
    delivery = None
    delivery_problem = None
    if not machine_config_applied.refusal(infra):
        delivery, delivery_problem = by_kind.build(infra, tree=tree, host=host, detection=detection)
    if (hold := layout.features.hold) and _reboots_serving_dpus(infra, delivery):
        delivery = None
        delivery_problem = hold
    desired = {ref_of(obj): obj for obj in (*wanted.objects, *host_drains.gates(infra, members))}
    if delivery is not None:
        desired[ref_of(delivery)] = delivery
    keep = wanted.keep | superseded.kept(infra, desired) | gate.kept(infra) | {by_kind.ref_of(infra)}
    copies = _copies(infra, detection, desired)
    steps, foreign = _steps(infra, desired, keep=keep, sources=_sources(tenant, copies))
    situation = Situation(
        infra, tenant,
        members=members, detection=detection, features=layout.features, host=host,
        mapping=layout.mapping, hosts_without_dpu=layout.hosts_without_dpu,
        services=services, rollout_awaits=rolling.awaits,
        delivery=delivery, delivery_problem=delivery_problem,
        wanted=wanted, desired=desired, copies=tuple(copies.values()), foreign=foreign,
        image=layout.image, following=layout.following, maintenance=maintenance, reboots=rebooted,
        waits=Hosts(tenant, layout.mapping, infra.now).excuse(waits), system_pods=layout.system_pods,
    )  # fmt: skip
    evaluation = evaluate(situation)
    counts = count(situation, evaluation.records, evaluation.taints)
    drain_notes = host_steps.dpu_notes(maintenance) if maintenance else ()
    host_work = host_drains.host_work(infra, tenant, maintenance, rebooted, evaluation.taints)
    # The release does not show whether hosts have Leases: OpenShift merges newer ovnkube code into older releases.
    has_leases = detection.topology in (Topology.INTERCONNECT, None)
    planned = TenantPlan(
        steps=(*steps, *rolling.replacements),
        conditions=evaluation.conditions,
        findings=findings.publish(evaluation.findings),
        desired=tuple(desired.values()),
        obstacle=_obstacle(situation),
        facts={
            "topology": detection.topology.value if detection.topology else "",
            "tenantVersion": detection.version,
            "tenantServer": tenant.link.server,
            # Without the Nodes of both clusters, this could be infra's own ID.
            "tenantID": tenant_id(tenant) if tenant.nodes and infra.nodes else "",
            "image": layout.image.image or "",
        },
        counts=counts,
        tenant_keys=_tenant_keys(tenant, layout),
        required_permissions=layout.required_permissions,
        lookups_needed=layout.lookups_needed,
        polls_leases=has_leases and layout.has_hosts,
        wanted_leases=_wanted_leases(infra, mapped, services) if has_leases else (),
        dry_runs=plan_dry_runs(infra, layout.dependent_hosts),
        has_hosts=layout.has_hosts,
        stuck_hosts=stuck_pods.hosts_to_list(infra, tenant, mapped),
        suspected_hosts=stuck_pods.suspected_hosts(services, layout.mapping.dpus),
        wants_card_macs=layout.wants_card_macs,
        wants_host_ovnkube_pods=host_ovnkube.needs_pods(tenant),
        node_notes=tuple(dict.fromkeys((*layout.node_notes, *drain_notes, *warnings(members, evaluation.records)))),
        host_work=finished_pods.with_evictions(host_work, infra, tenant, layout.mapping.dpus),
        copies={key: ref for key, ref in copies.items() if ref not in foreign},
        wake_at=_wake_at(situation, evaluation, counts.last_heard),
        credentials_end=tenant_credentials_valid.expiry_times(infra, tenant),
        renewals=token_renewal.renewals(infra, tenant),
        certificate_orders=tuple(node_certificates.orders(infra, tenant, members, layout.mapping)),
        claim=service.build_claim(infra, tenant, layout.mapping.claimed, services),
        dependent_hosts=dependent_hosts.build_status(infra, layout.dependent_hosts),
    )
    return planned, situation, evaluation


def with_failures(plan_: TenantPlan, failures: tuple[str, ...]) -> TenantPlan:
    """Report failed writes in the Degraded condition, in place of its other content."""
    if not failures:
        return plan_
    others = f" {counted(len(failures) - 1, 'other write')} also failed." if len(failures) > 1 else ""
    message = f"{failures[0]} The operator will retry.{others}"
    degraded = Condition("Degraded", Truth.TRUE, Reason.WRITE_FAILED, message)
    return dataclasses.replace(
        plan_, conditions=tuple(degraded if c.type == "Degraded" else c for c in plan_.conditions)
    )


def with_hosts(plan_: TenantPlan, report: HostsReport | None) -> TenantPlan:
    """Add the progress of `spec.hosts`, which is planned separately."""
    if report is None:
        return plan_
    conditions = summary.with_condition(plan_.conditions, report.condition)
    return dataclasses.replace(plan_, conditions=conditions, hosts=report)


def copy_step(key: TenantKey, obj: Obj, ref: Ref, config: Obj, *, uid: str = "") -> Apply:
    """Return the step that updates our existing copy of a changed tenant object, without a full plan."""
    copy = copy_one(key, obj, config["metadata"]["namespace"], owner_meta(config))
    return Apply(ref, copy, "The tenant's object has changed.", replaces=True, uid=uid)


def _reboots_serving_dpus(infra: InfraCluster, delivery: Obj | None) -> bool:
    """Return whether writing this MachineConfig or agent DaemonSet may reboot DPUs that run ovnkube."""
    if delivery is None or infra.delivery != MACHINE_CONFIG or operand(infra) is None:
        return False
    live = infra.live.get(ref_of(delivery))
    return live is not None and bool(differs(delivery, live))


def _obstacle(situation: Situation) -> Problem | None:
    """Return the root cause that prevents building the DaemonSet, or None."""
    if daemon_set_ref(situation.infra.namespace) in situation.desired:
        return None
    found = ovnkube_ready.problem_of(situation.wanted.problems)
    if found is None or found.reason is not Reason.TENANT_OBJECTS_INCOMPLETE:
        return found
    return tenant_objects_synced.problem_of(situation) or found


def _tenant_keys(tenant: TenantCluster, layout: Layout) -> tuple[TenantKey, ...]:
    """Return the tenant objects to watch, in addition to those that are always needed to detect the topology."""
    detection = layout.detection
    needed = required(detection.topology) if detection.topology else ()
    if layout.wants_tenant_topology:
        needed += (TenantKey.INFRASTRUCTURE,)
    if detection.topology is not None:
        needed += OPTIONAL_OBJECTS[detection.topology]
    if detection.settled and detection.topology is not Topology.CENTRAL:
        return needed
    if tenant.object(TenantKey.NODE_DAEMON_SET) is None:
        return needed
    return (*needed, TenantKey.MASTER_DAEMON_SET, TenantKey.DB_SERVICE)


_INTERCONNECT = (TenantKey.CONTROL_PLANE, TenantKey.SCRIPT_LIB, TenantKey.IDENTITY_WEBHOOK, TenantKey.DPU_ROLE)
OPTIONAL_OBJECTS = {
    Topology.CENTRAL: (TenantKey.INTERCONNECT_STATE,),
    Topology.SINGLE_ZONE: (TenantKey.INTERCONNECT_STATE, *_INTERCONNECT),
    Topology.INTERCONNECT: _INTERCONNECT,
}
"""Optional tenant objects that make the checks more precise. The operator also works if it may not read them."""


def _copies(infra: InfraCluster, detection: Detection, desired: Mapping[Ref, Obj]) -> dict[TenantKey, Ref]:
    if detection.topology is None:
        return {}
    refs = {key: copy_ref(key, infra.namespace) for key in required(detection.topology)}
    return {key: ref for key, ref in refs.items() if ref in desired}


def _sources(tenant: TenantCluster, copies: Mapping[TenantKey, Ref]) -> dict[Ref, str]:
    return {ref: text_at(tenant.object(key), "metadata", "resourceVersion") for key, ref in copies.items()}


def _steps(
    infra: InfraCluster, desired: Mapping[Ref, Obj], *, keep: frozenset[Ref], sources: Mapping[Ref, str]
) -> tuple[tuple[Step, ...], tuple[Ref, ...]]:
    """Return the steps that apply changed objects and delete obsolete ones, and the objects with another owner.

    Objects in `keep` are never deleted. `sources` has the resourceVersion of the original of each copy.
    """
    if not infra.live_complete:
        return (), ()
    foreign = tuple(ref for ref in desired if ref in infra.live and not is_ours(infra.live[ref], infra.owner))
    writable = [ref for ref in desired if ref not in foreign]
    # Do not start pods that would mount an object that has our name but another owner.
    if any(ref.kind != MACHINE_CONFIG for ref in foreign):
        writable = [ref for ref in writable if ref.kind != DAEMON_SET]
    applies = (_apply_step(ref, desired[ref], infra.live.get(ref), sources.get(ref, "")) for ref in writable)
    # Deletions come last, when no applied object refers to the obsolete ones any more.
    steps: tuple[Step, ...] = (*filter(None, applies), *_delete_steps(infra, needed=keep.union(desired)))
    return steps, foreign


def _apply_step(ref: Ref, wanted: Obj, live: Obj | None, source_version: str) -> Apply | None:
    """Return the step that creates or updates an object, or None if it is current."""
    disruption = Disruption.REBOOT if ref.kind == MACHINE_CONFIG else Disruption.NONE
    if live is None:
        return Apply(ref, wanted, "It does not exist.", source_version=source_version, disruption=disruption)
    changed_field = differs(wanted, live)
    if not changed_field:
        return None
    return Apply(
        ref,
        wanted,
        f"{changed_field} is out of date.",
        replaces=True,
        uid=text_at(live, "metadata", "uid"),
        source_version=source_version,
        drop_keys=extra_keys(wanted, live),
        recreate=retyped(wanted, live),
        disruption=disruption,
    )


def _delete_steps(infra: InfraCluster, *, needed: frozenset[Ref]) -> Iterator[Delete]:
    for ref, live in infra.live.items():
        is_obsolete = ref not in needed and is_ours(live, infra.owner)
        if is_obsolete and not live["metadata"].get("deletionTimestamp"):
            yield Delete(ref, live["metadata"]["uid"], "It is no longer needed.")


def _wanted_leases(infra: InfraCluster, mapped: Mapping[str, str], services: Services) -> tuple[str, ...]:
    tainted = [host for host, each in services.items() if each.is_tainted]
    return (*waiting.wanted_leases(infra, mapped, operand(infra)), *tainted[:_TAINTED_LEASE_LIMIT])


def _wake_at(situation: Situation, evaluation: Evaluation, heard: dt.datetime | None) -> dt.datetime | None:
    """Return when a timeout next changes a condition or a step. `heard` is the oldest of the agents' last reports."""
    infra = situation.infra
    tenant = situation.tenant
    maintenance = situation.maintenance
    moments = (
        *service.deadlines(situation.services),
        next_report_check(heard, infra.now) if heard else None,
        tenant_credentials_valid.next_overdue_denial(tenant, infra.now),
        tenant_credentials_valid.wake_at(tenant.credential, infra.now),
        tenant_credentials_valid.wake_at(infra.node_credential, infra.now),
        waiting.next_deadline(operand(infra), infra.pods, infra.now),
        summary.next_deadline(evaluation.conditions, infra.conditions, infra.now),
        *(fact.deadline for record in evaluation.records for fact in record.facts),
        *(host.due for host in (evaluation.taints.hosts if evaluation.taints else ())),
        machine_config_applied.wake_at(infra),
        *(host_steps.wake_at(tenant, maintenance, infra.now) if maintenance else ()),
        *(drain_facts.deadlines(maintenance, infra.now) if maintenance else ()),
    )
    return min((moment for moment in moments if moment is not None), default=None)


def next_report_check(heard: dt.datetime, now: dt.datetime) -> dt.datetime:
    """Return when to reread the agents' report times, of which `heard` is the oldest. A heartbeat triggers no plan."""
    heard = min(heard, now)  # a DPU's clock that is ahead must not put off the next full plan
    return max(heard + REPORT_CHECK_AGE, now + RECHECK_INTERVAL)


def _idle(infra: InfraCluster, tenant: TenantCluster) -> TenantPlan:
    """Return the plan for a second resource on the same pool or namespace: no steps, and the conflict as its status."""
    message = conflict_problem(infra)
    kinds = (
        "OvnKubeReady",
        "TenantObjectsSynced",
        "NodesMapped",
        "HostsConfigured",
        "VersionAligned",
        "SystemPodsPlaced",
    )
    rest = tuple(Condition(kind, Truth.UNKNOWN, Reason.POOL_CONFLICT, message) for kind in kinds)
    return TenantPlan(
        steps=(),
        credentials_end=tenant_credentials_valid.expiry_times(infra, tenant),
        conditions=(
            Condition("MachineConfigApplied", Truth.FALSE, Reason.POOL_CONFLICT, message),
            tenant_cluster_api_server_unreachable.condition(tenant),
            tenant_credentials_valid.condition(infra, tenant),
            *rest,
            Condition("Available", Truth.FALSE, Reason.POOL_CONFLICT, message),
            Condition("Progressing", Truth.FALSE, Reason.POOL_CONFLICT, message),
            Condition("Degraded", Truth.TRUE, Reason.POOL_CONFLICT, message),
        ),
    )
