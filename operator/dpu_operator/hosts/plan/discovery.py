"""Finds the hosts: the tenant nodes that a DPU of the pool is mapped to, whether or not they are labelled yet."""

from dataclasses import dataclass, replace

from dpu_operator.hosts.model import host_problem
from dpu_operator.hosts.plan.host_state import ServingDpu, network_label
from dpu_operator.model.clusters import InfraCluster, TenantCluster
from dpu_operator.model.fields import map_at, name_of
from dpu_operator.model.kinds import Obj
from dpu_operator.model.planned import Problem
from dpu_operator.plan.delivery import pool_state
from dpu_operator.plan.pool_mapping import map_pool


@dataclass(frozen=True, slots=True)
class Host:
    """A node of the tenant with a DPU."""

    node: Obj
    dpu: Obj
    """The DPU's Node in the infra cluster."""

    @property
    def name(self) -> str:
        return name_of(self.node)


def find_hosts(infra: InfraCluster, tenant: TenantCluster) -> tuple[tuple[Host, ...], tuple[Problem, ...]]:
    """Return the hosts sorted by name, and an obstacle for each DPU that has no host."""
    dpus = {name_of(node): node for node in pool_state.members(infra.pool.object, infra.nodes)}
    if not dpus:
        pool = infra.spec.pool_name
        empty_pool = host_problem(
            f"The pool {pool} has no DPU in the infra cluster.", "See `dpu-operator check -f FILE`."
        )
        return (), (empty_pool,)
    mapping = map_pool(infra, _labelled(tenant))
    if mapping.unknown:
        return (), (host_problem("The tenant's nodes can't be read.", "Use the kubeconfig of its administrator."),)
    nodes = {name_of(node): node for node in tenant.nodes}
    found = [Host(nodes[tenant_node], dpus[dpu]) for dpu, tenant_node in mapping.tenant_nodes.items()]
    problems = tuple(host_problem(problem.what, problem.hint) for problem in mapping.problems.values())
    return tuple(sorted(found, key=lambda host: host.name)), problems


def serving_dpus(infra: InfraCluster, tenant: TenantCluster) -> dict[str, ServingDpu]:
    """Return the DPU of each host, by the host's name."""
    mapped, _ = find_hosts(infra, tenant)
    return {each.name: ServingDpu(each.dpu, infra) for each in mapped}


def _labelled(tenant: TenantCluster) -> TenantCluster:
    """Return the tenant as if all nodes had the network operator's host label, which the mapping requires."""
    mark = dict([network_label(tenant)])
    nodes = tuple(
        {**node, "metadata": {**node["metadata"], "labels": {**map_at(node, "metadata", "labels"), **mark}}}
        for node in tenant.nodes
    )
    return replace(tenant, nodes=nodes)
