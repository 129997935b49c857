"""Network problems between a DPU and the tenant, from the agent's report. ovnkube's log does not show their cause."""

from dpu_operator.kinds import Obj
from dpu_operator.model.clusters import TenantCluster, TenantKey
from dpu_operator.model.fields import text_at
from dpu_operator.plan.pods.symptoms import shortened
from dpu_operator.plan.reports import report_on
from dpu_operator.plan.tenant import ovnkube_conf
from dpu_operator.plan.tenant.ovnkube_conf import is_number
from dpu_shared.errors import UserError
from dpu_shared.node_report import REACHED, NodeReport

GENEVE_HEADER = 58
"""Bytes that the bridge's MTU must exceed the overlay's by (`GeneveHeaderLengthIPv4` in ovn-kubernetes pkg/types)."""
CLOCK_LIMIT = 300
"""Tolerated clock offset in seconds. Kubernetes backdates its certificates by five minutes."""


def report_of(node: Obj | None) -> NodeReport | None:
    """What the agent has reported since the DPU's last boot."""
    report = report_on(node)
    return report if report and report.boot_id == text_at(node, "status", "nodeInfo", "bootID") else None


def needed_mtu(tenant: TenantCluster) -> int | None:
    """Return the MTU that the DPUs' bridge needs, or None if the tenant's settings have none."""
    text = text_at(tenant.object(TenantKey.OVNKUBE_CONFIG), "data", "ovnkube.conf")
    try:
        overlay = ovnkube_conf.values(ovnkube_conf.parse(text)).get(("default", "mtu"), "")
    except UserError:  # TenantObjectsSynced reports it
        return None
    return int(overlay) + GENEVE_HEADER if is_number(overlay) else None


def mtu_problem(report: NodeReport, needed: int | None) -> tuple[str, str] | None:
    """Return the problem and its remedy if the bridge or the uplink is known to have too small an MTU."""
    reported = {"bridge": report.bridge_mtu, "uplink": report.uplink_mtu}
    for what, mtu in reported.items():
        if needed and mtu and mtu < needed:
            fits = mtu - GENEVE_HEADER
            remedy = f"Give the DPUs' bridge and uplink that MTU, or the tenant's cluster network one of {fits}"
            return f"its {what} has an MTU of {mtu}, and the tenant's packets need {needed}", remedy
    return None


def api_access_problem(report: NodeReport) -> tuple[str, str] | None:
    """Return the problem and its remedy if the DPU is known to be unable to use the tenant's API server."""
    if report.tenant_api not in ("", REACHED):
        return (
            f"the tenant's API server can't be used from there ({shortened(report.tenant_api).rstrip('. ')})",
            "Check that the DPU can resolve and reach that server, and that its clock is correct",
        )
    ahead = report.clock_offset or 0
    if abs(ahead) > CLOCK_LIMIT:
        what = f"its clock is {abs(ahead)} s {'ahead of' if ahead > 0 else 'behind'} the tenant's"
        return what, "Correct it: `chronyc sources` on the DPU lists its time servers"
    return None
