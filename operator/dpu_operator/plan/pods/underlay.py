"""What a DPU's agent sees of the way to the tenant. ovnkube only ends or waits there, and its words name no cause."""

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
"""Bytes by which ovnkube wants the bridge's MTU above the overlay's, with IPv4 (`GeneveHeaderLengthIPv4` of its pkg/types)."""
CLOCK_LIMIT = 300
"""Seconds: Kubernetes dates its certificates back by five minutes, so that such clocks still take them."""


def report_of(node: Obj | None) -> NodeReport | None:
    """What the agent has reported since the DPU's last boot."""
    report = report_on(node)
    return report if report and report.boot_id == text_at(node, "status", "nodeInfo", "bootID") else None


def needed_mtu(tenant: TenantCluster) -> int | None:
    """What the DPUs' bridge must carry; None where the tenant's settings don't say."""
    text = text_at(tenant.object(TenantKey.OVNKUBE_CONFIG), "data", "ovnkube.conf")
    try:
        overlay = ovnkube_conf.values(ovnkube_conf.parse(text)).get(("default", "mtu"), "")
    except UserError:  # TenantObjectsSynced tells of it
        return None
    return int(overlay) + GENEVE_HEADER if is_number(overlay) else None


def mtu_problem(report: NodeReport, needed: int | None) -> tuple[str, str] | None:
    """What is too small and what to do, half a sentence and a whole one; None where all fits or is not known."""
    told = {"bridge": report.bridge_mtu, "uplink": report.uplink_mtu}
    for what, mtu in told.items():
        if needed and mtu and mtu < needed:
            return (
                f"its {what} has an MTU of {mtu}, and the tenant's packets need {needed}",
                f"Give the DPUs' bridge and uplink that MTU, or the tenant's cluster network one of {mtu - GENEVE_HEADER}",
            )
    return None


def way_problem(report: NodeReport) -> tuple[str, str] | None:
    """Why the tenant's API server can't be used from the DPU, and what to do; None where it can, or nobody knows."""
    if report.tenant_api not in ("", REACHED):
        return (
            f"the tenant's API server can't be used from there ({shortened(report.tenant_api).rstrip('. ')})",
            "See that the DPU resolves that name, may reach it, and has the right time",
        )
    ahead = report.clock_offset or 0
    if abs(ahead) > CLOCK_LIMIT:
        what = f"its clock is {abs(ahead)} s {'ahead of' if ahead > 0 else 'behind'} the tenant's"
        return what, "Set it right: `chronyc sources` on the DPU tells whom it asks"
    return None
