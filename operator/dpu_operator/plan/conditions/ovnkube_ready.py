"""The condition OvnKubeReady: whether each DPU has a ready ovnkube-node pod of the current revision."""

import dataclasses
from collections.abc import Sequence

from dpu_operator.model.clusters import InfraCluster
from dpu_operator.model.course import Course
from dpu_operator.model.fields import map_at, name_of
from dpu_operator.model.kinds import Obj
from dpu_operator.model.objects import Ref
from dpu_operator.model.planned import Condition, Problem, Truth
from dpu_operator.model.prose import listed
from dpu_operator.model.reasons import Reason
from dpu_operator.plan.conditions.situation import Situation
from dpu_operator.plan.delivery import pool_state
from dpu_operator.plan.diff import differs, is_ours
from dpu_operator.plan.ovnkube.image import daemon_set_ref
from dpu_operator.plan.pods import admission, rollout
from dpu_operator.plan.pods.waiting import UnreadyDpu

TYPE = "OvnKubeReady"
"""True if `ovnkube-node` has scheduled pods, and all of them are ready and up to date."""
SETTINGS_REASONS = (Reason.TENANT_SETTINGS_MALFORMED, Reason.MTU_TOO_SMALL)
"""The reasons for which running pods keep their settings instead of following the tenant."""
OPERAND_REASONS = (
    *SETTINGS_REASONS,
    Reason.TENANT_OBJECTS_INCOMPLETE,
    Reason.NODE_KUBECONFIG_UNUSABLE,
    Reason.KUBECONFIG_UNSUITED,
    Reason.NO_IMAGE,
    Reason.POOL_NOT_USABLE,
    Reason.NO_DATABASE_ADDRESSES,
)
"""The reasons of problems that prevent the ovnkube-node DaemonSet from being built."""


def condition(situation: Situation) -> Condition:
    """Report why the DaemonSet does not exist, or else the state of its pods."""
    infra = situation.infra
    ref = daemon_set_ref(situation.infra.namespace)
    result = of_daemon_set(
        infra, ref, situation.desired.get(ref),
        problem=problem_of(situation.wanted.problems),
        foreign=[other for other in situation.foreign if other.namespace],
        waits=situation.waits,
        note=rollout.max_unavailable(infra.pool.object, pool_state.size(infra))[1],
    )  # fmt: skip
    if hosts := listed(situation.rollout_awaits):
        wait = f"The rollout waits up to ten minutes for {hosts} to return to service."
        result = dataclasses.replace(result, message=f"{result.message} {wait}")
    result = _with_rejected_settings(_with_unready_pods(result, situation), situation.wanted.problems)
    if result.reason is not Reason.WAITING_FOR_HOST or not situation.wanted.identity.note:
        return result
    return dataclasses.replace(result, message=f"{result.message} {situation.wanted.identity.note}")


def _with_unready_pods(result: Condition, situation: Situation) -> Condition:
    """Report unready pods that the DaemonSet's status does not show yet. It is stale while its controller is down."""
    if result.status is not Truth.TRUE or not situation.waits:
        return result
    dpus = set(map(name_of, situation.members))
    unready = [wait for wait in situation.waits if wait.dpu in dpus]
    return _ready(Truth.FALSE, Reason.SOME_PODS_NOT_READY, _describe_waits(unready)) if unready else result


def _with_rejected_settings(result: Condition, problems: Sequence[Problem]) -> Condition:
    """Report rejected settings even if the pods are ready: they keep running, but no longer follow the tenant."""
    rejected = next((each for each in problems if each.reason in SETTINGS_REASONS), None)
    if rejected is None or result.reason is rejected.reason:
        return result
    message = f"The pods keep their current settings. {rejected.message}"
    # A host may await its hand-over indefinitely, so that reason must not hide this one.
    if result.status is Truth.TRUE or result.reason.course is Course.PLANNED:
        return _ready(Truth.FALSE, rejected.reason, message)
    return dataclasses.replace(result, message=f"{result.message} {message}")


def problem_of(problems: Sequence[Problem]) -> Problem | None:
    """Return the last problem that prevents building the DaemonSet, or else the first problem, or None."""
    first = next(iter(problems), None)
    return next((problem for problem in reversed(problems) if problem.reason in OPERAND_REASONS), first)


def of_daemon_set(
    infra: InfraCluster,
    ref: Ref,
    desired: Obj | None,
    *,
    problem: Problem | None = None,
    foreign: Sequence[Ref] = (),
    waits: Sequence[UnreadyDpu] = (),
    note: str = "",
    follow: str = "The rollout continues when these serve their hosts.",
) -> Condition:
    """Evaluate any DaemonSet. The status is True if it has pods, and all are ready and of the current revision.

    Args:
        infra: the observed infra cluster.
        ref: identifies the DaemonSet.
        desired: the desired DaemonSet, or None if it cannot be built yet or is left unchanged.
        problem: why the DaemonSet cannot be built.
        foreign: objects that have one of our names but another owner. Pods that would use them are not started.
        waits: the DPUs that are not ready, worst first.
        note: text to append about how the pods are rolled out.
        follow: text that explains when a rollout in progress continues.

    """
    live = infra.live.get(ref)
    name = ref.name
    if live is None and not infra.live_complete:
        return _ready(Truth.UNKNOWN, Reason.NOT_OBSERVED_YET, f"DaemonSet {name} has not been read yet. Wait a moment.")
    conflicts = [f"DaemonSet {name_of(live)}"] if live is not None and not is_ours(live, infra.owner) else []
    conflicts += [f"{ref.kind.kind} {ref.name}" for ref in foreign]
    if conflicts:
        what = f"{conflicts[0]} exists but does not belong to this OVNKubeConfig"
        return _ready(Truth.FALSE, Reason.FOREIGN_OBJECT, f"{what}, so it is left alone. Rename or delete it.")
    if live is None:
        if desired is None:
            why = problem or Problem(Reason.NOT_PLANNED, "The other conditions show what is missing.")
            return _ready(Truth.FALSE, why.reason, f"DaemonSet {name} cannot be created yet. {why.message}")
        return _ready(
            Truth.FALSE, Reason.NOT_CREATED, f"DaemonSet {name} does not exist yet. It is about to be written."
        )
    if desired is not None and (path := differs(desired, live)):
        return _ready(Truth.FALSE, Reason.OUTDATED, f"DaemonSet {name} differs in {path}. It is about to be written.")
    refusal = admission.refusal(infra.namespace_object, infra.namespace)
    # Before Kubernetes 1.26, the controller does not even update observedGeneration while its pods are rejected.
    if refusal and (
        _count(live, "currentNumberScheduled") < _count(live, "desiredNumberScheduled")
        or not rollout.is_status_current(live)
    ):
        return _ready(Truth.FALSE, Reason.PODS_REFUSED, refusal)
    result = _check_pods(live, waits, follow)
    return dataclasses.replace(result, message=f"{result.message} {note}") if note else result


def ready_pods(live: Obj | None, owner: str, waits: Sequence[UnreadyDpu]) -> int:
    """Return the number of ready pods on Ready nodes, or 0 if the DaemonSet is not ours."""
    return _count_ready(live, waits) if live is not None and is_ours(live, owner) else 0


def _count_ready(live: Obj, waits: Sequence[UnreadyDpu]) -> int:
    return max(0, _count(live, "numberReady") - sum(wait.stale for wait in waits))


def _count(live: Obj | None, field: str) -> int:
    return int(map_at(live, "status").get(field) or 0)


def _check_pods(live: Obj, waits: Sequence[UnreadyDpu], follow: str) -> Condition:
    name = name_of(live)
    wanted = _count(live, "desiredNumberScheduled")
    updated = _count(live, "updatedNumberScheduled")
    ready = _count_ready(live, waits)
    if updated < wanted and (stopped := _check_stopped(live, waits)):
        return stopped
    if not rollout.is_status_current(live):
        # It is a rollout only if existing pods keep serving in the meantime.
        reason = Reason.ROLLING_OUT if ready else Reason.STARTING
        return _ready(Truth.FALSE, reason, f"DaemonSet {name} has just changed. Its pods will follow.")
    if not wanted:
        return _ready(
            Truth.FALSE,
            Reason.NO_MACHINES,
            f"DaemonSet {name} matches no node. Label the DPUs to match the pool's nodeSelector.",
        )
    count = f"{ready or 'None'} of {wanted} pods of {name} {'are' if ready > 1 else 'is'} ready"
    diagnosed = bool(waits) and waits[0].reason != Reason.SOME_PODS_NOT_READY
    if diagnosed and not (updated < wanted and ready and not waits[0].blocks):
        return _ready(Truth.FALSE, reason=waits[0].reason, message=f"{count}. {_describe_waits(waits)}")
    details = _describe_waits(waits) if waits else ""
    if not ready:
        details = details or "If this persists, see `oc describe pod` and the pods' logs."
        return _ready(Truth.FALSE, Reason.NO_POD_READY, f"{count}. {details}")
    if updated < wanted:
        message = f"{updated} of {wanted} pods of {name} have the current revision. {follow}"
        return _ready(Truth.FALSE, Reason.ROLLING_OUT, f"{message} {details}".strip())
    if ready < wanted:
        details = details or "If this persists, see `oc describe pod` on the others."
        return _ready(Truth.FALSE, Reason.SOME_PODS_NOT_READY, f"{count}. {details}")
    all_of_them = f"All {wanted} pods of {name} have the current revision and are ready."
    message = f"The pod of {name} has the current revision and is ready." if wanted == 1 else all_of_them
    return _ready(Truth.TRUE, Reason.READY, message)


def _check_stopped(live: Obj, waits: Sequence[UnreadyDpu]) -> Condition | None:
    """Return a condition if the rollout has stopped because an updated DPU does not serve its host.

    Normally the operator pauses the rollout. Until it has, the DaemonSet controller stops when maxUnavailable pods are
    unavailable. A DPU whose node is down counts towards that limit, because its old pod cannot be replaced.
    """
    if rollout.is_held(live):
        stuck = [wait for wait in waits if wait.stops]
    else:
        stuck = [wait for wait in waits if wait.stops or (wait.blocks and wait.reason == Reason.DPU_AWAY)]
    if len(stuck) < (1 if rollout.is_held(live) else rollout.max_unavailable_pods(live)):
        return None
    names = listed([wait.dpu for wait in stuck])
    updated = _count(live, "updatedNumberScheduled")
    wanted = _count(live, "desiredNumberScheduled")
    verb = "does" if len(stuck) == 1 else "do"
    what = f"The rollout has stopped at {updated} of {wanted} DPUs, since {names} {verb} not come back"
    first = stuck[0]
    if first.host and first.host not in first.what:
        first = dataclasses.replace(first, dpu=f"{first.dpu} (host {first.host})")
    return _ready(
        Truth.FALSE, Reason.ROLLOUT_STOPPED, f"{what}. {_describe(first)} The rollout then resumes automatically."
    )


def _describe_waits(waits: Sequence[UnreadyDpu]) -> str:
    """Describe the first DPU that is not ready, name those with the same reason, and count the rest."""
    first = waits[0]
    same = [wait.dpu for wait in waits[1:] if wait.reason == first.reason]
    others = len(waits) - len(same) - 1
    text = _describe(first)
    if same:
        text += f" Also affected: {listed(same)}."
    if others:
        text += f" {others} other{'s' if others > 1 else ''} {'wait' if others > 1 else 'waits'} for something else."
    return text


def _describe(wait: UnreadyDpu) -> str:
    return f"{wait.dpu}: {wait.what}. {wait.remedy}."


def _ready(status: Truth, reason: Reason, message: str) -> Condition:
    return Condition(TYPE, status, reason, message)
