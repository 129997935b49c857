"""The condition MachineConfigApplied: whether every DPU has the agent and its configuration."""

import dataclasses
import datetime as dt

from dpu_operator.model.clusters import InfraCluster, Seen, Visibility
from dpu_operator.model.fields import map_at, name_of, text_at
from dpu_operator.model.kinds import DAEMON_SET, Obj
from dpu_operator.model.planned import Condition, Problem, Truth
from dpu_operator.model.reasons import Reason
from dpu_operator.plan.conditions.ovnkube_ready import of_daemon_set
from dpu_operator.plan.delivery import agent_daemonset, agent_rollout, disruption, pool_stall, pool_state
from dpu_operator.plan.delivery.machineconfig import ROLE_LABEL, labels, missing_in, ref_of
from dpu_operator.plan.delivery.pool_state import BUILT_IN_POOLS
from dpu_operator.plan.diff import is_ours
from dpu_operator.plan.maintenance import pool_drains

TYPE = "MachineConfigApplied"
"""True if the pool has DPUs, and all of them run the operator's MachineConfig. Without OpenShift, it is True if every
DPU has a ready `dpu-agent` pod with the current agent and host configuration."""
GRACE_PERIOD = dt.timedelta(minutes=5)
"""Grace period for the machine-config-operator to count a newly labelled node. It usually takes seconds."""


def condition(infra: InfraCluster, delivery: Obj | None, problem: Problem | None = None) -> Condition:
    """Check that the pool is usable, includes our MachineConfig, and has applied it to every machine.

    Without OpenShift, report the rollout of the agent's DaemonSet instead. `delivery` is the desired MachineConfig or
    DaemonSet. It is None if it could not be built, and `problem` then has the cause.
    """
    if infra.delivery == DAEMON_SET:
        return _by_daemon_set(infra, delivery, problem)
    pool = infra.pool.object
    unusable = pool_problem(infra)
    if unusable or pool is None:
        return unusable or _unknown(Reason.NOT_OBSERVED_YET, "The pool has not been read yet. Wait a moment.")
    if delivery is None:
        return _build_failed(problem)
    not_there = _check_written(infra, delivery) or _check_rendered(infra, pool, delivery)
    if not_there is None:
        return _check_rollout(infra, pool)
    if not_there.reason != Reason.WAITING_FOR_RENDER:
        return not_there
    return _with_disruption(not_there, disruption.of_next_render(infra, pool, delivery))


def refusal(infra: InfraCluster) -> str:
    """Return why the pool in `spec.poolName` cannot be used, or '' if it can or has not been read yet."""
    if infra.delivery == DAEMON_SET:
        return agent_daemonset.role_problem(infra)
    problem = pool_problem(infra)
    return problem.message if problem and problem.status is Truth.FALSE else ""


def _build_failed(problem: Problem | None) -> Condition:
    defect = Problem(Reason.INVALID_MACHINE_CONFIG, "It cannot be built.", "Report this as a bug in the operator.")
    problem = problem or defect
    return _false(problem.reason, problem.message)


def _by_daemon_set(infra: InfraCluster, desired: Obj | None, problem: Problem | None) -> Condition:
    if wrong := agent_daemonset.role_problem(infra):
        return _false(Reason.POOL_INVALID, wrong)
    if desired is None:
        return _build_failed(problem)
    result = of_daemon_set(
        infra, agent_daemonset.ref_of(infra), desired,
        waits=agent_rollout.waits(infra), follow="The rollout continues when these are ready.",
    )  # fmt: skip
    if result.reason == Reason.NO_MACHINES:
        return _false(Reason.NO_MACHINES, agent_daemonset.no_machines(infra))
    if result.status is Truth.TRUE:
        message = (
            f"Every DPU gets its host configuration from a pod of DaemonSet {agent_daemonset.NAME}. {result.message}"
        )
        return Condition(TYPE, Truth.TRUE, Reason.APPLIED_BY_DAEMON_SET, message)
    return dataclasses.replace(result, type=TYPE)


def pool_problem(infra: InfraCluster) -> Condition | None:
    """Return a False or Unknown condition unless the pool is known to be usable."""
    name = infra.spec.pool_name
    if name in BUILT_IN_POOLS:
        return _false(
            Reason.POOL_INVALID,
            f"The pool {name} has machines that are not DPUs. Create a separate MachineConfigPool for the DPUs.",
        )
    if infra.pool.object is None:
        others = ", ".join(sorted(set(infra.pools) - {*BUILT_IN_POOLS, name})[:5])
        remedy = "Create it for the DPUs' nodes."
        if others:
            remedy = (
                f"The cluster has {others}. Recreate the OVNKubeConfig with the right poolName, or create the pool."
            )
        return absent(infra.pool, f"MachineConfigPool {name}", Reason.POOL_NOT_FOUND, remedy)
    spec = map_at(infra.pool.object, "spec")
    if not pool_state.selects_something(spec.get("nodeSelector")):
        return _false(
            Reason.POOL_INVALID,
            f"MachineConfigPool {name} has no nodeSelector, so it has no machines. Add one that the DPUs' nodes match.",
        )
    selector = spec.get("machineConfigSelector")
    remedy = f"Set its machineConfigSelector to {ROLE_LABEL} In [worker, {name}]."
    if not pool_state.selects(selector, {ROLE_LABEL: "worker"}):
        return _false(
            Reason.POOL_INVALID,
            f"MachineConfigPool {name} does not select the MachineConfigs of the role worker, and no machine can run "
            f"without them. {remedy}",
        )
    if not pool_state.selects(selector, labels(name)):
        return _false(
            Reason.POOL_DOES_NOT_SELECT,
            f"MachineConfigPool {name} does not select the MachineConfigs of the role {name}. {remedy}",
        )
    return None


def absent(seen: Seen, what: str, reason: Reason, remedy: str) -> Condition:
    """Return the condition for an object that does not exist or could not be read."""
    match seen.visibility:
        case Visibility.ABSENT:
            return _false(reason, f"{what} does not exist. {remedy}")
        case Visibility.UNSERVED:
            return _false(
                reason,
                f"{what} cannot exist, because this cluster does not serve its type. Install the operator on "
                "OpenShift.",
            )
        case Visibility.FORBIDDEN:
            return _unknown(Reason.FORBIDDEN, f"The operator may not read {what}. Restore its ClusterRole.")
    return _unknown(Reason.NOT_OBSERVED_YET, f"{what} has not been read yet. Wait a moment.")


def _with_disruption(condition: Condition, outcome: disruption.Impact | None) -> Condition:
    """Append to the message how the pending change will disrupt the DPUs."""
    return (
        dataclasses.replace(condition, message=f"{condition.message} {outcome.description}") if outcome else condition
    )


def _check_written(infra: InfraCluster, desired: Obj) -> Condition | None:
    """Return a condition if our MachineConfig is missing, outdated or owned by another party."""
    ref = ref_of(infra)
    live = infra.live.get(ref)
    if live is None:
        if not infra.live_complete:
            return _unknown(Reason.NOT_OBSERVED_YET, f"{ref} has not been read yet. Wait a moment.")
        return _false(Reason.WAITING_FOR_RENDER, f"{ref} does not exist yet. It is about to be written.")
    if not is_ours(live, infra.owner):
        return _false(
            Reason.MACHINE_CONFIG_FOREIGN,
            f"{ref} exists but does not belong to this OVNKubeConfig, so it is left alone. Rename or delete it.",
        )
    role = map_at(live, "metadata", "labels").get(ROLE_LABEL)
    if missing_in(live, desired) or role != desired["metadata"]["labels"][ROLE_LABEL]:
        return _false(Reason.WAITING_FOR_RENDER, f"{ref} is out of date. It is about to be written.")
    return None


def _check_rendered(infra: InfraCluster, pool: Obj, desired: Obj) -> Condition | None:
    """Return a condition if the pool's rendered MachineConfig does not include ours."""
    name = name_of(pool)
    ours = name_of(desired)
    target = pool_state.target(pool)
    if failed := not_rendered(pool):
        return failed
    if ours not in pool_state.sources(pool, "spec"):
        return _false(
            Reason.WAITING_FOR_RENDER, f"Pool {name} has not picked up MachineConfig {ours} yet. Wait a moment."
        )
    rendered = infra.rendered.object
    if rendered is None or name_of(rendered) != target:
        seen = infra.rendered if rendered is None else Seen()
        return absent(
            seen, f"MachineConfig {target} of pool {name}", Reason.RENDER_FAILED, "Restore it: pools need it."
        )
    missing = missing_in(rendered, desired)
    if missing:
        return _false(
            Reason.WAITING_FOR_RENDER,
            f"MachineConfig {target} of pool {name} does not have the expected {missing}. "
            "Rendering takes a few seconds. If this persists, another MachineConfig overrides it: remove that one.",
        )
    return None


def not_rendered(pool: Obj) -> Condition | None:
    """Return a condition if the machine-config-operator cannot merge the pool's MachineConfigs."""
    failed = pool_state.condition(pool, "RenderDegraded")
    if failed is None:
        return None
    why = pool_state.quotable(failed.get("message"))
    return _false(
        Reason.RENDER_FAILED,
        f"Pool {name_of(pool)} cannot be rendered: {why}. Fix the MachineConfig named in that error.",
    )


def not_built(pool: Obj) -> Condition | None:
    """Return a condition if the on-cluster build of the pool's operating system image has failed."""
    failed = pool_state.condition(pool, "ImageBuildDegraded")
    if failed is None:
        return None
    why = pool_state.quotable(failed.get("message"))
    return _false(
        Reason.OS_IMAGE_NOT_BUILT,
        f"The operating system's image of pool {name_of(pool)} is not built: {why}. "
        "Fix the pool's MachineOSConfig; `oc describe machineosbuild` shows the details.",
    )


def _check_rollout(infra: InfraCluster, pool: Obj) -> Condition:
    """Report whether every machine runs the pool's rendered MachineConfig, which is known to include ours."""
    name = name_of(pool)
    target = pool_state.target(pool)
    progress = pool_state.progress(infra, pool)
    if not progress.total:
        return _false(
            Reason.NO_MACHINES, f"Pool {name} has no machines. Label the DPUs' nodes to match its nodeSelector."
        )
    if progress.done == progress.total:
        one = progress.total == 1
        whose = "The machine of" if one else f"All {progress.total} machines of"
        return Condition(TYPE, Truth.TRUE, Reason.APPLIED, f"{whose} pool {name} {'runs' if one else 'run'} {target}.")
    degraded = pool_state.stuck_machine(infra, pool)
    if degraded:
        return _false(Reason.NODE_DEGRADED, f"{degraded} {pool_state.SEE_DAEMON}")
    left_out = pool_state.left_out(infra, pool)
    if left_out:
        return _false(Reason.MACHINES_LEFT_OUT, left_out)
    deadline = _count_deadline(infra)
    if deadline and deadline <= infra.now:
        return _false(Reason.MACHINES_LEFT_OUT, pool_state.uncounted(infra, pool))
    if unbuilt := not_built(pool):
        return unbuilt
    so_far = f"{progress.done} of {progress.total} machines of pool {name} run {target}"
    outcome = disruption.of_update(infra, pool)
    pause = pool_state.paused(pool, reboots=outcome is None or outcome.effect is disruption.Effect.REBOOTED)
    if pause:
        return _with_disruption(_false(Reason.POOL_PAUSED, f"{so_far}, and {pause}"), outcome)
    if stalled := pool_stall.message(infra) or pool_drains.blocked(infra):
        return _false(Reason.POOL_STALLED, f"{so_far}. {stalled}")
    waits = f", not yet {progress.late}" if progress.late else ""
    condition = _false(
        Reason.UPDATING, f"{so_far}{waits}. The machine-config-operator updates them one after the other."
    )
    return _with_disruption(condition, outcome)


def _count_deadline(infra: InfraCluster) -> dt.datetime | None:
    """Return by when the machine-config-operator must have counted the pool's nodes, or None if nothing is pending."""
    if infra.pool.object is None or not pool_state.uncounted(infra, infra.pool.object):
        return None
    waits = (each for each in infra.conditions if text_at(each, "type") == TYPE and text_at(each, "status") == "False")
    since = next((text_at(each, "lastTransitionTime") for each in waits), "")
    return dt.datetime.fromisoformat(since) + GRACE_PERIOD if since else None


def wake_at(infra: InfraCluster) -> dt.datetime | None:
    """Return when a timeout next changes the condition."""
    if infra.delivery == DAEMON_SET:
        return agent_rollout.next_deadline(infra)
    moments = (_count_deadline(infra), *pool_drains.deadlines(infra))
    return min((moment for moment in moments if moment and moment > infra.now), default=None)


def _false(reason: Reason, message: str) -> Condition:
    return Condition(TYPE, Truth.FALSE, reason, message)


def _unknown(reason: Reason, message: str) -> Condition:
    return Condition(TYPE, Truth.UNKNOWN, reason, message)
