"""What is wrong with the labels of infra's Nodes, by which DPUs are found."""

from dpu_operator.kinds import Obj
from dpu_operator.model.fields import map_at, name_of
from dpu_operator.model.objects import DPU_LABEL
from dpu_operator.model.planned import Problem
from dpu_operator.model.shell import quoted
from dpu_operator.plan.node_index import indexed
from dpu_operator.reasons import Reason


def unlabelled(members: tuple[Obj, ...]) -> list[Problem]:
    """DPUs that are left to infra's own ovnkube-node."""
    names = sorted(name_of(node) for node in members if DPU_LABEL not in map_at(node, "metadata", "labels"))
    if not names:
        return []
    return [
        Problem(
            Reason.DPU_LABEL_MISSING,
            f"The tenant's ovnkube-node keeps off nodes without the label {DPU_LABEL}, where infra's own may run: "
            f"{', '.join(names[:20])}.",
            f"Label them: `kubectl label node {quoted(names[0])} {DPU_LABEL}=`.",
        )
    ]


_NO = ("", "false", "no", "off", "0")


def mislabelled(pool: Obj | None, nodes: tuple[Obj, ...]) -> list[Problem]:
    """Nodes that somebody meant to be DPUs of the pool: they have its label, and `true` or the like behind it."""
    wanted = map_at(pool, "spec", "nodeSelector", "matchLabels")
    empty = [key for key, value in wanted.items() if value == ""]
    found = []
    for node in indexed(nodes).with_a_value(empty):
        labels = map_at(node, "metadata", "labels")
        wrong = [key for key, value in wanted.items() if labels.get(key) != value]
        if wrong and all(wanted[key] == "" and labels.get(key, "").lower() not in _NO for key in wrong):
            name, key = name_of(node), wrong[0]
            found.append(
                Problem(
                    Reason.DPU_LABEL_VALUE,
                    f"{name} has the label {key} with a value, and pool {name_of(pool or {})} looks for one without.",
                    f"Run `kubectl label node {quoted(name)} --overwrite {quoted(key)}=`.",
                )
            )
    return sorted(found, key=lambda problem: problem.message)
