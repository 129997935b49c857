"""Renders the agent as a DaemonSet, the alternative to `machineconfig` without a machine-config-operator.

The host configuration is part of the pod template. Each revision therefore pairs one image with one configuration, and
a change rolls out one DPU at a time.
"""

from dpu_operator.model.clusters import InfraCluster
from dpu_operator.model.kinds import DAEMON_SET, Obj
from dpu_operator.model.objects import Ref
from dpu_operator.model.shell import quoted
from dpu_operator.plan.delivery import pool_state
from dpu_operator.plan.delivery.agent_rollout import with_update_strategy
from dpu_operator.plan.delivery.machineconfig import checked_image
from dpu_operator.plan.diff import is_ours
from dpu_operator.plan.objects import manifest, meta, stamp
from dpu_operator.plan.ovnkube.service_account import SERVICE_ACCOUNT_NAME
from dpu_shared import host_config as host

NAME = "dpu-agent"
_NO_DPUS = (*pool_state.BUILT_IN_POOLS, "control-plane")
"""Node roles that cannot be used for DPUs. The CRD rejects the first three."""


def ref_of(infra: InfraCluster) -> Ref:
    return Ref(DAEMON_SET, infra.namespace, NAME)


def role_problem(infra: InfraCluster) -> str:
    """Return why the role in `spec.poolName` cannot be used, or an empty string."""
    role = infra.spec.pool_name
    if role not in _NO_DPUS:
        return ""
    return f"Nodes with the role {role} are not DPUs. Give the DPUs their own role, and use it in a new OVNKubeConfig."


def daemon_set(infra: InfraCluster, *, host_config: host.HostConfig, agent_image: str) -> Obj:
    """Render the DaemonSet that runs the agent on every node of the role.

    Raises:
        UserError: the image is missing or is not a valid reference.
    """
    made = manifest(NAME)
    made["metadata"] = meta(infra, NAME)
    pod = made["spec"]["template"]["spec"]
    pod["nodeSelector"][pool_state.role_label(infra.spec.pool_name)] = ""
    pod["serviceAccountName"] = SERVICE_ACCOUNT_NAME
    (container,) = pod["containers"]
    container["image"] = checked_image(agent_image)
    if kubeconfig := infra.spec.kubelet_kube_config:
        container["args"] = [*container["args"], f"--kubelet-kubeconfig={kubeconfig}"]
    (variable,) = container["env"]
    variable |= {"name": host.VARIABLE, "value": host_config.to_json()}
    return with_update_strategy(stamp(made), _ours(infra), infra)


def _ours(infra: InfraCluster) -> Obj | None:
    live = infra.live.get(ref_of(infra))
    return live if live is not None and is_ours(live, infra.owner) else None


def no_machines(infra: InfraCluster) -> str:
    """Return the message for a role without nodes."""
    label = pool_state.role_label(infra.spec.pool_name)
    return f"No node has the label {label}. Give it to the DPUs: `kubectl label node <DPU> {quoted(label)}=`."
