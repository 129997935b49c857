"""Reads the machine's state without changing anything.

A part that cannot be read is recorded in `Observation.unseen`, and the other parts are still observed.
"""

import errno
from collections.abc import Callable, Mapping
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, TypeVar

from dpu_agent.machine import Machine, MachineError
from dpu_agent.model.observation import (
    BridgeBuilder,
    Configuration,
    EswitchMode,
    Flows,
    IpNetwork,
    Netdev,
    Observation,
    Ovs,
    PciFunction,
    Platform,
    Port,
    Rules,
    Unseen,
)
from dpu_agent.plan.missing_bridge import lacks_uplink
from dpu_agent.plan.offload_problems import unverified_uplink, uplink_name
from dpu_agent.plan.ports import may_need_disruption, uplink_names
from dpu_agent.plan.underlay import needs_addresses
from dpu_shared.card_report import Firmware, FunctionReport

if TYPE_CHECKING:
    from dpu_agent.model.telemetry import CardReadings

_T = TypeVar("_T")


def observe(machine: Machine, configuration: Configuration, *, at_boot: bool = False) -> Observation:
    """Observe the machine. Errors are recorded in `Observation.unseen` instead of being raised.

    This takes only a few seconds even if nothing responds: each query has a timeout in `dpu/`, and a part that fails
    one query gets no more.

    Args:
        machine: the machine to observe.
        configuration: the host configuration, already read.
        at_boot: skip the Open vSwitch database unless Open vSwitch is already forwarding. Until then it may still be
            starting, nothing in it is in use, and waiting would delay the network.

    """
    collector = _Collector()
    sysfs = machine.sysfs
    functions = _functions(collector, machine, at_boot=at_boot)
    netdevs = _netdevs(collector, machine, functions)
    seen = Observation(
        boot_id=collector.query("sysfs", sysfs.boot_id, ""),
        platform=collector.query("sysfs", sysfs.platform, Platform()),
        functions=tuple(_in_bond(collector, machine, each, netdevs) for each in functions),
        netdevs=netdevs,
        ovs=None if at_boot and _idle(netdevs) else _ovs(collector, machine, at_boot=at_boot),
        rules=collector.query("udev", machine.udev.rules, Rules.UNKNOWN),
        configuration=configuration,
        early=collector.query("sysfs", sysfs.early, None),
        other_managers=collector.query("sysfs", sysfs.other_managers, ()),
        reboots_asked=collector.query("sysfs", sysfs.reboots_asked, 0),
        network_setup=collector.query("sysfs", sysfs.network_setup, ""),
        unseen=tuple(collector.unseen),  # after all queries
    )
    # At boot the card's links are normally still down, and so carry nothing.
    all_down = at_boot and not any(each.up for each in netdevs if each.function)
    if not all_down and may_need_disruption(seen):  # this query costs more than the rest of an observation
        carrying = collector.query("links", machine.links.carrying, frozenset[str]())
        netdevs = tuple(replace(each, carries_host=each.name in carrying) for each in netdevs)
        seen = replace(seen, netdevs=netdevs, unseen=tuple(collector.unseen))
    if at_boot:
        return seen
    seen = replace(seen, host_port_settings=machine.services.host_port_settings())
    if ports := _offloading_ports(seen):
        responds = collector.is_available("vswitchd")
        seen = replace(seen, dead_flows=machine.datapath.dead_flows(ports) if responds else None)
    if needs_addresses(seen):
        seen = replace(seen, ip_network=_ip_network(machine, functions))
    if lacks_uplink(seen):
        return replace(seen, bridge_builder=_builder(machine))
    return replace(seen, flows=_count_flows(machine.datapath.flows, unverified_uplink(seen)))


def _offloading_ports(seen: Observation) -> dict[str, int]:
    """Return the ifindexes of the card's netdevs, bonds and VLANs that are open ports on any bridge, by name."""
    if seen.ovs is None or not seen.ovs.vswitchd or seen.ovs.hw_offload.lower() != "true":
        return {}
    interfaces = (each for bridge in seen.ovs.bridges for port in bridge.ports for each in port.interfaces)
    opened = {each.name for each in interfaces if (each.ofport or 0) > 0}
    return {each.name: each.ifindex for each in seen.netdevs if each.name in opened and (each.function or each.kind)}


def _ip_network(machine: Machine, functions: tuple[PciFunction, ...]) -> IpNetwork:
    try:
        management = machine.sysfs.management_links([function.address for function in functions])
        return replace(machine.links.ip_network(), management_links=management)
    except MachineError as error:
        return IpNetwork(error=error.message)


def _builder(machine: Machine) -> BridgeBuilder | None:
    try:
        return machine.services.bridge_builder()
    except MachineError:
        return None  # the missing bridge is still reported


def read_card(machine: Machine, observation: Observation) -> "CardReadings":
    """Read the firmware, health and link speeds of the observed card."""
    from dpu_agent.model.telemetry import CardReadings  # noqa: PLC0415 - the early stage does not need it

    collector = _Collector()
    card = machine.card
    functions = []
    for address in (function.address for function in observation.functions if function.driver):
        # Health comes first: the kernel has it in memory, while the versions need working firmware.
        try:
            health = card.health(address)
        except MachineError as error:
            collector.record_error(address, error)
            functions.append(FunctionReport(address, silent=error.errno == errno.ETIMEDOUT))
        else:
            firmware = collector.query(address, partial(card.firmware, address), Firmware())
            functions.append(FunctionReport(address, firmware, health))
    names = {*uplink_names(observation), uplink_name(observation)} - {""}
    speeds = {name: collector.query(name, partial(card.speed, name), None) for name in sorted(names)}
    return CardReadings(tuple(functions), speeds, tuple(collector.unseen))


def read_flows(machine: Machine, observation: Observation) -> Flows | None:
    """Count the observed uplink's flows now. Return None if there is no uplink or the query fails."""
    config = observation.configuration.current or observation.configuration.last_good
    count = partial(machine.datapath.recount, bridge=config.bridge if config else "")
    return _count_flows(count, uplink_name(observation))


def _count_flows(count: Callable[[str], Flows], uplink: str) -> Flows | None:
    if not uplink:
        return None
    try:
        return count(uplink)
    except MachineError:
        return None  # the counts are optional


class _Collector:
    """Runs queries and collects their errors."""

    def __init__(self) -> None:
        self.unseen: list[Unseen] = []

    def query(self, what: str, read: Callable[[], _T], default: _T) -> _T:
        try:
            return read()
        except MachineError as error:
            self.record_error(what, error)
            return default

    def record_error(self, what: str, error: MachineError) -> None:
        found = Unseen(what, error.message, error.hint)
        if found not in self.unseen:
            self.unseen.append(found)

    def is_available(self, what: str) -> bool:
        return not any(each.what == what for each in self.unseen)


def _functions(collector: _Collector, machine: Machine, *, at_boot: bool) -> tuple[PciFunction, ...]:
    nothing: tuple[tuple[str, str, str], ...] = ()
    return tuple(
        _function(collector, machine, *found, at_boot=at_boot)
        for found in collector.query("sysfs", machine.sysfs.functions, nothing)
    )


def _function(
    collector: _Collector, machine: Machine, address: str, device: str, driver: str, *, at_boot: bool
) -> PciFunction:
    mode = EswitchMode.UNKNOWN
    ports: tuple[Port, ...] = ()
    if collector.is_available("devlink"):
        try:
            mode = machine.devlink.mode(address)
            # Before the mode change there is only the physical port, which the plan also finds by its netdev.
            if not (at_boot and mode in (EswitchMode.LEGACY, EswitchMode.NONE)):
                ports = machine.devlink.ports(address)
        except MachineError as error:
            # If devlink is missing altogether, report that once instead of for each function.
            collector.record_error("devlink" if error.errno == errno.ENOENT else address, error)
    infiniband = mode is EswitchMode.UNSUPPORTED and machine.sysfs.infiniband(address)
    function = PciFunction(address=address, device=device, driver=driver, mode=mode, ports=ports, infiniband=infiniband)
    if mode in (EswitchMode.SWITCHDEV, EswitchMode.UNSUPPORTED):
        return function
    sysfs = machine.sysfs
    return replace(function, has_own_vfs=sysfs.has_own_vfs(address), host_pf_pages=sysfs.host_pf_pages(address))


def _in_bond(
    collector: _Collector, machine: Machine, function: PciFunction, netdevs: tuple[Netdev, ...]
) -> PciFunction:
    """Add the function's link aggregation state, if one of its netdevs is in a bond."""
    bonds = {each.name for each in netdevs if each.kind == "bond"}
    if not any(bonds.intersection(each.upper) for each in netdevs if each.function == function.address):
        return function
    return replace(function, lag=collector.query("sysfs", lambda: machine.sysfs.lag(function.address), ""))


def _netdevs(collector: _Collector, machine: Machine, functions: tuple[PciFunction, ...]) -> tuple[Netdev, ...]:
    nothing: tuple[Netdev, ...] = ()
    found = collector.query("sysfs", machine.sysfs.netdevs, nothing)
    if not found:
        return ()
    blocks = _ingress_blocks(collector, machine, found)
    seen = [replace(_by_udev(collector, machine, each), ingress_block=blocks.get(each.ifindex, 0)) for each in found]
    # Only a mode change disrupts links in other namespaces, so check only the functions that need one.
    to_change = {each.address for each in functions if each.mode in (EswitchMode.LEGACY, EswitchMode.NONE)}
    return tuple(
        replace(each, lent=_lent(collector, machine, each)) if each.up and each.function in to_change else each
        for each in seen
    )


def _ingress_blocks(collector: _Collector, machine: Machine, netdevs: tuple[Netdev, ...]) -> Mapping[int, int]:
    """Return the tc ingress blocks, which are needed only if there is a bond."""
    if all(each.kind != "bond" for each in netdevs):
        return {}
    nothing: Mapping[int, int] = {}
    return collector.query("links", machine.links.ingress_blocks, nothing)


def _lent(collector: _Collector, machine: Machine, netdev: Netdev) -> bool:
    return collector.is_available("links") and collector.query(
        "links", lambda: machine.links.lent(netdev.name), default=False
    )


def _by_udev(collector: _Collector, machine: Machine, netdev: Netdev) -> Netdev:
    """Add the udev state to a PCI netdev. The rules do not apply to a node's hundreds of other netdevs."""
    name = netdev.name
    if not netdev.function or not collector.is_available("udev"):
        return netdev
    unmanaged = collector.query("udev", lambda: machine.udev.unmanaged(name), default=False)
    # A netdev with NM_UNMANAGED has already been processed.
    awaits = (
        not unmanaged
        and collector.is_available("udev")
        and collector.query("udev", lambda: machine.udev.awaits(name), default=False)
    )
    return replace(netdev, unmanaged=unmanaged, awaits_udev=awaits)


def _idle(netdevs: tuple[Netdev, ...]) -> bool:
    """Return whether Open vSwitch has no kernel datapath. A datapath keeps forwarding even without ovs-vswitchd."""
    return bool(netdevs) and all(netdev.name != "ovs-system" for netdev in netdevs)


def _ovs(collector: _Collector, machine: Machine, *, at_boot: bool) -> Ovs | None:
    found = collector.query("ovsdb", machine.ovsdb.read, None)
    if found is None:
        return None
    process = collector.query("sysfs", machine.sysfs.vswitchd, "")
    if process and not at_boot:
        collector.query("vswitchd", machine.datapath.ping, None)
    return replace(found, vswitchd=process)
