"""Reduces both clusters to the DPUs that a partial plan must evaluate, with their pods and hosts."""

import dataclasses
import itertools
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from collections.abc import Set as AbstractSet

from dpu_operator.model.changes import Change, Changes
from dpu_operator.model.clusters import AtRest, Evaluated, InfraCluster, TenantCluster
from dpu_operator.model.fields import name_of, text_at
from dpu_operator.model.health import Health
from dpu_operator.model.kinds import Obj
from dpu_operator.plan.conditions.situation import Situation
from dpu_operator.plan.health import stuck_pods
from dpu_operator.plan.maintenance.cases import held_for
from dpu_operator.plan.maintenance.taints import tainted_by
from dpu_operator.plan.node_index import Nodes, indexed
from dpu_operator.plan.partial import at_rest

EXAMPLES = 4
"""How many DPUs of each group of alike, healthy ones are evaluated anyway. A message names three, then "more"."""


class Selection:
    """Remembers a full plan's healthy DPUs, with their pods and hosts. It keeps no Nodes, which change too often."""

    def __init__(self, situation: Situation, records: Evaluated[Health]) -> None:
        infra = situation.infra
        tenant = situation.tenant
        self._groups = at_rest.groups(situation, records)
        self._updated = {dpu: traits.updated for traits, dpus in self._groups.items() for dpu in dpus}
        """For each DPU at rest, whether it runs the pool's configuration."""
        self._counted = Counter(self._updated.values())
        self._pods = at_rest.by_node(infra.pods)
        self._gates = at_rest.by_node(infra.gate_pods)
        self._busy = {*map(name_of, situation.members), *self._pods, *self._gates} - self._updated.keys()
        self._hosts = {record.dpu: record.host for record in records if record.dpu and record.host}
        self._dpus = {host: dpu for dpu, host in self._hosts.items()}
        self._without_dpu = situation.hosts_without_dpu
        self._positions = {name_of(node): position for position, node in enumerate(tenant.nodes)}
        self._marked = {name_of(node) for node in tenant.nodes if tainted_by(node)}
        self._marked |= {host for host, each in situation.services.items() if not each.is_available}

    @property
    def at_rest(self) -> AbstractSet[str]:
        """The DPUs that had nothing to do or report in the full plan. Any change of their Nodes must be tracked."""
        return self._updated.keys()

    def of(self, infra: InfraCluster, tenant: TenantCluster, changes: Changes) -> tuple[InfraCluster, TenantCluster]:
        """Reduce a later snapshot to the DPUs that need evaluating. It must have the same nodes in the same order."""
        hosts = {*self._marked, *self._without_dpu, *tenant.host_pods, *_node_names(tenant.starting_pods)}
        hosts |= {pod.host for pod in tenant.stuck_pods or ()} | {pod.host for pod in tenant.finished_pods or ()}
        hosts |= tenant.leases.expired | tenant.leases.revived
        hosts |= {change.name for change in changes.tenant_nodes}
        dpus = self._busy | {change.name for change in changes.nodes if change.name in self.at_rest}
        dpus |= stuck_pods.remembered(infra, tenant).keys() & self.at_rest
        dpus |= _node_names(
            pod for change in (*changes.pods, *changes.gate_pods) for pod in (change.before, change.after)
        )
        dpus |= {self._dpus[host] for host in hosts if host in self._dpus}
        dpus |= {held_for(node, infra.owner) for node in self._named(tenant, hosts)}
        for group in self._groups.values():
            dpus |= set(itertools.islice((dpu for dpu in group if dpu not in dpus), EXAMPLES))
        hosts |= {self._hosts[dpu] for dpu in dpus if dpu in self._hosts}
        left_out = self._counted - Counter(self._updated[dpu] for dpu in dpus if dpu in self._updated)
        names = sorted(dpus)
        selected = dataclasses.replace(
            infra,
            nodes=Nodes(filter(None, map(indexed(infra.nodes).named, names))),
            pods=_pods_on(names, self._pods, changes.pods),
            gate_pods=_pods_on(names, self._gates, changes.gate_pods),
            at_rest=AtRest(total=left_out.total(), updated=left_out[True]),
        )
        return selected, dataclasses.replace(tenant, nodes=self._named(tenant, hosts))

    def _named(self, tenant: TenantCluster, names: AbstractSet[str]) -> tuple[Obj, ...]:
        positions = sorted(self._positions[name] for name in names if name in self._positions)
        return tuple(tenant.nodes[position] for position in positions)


def _node_names(pods: Iterable[Obj | None]) -> set[str]:
    return {text_at(pod, "spec", "nodeName") for pod in pods if pod}


def _pods_on(nodes: Iterable[str], before: Mapping[str, Sequence[Obj]], changes: Iterable[Change]) -> tuple[Obj, ...]:
    pods: dict[str, Obj | None] = {name_of(pod): pod for node in nodes for pod in before.get(node, ())}
    pods |= {change.name: change.after for change in changes}
    return tuple(filter(None, pods.values()))
