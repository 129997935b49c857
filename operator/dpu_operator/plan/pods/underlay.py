"""Network problems between a DPU and the tenant, from the agent's report. ovnkube's log does not show their cause."""

from collections.abc import Iterable
from dataclasses import dataclass

from dpu_operator.model.clusters import InfraCluster, TenantCluster, TenantKey
from dpu_operator.model.fields import name_of, text_at
from dpu_operator.model.kinds import CONFIG_MAP, Obj
from dpu_operator.model.objects import Ref
from dpu_operator.model.planned import Problem
from dpu_operator.model.prose import listed
from dpu_operator.model.reasons import Reason
from dpu_operator.plan.ovnkube.daemonset import DPU_CONF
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


@dataclass(frozen=True, slots=True)
class Mtu:
    """The MTU of the tenant's pods, and the bytes that a tunnel adds to their packets."""

    pods: int
    overhead: int

    @property
    def needed(self) -> int:
        """The smallest MTU of a DPU's bridge with which ovnkube starts."""
        return self.pods + self.overhead


def tenant_mtu(tenant: TenantCluster) -> Mtu | None:
    """Return the MTU in the tenant's settings, or None if they have none."""
    return _mtu_in(tenant.object(TenantKey.OVNKUBE_CONFIG))


def running_mtu(infra: InfraCluster) -> Mtu | None:
    """Return the MTU in the settings that the DPUs' pods mount, or None if they have none."""
    return _mtu_in(infra.live.get(Ref(CONFIG_MAP, infra.namespace, DPU_CONF)))


def _mtu_in(config_map: Obj | None) -> Mtu | None:
    """Follow `validateVTEPInterfaceMTU` in ovn-kubernetes pkg/node/default_node_network_controller.go."""
    try:
        values = ovnkube_conf.values(ovnkube_conf.parse(text_at(config_map, "data", "ovnkube.conf")))
    except UserError:  # OvnKubeReady reports it
        return None
    pods = values.get(("default", "mtu"), "")
    overhead = 0 if values.get(("default", "transport")) == "no-overlay" else GENEVE_HEADER
    return Mtu(int(pods), overhead) if is_number(pods) else None


def mtu_problem(report: NodeReport, mtu: Mtu | None) -> tuple[str, str] | None:
    """Return the problem and its remedy if the bridge or the uplink is known to have too small an MTU."""
    reported = {"bridge": report.bridge_mtu, "uplink": report.uplink_mtu}
    for what, actual in reported.items():
        if mtu and actual and actual < mtu.needed:
            fits = actual - mtu.overhead
            remedy = f"Give the DPUs' bridge and uplink that MTU, or the tenant's cluster network one of {fits}"
            return f"its {what} has an MTU of {actual}, and the tenant's packets need {mtu.needed}", remedy
    return None


def mtu_hold(infra: InfraCluster, tenant: TenantCluster, members: Iterable[Obj]) -> Problem | None:
    """Return why the DPUs must not follow a raised MTU yet, or None. Their ovnkube would exit at every start.

    A report from before a reboot counts too. Otherwise the hold would end whenever the last such DPU reboots.
    """
    running = running_mtu(infra)
    wanted = tenant_mtu(tenant)
    if running is None or wanted is None or wanted.needed <= running.needed:
        return None
    reports = ((name_of(node), report_on(node)) for node in members)
    small = sorted(name for name, report in reports if report and mtu_problem(report, wanted))
    if not small:
        return None
    return Problem(
        Reason.MTU_TOO_SMALL,
        f"The tenant's packets now need an MTU of {wanted.needed}, which the bridge or uplink of {listed(small, 10)} "
        "cannot carry.",
        f"Raise the MTU of both to at least {wanted.needed} there, or undo the tenant's MTU migration. The rollout "
        "then starts automatically.",
    )


def unreachable_tenant(report: NodeReport) -> tuple[str, str] | None:
    """Return the problem and its remedy if the agent's last request to the tenant's API server has failed."""
    if report.tenant_api in ("", REACHED):
        return None
    return (
        f"the tenant's API server can't be used from there ({shortened(report.tenant_api).rstrip('. ')})",
        "Check that the DPU can resolve and reach that server, and that its clock is correct",
    )


def api_access_problem(report: NodeReport) -> tuple[str, str] | None:
    """Return the problem and its remedy if the DPU is known to be unable to use the tenant's API server."""
    if problem := unreachable_tenant(report):
        return problem
    ahead = report.clock_offset or 0
    if abs(ahead) > CLOCK_LIMIT:
        what = f"its clock is {abs(ahead)} s {'ahead of' if ahead > 0 else 'behind'} the tenant's"
        return what, "Correct it: `chronyc sources` on the DPU lists its time servers"
    return None
