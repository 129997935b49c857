"""Decides which OVNKubeConfig is active if several use the same pool or the same namespace."""

from dpu_operator.model.clusters import InfraCluster
from dpu_operator.model.fields import full_name, list_at, text_at
from dpu_operator.model.kinds import Obj
from dpu_operator.model.objects import OWNER_ANNOTATION
from dpu_operator.model.reasons import Reason
from dpu_operator.model.spec import ResourceSpec
from dpu_operator.plan.delivery.machineconfig import ref_of


def conflict(infra: InfraCluster) -> Obj | None:
    """Return the OVNKubeConfig that takes precedence over this one, or None.

    Two would fight over one MachineConfig or one DaemonSet, so the other does nothing until the first is gone: deleted,
    and its finalizer done. The one that is in service comes first, and otherwise the oldest one.

    A resource in a namespace where the operator has no permissions claims nothing, because any user may be able to
    create one. But it keeps a pool that it served before the permissions were removed.
    """
    return min((other for other in infra.others if _precedes(other, infra)), key=_rank, default=None)


def _precedes(other: Obj, infra: InfraCluster) -> bool:
    if ResourceSpec.of(other).pool_name == infra.spec.pool_name:
        # The MachineConfig is written before the status that says so.
        owner = text_at(infra.live.get(ref_of(infra)), "metadata", "annotations", OWNER_ANNOTATION)
        if owner in (infra.owner, full_name(other)):
            return owner != infra.owner
    elif text_at(other, "metadata", "namespace") != infra.namespace:
        return False
    return (_has_started(other) or not _is_forbidden(other)) and _rank(other) < _rank(infra.config)


def _rank(config: Obj) -> tuple[bool, str, str]:
    metadata = config["metadata"]
    return not _has_started(config), text_at(metadata, "creationTimestamp"), text_at(metadata, "uid")


def claim_of(config: Obj) -> tuple[bool, bool]:
    """Return the facts in a resource's status that decide a conflict: whether it has started, and lacks permissions."""
    return _has_started(config), _is_forbidden(config)


def _has_started(config: Obj) -> bool:
    """Return whether the resource has ever been active. Only then does its status have the tenant's topology."""
    return bool(text_at(config, "status", "topology"))


def _is_forbidden(config: Obj) -> bool:
    return any(text_at(each, "reason") == Reason.SECRET_FORBIDDEN for each in list_at(config, "status", "conditions"))


def conflict_problem(infra: InfraCluster) -> str:
    """Return the message about a conflict, or '' if there is none."""
    first = conflict(infra)
    if first is None:
        return ""
    if ResourceSpec.of(first).pool_name == infra.spec.pool_name:
        where = f"uses the pool {infra.spec.pool_name}"
        remedy = "Recreate this OVNKubeConfig with another pool"
    else:
        where = "is in the same namespace"
        remedy = "Put each OVNKubeConfig into its own namespace"
    return (
        f"OVNKubeConfig {full_name(first)} {where} and takes precedence, so this one is ignored. "
        f"{remedy}, or delete one of the two."
    )
