"""Every condition of one OVNKubeConfig, in the order in which they are shown. Each has a file of its name."""

from dpu_operator.model.clusters import InfraCluster, TenantCluster
from dpu_operator.model.planned import Condition
from dpu_operator.plan.conditions import (
    drain_gate_ready,
    host_drain_proceeds,
    host_pods_connected,
    hosts_configured,
    machine_config_applied,
    ovnkube_ready,
    summary,
    tenant_cluster_api_server_unreachable,
    tenant_credentials_valid,
    tenant_objects_synced,
    version_aligned,
)
from dpu_operator.plan.conditions.situation import Situation
from dpu_operator.plan.maintenance.cases import Maintenance
from dpu_operator.plan.maintenance.reboots import Reboots
from dpu_operator.plan.maintenance.without_function import without_function


def evaluate(situation: Situation) -> tuple[Condition, ...]:
    """All conditions."""
    infra, tenant, members = situation.infra, situation.tenant, situation.members
    conditions = (
        machine_config_applied.condition(infra, situation.delivery, situation.delivery_problem),
        ovnkube_ready.condition(situation),
        tenant_cluster_api_server_unreachable.condition(tenant),
        tenant_objects_synced.condition(situation),
        tenant_credentials_valid.condition(infra, tenant, situation.wanted),
        situation.nodes_mapped,
        hosts_configured.condition(infra, members, situation.host.config_hash()),
        version_aligned.condition(situation),
        *of_drains(infra, tenant, situation.maintenance),
        *of_host_pods(infra, tenant, situation.reboots),
    )
    serving = ovnkube_ready.ready_pods(situation.daemon_set, infra.owner)
    before = infra.config.get("status", {}).get("conditions", [])
    return (*conditions, *summary.summary(conditions, before, infra.now, serving=serving))


def of_drains(infra: InfraCluster, tenant: TenantCluster, maintenance: Maintenance | None) -> tuple[Condition, ...]:
    """Both where hosts are drained; the latter alone while some are still held from when they were."""
    if maintenance is None:
        return ()
    proceeds = host_drain_proceeds.condition(tenant, maintenance, infra.now)
    return (drain_gate_ready.condition(infra, maintenance), proceeds) if maintenance.wanted else (proceeds,)


def of_host_pods(infra: InfraCluster, tenant: TenantCluster, reboots: Reboots | None) -> tuple[Condition, ...]:
    """None where it can't be known, and nobody wants to have pods recreated."""
    waiting = without_function(tenant, infra.now)
    if waiting or (reboots is not None and (reboots.recreate or not reboots.hidden)):
        return (host_pods_connected.condition(tenant, reboots, waiting),)
    return ()
