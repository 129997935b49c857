"""The input from which the conditions of one OVNKubeConfig are evaluated."""

from collections.abc import Mapping
from dataclasses import dataclass

from dpu_operator.model.clusters import Evaluated, InfraCluster, TenantCluster
from dpu_operator.model.kinds import Obj
from dpu_operator.model.objects import Ref
from dpu_operator.model.planned import Condition, Problem
from dpu_operator.model.service import Services
from dpu_operator.plan.features.evaluate import Features
from dpu_operator.plan.maintenance.cases import Maintenance
from dpu_operator.plan.maintenance.reboots import Reboots
from dpu_operator.plan.nodes.mapping import NodeMapping
from dpu_operator.plan.ovnkube.image import ImageChoice, daemon_set_ref
from dpu_operator.plan.ovnkube.namespace_objects import Desired
from dpu_operator.plan.pods.rollout import Following
from dpu_operator.plan.pods.waiting import UnreadyDpu
from dpu_operator.plan.tenant.topology import Detection
from dpu_shared.host_config import HostConfig


@dataclass(frozen=True, slots=True)
class Situation:
    """Both clusters as observed, and the intermediate results of the plan."""

    infra: InfraCluster
    tenant: TenantCluster
    members: Evaluated[Obj]
    """The pool's Nodes. A partial plan omits the healthy, unchanged ones."""
    detection: Detection
    """The tenant's OVN topology and release."""
    features: Features
    mapping: NodeMapping
    hosts_without_dpu: tuple[str, ...]
    services: Services
    """What each host of the tenant can do. A partial plan omits available ones."""
    host: HostConfig
    """The desired configuration of the DPUs' agents."""
    delivery: Obj | None
    """The desired MachineConfig or agent DaemonSet. None if it cannot be built, because of `delivery_problem`."""
    delivery_problem: Problem | None
    wanted: Desired
    """The other desired objects in the namespace, and the problems that prevent building them."""
    desired: Mapping[Ref, Obj]
    """Every object that should exist."""
    copies: tuple[Ref, ...]
    """The objects in `desired` that are copies of tenant objects."""
    foreign: tuple[Ref, ...]
    """The objects in `desired` that already exist with another owner."""
    image: ImageChoice
    following: Following
    """The progress of the tenant's upgrade, and the release that the DPUs should run."""
    waits: tuple[UnreadyDpu, ...]
    """The DPUs whose pod is not ready, worst first."""
    rollout_awaits: tuple[str, ...]
    """The hosts that must return before the rollout continues."""
    maintenance: Maintenance | None
    """The drain state of the DPUs and their hosts, or None if hosts are not drained."""
    reboots: Reboots | None
    """The hosts whose DPU has rebooted, or None if no agent reports a boot time and `recreatePods` is off."""
    system_pods: Condition
    """SystemPodsPlaced, which comes from the layout because it reads all nodes."""

    @property
    def daemon_set(self) -> Obj | None:
        """The live DaemonSet `ovnkube-node`, even if it is not ours."""
        return self.infra.live.get(daemon_set_ref(self.infra.namespace))
