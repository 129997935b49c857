"""Plans the removal of what `hosts prepare` created. It needs nothing from the infra cluster, which may be gone."""

from dataclasses import dataclass

from dpu_operator.hosts.model import host_problem
from dpu_operator.hosts.plan.names import (
    ADMISSION,
    ATTACHMENT_REF,
    DEFAULT_NETWORK_REF,
    HOSTS_REF,
    MACHINE_CONFIG_REF,
    NETWORK_REF,
    OFFLOAD_REF,
    PODS,
    POOL_REF,
    PREFIX,
    SRIOV_CONFIG_REF,
)
from dpu_operator.hosts.plan.observation import Observation
from dpu_operator.hosts.plan.ownership import is_ours
from dpu_operator.model.fields import text_at
from dpu_operator.model.kinds import MUTATING_POLICY, MUTATING_POLICY_BINDING, NODE, SRIOV_POLICY, Obj
from dpu_operator.model.objects import HOST_LABEL, RESOURCE_ANNOTATION, Ref
from dpu_operator.model.planned import Problem
from dpu_operator.model.prose import listed
from dpu_operator.plan.nodes.host_label import (
    ATTEMPT,
    EVICTED,
    FAILURE,
    MOVED_BY,
    PROGRESS,
    SINCE,
    UNVERIFIED,
    WARNINGS,
    hosts_command,
)

KEPT = (
    f"The settings in {SRIOV_CONFIG_REF}, {OFFLOAD_REF} and {NETWORK_REF} stay, because other nodes may depend on them."
)


@dataclass(frozen=True, slots=True)
class Leftover:
    """An object to delete, or with `patch`, one that loses the label or annotation that `mark` names."""

    ref: Ref
    uid: str = ""
    patch: Obj | None = None
    mark: str = ""

    def __str__(self) -> str:
        return f"removes {self.mark} from {self.ref}" if self.patch else f"deletes {self.ref}"


def obstacle(seen: Observation) -> Problem | None:
    """Return an obstacle if a host would lose its network, or could no longer be taken back."""
    if dependent := [name for name in seen.marked_hosts if not seen.host(name).has_own_network]:
        return host_problem(
            f"Nothing was removed, because these hosts do not have their own network: {listed(dependent, 10)}.",
            f"Run {hosts_command('take-back --all')} first.",
        )
    return None


def removals(seen: Observation) -> list[Leftover]:
    """Return the steps in order. Admission goes first, so that no new pod requests what is about to be removed."""
    live = seen.side.live
    refs = (
        *(Ref(kind, None, name) for kind in (MUTATING_POLICY_BINDING, MUTATING_POLICY) for name in ADMISSION),
        HOSTS_REF,
        ATTACHMENT_REF,
        *(ref for ref in live if ref.kind == SRIOV_POLICY),
        POOL_REF,
        MACHINE_CONFIG_REF,
    )
    ours = [ref for ref in refs if ref in live and is_ours(live[ref])]
    annotations = dict.fromkeys((PROGRESS, UNVERIFIED, EVICTED, MOVED_BY, SINCE, ATTEMPT, FAILURE, WARNINGS))
    unmark = {"metadata": {"labels": {HOST_LABEL: None}, "annotations": annotations}}
    found = [Leftover(ref, uid=text_at(live[ref], "metadata", "uid")) for ref in ours]
    if text_at(live.get(DEFAULT_NETWORK_REF), "metadata", "annotations", RESOURCE_ANNOTATION) == PREFIX + PODS:
        patch = {"metadata": {"annotations": {RESOURCE_ANNOTATION: None}}}
        found.append(Leftover(DEFAULT_NETWORK_REF, patch=patch, mark=f"the annotation {RESOURCE_ANNOTATION}"))
    label = f"the label {HOST_LABEL}"
    return [*found, *(Leftover(Ref(NODE, None, name), patch=unmark, mark=label) for name in seen.marked_hosts)]
