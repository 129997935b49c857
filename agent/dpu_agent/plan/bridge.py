"""The current state of the bridge: its uplink, the matching host PF representor, and where that is attached."""

from collections.abc import Iterable, Iterator, Mapping
from typing import NamedTuple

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
from dpu_agent.plan.ports import (
    Representor,
    eswitch_functions,
    functions,
    host_pfs,
    netdev,
    port_number,
    ports_below,
    representors,
    uplink_names,
)

_SYSTEM = ("", "system")
"""In vswitch.xml, these are the Interface types of a plain netdev and the datapath types of a kernel bridge."""
_DATAPATH = "ovs-system"
"""The upper device of every netdev in the kernel datapath."""
_IN_DATAPATH = "(File exists)"
"""The end of ovs-vswitchd's error for a netdev that is already in the datapath (dev.c, __netdev_upper_dev_link)."""


class Uplink(NamedTuple):
    """A bridge's link to the physical network: a port of the card, a bond of both ports, or a VLAN on either."""

    name: str
    functions: tuple[PciFunction, ...]
    """The PCI functions that the host's traffic needs, sorted by address. The first one has the host's PF.

    With a bond, the host uses the card's first function, even while that port is not in the bond.
    """
    netdev: Netdev | None
    ports: tuple[str, ...]
    """The card's ports below it."""
    bond: str
    """The bond that it is or that it is a VLAN of, or an empty string."""


class PortLocation(NamedTuple):
    """Where a netdev is attached in Open vSwitch: its bridge, port and interface."""

    bridge: str
    port: OvsPort
    interface: Interface

    @property
    def ours(self) -> bool:
        return is_ours(self.port)

    @property
    def broken(self) -> bool:
        """Whether ovs-vswitchd failed to open the interface."""
        return bool(self.interface.error) or (self.interface.ofport is not None and self.interface.ofport <= 0)

    @property
    def held_by_kernel(self) -> bool:
        """Whether the netdev is already in the kernel datapath (EEXIST), which happens if it was renamed there.

        ovs-vswitchd has lost track of that port, so it can neither remove it nor add it again.
        """
        return self.interface.error.endswith(_IN_DATAPATH)


class BridgeState(NamedTuple):
    """The configured bridge, and everything that determines whether the host PF's representor can be added to it.

    Later fields depend on earlier ones, and are None or empty unless there is exactly one uplink and one host PF.
    """

    bridge: Bridge | None
    uplinks: tuple[Uplink, ...] = ()
    host_pfs: tuple[Port, ...] = ()
    """The host PFs behind the uplink. For a bond, these are the first function's, since the host uses only that one."""
    representor: Representor | None = None
    place: PortLocation | None = None
    """Where the representor is currently attached, which may be another bridge."""
    foreign_netdevs: tuple[str, ...] = ()
    """Netdevs on the bridge that do not belong to the card, such as the management port."""
    other_hosts: tuple[str, ...] = ()
    """Representors of other host PFs on the bridge that the agent did not add."""

    @property
    def uplink(self) -> Uplink | None:
        return self.uplinks[0] if len(self.uplinks) == 1 else None


def bridge_state(observation: Observation, name: str) -> BridgeState:
    """Follow the named bridge to its uplink, the host's PF and its representor. Stop where there is not exactly one."""
    ovs = observation.ovs
    if ovs is None:
        return BridgeState(None)
    bridge = next((one for one in ovs.bridges if one.name == name), None)
    if bridge is None:
        return BridgeState(None)

    netdevs = [one.name for port in bridge.ports for one in port.interfaces if _is_netdev(one)]
    uplinks = tuple(_find_uplinks(observation, netdevs))
    if len(uplinks) != 1:
        return BridgeState(bridge, uplinks, foreign_netdevs=_foreign_netdevs(observation, netdevs))
    (uplink,) = uplinks

    # If the first function has left the PCI bus, the second one's PF is no substitute: the host does not use it.
    lacks_first = uplink.bond and port_number(observation, functions(observation)[0])
    hosts = () if lacks_first else host_pfs(observation, uplink.functions[0])
    if len(hosts) != 1:
        return BridgeState(bridge, uplinks, hosts)
    (host,) = hosts

    hosted = representors(observation)
    representor = next((one for one in hosted if one.port == host), None)
    place = _locate(ovs, representor.netdev.name) if representor else None
    other_pfs = {one.netdev.name for one in hosted if one.port.flavour is Flavour.PCI_PF and one.port != host}
    other_hosts = sorted(other_pfs & _interfaces_of_others(bridge))
    return BridgeState(bridge, uplinks, hosts, representor, place, other_hosts=tuple(other_hosts))


def _find_uplinks(observation: Observation, netdevs: Iterable[str]) -> Iterator[Uplink]:
    cards = uplink_names(observation)
    for name in dict.fromkeys(netdevs):
        if ports := ports_below(observation, name, cards):
            yield _uplink(observation, name, ports, cards)


def _foreign_netdevs(observation: Observation, netdevs: Iterable[str]) -> tuple[str, ...]:
    of_card = {one.netdev.name for one in representors(observation)}
    of_card.update(uplink_names(observation))
    return tuple(name for name in netdevs if name not in of_card)


def _interfaces_of_others(bridge: Bridge) -> set[str]:
    """Return the interfaces of the ports that the agent has not added."""
    return {one.name for port in bridge.ports if not is_ours(port) for one in port.interfaces}


def _uplink(observation: Observation, name: str, ports: tuple[str, ...], cards: Mapping[str, PciFunction]) -> Uplink:
    link = netdev(observation, name)
    lowers = [one for one in observation.netdevs if name in one.upper]
    bond = next((one.name for one in (link, *lowers) if one and one.kind == "bond"), "")
    needed = [*(cards[port] for port in ports), *(eswitch_functions(observation)[:1] if bond else ())]
    by_address = {function.address: function for function in needed}
    return Uplink(name, tuple(by_address[address] for address in sorted(by_address)), link, ports, bond)


def in_kernel(bridge: Bridge) -> bool:
    """Return whether the bridge uses the kernel datapath, as opposed to DPDK or DOCA (`netdev`)."""
    return bridge.datapath_type in _SYSTEM


def is_ours(port: OvsPort) -> bool:
    """Return whether the agent owns the port. A port created by NetworkManager never counts, whatever its tags."""
    return port.owner == OWNER and not port.network_manager


def stale_ports(observation: Observation, wanted: str) -> tuple[PortLocation, ...]:
    """Return the agent's ports that do not contain the wanted netdev, for example after a rename or uplink change.

    Uplinks and ports that are not plain netdevs are never returned, even if they carry the agent's tag.
    """
    cards = uplink_names(observation)
    found: dict[tuple[str, str], PortLocation] = {}
    for place in _locations(observation.ovs) if observation.ovs else ():
        names = {interface.name for interface in place.port.interfaces}
        plain = all(_is_netdev(interface) for interface in place.port.interfaces)
        if place.ours and plain and wanted not in names and not names & set(cards):
            found.setdefault((place.bridge, place.port.name), place)
    return tuple(found.values())


def held_representors(observation: Observation) -> tuple[str, ...]:
    """Return the representors that the kernel datapath has kept after a rename, whichever program added them.

    One sign is the error for the new name. But ovnkube gives up on a pod's port at that error, so the other sign comes
    first: the datapath has a netdev that the database lacks. Without a failed port, that is just a deletion under way.
    """
    places = {place.interface.name: place for place in (_locations(observation.ovs) if observation.ovs else ())}
    if not any(place.broken for place in places.values()):
        return ()
    return tuple(
        one.name
        for _, one in representors(observation)
        if (places[one.name].held_by_kernel if one.name in places else _DATAPATH in one.upper)
    )


def _locate(ovs: Ovs, name: str) -> PortLocation | None:
    """Find an interface by name. Interface names are unique in OVSDB."""
    return next((place for place in _locations(ovs) if place.interface.name == name), None)


def _locations(ovs: Ovs) -> Iterator[PortLocation]:
    for bridge in ovs.bridges:
        for port in bridge.ports:
            for interface in port.interfaces:
                yield PortLocation(bridge.name, port, interface)


def _is_netdev(interface: Interface) -> bool:
    return interface.type in _SYSTEM
