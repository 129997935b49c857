"""Combines the card's readings with the link states, which the observation keeps current through events."""

from dataclasses import replace

from dpu_agent.model.observation import EswitchMode, Flows, Netdev, Observation
from dpu_agent.model.telemetry import CardReadings
from dpu_agent.plan.bond import member_states
from dpu_agent.plan.offload_problems import HASHING, configured_uplink
from dpu_agent.plan.ports import functions, netdev, uplink_names
from dpu_shared.card_report import CardReport, FlowCounts, Link, Settings
from dpu_shared.host_config import Offload


def card_report(
    observation: Observation, readings: CardReadings, flows: Flows | None, settings: Settings | None = None
) -> CardReport:
    """Build the report about the card."""
    cards = uplink_names(observation)
    ports = tuple(_link(found, readings) for name in sorted(cards) if (found := netdev(observation, name)))
    uplink = None
    can_offload = False
    members: tuple[Link, ...] = ()
    if (seen := configured_uplink(observation)) and (found := seen.netdev):
        uplink = _link(found, readings)
        below = seen.ports
        speeds = {port.name: port.speed for port in ports}
        members = tuple(Link(name, state, speeds.get(name)) for name, state in member_states(observation, seen).items())
        # A new DPU stays in legacy mode until its host's hand-over. Its state reports that; an alert would be wrong.
        can_offload = all(cards[name].mode is EswitchMode.SWITCHDEV for name in below)
        # A bond without link monitoring stays up when all of its ports are down.
        if uplink.state == "up" and all(port.state != "up" for port in ports if port.name in below):
            uplink = Link(found.name, "no carrier")
    config = observation.configuration.current or observation.configuration.last_good
    wanted = config is not None and config.hardware_offload is not Offload.DISABLED
    report = CardReport(uplink, ports, readings.functions, members=members, pod_functions=_pod_functions(observation))
    if settings:
        report = replace(report, settings=settings._replace(not_needed=_not_needed(observation)))
    if not (flows and wanted and can_offload):
        return report
    return replace(report, flows=FlowCounts(flows.total, flows.offloaded), host_flows=flows.of_host)


def _not_needed(observation: Observation) -> tuple[str, ...]:
    """Return the firmware parameters that the uplink does not depend on. Without an uplink, assume the first port."""
    uplink = configured_uplink(observation)
    bond = netdev(observation, uplink.bond) if uplink and uplink.bond else None
    if bond:
        return () if bond.bond_mode in HASHING else ("LAG_RESOURCE_ALLOCATION",)
    is_second = uplink is not None and functions(observation)[0] not in uplink.functions
    return ("LINK_TYPE_P1" if is_second else "LINK_TYPE_P2", "LAG_RESOURCE_ALLOCATION")


def _pod_functions(observation: Observation) -> int | None:
    """Count the representors on OVN's bridge. Tunnels and patch ports have a type.

    ovnkube renames those of the host's own management ports (ovn-kubernetes, pkg/node/managementport).
    """
    bridge = (
        next((each for each in observation.ovs.bridges if each.name == "br-int"), None) if observation.ovs else None
    )
    if bridge is None:
        return None
    interfaces = (interface for port in bridge.ports for interface in port.interfaces)
    return sum(each.type in ("", "system") and not each.name.startswith("ovn-k8s-mp") for each in interfaces)


def _link(found: Netdev, readings: CardReadings) -> Link:
    return Link(found.name, found.link, readings.speeds.get(found.name) if found.link == "up" else None)
