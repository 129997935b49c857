"""The condition NodesMapped: whether each DPU has a tenant node of its own."""

from collections.abc import Mapping

from dpu_operator.model.clusters import InfraCluster, Visibility
from dpu_operator.model.health import Fact, State, severity
from dpu_operator.model.planned import Condition, Truth
from dpu_operator.model.prose import listed
from dpu_operator.model.reasons import Reason, known_reason
from dpu_operator.plan.health.mapping import as_fact
from dpu_operator.plan.nodes.mapping import NodeMapping
from dpu_operator.plan.ovnkube.namespace_objects import Desired

TYPE = "NodesMapped"
"""True if every DPU of the pool is mapped to a tenant node of its own."""
NODE_REASONS = (
    Reason.DPU_LABEL_MISSING,
    Reason.DPU_LABEL_VALUE,
    Reason.NODE_VARIABLE_UNKNOWN,
    Reason.NODE_VARIABLE_REFUSED,
)
"""The reasons of problems with a single DPU's labels or variables, which this condition reports."""
_REMARK_LIMIT = 2


def condition(infra: InfraCluster, facts: Mapping[str, Fact], mapping: NodeMapping, wanted: Desired) -> Condition:
    """Report the worst of the DPUs' mapping facts. `facts` is keyed by DPU, and may omit the healthy ones."""
    if infra.nodes_visibility is not Visibility.PRESENT or not infra.pool.settled:
        message = "The nodes have not been listed yet. Wait a moment."
        return Condition(TYPE, Truth.UNKNOWN, Reason.NOT_OBSERVED_YET, message)
    if unreadable := mapping.bindings.problem:
        return Condition(TYPE, Truth.FALSE, unreadable.reason, unreadable.message)
    if mapping.unknown:
        return Condition(TYPE, Truth.UNKNOWN, Reason.TENANT_NODES_UNKNOWN, mapping.unknown)
    problems = {dpu: fact for dpu, fact in facts.items() if fact.state is not State.HEALTHY}
    # A Node that a wrong label keeps out of the pool has no record.
    problems |= {each.node: as_fact(each) for each in wanted.problems if each.node and each.node not in problems}
    total = len(mapping.entries) + len(mapping.problems)
    if problems:
        first = min(problems.values(), key=lambda fact: (severity(fact), fact.reason in NODE_REASONS))
        others = [dpu for dpu, fact in problems.items() if fact.reason == first.reason and fact is not first]
        also = f" Also affected: {listed(others)}." if others else ""
        message = f"{len(mapping.entries)} of {total} DPUs are mapped to a tenant node. {first.text}{also}"
        return Condition(TYPE, Truth.FALSE, known_reason(first.reason), message)
    if not total:
        message = "The pool has no DPU to map. Label the DPUs' nodes to match its nodeSelector."
        return Condition(TYPE, Truth.FALSE, Reason.NO_MACHINES, message)
    all_of_them = f"All {total} DPUs are mapped, each to a tenant node of its own."
    message = "The DPU is mapped to a tenant node." if total == 1 else all_of_them
    remarks = [remark for remark in (mapping.remark, *wanted.node_remarks[:_REMARK_LIMIT]) if remark]
    return Condition(TYPE, Truth.TRUE, Reason.MAPPED, " ".join((message, *remarks)))
