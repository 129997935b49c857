"""Adapts a known ovnkube error to one DPU, so that no remedy is suggested that was already applied or cannot help."""

from collections.abc import Mapping
from dataclasses import dataclass, field

from dpu_operator.model.fields import map_at
from dpu_operator.model.kinds import Obj
from dpu_operator.model.planned import Problem
from dpu_operator.model.reasons import Reason
from dpu_operator.plan.nodes.host_label import POOL_LABEL, hosts_command
from dpu_operator.plan.pods.symptoms import DPU_HOST_ADDR, Symptom
from dpu_shared.node_report import REACHED, NodeReport


@dataclass(frozen=True, slots=True)
class ServedHost:
    """The facts about a DPU and its host that are needed to diagnose its pod."""

    host: str = ""
    """The name of the tenant node."""
    tenant_node: Obj | None = None
    report: NodeReport | None = None
    """The agent's report, if it is from the current boot."""
    variables: Mapping[str, str] = field(default_factory=dict)
    """The variables that env-overrides sets for this DPU."""

    @property
    def annotations(self) -> Mapping[str, str]:
        return map_at(self.tenant_node, "metadata", "annotations")


def _host_ovs_hint(host: str) -> str:
    return (
        "If that pod finds no IPv4 address, either the card's port has no address of its own, or the host's own Open "
        f"vSwitch is still on: {hosts_command('hand-over', host or 'NODE')} switches it off"
    )


def diagnose(symptom: Symptom, words: str, served: ServedHost, *, often: bool) -> Problem | None:
    """Diagnose a known ovnkube error on one DPU. Return None if its cause is gone and the next start will get further.

    `words` is the matching log line, and `served` describes the DPU and its host. `often` means that the container has
    restarted repeatedly.
    """
    if symptom.annotation and symptom.annotation in served.annotations:
        return None
    if symptom.leftover and served.tenant_node is not None and symptom.leftover not in served.annotations:
        return None
    what, remedy = describe(symptom, served)
    if symptom.reason == Reason.OVN_KUBE_FAILING:
        what = f"{what} ({words})"
        return Problem(Reason.OVN_KUBE_FAILING if often else Reason.SOME_PODS_NOT_READY, what, remedy)
    return Problem(symptom.reason, what, remedy)


def describe(symptom: Symptom, served: ServedHost) -> tuple[str, str]:
    """Return a known error's description and remedy, adapted to the DPU and host that `served` describes."""
    remedy = symptom.remedy
    if symptom.variable and symptom.variable not in served.variables:
        remedy = symptom.unset
    if symptom.agent_tries and served.report is not None and served.report.tenant_api == REACHED:
        remedy = (
            "The DPU's agent reaches it now, so wait for the next start; if this persists, see the log of that "
            "container"
        )
    node = served.host or "its tenant node"
    remedy = remedy.replace("{node}", node)
    if symptom.annotation == DPU_HOST_ADDR and POOL_LABEL not in map_at(served.tenant_node, "metadata", "labels"):
        remedy = f"{remedy}. {_host_ovs_hint(served.host)}"
    return symptom.what.replace("{node}", node), remedy
