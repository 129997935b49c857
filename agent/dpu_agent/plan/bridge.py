"""The bridge as it is: its uplink, the host PF's representor that belongs beside it, and where that is now."""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass

from dpu_agent.model.observation import (
    OWNER,
    Bridge,
    Flavour,
    Interface,
    Netdev,
    Observation,
    Ovs,
    OvsPort,
    PciFunction,
    Port,
)
from dpu_agent.plan.ports import Representor, host_pfs, netdev, ports_below, representors, uplink_names

_SYSTEM = ("", "system")
"""Types of an Interface that stands for a netdev, and datapath types of a bridge in the kernel (vswitch.xml)."""
_IN_DATAPATH = "(File exists)"
"""How the error of ovs-vswitchd ends for a netdev whose master is the datapath already (dev.c, __netdev_upper_dev_link)."""


@dataclass(frozen=True, slots=True)
class Uplink:
    """What on the bridge stands for a physical port of the card: the port itself, a bond of both, or a VLAN of either."""

    name: str
    functions: tuple[PciFunction, ...]
    """Those of its ports, in the order of their addresses."""
    netdev: Netdev | None


@dataclass(frozen=True, slots=True)
class PortPlace:
    """A netdev in Open vSwitch: its interface, and the port and bridge that have it."""

    bridge: str
    port: OvsPort
    interface: Interface

    @property
    def ours(self) -> bool:
        return is_ours(self.port)

    @property
    def broken(self) -> bool:
        """Whether ovs-vswitchd tried it and could not."""
        return bool(self.interface.error) or (self.interface.ofport is not None and self.interface.ofport <= 0)

    @property
    def held_by_kernel(self) -> bool:
        """Whether the kernel's datapath has the netdev already, as one that was renamed there: EEXIST, and nothing else is.

        ovs-vswitchd no longer knows that port, so it cannot remove it, and adding it anew is refused for ever. At its
        start it removes what the database does not have, and takes the rest for its own.
        """
        return self.interface.error.endswith(_IN_DATAPATH)


@dataclass(frozen=True, slots=True)
class BridgeState:
    """The configured bridge, and what decides whether the host PF's representor can be added to it.

    Each field that needs the ones before it (one uplink, then one host PF) is None or empty without them.
    """

    bridge: Bridge | None
    uplinks: tuple[Uplink, ...] = ()
    host_pfs: tuple[Port, ...] = ()
    """The host's PFs behind the one uplink. Of a bond's two functions, the first one's: the host uses no other then."""
    representor: Representor | None = None
    place: PortPlace | None = None
    """Where the representor is now, on whatever bridge."""
    strangers: tuple[str, ...] = ()
    """Netdevs on the bridge that are not of the card, such as the management port."""
    other_hosts: tuple[str, ...] = ()
    """Representors of further host PFs on the bridge that somebody else has put there."""

    @property
    def uplink(self) -> Uplink | None:
        return self.uplinks[0] if len(self.uplinks) == 1 else None


def bridge_state(observation: Observation, name: str) -> BridgeState:
    """Look at the bridge of that name."""
    bridge = next((one for one in (observation.ovs.bridges if observation.ovs else ()) if one.name == name), None)
    if observation.ovs is None or bridge is None:
        return BridgeState(None)
    cards = uplink_names(observation)
    on_bridge = [one.name for port in bridge.ports for one in port.interfaces if _stands(one)]
    uplinks = tuple(
        Uplink(one, _functions(cards, ports), netdev(observation, one))
        for one in dict.fromkeys(on_bridge)
        if (ports := ports_below(observation, one, cards))
    )
    if len(uplinks) != 1:
        known = {*cards, *(one.netdev.name for one in representors(observation))}
        return BridgeState(bridge, uplinks, strangers=tuple(one for one in on_bridge if one not in known))
    hosts = host_pfs(observation, uplinks[0].functions[0])
    if len(hosts) != 1:
        return BridgeState(bridge, uplinks, hosts)
    hosted = representors(observation)
    representor = next((one for one in hosted if one.port == hosts[0]), None)
    place = _place(observation.ovs, representor.netdev.name) if representor else None
    others = {one.netdev.name for one in hosted if one.port.flavour is Flavour.PCI_PF and one.port != hosts[0]}
    foreign = {one.name for port in bridge.ports if not is_ours(port) for one in port.interfaces}
    return BridgeState(bridge, uplinks, hosts, representor, place, other_hosts=tuple(sorted(others & foreign)))


def _functions(cards: Mapping[str, PciFunction], ports: Iterable[str]) -> tuple[PciFunction, ...]:
    found = {cards[port].address: cards[port] for port in ports}
    return tuple(found[address] for address in sorted(found))


def in_kernel(bridge: Bridge) -> bool:
    """Whether the bridge's datapath is the kernel's, not DPDK's or DOCA's (`netdev`)."""
    return bridge.datapath_type in _SYSTEM


def is_ours(port: OvsPort) -> bool:
    """Whether this agent made the port; one that NetworkManager made is NetworkManager's, whatever its tags say."""
    return port.owner == OWNER and not port.network_manager


def stale_ports(observation: Observation, wanted: str) -> tuple[PortPlace, ...]:
    """Ports of ours that don't have the wanted netdev, as after a rename or a change of the uplink.

    A tag that got onto an uplink, or onto something that is no netdev, makes nobody remove that.
    """
    cards = uplink_names(observation)
    found: dict[tuple[str, str], PortPlace] = {}
    for place in _places(observation.ovs) if observation.ovs else ():
        names = {interface.name for interface in place.port.interfaces}
        plain = all(_stands(interface) for interface in place.port.interfaces)
        if place.ours and plain and wanted not in names and not names & set(cards):
            found.setdefault((place.bridge, place.port.name), place)
    return tuple(found.values())


def _place(ovs: Ovs, name: str) -> PortPlace | None:
    """The one place: OVSDB has no two interfaces of a name."""
    return next((place for place in _places(ovs) if place.interface.name == name), None)


def _places(ovs: Ovs) -> Iterator[PortPlace]:
    for bridge in ovs.bridges:
        for port in bridge.ports:
            for interface in port.interfaces:
                yield PortPlace(bridge.name, port, interface)


def _stands(interface: Interface) -> bool:
    return interface.type in _SYSTEM
