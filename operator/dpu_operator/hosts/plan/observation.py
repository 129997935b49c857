"""One observation of both clusters, which all hosts of a command share."""

import datetime as dt
from collections.abc import Mapping
from dataclasses import dataclass, replace
from functools import cached_property

from dpu_operator.hosts.model import HostSide
from dpu_operator.hosts.plan import compose
from dpu_operator.hosts.plan.discovery import serving_dpus
from dpu_operator.hosts.plan.host_state import HostState, ServingDpu, network_label
from dpu_operator.hosts.plan.names import POOL_REF
from dpu_operator.hosts.plan.schedule import Direction
from dpu_operator.model.clusters import InfraCluster
from dpu_operator.model.fields import labels_of, map_at, text_at
from dpu_operator.model.kinds import Obj
from dpu_operator.model.objects import HOST_LABEL
from dpu_operator.model.service import Services
from dpu_operator.plan.delivery import pool_state
from dpu_operator.plan.health import findings, service
from dpu_operator.plan.nodes.host_label import POOL_LABEL, PROGRESS


@dataclass(frozen=True)
class Observation:
    """What both clusters show now. Whatever is derived from all nodes is computed at most once."""

    side: HostSide
    nodes: Mapping[str, Obj]
    """The tenant's complete Nodes, by name."""
    pods: Mapping[str, tuple[Obj, ...]]
    """The pods of the hosts that were read in detail."""
    rendered: Mapping[str, Obj]
    """The rendered MachineConfigs of these hosts and of the hosts' pool, by name."""
    infra: InfraCluster | None
    """None in a take-back."""
    now: dt.datetime
    by_operator: bool = False
    """Whether it is for `spec.hosts`."""

    @cached_property
    def for_take_back(self) -> "Observation":
        return replace(self, infra=None)

    def for_direction(self, direction: Direction) -> "Observation":
        return self if direction is Direction.HAND_OVER else self.for_take_back

    def host(self, name: str) -> HostState:
        """Return the state of one of `nodes`. It has pods and configurations only if it was read in detail."""
        node = self.nodes[name]
        return HostState(
            node=node,
            pods=self.pods.get(name, ()),
            side=self.side,
            other_nodes=tuple(each for each in self.nodes.values() if each is not node),
            current_config=self.rendered.get(pool_state.machine_state(node)[0]),
            hosts_config=self.rendered.get(pool_state.target(self.side.live.get(POOL_REF, {}))),
            by_operator=self.by_operator,
        )

    @cached_property
    def dpus(self) -> Mapping[str, ServingDpu]:
        """The DPU of each host, by the host's name."""
        return serving_dpus(self.infra, self.side.tenant) if self.infra else {}

    @cached_property
    def services(self) -> Services:
        """What each host of the tenant can do."""
        if self.infra is None:
            return service.without_infra(self.side.tenant, self.now)
        published = findings.read(map_at(self.infra.config, "status", "findings"))
        dpus = {host: dpu.name for host, dpu in self.dpus.items()}
        return service.evaluate(self.infra, self.side.tenant, dpus, published.hosts_without_dpu)

    @cached_property
    def plan(self) -> compose.HostsPlan:
        """What `hosts prepare` would apply."""
        return compose.plan(self.infra, self.side) if self.infra else compose.HostsPlan()

    @cached_property
    def marked_hosts(self) -> tuple[str, ...]:
        """The nodes that the tenant alone shows to be hosts, sorted by name."""
        labels = {HOST_LABEL, POOL_LABEL, network_label(self.side.tenant)[0]}
        return tuple(
            name
            for name, node in sorted(self.nodes.items())
            if not labels.isdisjoint(labels_of(node)) or text_at(node, "metadata", "annotations", PROGRESS)
        )
