"""What the conditions of one OVNKubeConfig are judged from."""

from collections.abc import Mapping
from dataclasses import dataclass

from dpu_operator.kinds import Obj
from dpu_operator.model.clusters import InfraCluster, TenantCluster
from dpu_operator.model.objects import Ref
from dpu_operator.model.planned import Condition, Problem
from dpu_operator.plan.maintenance.cases import Maintenance
from dpu_operator.plan.maintenance.reboots import Reboots
from dpu_operator.plan.nodes.mapping import NodeMapping
from dpu_operator.plan.ovnkube.image import ImageChoice, daemon_set_ref
from dpu_operator.plan.ovnkube.namespace_objects import Desired
from dpu_operator.plan.pods.rollout import Following
from dpu_operator.plan.pods.waiting import Wait
from dpu_operator.plan.tenant.topology import Detection
from dpu_shared.host_config import HostConfig


@dataclass(frozen=True, slots=True)
class Situation:
    """Both clusters as observed, and what the plan has made of them."""

    infra: InfraCluster
    tenant: TenantCluster
    members: tuple[Obj, ...]
    """The pool's Nodes: the DPUs, without those that `infra.at_rest` counts."""
    detection: Detection
    """What the tenant runs."""
    mapping: NodeMapping
    hosts_without_dpu: tuple[str, ...]
    nodes_mapped: Condition
    host: HostConfig
    """What the DPUs' agents should have."""
    delivery: Obj | None
    """The MachineConfig, or the agent's DaemonSet, as it should be; None where it can't be made."""
    delivery_problem: Problem | None
    """Why it can't."""
    wanted: Desired
    """What else should be in the namespace, and what is in the way of it."""
    desired: Mapping[Ref, Obj]
    """Every object that should exist, by its place."""
    copies: tuple[Ref, ...]
    """The places of the copies of tenant objects."""
    foreign: tuple[Ref, ...]
    """Places where there is something that is not ours."""
    image: ImageChoice
    following: Following
    """How far the tenant's upgrade is, and why the DPUs stay with another release."""
    waits: tuple[Wait, ...]
    """The DPUs whose pod is not ready, and what for, worst first."""
    maintenance: Maintenance | None
    """None where hosts are not drained."""
    reboots: Reboots | None
    """None where no agent tells when its DPU booted."""

    @property
    def daemon_set(self) -> Obj | None:
        """The DaemonSet `ovnkube-node` that is there, whoever made it."""
        return self.infra.live.get(daemon_set_ref(self.infra.namespace))
