"""The entry point of the mapping. The operator and all commands use it, so that they agree on each DPU's host."""

from dpu_operator.model.clusters import InfraCluster, TenantCluster, Visibility
from dpu_operator.plan.delivery import pool_state
from dpu_operator.plan.nodes.bindings import read_bindings
from dpu_operator.plan.nodes.mapping import NodeMapping, map_nodes
from dpu_operator.plan.nodes.variables import containers, current_assignments


def map_pool(infra: InfraCluster, tenant: TenantCluster) -> NodeMapping:
    """Map each DPU of the resource's pool to its host, given what the DPUs already serve and are bound to."""
    are_pods_known = infra.pods_visibility is Visibility.PRESENT
    return map_nodes(
        pool_state.members(infra.pool.object, infra.nodes),
        tenant=tenant,
        env_overrides=infra.env_overrides,
        current=current_assignments(infra),
        containers=containers(infra.pods) if are_pods_known else None,
        bindings=read_bindings(infra),
        by_operator=infra.spec.has_hosts,
    )
