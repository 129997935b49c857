"""Decides how long the scripts' ConfigMap and the bootstrap Secret stay after they have got a new name.

A pod needs what it mounts for as long as it exists, because the kubelet reads it again after a reboot.
"""

from collections.abc import Mapping

from dpu_operator.model.clusters import InfraCluster
from dpu_operator.model.kinds import Obj
from dpu_operator.model.objects import Ref
from dpu_operator.plan.diff import differs
from dpu_operator.plan.ovnkube import bootstrap_kubeconfig, script_map
from dpu_operator.plan.ovnkube.image import daemon_set_ref
from dpu_operator.plan.pods.rollout import is_rolling, is_status_current


def kept(infra: InfraCluster, desired: Mapping[Ref, Obj]) -> frozenset[Ref]:
    """Return the objects that are no longer desired, but that a pod may still mount."""
    existing = script_map.existing_refs(infra) | bootstrap_kubeconfig.existing_refs(infra)
    superseded = existing.difference(desired)
    ref = daemon_set_ref(infra.namespace)
    if superseded and _is_rolled_out(desired.get(ref), infra.live.get(ref)):
        return frozenset()
    return superseded


def _is_rolled_out(desired: Obj | None, live: Obj | None) -> bool:
    """Return whether every pod is known to come from the desired DaemonSet.

    A node counts as updated only if its oldest pod is, even if that is terminating (kubernetes
    pkg/controller/daemon/daemon_controller.go, updateDaemonSetStatus).
    """
    if desired is None or live is None or differs(desired, live):
        return False
    return is_status_current(live) and not is_rolling(live)
