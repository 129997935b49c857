"""Describes the DPU's addresses and next hop for the operator. They never affect the agent's own verdict."""

from dpu_agent.model.observation import IpNetwork, Observation, Ovs
from dpu_agent.plan.bridge import bridge_state
from dpu_agent.plan.ports import netdev
from dpu_shared.underlay_report import Attachment, DpuAddress, UnderlayReport

_LINK_LOCAL = "169.254."
"""ovnkube puts its masquerade address from this range on the bridge, with a global scope. No tunnel can end there."""


def needs_addresses(observation: Observation) -> bool:
    """Return whether to read the addresses. That must not delay the return of a lost port to its bridge."""
    config = observation.configuration.current or observation.configuration.last_good
    if config is None:
        return False
    seen = bridge_state(observation, config.bridge)
    is_port_lost = seen.representor is not None and seen.place is None
    return seen.uplink is not None and not is_port_lost


def underlay_report(observation: Observation, bridge: str) -> UnderlayReport | None:
    """Return the inputs of the operator's script ovnkube.sh, or None if they were not observed."""
    network = observation.ip_network
    ovs = observation.ovs
    if network is None or ovs is None:
        return None
    settings = ovs.ovn
    interface = settings.gateway_interface if netdev(observation, settings.gateway_interface) else bridge
    # ovnkube replaces a port with its bridge (ovn-kubernetes, pkg/node/gateway_init.go, `getGatewayNextHops`).
    interface = _find_bridge(ovs, interface) or interface

    addresses = [
        DpuAddress(one.address, one.link, _attachment(one.link, bridge, ovs, network))
        for one in network.addresses
        if not one.address.startswith(_LINK_LOCAL)
    ]
    # The report is limited, and kube-proxy's IPVS mode adds an address for each Service.
    addresses.sort(key=lambda one: one.attachment is Attachment.OTHER)
    has_encap_ip = any(one.address == settings.encap_ip for one in addresses)
    is_provisioned = has_encap_ip and settings.encap_ip != settings.encap_override
    return UnderlayReport(
        bridge=interface,
        addresses=tuple(addresses),
        default_gateway=next((route.gateway for route in network.default_routes if route.link == interface), ""),
        encap_ip=settings.encap_ip if is_provisioned else "",
        next_hop=settings.next_hop,
        router_subnet=settings.router_subnet,
        error=network.error,
    )


def _attachment(link: str, bridge: str, ovs: Ovs, network: IpNetwork) -> Attachment:
    owner = _find_bridge(ovs, link)
    if owner == bridge:
        return Attachment.BRIDGE
    exits = _external_ports(ovs, owner) or {link}
    return Attachment.MANAGEMENT if exits.issubset(network.management_links) else Attachment.OTHER


def _external_ports(ovs: Ovs, bridge: str) -> set[str]:
    ports = (port for one in ovs.bridges if one.name == bridge for port in one.ports)
    return {one.name for port in ports for one in port.interfaces if one.type != "internal"}


def _find_bridge(ovs: Ovs, link: str) -> str:
    """Return the bridge that the link is an internal port of, or an empty string."""
    for bridge in ovs.bridges:
        internal = {one.name for port in bridge.ports for one in port.interfaces if one.type == "internal"}
        if link == bridge.name or link in internal:
            return bridge.name
    return ""
