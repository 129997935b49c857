"""Detects the infra cluster's own ovnkube-node on a DPU, where it would compete with the tenant's for Open vSwitch.

OpenShift's DaemonSet avoids nodes with the DPU label, but MicroShift's runs on every node.
"""

from collections.abc import Iterable

from dpu_operator.model.clusters import InfraCluster
from dpu_operator.model.fields import dig, list_at, map_at, name_of
from dpu_operator.model.kinds import Obj
from dpu_operator.model.objects import DPU_LABEL
from dpu_operator.model.planned import Problem
from dpu_operator.model.prose import listed
from dpu_operator.model.reasons import Reason
from dpu_operator.plan.delivery.pool_state import selects


def shared_dpus(infra: InfraCluster, members: Iterable[Obj]) -> list[Problem]:
    """Return a problem if infra's own ovnkube-node is known to run on any of these DPUs."""
    daemon_set = infra.infra_ovnkube.object
    if daemon_set is None:
        return []
    # The tenant's ovnkube-node does not start on a DPU without the label, which is reported elsewhere.
    labelled = [node for node in members if DPU_LABEL in map_at(node, "metadata", "labels")]
    names = [name_of(node) for node in labelled if _runs_on(daemon_set, map_at(node, "metadata", "labels"))]
    if not names:
        return []
    return [
        Problem(
            Reason.INFRA_OVNKUBE_ON_DPU,
            f"Infra's own ovnkube-node also runs on {listed(names)}, and two instances cannot share one Open vSwitch.",
            f"Exclude nodes with the label {DPU_LABEL} from its DaemonSet, or use another network plugin in the "
            "infra cluster.",
        )
    ]


def _runs_on(daemon_set: Obj, labels: dict[str, str]) -> bool:
    pod = map_at(daemon_set, "spec", "template", "spec")
    if not map_at(pod, "nodeSelector").items() <= labels.items():
        return False
    required = dig(pod, "affinity", "nodeAffinity", "requiredDuringSchedulingIgnoredDuringExecution")
    return required is None or any(selects(term, labels) for term in list_at(required, "nodeSelectorTerms"))
