"""Adds the draining of hosts to the plan: the pods that block a DPU's drain, and the steps to perform on hosts."""

import dataclasses
from collections.abc import Mapping

from dpu_operator.model.clusters import Evaluated, InfraCluster, TenantCluster, Visibility
from dpu_operator.model.fields import full_name, map_at, text_at
from dpu_operator.model.kinds import DAEMON_SET, REPLICA_SET, Obj
from dpu_operator.model.objects import OWNER_ANNOTATION, Ref
from dpu_operator.model.planned import HostWork, Patch
from dpu_operator.model.service import Services
from dpu_operator.plan.delivery import pool_state
from dpu_operator.plan.delivery.conflict import conflict
from dpu_operator.plan.delivery.machineconfig import machine_config_name, ref_of
from dpu_operator.plan.diff import is_ours
from dpu_operator.plan.maintenance import cases, gate
from dpu_operator.plan.maintenance import reboots as recreating
from dpu_operator.plan.maintenance import steps as host_steps
from dpu_operator.plan.maintenance import taints as host_taints
from dpu_operator.plan.maintenance.reboots import Reboots
from dpu_operator.plan.nodes.mapping import Assignment
from dpu_shared.errors import UserError
from dpu_shared.host_config import HostConfig

SKIP_WAIT_ANNOTATION = "dpu.openshift.io/skip-pool-wait"
"""Set to `true` on an OVNKubeConfig that is being deleted to stop waiting for its pool."""


def evaluate(
    infra: InfraCluster,
    tenant: TenantCluster,
    *,
    members: Evaluated[Obj],
    mapped: Mapping[str, str],
    current: Mapping[str, Assignment],
    host: HostConfig,
    services: Services,
) -> cases.Maintenance | None:
    """Return the drain state of DPUs and hosts, or None if drains are disabled and nothing is left to clean up.

    `mapped` has each DPU's desired tenant node, `current` its published one, and `host` is the agents' configuration.
    """
    drained = _drains_hosts(infra)
    if not infra.live_complete or not (drained or cases.needs_cleanup(infra, tenant, members)):
        return None
    return cases.evaluate(
        infra, tenant,
        members=members, mapped=mapped, current=current, config_hash=host.config_hash(),
        most=infra.spec.maintenance.max_unavailable, wanted=drained,
        retired=retired(infra), services=services,
    )  # fmt: skip


def in_removal(infra: InfraCluster) -> bool:
    """Return whether hosts are drained or tainted while the pool removes the MachineConfig of a deleted resource."""
    wanted = infra.spec.maintenance
    protects_hosts = wanted.drain_hosts or wanted.taint_hosts
    return protects_hosts and not is_namespace_terminating(infra) and _removal_can_drain(infra)


def _removal_can_drain(infra: InfraCluster) -> bool:
    """Return whether a deletion can drain hosts: the DPUs will reboot, and the finalizer waits for them."""
    live = infra.live.get(ref_of(infra))
    return not (
        infra.delivery == DAEMON_SET
        or conflict(infra) is not None
        or (live is not None and not is_ours(live, infra.owner))
        or skips_wait(infra)
        or infra.pool.visibility in (Visibility.ABSENT, Visibility.UNSERVED)
    )


def retired(infra: InfraCluster) -> frozenset[str]:
    """Return the DPUs that have rebooted without the deleted MachineConfig. The others still serve their hosts."""
    pool = infra.pool.object
    ours = machine_config_name(infra.spec.pool_name)
    if not infra.deleting or pool is None or not infra.live_complete or ref_of(infra) in infra.live:
        return frozenset()
    return frozenset() if ours in pool_state.sources(pool, "spec") else pool_state.cleared_names(infra, pool, ours)


def skips_wait(infra: InfraCluster) -> bool:
    return map_at(infra.config, "metadata", "annotations").get(SKIP_WAIT_ANNOTATION) == "true"


def _drains_hosts(infra: InfraCluster) -> bool:
    return infra.spec.maintenance.drain_hosts and not is_namespace_terminating(infra)


def is_namespace_terminating(infra: InfraCluster) -> bool:
    """Return whether the namespace is being deleted. The kubeconfig goes with it, and drain gates would block that."""
    return bool(text_at(infra.namespace_object.object, "metadata", "deletionTimestamp"))


def host_work(
    infra: InfraCluster,
    tenant: TenantCluster,
    drains: cases.Maintenance | None,
    reboots: Reboots | None = None,
    taints: host_taints.Taints | None = None,
) -> HostWork | None:
    """Return the steps that taint, drain and restore hosts, and evict pods that lost their network in a DPU's reboot.

    In a terminating namespace, undo everything immediately: the kubeconfig and the operator's permissions are about to
    be deleted.
    """
    if is_namespace_terminating(infra):
        tainting = host_taints.remove_all(infra.owner, tenant.nodes)
    else:
        tainting = tuple(host_taints.steps(infra, taints)) if taints else ()
    work = _drain_work(infra, tenant, drains, reboots)
    if taints is None and not tainting:
        return work
    work = work or HostWork(needs_permissions=False)
    return dataclasses.replace(work, steps=(*tainting, *work.steps))


def _drain_work(
    infra: InfraCluster, tenant: TenantCluster, drains: cases.Maintenance | None, reboots: Reboots | None
) -> HostWork | None:
    if is_namespace_terminating(infra):
        if drains is None:
            return None
        back = host_steps.restore_all_hosts(infra.owner, tenant.nodes, tenant.maintenances or ())
        return HostWork((*all_gates_opened(infra), *back))
    work = host_steps.work(infra, tenant, drains) if drains else None
    if reboots is None or not reboots.hosts:
        return work
    needed = (work is not None and work.needs_permissions) or reboots.evicts
    work = work or HostWork()
    steps = (*work.steps, *recreating.steps(reboots, tenant))
    return dataclasses.replace(work, steps=steps, rebooted=reboots.to_read, needs_permissions=needed)


def all_gates_opened(infra: InfraCluster) -> tuple[Patch, ...]:
    """Return the patches that open the namespace's drain gates, unless they belong to another OVNKubeConfig."""
    replica_set = infra.live.get(Ref(REPLICA_SET, infra.namespace, gate.GATE))
    if text_at(replica_set, "metadata", "annotations", OWNER_ANNOTATION) in map(full_name, infra.others):
        return ()
    why = "The OVNKubeConfig is being deleted."
    return tuple(gate.opened(pod, why) for pod in infra.gate_pods if gate.holds(pod))


def gates(infra: InfraCluster, members: Evaluated[Obj]) -> tuple[Obj, ...]:
    if not infra.gates_complete or not _drains_hosts(infra):
        return ()
    try:
        return gate.objects(infra, members)
    except UserError:
        return ()  # the pool's selector can't be used, which other conditions report
