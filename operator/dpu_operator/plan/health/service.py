"""Decides whether a DPU serves its host at this moment."""

from dpu_operator.model.clusters import InfraCluster, LinkState, TenantCluster, Visibility
from dpu_operator.model.fields import is_ready, text_at
from dpu_operator.model.health import Service
from dpu_operator.model.kinds import Obj
from dpu_operator.plan.health.hosts import sibling_dpus
from dpu_operator.plan.maintenance.pods import is_terminating
from dpu_operator.plan.pods import underlay
from dpu_operator.plan.reports import is_recent
from dpu_operator.plan.tenant.topology import Topology

_WITHOUT_LEASES = (Topology.CENTRAL.value, Topology.SINGLE_ZONE.value)


def evaluate(infra: InfraCluster, tenant: TenantCluster, host: str, dpu: Obj, pod: Obj | None) -> Service:
    """Return the service of a host that depends on a DPU. `dpu` is that DPU's Node, or empty if there is none."""
    leases = tenant.leases
    if host in leases.expired:
        return Service.CUT_OFF
    are_leases_known = leases.read_at is not None or text_at(infra.config, "status", "topology") in _WITHOUT_LEASES
    if not is_ready(dpu):
        if leases.is_renewed(host):
            return Service.SERVED
        may_have_another_dpu = not dpu and sibling_dpus(infra, tenant)
        return Service.SILENT if are_leases_known and not may_have_another_dpu else Service.UNKNOWN
    report = underlay.report_of(dpu)
    if report and (report.cuts_host_off or lost_tenant(tenant, host, dpu)):
        return Service.CUT_OFF if is_recent(dpu, infra.now) else Service.UNKNOWN
    if infra.pods_visibility is not Visibility.PRESENT:
        return Service.UNKNOWN
    if pod is None or not is_ready(pod) or is_terminating(pod):
        return Service.CUT_OFF
    return Service.SERVED if are_leases_known else Service.UNKNOWN


def lost_tenant(tenant: TenantCluster, host: str, dpu: Obj) -> tuple[str, str] | None:
    """Return the problem and its remedy if the agent can't reach a tenant that is up, and no Lease disproves that."""
    report = underlay.report_of(dpu)
    if report is None or tenant.link.state is not LinkState.UP or tenant.leases.is_renewed(host):
        return None
    return underlay.unreachable_tenant(report)
