"""How a change goes from DPU to DPU where the agent is a DaemonSet, and what is said of DPUs that are away.

The DaemonSet controller counts a DPU without power as one that may be unavailable, for as long as its host is off, since its old
pod can't be ended. So whoever was away when a change began is allowed for. One that has gone away since may have been cut off by
the change itself, and stops it.
"""

import datetime as dt

from dpu_operator.kinds import Obj
from dpu_operator.model.clusters import InfraCluster
from dpu_operator.model.fields import condition, map_at, moment, name_of, text_at
from dpu_operator.plan.delivery import pool_state
from dpu_operator.plan.diff import differs
from dpu_operator.plan.objects import stamp
from dpu_operator.plan.pods.rollout import is_noted, is_rolling
from dpu_operator.plan.pods.serving import NOTES_ANNOTATION, Notes, is_not_ready, notes_of
from dpu_operator.plan.pods.symptoms import shortened
from dpu_operator.plan.pods.waiting import PATIENCE, Wait
from dpu_operator.reasons import Reason


def at_pace(rest: Obj, live: Obj | None, infra: InfraCluster) -> Obj:
    """The agent's DaemonSet as its rollout needs it now.

    Args:
        rest: as it is while nothing is rolled out.
        live: as it is in the cluster; None where there is none of ours.
        infra: with the DPUs' Nodes.

    """
    if live is None:
        return rest
    away = frozenset(map(name_of, _away(infra)))
    if differs({"template": map_at(rest, "spec", "template")}, {"template": map_at(live, "spec", "template")}):
        # One for now: those who are away count as unavailable only once the controller has tried to replace their pods.
        return _moving(rest, Notes(unwell=away), at_once=1)
    notes = notes_of(live)
    if notes is None or (is_noted(live) and not is_rolling(live)):
        return rest
    return _moving(rest, notes, at_once=1 + (len(notes.unwell & away) if is_noted(live) else 0))


def waits(infra: InfraCluster) -> tuple[Wait, ...]:
    """The DPUs that are away, each with what is to be done, by name."""
    label = pool_state.role_label(str(infra.spec["poolName"]))
    found = []
    for node in _away(infra):
        why = text_at(condition(node, "Ready"), "message").rstrip(". ")
        found.append(
            Wait(
                name_of(node),
                Reason.DPU_AWAY,
                f"its node is not Ready{f' ({shortened(why)})' if why else ''}, and its agent follows when it is back",
                f"Bring the DPU back; if it is gone for good, delete its Node, or take the label {label} off",
                current=False,
                late=_since(node, infra.now) + PATIENCE <= infra.now,
            )
        )
    return tuple(found)


def patience_ends(infra: InfraCluster) -> dt.datetime | None:
    """When the next DPU has been away for long."""
    ends = (_since(node, infra.now) + PATIENCE for node in _away(infra))
    return min((end for end in ends if end > infra.now), default=None)


def _away(infra: InfraCluster) -> tuple[Obj, ...]:
    return tuple(node for node in pool_state.members(infra.pool.object, infra.nodes) if is_not_ready(node))


def _since(node: Obj, now: dt.datetime) -> dt.datetime:
    return moment(text_at(condition(node, "Ready"), "lastTransitionTime")) or now


def _moving(rest: Obj, notes: Notes, *, at_once: int) -> Obj:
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
