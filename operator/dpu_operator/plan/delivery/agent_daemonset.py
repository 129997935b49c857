"""The agent as a DaemonSet, for a cluster without a machine-config-operator: the other way beside `machineconfig`.

The host configuration is in the pod template itself. So a revision of the DaemonSet is one image with one configuration, a
DPU never runs a mixture of two, and a change goes from DPU to DPU.
"""

from dpu_operator.kinds import DAEMON_SET, Obj
from dpu_operator.model.clusters import InfraCluster
from dpu_operator.model.objects import Ref
from dpu_operator.model.shell import quoted
from dpu_operator.plan.delivery import pool_state
from dpu_operator.plan.delivery.agent_rollout import at_pace
from dpu_operator.plan.delivery.machineconfig import checked_image
from dpu_operator.plan.diff import is_ours
from dpu_operator.plan.objects import manifest, meta, stamp
from dpu_operator.plan.ovnkube.service_account import SERVICE_ACCOUNT_NAME
from dpu_shared import host_config as host

NAME = "dpu-agent"
_NO_DPUS = (*pool_state.BUILT_IN_POOLS, "control-plane")
"""Roles of nodes that are none. The CRD refuses the first three."""


def ref_of(infra: InfraCluster) -> Ref:
    """Where the agent's DaemonSet is, or would be."""
    return Ref(DAEMON_SET, infra.namespace, NAME)


def role_problem(infra: InfraCluster) -> str:
    """What is wrong with the role that `spec.poolName` names, in two sentences; '' when it can be used."""
    role = _role(infra)
    if role not in _NO_DPUS:
        return ""
    return f"Nodes of the role {role} are no DPUs. Give the DPUs a role of their own, and name that in a new OVNKubeConfig."


def daemon_set(infra: InfraCluster, *, host_config: host.HostConfig, agent_image: str) -> Obj:
    """The agent on every node of the role.

    Args:
        infra: names the OVNKubeConfig that it belongs to, and the role.
        host_config: for the agent.
        agent_image: by digest, or by tag for a trial.

    Raises:
        UserError: the image is missing or is no image reference.

    """
    made = manifest(NAME)
    made["metadata"] = meta(infra, NAME)
    pod = made["spec"]["template"]["spec"]
    pod["nodeSelector"][pool_state.role_label(_role(infra))] = ""
    pod["serviceAccountName"] = SERVICE_ACCOUNT_NAME
    (container,) = pod["containers"]
    container["image"] = checked_image(agent_image)
    (variable,) = container["env"]
    variable |= {"name": host.VARIABLE, "value": host_config.to_json()}
    return at_pace(stamp(made), _ours(infra), infra)


def _ours(infra: InfraCluster) -> Obj | None:
    live = infra.live.get(ref_of(infra))
    return live if live is not None and is_ours(live, infra.owner) else None


def no_machines(infra: InfraCluster) -> str:
    """That no node has the role, and what to do."""
    label = pool_state.role_label(_role(infra))
    return f"No node has the label {label}. Give it to the DPUs: `kubectl label node <DPU> {quoted(label)}=`."


def _role(infra: InfraCluster) -> str:
    return str(infra.spec["poolName"])
