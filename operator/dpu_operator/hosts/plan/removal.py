"""Plans the removal of what `hosts prepare` created. It needs nothing from the infra cluster, which may be gone."""

from collections.abc import Iterable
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
from dpu_operator.model.fields import full_name, name_of, text_at
from dpu_operator.model.kinds import MUTATING_POLICY, MUTATING_POLICY_BINDING, NODE, SRIOV_POLICY, Obj
from dpu_operator.model.objects import HOST_LABEL, RESOURCE_ANNOTATION, Ref
from dpu_operator.model.planned import Problem
from dpu_operator.model.prose import listed
from dpu_operator.model.spec import ResourceSpec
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


def obstacle(seen: Observation, configs: Iterable[Obj]) -> Problem | None:
    """Return an obstacle if a host depends on the preparation, or one of the tenant's `configs` is about to use it."""
    if dependent := [name for name in seen.marked_hosts if not seen.host(name).has_own_network]:
        return host_problem(
            "The preparation can't be removed, because these hosts do not have their own network: "
            f"{listed(dependent, 10)}.",
            f"Run {hosts_command('take-back --all')} first.",
        )
    for config in configs:
        if wanted := _wanted_hosts(seen, config):
            return host_problem(
                f"The preparation can't be removed, because spec.hosts of {full_name(config)} selects "
                f"{listed(wanted, 10)} for a hand-over.",
                "Add them to spec.hosts.takeBack, or remove spec.hosts.",
            )
    return None


def _wanted_hosts(seen: Observation, config: Obj) -> list[str]:
    """Include those that a command has taken back: the removal erases the mark that keeps the operator off them."""
    settings = ResourceSpec.of(config).hosts
    if settings.paused or _is_terminating(config):
        return []
    selected = {name for name, node in seen.nodes.items() if settings.selects(node)}
    return sorted(selected - settings.take_back)


def removals(seen: Observation) -> list[Leftover]:
    """Return the steps in order.

    Admission goes first, so that no new pod requests what is about to be removed. Without the attachment, no further
    hand-over passes its checks. One that has begun makes its Node's patch conflict, before its pool is deleted.
    """
    live = seen.side.live
    admission = (Ref(kind, None, name) for kind in (MUTATING_POLICY_BINDING, MUTATING_POLICY) for name in ADMISSION)
    policies = (ref for ref in live if ref.kind == SRIOV_POLICY)
    found = [
        *_deletions(seen, (*admission, HOSTS_REF, ATTACHMENT_REF)),
        *(_unmark(seen.nodes[name]) for name in seen.marked_hosts),
        *_deletions(seen, (*policies, POOL_REF, MACHINE_CONFIG_REF)),
    ]
    if text_at(live.get(DEFAULT_NETWORK_REF), "metadata", "annotations", RESOURCE_ANNOTATION) == PREFIX + PODS:
        patch = {"metadata": {"annotations": {RESOURCE_ANNOTATION: None}}}
        found.append(Leftover(DEFAULT_NETWORK_REF, patch=patch, mark=f"the annotation {RESOURCE_ANNOTATION}"))
    return found


def _deletions(seen: Observation, refs: Iterable[Ref]) -> list[Leftover]:
    live = seen.side.live
    ours = (ref for ref in refs if ref in live and is_ours(live[ref]))
    return [Leftover(ref, uid=text_at(live[ref], "metadata", "uid")) for ref in ours if not _is_terminating(live[ref])]


def _unmark(node: Obj) -> Leftover:
    metadata = {
        "resourceVersion": text_at(node, "metadata", "resourceVersion"),
        "labels": {HOST_LABEL: None},
        "annotations": dict.fromkeys((PROGRESS, UNVERIFIED, EVICTED, MOVED_BY, SINCE, ATTEMPT, FAILURE, WARNINGS)),
    }
    return Leftover(Ref(NODE, None, name_of(node)), patch={"metadata": metadata}, mark=f"the label {HOST_LABEL}")


def _is_terminating(obj: Obj) -> bool:
    return bool(text_at(obj, "metadata", "deletionTimestamp"))
