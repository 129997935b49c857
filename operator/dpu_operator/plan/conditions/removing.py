"""What the finalizer of a deleted OVNKubeConfig waits for, which MachineConfigApplied and Progressing say with the reason Removing."""

from collections.abc import Sequence
from dataclasses import dataclass

from dpu_operator.kinds import DAEMON_SET, Obj
from dpu_operator.model.clusters import InfraCluster, Visibility
from dpu_operator.model.fields import map_at, name_of, text_at
from dpu_operator.model.planned import Patch, Truth
from dpu_operator.model.shell import NO_FINALIZERS, quoted
from dpu_operator.plan.conditions.machine_config_applied import absent
from dpu_operator.plan.delivery import agent_daemonset, pool_stall, pool_state
from dpu_operator.plan.delivery.conflict import conflict, pool_name
from dpu_operator.plan.delivery.machineconfig import machine_config_name, ref_of
from dpu_operator.plan.diff import is_ours
from dpu_operator.reasons import Reason

SKIP_WAIT_ANNOTATION = "dpu.openshift.io/skip-pool-wait"
"""On an OVNKubeConfig that is being deleted, with the value `true`: do not wait for its pool."""


@dataclass(frozen=True, slots=True)
class Removal:
    """Whether the finalizer may go, and the sentences to show until then."""

    done: bool
    message: str


def removal(infra: InfraCluster) -> Removal:
    """Whether our MachineConfig is gone from the pool's machines, so that the finalizer may go.

    Taking it away reboots each DPU once more, and until that is over the resource stays to tell about it. What cannot
    end by itself is said with the way out: SKIP_WAIT_ANNOTATION.
    """
    if infra.delivery == DAEMON_SET:
        return Removal(done=True, message=f"{agent_daemonset.ref_of(infra)} goes with this OVNKubeConfig.")
    ref, pool, live = ref_of(infra), infra.pool.object, infra.live.get(ref_of(infra))
    if conflict(infra) is not None or (live is not None and not is_ours(live, infra.owner)):
        return Removal(done=True, message=f"{ref} is not of this OVNKubeConfig, and stays.")
    if live is not None:
        return _wait(f"{ref} is being deleted. The pool has to take it away then.")
    if not infra.live_complete:
        return _wait(f"{ref} has not been looked at yet. Wait a moment.")
    if _skips(infra):
        return Removal(done=True, message=f"{ref} is deleted, and the pool is not waited for, as annotated.")
    if pool is None:
        missing = absent(
            infra.pool, f"MachineConfigPool {pool_name(infra.config)}", Reason.POOL_NOT_FOUND, "Nothing is left to do."
        )
        return Removal(done=missing.status is Truth.FALSE, message=missing.message)
    return _taken_away(infra, pool)


def drains_hosts(infra: InfraCluster) -> bool:
    """Whether hosts are drained for a deletion, where its resource wants that at all: DPUs reboot, and somebody waits for them.

    The namespace must not be going: it takes the kubeconfig along.
    """
    live = infra.live.get(ref_of(infra))
    return not (
        infra.delivery == DAEMON_SET
        or text_at(infra.namespace_object.object, "metadata", "deletionTimestamp")
        or conflict(infra) is not None
        or (live is not None and not is_ours(live, infra.owner))
        or _skips(infra)
        or infra.pool.visibility in (Visibility.ABSENT, Visibility.UNSERVED)
    )


def retired(infra: InfraCluster) -> frozenset[str]:
    """The DPUs that have rebooted without the MachineConfig of a deleted resource. The others serve their hosts until then."""
    pool, ours = infra.pool.object, machine_config_name(pool_name(infra.config))
    if not infra.deleting or pool is None or not infra.live_complete or ref_of(infra) in infra.live:
        return frozenset()
    return frozenset() if ours in pool_state.sources(pool, "spec") else pool_state.rid(infra, pool, ours)


def hosts_wait(infra: InfraCluster, held: Sequence[str]) -> str:
    """What is said while tenant nodes are cordoned for DPUs that serve them no more; '' where none is."""
    if not held:
        return ""
    them = f"{', '.join(held[:3])}{' and others' if len(held) > 3 else ''}"
    return f"The DPUs are rid of the MachineConfig, and these hosts are still cordoned: {them}.{_way_out(infra)}"


def gates_wait(opened: Sequence[Patch]) -> str:
    """What is said while there are pods that hold DPUs; '' where there is none. Later nobody would take the finalizer off them."""
    if not opened:
        return ""
    ref = opened[0].ref
    command = f"kubectl patch pod -n {quoted(ref.namespace)} {quoted(ref.name)} --type=merge -p {NO_FINALIZERS}"
    return (
        f"The pods that hold back DPUs are about to go ({', '.join(step.ref.name for step in opened[:3])}). "
        f"If they stay, the operator has lost its rights in the namespace: run `{command}` for each."
    )


def _skips(infra: InfraCluster) -> bool:
    return map_at(infra.config, "metadata", "annotations").get(SKIP_WAIT_ANNOTATION) == "true"


def _way_out(infra: InfraCluster) -> str:
    name, space = infra.name, infra.namespace
    annotate = f"oc annotate ovnkubeconfig {quoted(name)} -n {quoted(space)} {SKIP_WAIT_ANNOTATION}=true"
    return f" To skip the wait: `{annotate}`."


def _taken_away(infra: InfraCluster, pool: Obj) -> Removal:
    name, ours, way_out = name_of(pool), machine_config_name(pool_name(infra.config)), _way_out(infra)
    if ours in pool_state.sources(pool, "spec"):
        failed = pool_state.condition(pool, "RenderDegraded")
        why = f" It cannot be rendered: {pool_state.phrase(failed.get('message'))}." if failed else ""
        return _wait(f"Pool {name} is still made with the deleted MachineConfig {ours}.{why}{way_out}")
    progress = pool_state.cleared(infra, pool, ours)
    if progress.done == progress.total:
        return Removal(done=True, message=f"No machine of pool {name} runs the MachineConfig {ours} any more.")
    so_far = f"{progress.total - progress.done} of {progress.total} machines of pool {name} still run the MachineConfig {ours}"
    sick, pause = pool_state.stuck_machine(infra, pool), pool_state.paused(pool)
    if sick:
        return _wait(f"{so_far}. {sick}{way_out}")
    if pause:
        return _wait(f"{so_far}, and {pause}{way_out}")
    if stalled := pool_stall.message(infra):
        return _wait(f"{so_far}. {stalled}{way_out}")
    return _wait(f"{so_far}{progress.late and ': '}{progress.late}.{way_out}")


def _wait(message: str) -> Removal:
    return Removal(done=False, message=message)
