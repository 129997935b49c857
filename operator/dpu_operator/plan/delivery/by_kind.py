"""Selects how the agent is delivered, according to `InfraCluster.delivery`: by MachineConfig or by DaemonSet."""

from dpu_operator.model.clusters import InfraCluster, Visibility
from dpu_operator.model.fields import labels_of, list_at, name_of, text_at
from dpu_operator.model.kinds import DAEMON_SET, Obj
from dpu_operator.model.objects import DPU_LABEL, Ref
from dpu_operator.model.planned import Problem
from dpu_operator.model.prose import listed
from dpu_operator.model.reasons import Reason
from dpu_operator.plan.delivery import agent_daemonset, machineconfig, pool_state
from dpu_operator.plan.tenant.topology import Detection
from dpu_shared.errors import UserError
from dpu_shared.host_config import HostConfig

_NAMED = 5


def ref_of(infra: InfraCluster) -> Ref:
    return agent_daemonset.ref_of(infra) if infra.delivery == DAEMON_SET else machineconfig.ref_of(infra)


def build(
    infra: InfraCluster, *, tree: machineconfig.Tree, host: HostConfig, detection: Detection
) -> tuple[Obj | None, Problem | None]:
    """Return the MachineConfig or DaemonSet, or the problem that prevents it.

    Creating it may reboot every DPU, so that waits until the tenant is known to be supported and the pool contains only
    DPUs. Once it exists, it is updated regardless of the tenant's state.
    """
    if ref_of(infra) not in infra.live and not (detection.topology and detection.supported):
        waits = f"The {infra.delivery.kind} waits until the tenant can be used."
        return None, Problem(Reason.WAITING_FOR_TENANT, waits, detection.message)
    if not _was_created(infra) and (problem := _other_nodes(infra)):
        return None, problem
    image = infra.images.get("agent", "")
    try:
        if infra.delivery == DAEMON_SET:
            return agent_daemonset.daemon_set(infra, host_config=host, agent_image=image), None
        return machineconfig.machine_config(infra, tree=tree, host_config=host, agent_image=image), None
    except UserError as error:
        return None, Problem(Reason.INVALID_MACHINE_CONFIG, error.message, error.hint)


def _was_created(infra: InfraCluster) -> bool:
    """Return whether the object exists, or existed at the last report and so must be recreated at once."""
    ref = ref_of(infra)
    related = list_at(infra.config, "status", "relatedObjects")
    return ref in infra.live or any(text_at(each, "name") == ref.name for each in related)


def _other_nodes(infra: InfraCluster) -> Problem | None:
    """Return why the pool's nodes may not all be DPUs, or None if they are."""
    if infra.nodes_visibility is not Visibility.PRESENT:
        return Problem(Reason.NOT_OBSERVED_YET, "Infra's Nodes have not been listed yet.", "Wait a moment.")
    members = pool_state.members(infra.pool.object, infra.nodes)
    names = [name_of(node) for node in members if DPU_LABEL not in labels_of(node)]
    if not names:
        return None
    return Problem(
        Reason.POOL_HAS_OTHER_NODES,
        f"The {infra.delivery.kind} is not created, because pool {infra.spec.pool_name} has nodes without the "
        f"label {DPU_LABEL}: {listed(names, _NAMED)}.",
        "If they are DPUs, label them. Otherwise remove them from the pool, or recreate this OVNKubeConfig with the "
        "DPUs' pool in spec.poolName.",
    )
