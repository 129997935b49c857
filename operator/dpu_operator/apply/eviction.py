"""Evicts one pod and interprets the response, for the operator's drains and for `dpu-operator hosts`.

The rules are those of `evictPods` in kubectl's pkg/drain/drain.go, and of `EvictPods` in Cluster API's
internal/controllers/machine/drain/drain.go. `plan.maintenance.pods` selects the pods.
"""

import enum
from dataclasses import dataclass

from dpu_operator.kube.client import ApiError, Cluster
from dpu_operator.model.objects import Ref

_MIGRATES = "triggered evacuation"
"""KubeVirt's webhook rejects an eviction with this text while it migrates the virtual machine. It sets no cause."""


class EvictionState(enum.Enum):
    EVICTED = "the pod is terminating"
    GONE = "the pod was deleted or replaced in the meantime"
    LEAVING = "another controller removes the pod; retry until it has"
    BLOCKED = "the eviction is not allowed now; retry, and report it"


@dataclass(frozen=True, slots=True)
class Eviction:
    """The result of one attempt."""

    state: EvictionState
    message: str = ""
    """The tenant's explanation, if the attempt has to be repeated."""
    retry_after: float = 0.0


async def evict(cluster: Cluster, pod: Ref, *, uid: str) -> Eviction:
    """Try once to evict a pod.

    Raises:
        ClusterError: the cluster is unreachable, or rejects the account or the request itself.

    """
    try:
        await cluster.evict(pod, uid=uid)
    except ApiError as error:
        if error.not_found or error.conflict:
            return Eviction(EvictionState.GONE)
        if "NamespaceTerminating" in error.causes or _MIGRATES in error.message.lower():
            return Eviction(EvictionState.LEAVING, error.message)
        # 500 is a pod that two budgets select. A budget with an inconsistent status causes a 403.
        if error.status in {429, 500} or "DisruptionBudget" in error.causes:
            # Only the cause names the budget.
            message = error.causes.get("DisruptionBudget") or error.message
            return Eviction(EvictionState.BLOCKED, message, error.retry_after or 0.0)
        raise
    return Eviction(EvictionState.EVICTED)
