"""The condition NodesMapped: whether each DPU has a tenant node of its own."""

from collections.abc import Sequence

from dpu_operator.kinds import Obj
from dpu_operator.model.clusters import InfraCluster, Visibility
from dpu_operator.model.fields import name_of
from dpu_operator.model.planned import Condition, Truth
from dpu_operator.plan.delivery.infra_ovnkube import shared_dpus
from dpu_operator.plan.nodes.mapping import NodeMapping
from dpu_operator.plan.ovnkube.namespace_objects import Desired
from dpu_operator.reasons import Course, Reason

TYPE = "NodesMapped"
NODE_REASONS = (
    Reason.DPU_LABEL_MISSING,
    Reason.DPU_LABEL_VALUE,
    Reason.NODE_VARIABLE_UNKNOWN,
    Reason.NODE_VARIABLE_REFUSED,
)
"""The reasons of problems with a single DPU's labels or variables, which this condition reports."""
_REMARK_LIMIT = 2


def condition(infra: InfraCluster, members: Sequence[Obj], mapping: NodeMapping, wanted: Desired) -> Condition:
    """Report the worst problem with a DPU's tenant node, labels or variables. `members` are the pool's Nodes."""
    if infra.nodes_visibility is not Visibility.PRESENT or not infra.pool.settled:
        message = "The nodes have not been listed yet. Wait a moment."
        return Condition(TYPE, Truth.UNKNOWN, Reason.NOT_OBSERVED_YET, message)
    if mapping.unknown:
        return Condition(TYPE, Truth.UNKNOWN, Reason.TENANT_NODES_UNKNOWN, mapping.unknown)
    refused = [problem for problem in wanted.problems if problem.reason in NODE_REASONS]
    problems = [*shared_dpus(infra, members), *mapping.problems.values(), *refused, *mapping.changing.values()]
    problems.sort(key=lambda problem: problem.reason.course is Course.PLANNED)
    if not members and not problems:
        message = "The pool has no DPU to map. Label the DPUs' nodes to match its nodeSelector."
        return Condition(TYPE, Truth.FALSE, Reason.NO_MACHINES, message)
    missing = [name_of(node) for node in members if name_of(node) not in mapping.entries]
    count = f"{len(members) - len(missing)} of {len(members)} DPUs are mapped to a tenant node"
    if problems:
        return Condition(TYPE, Truth.FALSE, problems[0].reason, f"{count}. {problems[0].message}")
    if missing:
        which = ", ".join(missing[:3]) + (" and others" if len(missing) > 3 else "")
        message = f"{count}. Not mapped: {which}. Annotate the node: dpu.openshift.io/tenant-node=<tenant node>."
        return Condition(TYPE, Truth.FALSE, Reason.NOT_MAPPED, message)
    all_of_them = f"All {len(members)} DPUs are mapped, each to a tenant node of its own."
    message = "The DPU is mapped to a tenant node." if len(members) == 1 else all_of_them
    remarks = [remark for remark in (mapping.remark, *wanted.node_remarks[:_REMARK_LIMIT]) if remark]
    return Condition(TYPE, Truth.TRUE, Reason.MAPPED, " ".join((message, *remarks)))
