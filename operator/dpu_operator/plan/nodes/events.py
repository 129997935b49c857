"""What is to be said of each DPU on its own Node: the condition can only show the first, with a count."""

from collections.abc import Mapping

from dpu_operator.kinds import Obj
from dpu_operator.model.fields import name_of, text_at
from dpu_operator.model.objects import TENANT_NODE_ANNOTATION
from dpu_operator.model.planned import NodeNote
from dpu_operator.plan.nodes.mapping import MAC_ADDRESS, Assignment, MappedNode, NodeMapping
from dpu_operator.reasons import Course, Reason


def node_notes(
    members: tuple[Obj, ...], mapping: NodeMapping, current: Mapping[str, Assignment]
) -> tuple[NodeNote, ...]:
    """The notes of all DPUs, by name: a problem or a remark as long as it is one, a tenant node when it is new.

    Args:
        members: the pool's Nodes.
        mapping: their tenant nodes, as they are to be.
        current: what the DPUs were last told; it is what makes a tenant node new, also after a restart of ours.

    """
    if mapping.unknown:
        return ()  # what is said has not been held against the tenant's nodes, and nobody is told anything new
    notes: list[NodeNote] = []
    for node in sorted(members, key=name_of):
        dpu = name_of(node)
        problem = mapping.problems.get(dpu)
        said = [(problem.reason, problem.message, problem.reason.course is Course.LASTS)] if problem else []
        if remark := mapping.remarks.get(dpu):
            said.append((Reason.TENANT_NODE_DOUBTFUL, remark, True))
        entry, before = mapping.entries.get(dpu), current.get(dpu)
        if entry is not None and (before is None or before.tenant_node != entry.tenant_node):
            said.append(_new(dpu, entry, before.tenant_node if before else ""))
        notes += [
            NodeNote(dpu, text_at(node, "metadata", "uid"), reason, message, warning=warning)
            for reason, message, warning in said
        ]
    return tuple(notes)


def _new(dpu: str, entry: MappedNode, before: str) -> tuple[Reason, str, bool]:
    source = f"MAC address {entry.mac}".strip() if entry.source == MAC_ADDRESS else entry.source
    if before:
        sentence = f"{dpu} sits in the tenant's node {entry.tenant_node} now ({source}), and in {before} before. "
        return (Reason.TENANT_NODE_CHANGED, f"{sentence}Its ovnkube-node starts anew within about a minute.", False)
    sentence = f"{dpu} sits in the tenant's node {entry.tenant_node} ({source}). "
    remedy = "Its ovnkube-node serves that node."
    if entry.source == MAC_ADDRESS:
        remedy = f"If that is wrong, annotate the Node with {TENANT_NODE_ANNOTATION}=<the right one>."
    return (Reason.MAPPED, sentence + remedy, False)
