"""The taint, the labels and the annotation of a DPU's Node, as merge patches and as commands."""

from collections.abc import Iterator

from dpu_operator.commands.init.plan.model import InitRequest
from dpu_operator.model.fields import annotations_of, labels_of, list_at, name_of, text_at
from dpu_operator.model.kinds import Obj
from dpu_operator.model.objects import DPU_LABEL, DPU_TAINT, TENANT_NODE_ANNOTATION
from dpu_operator.model.shell import quoted
from dpu_operator.plan.nodes.spare_nodes import lasting_taints

_DRAIN_OPTIONS = "--ignore-daemonsets --delete-emptydir-data --timeout=20m"


def lacks_taint(node: Obj) -> bool:
    return DPU_TAINT not in lasting_taints(node)


def taint_patch(node: Obj) -> Obj:
    """A merge patch replaces all taints, so it is valid only for this version of the Node."""
    taints = [*list_at(node, "spec", "taints"), {"key": DPU_TAINT, "effect": "NoSchedule"}]
    return {"metadata": {"resourceVersion": text_at(node, "metadata", "resourceVersion")}, "spec": {"taints": taints}}


def missing_labels(node: Obj, request: InitRequest) -> dict[str, str]:
    """The pool selects only an empty value of its role, whereas any value of the other label works."""
    labels = labels_of(node)
    missing = {}
    if labels.get(request.role) != "":
        missing[request.role] = ""
    if DPU_LABEL not in labels:
        missing[DPU_LABEL] = ""
    return missing


def annotated_host(node: Obj) -> str:
    return text_at(annotations_of(node), TENANT_NODE_ANNOTATION).strip()


def label_patch(node: Obj, request: InitRequest) -> Obj:
    """Return the patch with the missing labels and annotation, which is empty if the Node has them all."""
    metadata: Obj = {}
    if labels := missing_labels(node, request):
        metadata["labels"] = labels
    if not annotated_host(node):
        metadata["annotations"] = {TENANT_NODE_ANNOTATION: request.hosts[name_of(node)]}
    return {"metadata": metadata} if metadata else {}


def commands(dpus: list[Obj], request: InitRequest) -> Iterator[str]:
    """Yield the kubectl commands that have the same effect on the Nodes and their pods."""
    if untainted := [name_of(node) for node in dpus if lacks_taint(node)]:
        yield f"kubectl taint node {' '.join(map(quoted, untainted))} {DPU_TAINT}:NoSchedule --overwrite"
    new = [node for node in dpus if DPU_LABEL not in labels_of(node)]
    if drained := [name_of(node) for node in new]:
        yield f"kubectl drain {' '.join(map(quoted, drained))} {_DRAIN_OPTIONS}"
    for node in dpus:
        yield f"kubectl delete pods -A --field-selector spec.nodeName={quoted(name_of(node))},spec.hostNetwork=false"
    if schedulable := [name_of(node) for node in new if not node["spec"].get("unschedulable")]:
        yield f"kubectl uncordon {' '.join(map(quoted, schedulable))}"
    if unlabelled := [name_of(node) for node in dpus if missing_labels(node, request)]:
        yield f"kubectl label node {' '.join(map(quoted, unlabelled))} {quoted(request.role)}= {DPU_LABEL}= --overwrite"
    for dpu in (name_of(node) for node in dpus if not annotated_host(node)):
        yield f"kubectl annotate node {quoted(dpu)} {TENANT_NODE_ANNOTATION}={quoted(request.hosts[dpu])}"
