"""Finds the PodDisruptionBudgets that would block a drain, by Kubernetes' pkg/registry/core/pod/storage/eviction.go.

The findings are only warnings: operators for databases and virtual machines lift their budgets after a cordon.
"""

from collections.abc import Iterator, Sequence

from dpu_operator.hosts.model import Inventory
from dpu_operator.hosts.plan.checks.result import Finding, warning
from dpu_operator.hosts.plan.workloads import list_pods
from dpu_operator.model.fields import dig, full_name, is_ready, labels_of, text_at
from dpu_operator.model.kinds import DISRUPTION_BUDGET, Obj
from dpu_operator.model.prose import listed
from dpu_operator.model.selectors import matches
from dpu_operator.plan.maintenance.pods import is_terminating


def findings(pods: Sequence[Obj], lost: Sequence[Obj], inventory: Inventory) -> Iterator[Finding]:
    """Check the budgets of one host's pods. `lost` are the pods of any host that have no node during this drain."""
    guarded = [pod for pod in pods if text_at(pod, "status", "phase") != "Pending" and not is_terminating(pod)]
    for budget in inventory.all(DISRUPTION_BUDGET):
        held = _held_pods(budget, guarded)
        if held and (why := _shortage(budget, sum(_covers(budget, pod) for pod in lost))):
            yield warning(
                f"PodDisruptionBudget {full_name(budget)} would block the eviction of {list_pods(held)}: {why}"
            )
    yield from map(warning, _overlaps(guarded, inventory))


def blockers(refused: Sequence[Obj], inventory: Inventory) -> Iterator[str]:
    """Yield each reason why waiting will not get these pods evicted, with its remedy."""
    for budget in inventory.all(DISRUPTION_BUDGET):
        held = _held_pods(budget, refused)
        if held and _never_allows_eviction(budget):
            why = _shortage(budget, lost=0)
            yield f"PodDisruptionBudget {full_name(budget)} blocks the eviction of {list_pods(held)}: {why}"
    yield from _overlaps(refused, inventory)


def _overlaps(pods: Sequence[Obj], inventory: Inventory) -> Iterator[str]:
    for pod in pods:
        names = [full_name(budget) for budget in inventory.all(DISRUPTION_BUDGET) if _covers(budget, pod)]
        if len(names) > 1:
            yield (
                f"Pod {full_name(pod)} can't be evicted, because several PodDisruptionBudgets select it: "
                f"{listed(names, 10)}. Keep only one."
            )


def _held_pods(budget: Obj, pods: Sequence[Obj]) -> list[Obj]:
    return [pod for pod in pods if _covers(budget, pod) and _needs_allowance(budget, pod)]


def _never_allows_eviction(budget: Obj) -> bool:
    """Return whether a budget needs all of its pods, and has no owner that could lift it."""
    has_owner = bool(dig(budget, "metadata", "ownerReferences"))
    return not has_owner and _count(budget, "desiredHealthy") >= _count(budget, "expectedPods")


def _covers(budget: Obj, pod: Obj) -> bool:
    same_namespace = budget["metadata"]["namespace"] == pod["metadata"]["namespace"]
    return same_namespace and matches(dig(budget, "spec", "selector"), labels_of(pod))


def _count(budget: Obj, name: str) -> int:
    return int(dig(budget, "status", name) or 0)


def _needs_allowance(budget: Obj, pod: Obj) -> bool:
    is_met = _count(budget, "currentHealthy") >= _count(budget, "desiredHealthy") > 0
    return is_ready(pod) or not (is_met or dig(budget, "spec", "unhealthyPodEvictionPolicy") == "AlwaysAllow")


def _shortage(budget: Obj, lost: int) -> str:
    """Return why a budget can't be met and what to do, or an empty string."""
    expected, desired, healthy = (_count(budget, name) for name in ("expectedPods", "desiredHealthy", "currentHealthy"))
    needs = f"it needs {desired} of {expected} pods"
    if not expected:
        return "its status counts no pods. Check its conditions and Events."
    if desired >= expected:
        return f"{needs}. Add a replica, or relax the budget."
    if healthy <= desired:
        return f"{needs}, and has {healthy} healthy. Repair the others, or relax the budget."
    if healthy - lost < desired:
        return f"{needs}, and {lost} would find no node. Make room for them, or relax the budget."
    return ""
