"""Events about the mapping on each DPU's Node. The condition can show only the first problem."""

from collections.abc import Mapping

from dpu_operator.model.clusters import Evaluated
from dpu_operator.model.course import Course
from dpu_operator.model.fields import name_of, text_at
from dpu_operator.model.kinds import Obj
from dpu_operator.model.objects import TENANT_NODE_ANNOTATION
from dpu_operator.model.planned import NodeNote
from dpu_operator.model.reasons import Reason
from dpu_operator.plan.nodes.mapping import MAC_ADDRESS, Assignment, MappedNode, NodeMapping


def node_notes(
    members: Evaluated[Obj], mapping: NodeMapping, current: Mapping[str, Assignment]
) -> tuple[NodeNote, ...]:
    """Return an Event for each mapping problem and warning, and for each DPU whose tenant node changes.

    `current` is the previous mapping, read from the cluster so that a restart does not announce every DPU again.
    """
    if mapping.unknown:
        return ()  # the mapping could not be checked against the tenant's nodes, and is not applied
    notes: list[NodeNote] = []
    for node in sorted(members, key=name_of):
        dpu = name_of(node)
        problem = mapping.problems.get(dpu)
        events = [(problem.reason, problem.message, problem.reason.course is Course.PERSISTENT)] if problem else []
        if remark := mapping.remarks.get(dpu):
            events.append((Reason.TENANT_NODE_DOUBTFUL, remark, True))
        entry = mapping.entries.get(dpu)
        before = current.get(dpu)
        if entry is not None and (before is None or before.tenant_node != entry.tenant_node):
            events.append(_mapping_event(dpu, entry, before.tenant_node if before else ""))
        notes += [
            NodeNote(dpu, text_at(node, "metadata", "uid"), reason, message, warning=warning)
            for reason, message, warning in events
        ]
    return tuple(notes)


def _mapping_event(dpu: str, entry: MappedNode, before: str) -> tuple[Reason, str, bool]:
    source = f"MAC address {entry.mac}".strip() if entry.source == MAC_ADDRESS else entry.source
    if before:
        message = f"{dpu} is now mapped to the tenant's node {entry.tenant_node} ({source}) instead of {before}. "
        return (Reason.TENANT_NODE_CHANGED, f"{message}Its ovnkube-node restarts within about a minute.", False)
    message = f"{dpu} is mapped to the tenant's node {entry.tenant_node} ({source}). "
    remedy = "Its ovnkube-node serves that node."
    if entry.source == MAC_ADDRESS:
        remedy = f"If that is wrong, annotate the Node with {TENANT_NODE_ANNOTATION}=<the right one>."
    return (Reason.MAPPED, message + remedy, False)
