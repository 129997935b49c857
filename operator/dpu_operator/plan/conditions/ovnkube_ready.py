"""The condition OvnKubeReady: whether each DPU has a pod of ovnkube-node, of the present revision and ready."""

import dataclasses
from collections.abc import Sequence

from dpu_operator.kinds import Obj
from dpu_operator.model.clusters import InfraCluster
from dpu_operator.model.fields import map_at, name_of
from dpu_operator.model.objects import Ref
from dpu_operator.model.planned import Condition, Problem, Truth
from dpu_operator.plan.conditions.situation import Situation
from dpu_operator.plan.diff import differs, is_ours
from dpu_operator.plan.ovnkube.image import daemon_set_ref
from dpu_operator.plan.pods import admission, rollout
from dpu_operator.plan.pods.waiting import Wait
from dpu_operator.reasons import Reason

TYPE = "OvnKubeReady"
OPERAND_REASONS = (
    Reason.TENANT_SETTINGS_MALFORMED,
    Reason.TENANT_OBJECTS_INCOMPLETE,
    Reason.NODE_KUBECONFIG_UNUSABLE,
    Reason.KUBECONFIG_UNSUITED,
    Reason.NO_IMAGE,
    Reason.POOL_NOT_USABLE,
    Reason.NO_DATABASE_ADDRESSES,
)
"""Why there can be no DaemonSet, among the problems of the namespace's objects."""


def condition(situation: Situation) -> Condition:
    """Why there is no DaemonSet, else how far its pods are."""
    infra, ref = situation.infra, daemon_set_ref(situation.infra.namespace)
    judged = of_daemon_set(
        infra, ref, situation.desired.get(ref),
        problem=problem_of(situation.wanted.problems),
        foreign=[other for other in situation.foreign if other.namespace],
        waits=situation.waits,
        note=rollout.max_unavailable(infra.pool.object, len(situation.members) + infra.at_rest.total)[1],
    )  # fmt: skip
    judged = _with_rejected_settings(judged, situation.wanted.problems)
    if judged.reason is not Reason.WAITING_FOR_HOST or not situation.wanted.identity.note:
        return judged
    return dataclasses.replace(judged, message=f"{judged.message} {situation.wanted.identity.note}")


def _with_rejected_settings(judged: Condition, problems: Sequence[Problem]) -> Condition:
    """Report rejected settings even if the pods are ready: they keep running, but no longer follow the tenant."""
    rejected = next((each for each in problems if each.reason is Reason.TENANT_SETTINGS_MALFORMED), None)
    if rejected is None or judged.reason is rejected.reason:
        return judged
    message = f"The pods keep their current settings. {rejected.message}"
    if judged.status is Truth.TRUE:
        return _ready(Truth.FALSE, rejected.reason, message)
    return dataclasses.replace(judged, message=f"{judged.message} {message}")


def problem_of(problems: Sequence[Problem]) -> Problem | None:
    """Why there can be no DaemonSet: the last problem that is its own, or else the first of all."""
    first = next(iter(problems), None)
    return next((problem for problem in reversed(problems) if problem.reason in OPERAND_REASONS), first)


def of_daemon_set(
    infra: InfraCluster,
    ref: Ref,
    desired: Obj | None,
    *,
    problem: Problem | None = None,
    foreign: Sequence[Ref] = (),
    waits: Sequence[Wait] = (),
    note: str = "",
    follow: str = "The next follow when these serve their hosts.",
) -> Condition:
    """The same of any DaemonSet: True when every pod runs the present revision and is ready; never without any pod.

    Args:
        infra: as observed.
        ref: the DaemonSet's place.
        desired: as it should be; None where it cannot be made yet, or is kept as it is.
        problem: why it cannot be made.
        foreign: what has a name of ours there and is not ours; pods that would use it are not started.
        waits: the DPUs that are not ready, and what for, worst first.
        note: sentences to add about how the pods are rolled out.
        follow: when a rollout that is under way goes on, in a sentence.

    """
    live, name = infra.live.get(ref), ref.name
    if live is None and not infra.live_complete:
        return _ready(
            Truth.UNKNOWN, Reason.NOT_OBSERVED_YET, f"DaemonSet {name} has not been looked at yet. Wait a moment."
        )
    strangers = [f"DaemonSet {name_of(live)}"] if live is not None and not is_ours(live, infra.owner) else []
    strangers += [f"{ref.kind.kind} {ref.name}" for ref in foreign]
    if strangers:
        what = f"{strangers[0]} exists here and is not of this OVNKubeConfig"
        return _ready(Truth.FALSE, Reason.FOREIGN_OBJECT, f"{what}, so that it is left alone. Rename or delete it.")
    if live is None:
        if desired is None:
            why = problem or Problem(Reason.NOT_PLANNED, "The other conditions say what is missing.")
            return _ready(Truth.FALSE, why.reason, f"DaemonSet {name} cannot be made yet. {why.message}")
        return _ready(Truth.FALSE, Reason.NOT_CREATED, f"DaemonSet {name} is not there yet. It is about to be written.")
    if desired is not None and (path := differs(desired, live)):
        return _ready(Truth.FALSE, Reason.OUTDATED, f"DaemonSet {name} has another {path}. It is about to be written.")
    refusal = admission.refusal(infra.namespace_object, infra.namespace)
    # Before Kubernetes 1.26 the controller doesn't even take note of a change then.
    if refusal and (
        _count(live, "currentNumberScheduled") < _count(live, "desiredNumberScheduled") or not rollout.is_noted(live)
    ):
        return _ready(Truth.FALSE, Reason.PODS_REFUSED, refusal)
    judged = _pods(live, waits, follow)
    return dataclasses.replace(judged, message=f"{judged.message} {note}") if note else judged


def ready_pods(live: Obj | None, owner: str) -> int:
    """How many DPUs have a pod of ours that is ready."""
    return _count(live, "numberReady") if live is not None and is_ours(live, owner) else 0


def _count(live: Obj | None, field: str) -> int:
    return int(map_at(live, "status").get(field) or 0)


def _pods(live: Obj, waits: Sequence[Wait], follow: str) -> Condition:
    name = name_of(live)
    wanted, updated = _count(live, "desiredNumberScheduled"), _count(live, "updatedNumberScheduled")
    ready = _count(live, "numberReady")
    if updated < wanted and (stopped := _stopped(live, waits)):
        return stopped
    if not rollout.is_noted(live):
        # Only pods that are there already go on serving while others follow.
        reason = Reason.ROLLING_OUT if ready else Reason.STARTING
        return _ready(Truth.FALSE, reason, f"DaemonSet {name} has just changed. Its pods will follow.")
    if not wanted:
        return _ready(
            Truth.FALSE, Reason.NO_MACHINES, f"DaemonSet {name} matches no node. Label the DPUs as the pool wants it."
        )
    count = f"{ready or 'None'} of {wanted} pods of {name} {'are' if ready > 1 else 'is'} ready"
    if (
        waits
        and waits[0].reason != Reason.SOME_PODS_NOT_READY
        and not (updated < wanted and ready and not waits[0].blocks)
    ):
        return _ready(Truth.FALSE, reason=waits[0].reason, message=f"{count}. {_told(waits)}")
    told = _told(waits) if waits else ""
    if not ready:
        told = told or "If this persists, see `oc describe pod` and the pods' logs."
        return _ready(Truth.FALSE, Reason.NO_POD_READY, f"{count}. {told}")
    if updated < wanted:
        message = f"{updated} of {wanted} pods of {name} have the present revision. {follow}"
        return _ready(Truth.FALSE, Reason.ROLLING_OUT, f"{message} {told}".strip())
    if ready < wanted:
        told = told or "If this persists, see `oc describe pod` on the others."
        return _ready(Truth.FALSE, Reason.SOME_PODS_NOT_READY, f"{count}. {told}")
    all_of_them = f"All {wanted} pods of {name} have the present revision and are ready."
    message = f"The pod of {name} has the present revision and is ready." if wanted == 1 else all_of_them
    return _ready(Truth.TRUE, Reason.READY, message)


def _stopped(live: Obj, waits: Sequence[Wait]) -> Condition | None:
    """Whether a rollout has come to a stand: a changed DPU does not serve, and `pace` lets no other be changed.

    Before that is written, or where it can't be, the DaemonSet controller stops when as many do not come back as may be
    away at once. One whose node is gone counts there all the same: its old pod can't be replaced.
    """
    if rollout.is_held(live):
        stuck = [wait for wait in waits if wait.stops]
    else:
        stuck = [wait for wait in waits if wait.stops or (wait.blocks and wait.reason == Reason.DPU_AWAY)]
    if len(stuck) < (1 if rollout.is_held(live) else rollout.away_at_once(live)):
        return None
    names = shortlist([wait.dpu for wait in stuck])
    updated, wanted = _count(live, "updatedNumberScheduled"), _count(live, "desiredNumberScheduled")
    verb = "does" if len(stuck) == 1 else "do"
    what = f"The rollout has stopped at {updated} of {wanted} DPUs, since {names} {verb} not come back"
    first = stuck[0]
    if first.host and first.host not in first.what:
        first = dataclasses.replace(first, dpu=f"{first.dpu} (host {first.host})")
    return _ready(
        Truth.FALSE, Reason.ROLLOUT_STOPPED, f"{what}. {_sentences(first)} The rollout goes on by itself after that."
    )


def _told(waits: Sequence[Wait]) -> str:
    """The worst of them with its sentences, who else has the same, and how many wait for something else."""
    first = waits[0]
    same = [wait.dpu for wait in waits[1:] if wait.reason == first.reason]
    others = len(waits) - len(same) - 1
    text = _sentences(first)
    if same:
        text += f" The same or something similar is true of {shortlist(same)}."
    if others:
        text += f" {others} other{'s' if others > 1 else ''} {'wait' if others > 1 else 'waits'} for something else."
    return text


def _sentences(wait: Wait) -> str:
    return f"{wait.dpu}: {wait.what}. {wait.remedy}."


def shortlist(names: Sequence[str]) -> str:
    return ", ".join(names[:3]) + (f" and {len(names) - 3} more" if len(names) > 3 else "")


def _ready(status: Truth, reason: Reason, message: str) -> Condition:
    return Condition(TYPE, status, reason, message)
