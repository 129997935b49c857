"""Checks the tunnel address and the next hop that a DPU's ovnkube will get once it serves the host.

Both follow the order of their sources in ovnkube.sh. ovnkube accepts a management address and a missing next hop, so
only the host's traffic would show those mistakes.
"""

from collections.abc import Iterator, Mapping

from dpu_operator.hosts.plan.checks.result import Finding, check, failed, pending, warning
from dpu_operator.hosts.plan.host_state import HostState, ServingDpu
from dpu_operator.hosts.plan.steps import Wait
from dpu_operator.model.checks import CheckLine
from dpu_operator.model.clusters import TenantKey, Visibility
from dpu_operator.model.fields import name_of, text_at
from dpu_operator.plan.nodes.host_gateway import Gateways
from dpu_operator.plan.nodes.variables import TenantNetwork, accepted_overrides, gateway_mode, internal_address
from dpu_operator.plan.pods.underlay import report_of
from dpu_shared.underlay_report import ADDRESS_LIMIT, Attachment, UnderlayReport


def checks(host: HostState, dpu: ServingDpu) -> list[CheckLine]:
    """Return the check's lines, or none if the agent does not report its addresses."""
    report = report_of(dpu.node)
    if report is None or report.underlay is None:
        return []
    passed = f"The tunnels of {dpu.name} end on its bridge, and the host's pods will have a next hop."
    return check("underlay", _findings(host, dpu, report.underlay), passed)


def _findings(host: HostState, dpu: ServingDpu, report: UnderlayReport) -> list[Finding]:
    if report.error:
        return [pending(Wait(f"the agent on {dpu.name} to read its addresses", report.error))]
    tenant = host.side.tenant
    mode = gateway_mode(text_at(tenant.object(TenantKey.OVNKUBE_CONFIG), "data", "ovnkube.conf"))
    network = TenantNetwork(gateway_mode=mode, tenant_nodes=tenant.nodes, host_label=host.network_label[0])
    overrides = accepted_overrides(dpu.infra, dpu.name, host.name, network)

    found = list(_tunnel_address(dpu, report, overrides))
    if not _has_next_hop(host, dpu, report, overrides, network):
        found.append(
            failed(
                f"The DPU {dpu.name} has no next hop, because it has no default route through {report.bridge}. The "
                "host's pods could reach no other network. Add that route to the DPU's network configuration, or set "
                "GATEWAY_NEXTHOP of that DPU to the host's gateway in ConfigMap env-overrides."
            )
        )
    if dpu.infra.env_overrides.visibility is Visibility.FORBIDDEN:
        doubt = "This account may not read ConfigMap env-overrides, which may already correct that."
        return [warning(f"{each.message} {doubt}") for each in found]
    return found


def _tunnel_address(dpu: ServingDpu, report: UnderlayReport, overrides: Mapping[str, str]) -> Iterator[Finding]:
    address, source = _choose_tunnel_address(dpu, report, overrides)
    if not address:
        return  # the check of the features reports a DPU without an IPv4 address
    subject = f"The tunnels of the DPU {dpu.name} would end on {address} ({source})"
    remedy = _tunnel_remedy(dpu, report)
    own = next((each for each in report.addresses if each.address == address), None)
    if own is None:
        # ovnkube exits (ovn-kubernetes, pkg/node/default_node_network_controller.go, `validateVTEPInterfaceMTU`).
        is_complete = len(report.addresses) < ADDRESS_LIMIT
        severity = failed if is_complete else warning
        yield severity(f"{subject}, which is not among the addresses that its agent reports. {remedy}")
    elif own.attachment is Attachment.MANAGEMENT:
        yield failed(
            f"{subject}, which is on the management interface {own.link}. Traffic between pods would bypass the "
            f"card's uplink, or fail. {remedy}"
        )
    elif own.attachment is Attachment.OTHER:
        yield warning(f"{subject}, which is on {own.link}, so the card may not offload them. {remedy}")


def _choose_tunnel_address(dpu: ServingDpu, report: UnderlayReport, overrides: Mapping[str, str]) -> tuple[str, str]:
    """Return the result of `encap_ip` in ovnkube.sh, and its source."""
    node_address = internal_address(dpu.node)
    if overrides.get("NODE_IP", node_address) != node_address:
        return overrides["NODE_IP"], "its NODE_IP"
    if report.encap_ip:
        return report.encap_ip, "external_ids:ovn-encap-ip of its Open vSwitch"
    return node_address, "its node address"


def _tunnel_remedy(dpu: ServingDpu, report: UnderlayReport) -> str:
    on_bridge = [each.address for each in report.addresses if each.attachment is Attachment.BRIDGE]
    if not on_bridge:
        return (
            f"Give {report.bridge} an address that the tenant's nodes can reach, and set it as NODE_IP of that DPU in "
            "ConfigMap env-overrides."
        )
    if internal_address(dpu.node) in on_bridge:
        return "Remove that setting, so that they end on the node address."
    return f"Set NODE_IP of that DPU to the bridge's address {on_bridge[0]} in ConfigMap env-overrides."


def _has_next_hop(
    host: HostState, dpu: ServingDpu, report: UnderlayReport, overrides: Mapping[str, str], network: TenantNetwork
) -> bool:
    """Follow ovnkube.sh, and then `getGatewayNextHops` in ovn-kubernetes pkg/node/gateway_init.go."""
    if network.gateway_mode == "local":
        return True  # ovnkube falls back to a placeholder, and the host routes its pods' traffic
    if "GATEWAY_NEXTHOP" in overrides or report.next_hop or report.default_gateway:
        return True
    if "GATEWAY_ROUTER_SUBNET" in overrides or report.router_subnet:
        return False  # the script then ignores the gateway that the operator finds
    served = {name for name in map(name_of, network.tenant_nodes) if not network.has_own_network(name)}
    gateways = Gateways(network.tenant_nodes, served | {host.name})
    return gateways.of_host(network.address_of(host.name), internal_address(dpu.node)) is not None
