"""A full plan, and the partial plans that follow it.

A partial plan reuses the full plan's layout, and runs the same code on a selection of the DPUs. If the result could
differ from a full plan's, no partial plan is made.
"""

import dataclasses
import datetime as dt
from collections import ChainMap
from dataclasses import dataclass
from operator import itemgetter

from dpu_operator.model.changes import Changes
from dpu_operator.model.clusters import InfraCluster, TenantCluster, Visibility
from dpu_operator.model.planned import Counts, TenantPlan
from dpu_operator.plan import compose
from dpu_operator.plan.cluster_identity import verified
from dpu_operator.plan.conditions.situation import Situation
from dpu_operator.plan.delivery.conflict import conflict
from dpu_operator.plan.delivery.machineconfig import Tree
from dpu_operator.plan.layout import Layout, build_layout, operand
from dpu_operator.plan.partial import layout_inputs
from dpu_operator.plan.partial.selection import Selection
from dpu_operator.plan.pods import rollout, serving


@dataclass(frozen=True, slots=True, kw_only=True)
class Basis:
    """The results of a full plan that partial plans reuse."""

    layout: Layout
    inputs: object
    """The values that the layout was computed from. If they change, a full plan is needed."""
    selection: Selection
    refused: tuple[str, ...] | None
    """The host whose pods the operator is forbidden to list, or None if it may list pods."""
    heard: dict[str, dt.datetime]
    """The times of the agents' last reports (`Counts.heard`), oldest first."""
    until: dt.datetime
    """When the heartbeats of all agents must be checked again."""


def full_plan(infra: InfraCluster, tenant: TenantCluster, *, tree: Tree) -> tuple[TenantPlan, Basis | None]:
    """Plan for all DPUs. Also return what later partial plans can reuse, or None if the next plan must be full too."""
    if not _in_service(infra) or conflict(infra) or verified(tenant, infra) is not tenant:
        return compose.plan(infra, tenant, tree=tree), None
    layout = build_layout(infra, tenant)
    plan, situation, evaluation = compose.with_layout(layout, infra, tenant, tree=tree)
    last_heard = plan.counts.last_heard
    if plan.steps or situation.foreign or layout.remapping or layout.mtu_held or last_heard is None:
        return plan, None
    return plan, Basis(
        layout=layout,
        inputs=layout_inputs.of_clusters(infra, tenant),
        selection=Selection(situation, evaluation.records),
        refused=_refused(situation),
        heard=dict(sorted(plan.counts.heard.items(), key=itemgetter(1))),
        until=compose.next_report_check(last_heard, infra.now),
    )


def partial_plan(
    basis: Basis, changes: Changes, infra: InfraCluster, tenant: TenantCluster, *, tree: Tree
) -> TenantPlan | None:
    """Plan only for the DPUs that have changed or are unhealthy. Return None if a full plan is needed.

    The result equals that of a full plan, except for the other DPUs' heartbeats. `changes` covers everything since the
    full plan that produced `basis`.
    """
    if infra.now >= basis.until or not _in_service(infra):
        return None
    if layout_inputs.of_clusters(infra, tenant) != basis.inputs or not layout_inputs.same_nodes(changes, tenant):
        return None
    plan, situation, _ = compose.with_layout(basis.layout, *basis.selection.of(infra, tenant, changes), tree=tree)
    if _refused(situation) != basis.refused:
        return None
    counts = _with_heard(plan.counts, basis.heard)
    return dataclasses.replace(plan, counts=counts, wake_at=min(plan.wake_at or basis.until, basis.until))


def _with_heard(counts: Counts, before: dict[str, dt.datetime]) -> Counts:
    """Add the last known report times (`before`) of the DPUs that a partial plan did not evaluate."""
    oldest = next((time for dpu, time in before.items() if dpu not in counts.heard), None)
    last_heard = min(filter(None, (oldest, counts.last_heard)), default=None)
    return dataclasses.replace(counts, heard=ChainMap(dict(counts.heard), before), last_heard=last_heard)


def _in_service(infra: InfraCluster) -> bool:
    """Return whether ovnkube-node exists and is not being rolled out or removed, which would affect all DPUs."""
    live = operand(infra)
    if live is None or infra.deleting or not infra.live_complete or infra.nodes_visibility is not Visibility.PRESENT:
        return False
    return not rollout.is_rolling(live) and serving.notes_of(live) is None


def _refused(situation: Situation) -> tuple[str, ...] | None:
    return situation.reboots.to_read if situation.reboots and situation.reboots.hidden else None
