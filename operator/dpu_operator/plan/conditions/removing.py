"""What the finalizer of a deleted OVNKubeConfig waits for. Conditions report it with the reason Removing."""

from collections.abc import Sequence
from dataclasses import dataclass

from dpu_operator.model.clusters import InfraCluster
from dpu_operator.model.fields import name_of
from dpu_operator.model.kinds import DAEMON_SET, Obj
from dpu_operator.model.objects import UNSERVED_TAINT
from dpu_operator.model.planned import Delete, Patch, Truth
from dpu_operator.model.prose import listed
from dpu_operator.model.reasons import Reason
from dpu_operator.model.shell import NO_FINALIZERS, quoted
from dpu_operator.plan.conditions.host_taints_applied import may_have_taints
from dpu_operator.plan.conditions.machine_config_applied import absent
from dpu_operator.plan.delivery import agent_daemonset, pool_stall, pool_state
from dpu_operator.plan.delivery.conflict import conflict
from dpu_operator.plan.delivery.machineconfig import machine_config_name, ref_of
from dpu_operator.plan.diff import is_ours
from dpu_operator.plan.maintenance import pool_drains
from dpu_operator.plan.maintenance.host_drains import SKIP_WAIT_ANNOTATION, is_namespace_terminating, skips_wait

LEFT_ON_DPUS = (
    "Each configured DPU keeps dpu-host-port.service, without which its host has no port on the card. "
    "To remove that too, run `dpu-host-port remove` on the DPU."
)
"""The chart's policies/deletion.yaml shows the same message to kubectl."""


@dataclass(frozen=True, slots=True)
class RemovalProgress:
    """Whether the finalizer can be removed, and the message to show until then."""

    done: bool
    message: str


def removal(infra: InfraCluster) -> RemovalProgress:
    """Check whether our MachineConfig is gone from the pool's machines, so that the finalizer can be removed.

    Removing the MachineConfig reboots each DPU, and the resource stays until then to report the progress. If the wait
    might never end, the message explains how to skip it.
    """
    if infra.delivery == DAEMON_SET:
        return RemovalProgress(
            done=True, message=f"{agent_daemonset.ref_of(infra)} is deleted with this OVNKubeConfig."
        )
    ref = ref_of(infra)
    pool = infra.pool.object
    live = infra.live.get(ref_of(infra))
    if conflict(infra) is not None or (live is not None and not is_ours(live, infra.owner)):
        return RemovalProgress(done=True, message=f"{ref} does not belong to this OVNKubeConfig, so it is kept.")
    if live is not None:
        return _wait(f"{ref} is being deleted. The pool then has to remove it from its machines.")
    if not infra.live_complete:
        return _wait(f"{ref} has not been read yet. Wait a moment.")
    if skips_wait(infra):
        return RemovalProgress(
            done=True, message=f"{ref} is deleted. The wait for the pool is skipped, as the annotation requests."
        )
    if pool is None:
        missing = absent(
            infra.pool, f"MachineConfigPool {infra.spec.pool_name}", Reason.POOL_NOT_FOUND, "Nothing is left to do."
        )
        return RemovalProgress(done=missing.status is Truth.FALSE, message=missing.message)
    return _check_pool_cleared(infra, pool)


def hosts_wait(infra: InfraCluster, held: Sequence[str]) -> str:
    """Return the message for a deletion that waits for the `held` hosts to be uncordoned, or '' if there are none."""
    if not held:
        return ""
    them = listed(held)
    return f"The MachineConfig is removed from the DPUs, but these hosts are still cordoned: {them}.{_skip_hint(infra)}"


def taints_wait(infra: InfraCluster) -> str:
    """Return the message for a deletion that could not restore the hosts, or '' if none is known to be tainted.

    A terminating namespace takes the kubeconfig and the operator's permissions with it, so waiting would not help.
    """
    if not may_have_taints(infra.config) or skips_wait(infra) or is_namespace_terminating(infra):
        return ""
    return (
        f"Hosts may still have the taint {UNSERVED_TAINT}, and the tenant is unreachable or rejects its removal. "
        f"Retrying.{_skip_hint(infra)} Then remove the taint yourself."
    )


def gates_wait(deletions: Sequence[Delete], opened: Sequence[Patch]) -> str:
    """Return the message for a deletion that waits for these steps to remove the drain gates, or ''."""
    if not opened:
        return "The drain gates are being deleted. Wait a moment." if deletions else ""
    ref = opened[0].ref
    command = f"kubectl patch pod -n {quoted(ref.namespace)} {quoted(ref.name)} --type=merge -p {NO_FINALIZERS}"
    return (
        f"The drain gate pods are about to be deleted ({', '.join(step.ref.name for step in opened[:3])}). "
        f"If they remain, the operator has lost its permissions in the namespace: run `{command}` for each."
    )


def _skip_hint(infra: InfraCluster) -> str:
    name = infra.name
    space = infra.namespace
    annotate = f"oc annotate ovnkubeconfig {quoted(name)} -n {quoted(space)} {SKIP_WAIT_ANNOTATION}=true"
    return f" To skip the wait: `{annotate}`."


def _check_pool_cleared(infra: InfraCluster, pool: Obj) -> RemovalProgress:
    name = name_of(pool)
    ours = machine_config_name(infra.spec.pool_name)
    skip_hint = _skip_hint(infra)
    if ours in pool_state.sources(pool, "spec"):
        failed = pool_state.condition(pool, "RenderDegraded")
        why = f" It cannot be rendered: {pool_state.quotable(failed.get('message'))}." if failed else ""
        return _wait(f"Pool {name} still includes the deleted MachineConfig {ours}.{why}{skip_hint}")
    progress = pool_state.cleared(infra, pool, ours)
    if progress.done == progress.total:
        return RemovalProgress(done=True, message=f"No machine of pool {name} runs the MachineConfig {ours} any more.")
    so_far = (
        f"{progress.total - progress.done} of {progress.total} machines of pool {name} still run the MachineConfig "
        f"{ours}"
    )
    degraded = pool_state.stuck_machine(infra, pool)
    pause = pool_state.paused(pool)
    if degraded:
        return _wait(f"{so_far}. {degraded}{skip_hint}")
    if pause:
        return _wait(f"{so_far}, and {pause}{skip_hint}")
    if stalled := pool_stall.message(infra) or pool_drains.blocked(infra):
        return _wait(f"{so_far}. {stalled}{skip_hint}")
    return _wait(f"{so_far}{progress.late and ': '}{progress.late}.{skip_hint}")


def _wait(message: str) -> RemovalProgress:
    return RemovalProgress(done=False, message=message)
