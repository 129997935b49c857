"""Problems with the labels that identify DPUs among the infra cluster's Nodes."""

from dpu_operator.model.clusters import Evaluated
from dpu_operator.model.fields import map_at, name_of
from dpu_operator.model.kinds import Obj
from dpu_operator.model.objects import DPU_LABEL
from dpu_operator.model.planned import Problem
from dpu_operator.model.reasons import Reason
from dpu_operator.model.shell import quoted
from dpu_operator.plan.node_index import indexed


def unlabelled(members: Evaluated[Obj]) -> list[Problem]:
    """Report the DPUs without the DPU label, on which the infra cluster's own ovnkube-node may run."""
    names = sorted(name_of(node) for node in members if DPU_LABEL not in map_at(node, "metadata", "labels"))
    if not names:
        return []
    what = (
        f"The tenant's ovnkube-node does not run on nodes without the label {DPU_LABEL}, because the infra cluster's "
        f"own may run there: {', '.join(names[:20])}."
    )
    remedy = f"Label them: `kubectl label node {quoted(names[0])} {DPU_LABEL}=`."
    return [Problem(Reason.DPU_LABEL_MISSING, what, remedy)]


_FALSE_VALUES = ("", "false", "no", "off", "0")


def mislabelled(pool: Obj | None, nodes: tuple[Obj, ...]) -> list[Problem]:
    """Report Nodes that have the pool's label with a value such as `true`, although the pool selects an empty one."""
    wanted = map_at(pool, "spec", "nodeSelector", "matchLabels")
    empty = [key for key, value in wanted.items() if value == ""]
    found = []
    for node in indexed(nodes).with_a_value(empty):
        labels = map_at(node, "metadata", "labels")
        wrong = [key for key, value in wanted.items() if labels.get(key) != value]
        if wrong and all(wanted[key] == "" and labels.get(key, "").lower() not in _FALSE_VALUES for key in wrong):
            name = name_of(node)
            key = wrong[0]
            what = f"{name} has the label {key} with a value, but pool {name_of(pool or {})} selects an empty value."
            remedy = f"Run `kubectl label node {quoted(name)} --overwrite {quoted(key)}=`."
            found.append(Problem(Reason.DPU_LABEL_VALUE, what, remedy, node=name))
    return sorted(found, key=lambda problem: problem.message)
