"""Whether the infra cluster's own ovnkube-node keeps off the DPUs: it and the tenant's would own one Open vSwitch.

OpenShift's looks at a label. That of MicroShift runs on every node.
"""

from collections.abc import Iterable

from dpu_operator.kinds import Obj
from dpu_operator.model.clusters import InfraCluster
from dpu_operator.model.fields import dig, list_at, map_at, name_of
from dpu_operator.model.objects import DPU_LABEL
from dpu_operator.model.planned import Problem
from dpu_operator.plan.delivery.pool_state import selects
from dpu_operator.reasons import Reason


def shared_dpus(infra: InfraCluster, members: Iterable[Obj]) -> list[Problem]:
    """That both run on DPUs, and what to do; nothing where infra's is not there, or may not be read."""
    daemon_set = infra.infra_ovnkube.object
    if daemon_set is None:
        return []
    # On a DPU without the label the tenant's does not start, which is told elsewhere.
    labelled = [node for node in members if DPU_LABEL in map_at(node, "metadata", "labels")]
    names = [name_of(node) for node in labelled if _runs_on(daemon_set, map_at(node, "metadata", "labels"))]
    if not names:
        return []
    return [
        Problem(
            Reason.INFRA_OVNKUBE_ON_DPU,
            f"Infra's own ovnkube-node runs on {', '.join(names[:3])}{' and others' if len(names) > 3 else ''}, too, and two can't own "
            "one Open vSwitch.",
            f"Let its DaemonSet keep off nodes with the label {DPU_LABEL}, or give the DPUs a cluster with another network plugin.",
        )
    ]


def _runs_on(daemon_set: Obj, labels: dict[str, str]) -> bool:
    pod = map_at(daemon_set, "spec", "template", "spec")
    if not map_at(pod, "nodeSelector").items() <= labels.items():
        return False
    required = dig(pod, "affinity", "nodeAffinity", "requiredDuringSchedulingIgnoredDuringExecution")
    return required is None or any(selects(term, labels) for term in list_at(required, "nodeSelectorTerms"))
