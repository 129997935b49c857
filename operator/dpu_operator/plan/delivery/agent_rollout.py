"""Paces the rollout of the agent's DaemonSet, and reports DPUs that are down.

The DaemonSet controller counts a powered-off DPU against maxUnavailable indefinitely, because its old pod cannot
terminate. The limit is therefore raised by the number of DPUs that were already down when the rollout began. A DPU that
goes down later may have been disconnected by the change itself, so it stops the rollout.
"""

import datetime as dt

from dpu_operator.model.clusters import InfraCluster
from dpu_operator.model.fields import condition, map_at, name_of, parse_time, text_at
from dpu_operator.model.kinds import Obj
from dpu_operator.model.reasons import Reason
from dpu_operator.plan.delivery import pool_state
from dpu_operator.plan.diff import differs
from dpu_operator.plan.objects import stamp
from dpu_operator.plan.pods.rollout import is_rolling, is_status_current
from dpu_operator.plan.pods.serving import NOTES_ANNOTATION, Notes, is_not_ready, notes_of
from dpu_operator.plan.pods.symptoms import shortened
from dpu_operator.plan.pods.waiting import GRACE_PERIOD, UnreadyDpu


def with_update_strategy(rest: Obj, live: Obj | None, infra: InfraCluster) -> Obj:
    """Return the DaemonSet with the maxUnavailable that its rollout needs now.

    `rest` is the DaemonSet with its default update strategy. `live` is the one in the cluster, if the operator owns it.
    """
    if live is None:
        return rest
    away = frozenset(map(name_of, _away(infra)))
    if differs({"template": map_at(rest, "spec", "template")}, {"template": map_at(live, "spec", "template")}):
        # Start with 1: DPUs that are down only count as unavailable once the controller tries to replace their pods.
        return _during_rollout(rest, Notes(unwell=away), at_once=1)
    notes = notes_of(live)
    if notes is None or (is_status_current(live) and not is_rolling(live)):
        return rest
    return _during_rollout(rest, notes, at_once=1 + (len(notes.unwell & away) if is_status_current(live) else 0))


def waits(infra: InfraCluster) -> tuple[UnreadyDpu, ...]:
    """Return the DPUs that are down, sorted by name, each with a remedy."""
    label = pool_state.role_label(infra.spec.pool_name)
    found = []
    for node in _away(infra):
        why = text_at(condition(node, "Ready"), "message").rstrip(". ")
        found.append(
            UnreadyDpu(
                name_of(node),
                Reason.DPU_AWAY,
                f"its node is not Ready{f' ({shortened(why)})' if why else ''}, so its agent cannot be updated yet",
                f"Bring the DPU back. If it is permanently gone, delete its Node or remove the label {label}",
                current=False,
                late=_since(node, infra.now) + GRACE_PERIOD <= infra.now,
            )
        )
    return tuple(found)


def next_deadline(infra: InfraCluster) -> dt.datetime | None:
    """Return when the next grace period of a DPU that is down expires."""
    ends = (_since(node, infra.now) + GRACE_PERIOD for node in _away(infra))
    return min((end for end in ends if end > infra.now), default=None)


def _away(infra: InfraCluster) -> tuple[Obj, ...]:
    return tuple(node for node in pool_state.members(infra.pool.object, infra.nodes) if is_not_ready(node))


def _since(node: Obj, now: dt.datetime) -> dt.datetime:
    return parse_time(text_at(condition(node, "Ready"), "lastTransitionTime")) or now


def _during_rollout(rest: Obj, notes: Notes, *, at_once: int) -> Obj:
    strategy = map_at(rest, "spec", "updateStrategy")
    rolling = {**map_at(strategy, "rollingUpdate"), "maxUnavailable": at_once}
    metadata = rest["metadata"]
    annotations = {**map_at(metadata, "annotations"), NOTES_ANNOTATION: notes.text}
    return stamp(
        {
            **rest,
            "metadata": {**metadata, "annotations": annotations},
            "spec": {**rest["spec"], "updateStrategy": {**strategy, "rollingUpdate": rolling}},
        }
    )
