"""The objects of a new OVNKubeConfig that need no more than a tenant that can be served.

They are written while the tenant's other answers come and the first plan is made, which has the very same steps.
"""

from dpu_operator.model.clusters import InfraCluster, TenantCluster, TenantKey, Visibility
from dpu_operator.model.planned import Apply
from dpu_operator.plan.compose import creation
from dpu_operator.plan.delivery.conflict import conflict
from dpu_operator.plan.ovnkube.daemonset import scripts_map
from dpu_operator.plan.ovnkube.namespace_objects import places
from dpu_operator.plan.ovnkube.service_account import role_binding, service_account
from dpu_operator.plan.ovnkube.tenant_copies import copy_objects
from dpu_operator.plan.tenant.infra_itself import without_infra
from dpu_operator.plan.tenant.topology import detect


def first_objects(infra: InfraCluster, tenant: TenantCluster) -> tuple[Apply, ...]:
    """Their steps. None where one of the resource's objects is there, or an answer to come may yet speak against the tenant."""
    new = infra.live_complete and places(infra.namespace).isdisjoint(infra.live) and conflict(infra) is None
    read = (infra.nodes_visibility, tenant.nodes_visibility, tenant.seen(TenantKey.OVNKUBE_CONFIG).visibility)
    if not new or any(each is not Visibility.PRESENT for each in read):
        return ()
    detection = detect(without_infra(tenant, infra.nodes))
    if detection.topology is None or not detection.supported:
        return ()
    copies, _ = copy_objects(infra, tenant, detection.topology)
    return tuple(map(creation, (scripts_map(infra), service_account(infra), role_binding(infra), *copies)))
