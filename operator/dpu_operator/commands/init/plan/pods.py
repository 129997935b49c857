"""Selects the pods that must leave a DPU before its label takes the infra cluster's pod network away.

The DPU is not cordoned. Its taint keeps new pods away just as well, and leaves nothing to undo after an interruption.
"""

from collections.abc import Collection, Iterable

from dpu_operator.model.fields import dig, is_ready, labels_of, text_at, uid_of
from dpu_operator.model.kinds import Obj
from dpu_operator.model.objects import DPU_LABEL, DPU_TAINT
from dpu_operator.plan.maintenance.pods import controller_of, has_ended, is_static, is_terminating, tolerates

_ROUTERS = "openshift-ingress"
"""Their namespace. They have the node's network, but reach no pod from a DPU."""


def must_leave(pods: Iterable[Obj], dpu: Obj) -> list[Obj]:
    """Return the pods to evict and to wait for."""
    return [pod for pod in _unwanted(pods, dpu) if not _is_recreated_here(pod)]


def still_leaving(pods: Iterable[Obj], dpu: Obj, *, planned: Collection[str]) -> list[Obj]:
    """Like `must_leave`, during the evictions. `planned` has the UIDs of the pods that were there at first.

    A replacement that tolerates the taint is left alone, because it could return after each eviction.
    """
    return [pod for pod in must_leave(pods, dpu) if uid_of(pod) in planned or not tolerates(pod, DPU_TAINT)]


def tolerating(pods: Iterable[Obj], dpu: Obj) -> list[Obj]:
    """Return the pods with a pod network that the taint does not keep away."""
    return [pod for pod in _unwanted(pods, dpu) if _has_pod_network(pod) and tolerates(pod, DPU_TAINT)]


def is_unmanaged(pod: Obj) -> bool:
    """Return whether an eviction would lose the pod, because no controller recreates it."""
    return not (controller_of(pod) or is_terminating(pod))


def _unwanted(pods: Iterable[Obj], dpu: Obj) -> list[Obj]:
    active = [pod for pod in pods if not (has_ended(pod) or is_static(pod))]
    if not is_ready(dpu):  # no kubelet would finish a terminating pod
        active = [pod for pod in active if not is_terminating(pod)]
    if DPU_LABEL in labels_of(dpu):
        # It may be in service, and evicting its drain gate would drain its host.
        return [pod for pod in active if _has_pod_network(pod) or text_at(pod, "metadata", "namespace") == _ROUTERS]
    return [pod for pod in active if _has_pod_network(pod) or not _is_daemon(pod)]


def _is_recreated_here(pod: Obj) -> bool:
    return _is_daemon(pod) and tolerates(pod, DPU_TAINT)


def _is_daemon(pod: Obj) -> bool:
    return controller_of(pod).get("kind") == "DaemonSet"


def _has_pod_network(pod: Obj) -> bool:
    return not dig(pod, "spec", "hostNetwork")
