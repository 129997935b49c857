"""Reads the machine's state without changing anything.

A part that cannot be read is recorded in `Observation.unseen`, and the other parts are still observed.
"""

import errno
from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import TypeVar

from dpu_agent.machine import Machine, MachineError
from dpu_agent.model.observation import (
    BridgeBuilder,
    Configuration,
    EswitchMode,
    Flows,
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
from dpu_agent.plan.offload_problems import doubted_uplink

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
    look = _Look()
    sysfs = machine.sysfs
    functions = _functions(look, machine)
    netdevs = _netdevs(look, machine, functions)
    seen = Observation(
        boot_id=look.at("sysfs", sysfs.boot_id, ""),
        platform=look.at("sysfs", sysfs.platform, Platform()),
        functions=tuple(_in_bond(look, machine, each, netdevs) for each in functions),
        netdevs=netdevs,
        ovs=None if at_boot and _idle(netdevs) else _ovs(look, machine),
        rules=look.at("udev", machine.udev.rules, Rules.UNKNOWN),
        configuration=configuration,
        early=look.at("sysfs", sysfs.early, None),
        other_managers=look.at("sysfs", sysfs.other_managers, ()),
        unseen=tuple(look.unseen),
        reboots_asked=look.at("sysfs", sysfs.reboots_asked, 0),
        network_setup=look.at("sysfs", sysfs.network_setup, ""),
    )
    if at_boot:
        return seen
    if lacks_uplink(seen):
        return replace(seen, bridge_builder=_builder(machine))
    return replace(seen, flows=count_flows(machine, doubted_uplink(seen)))


def _builder(machine: Machine) -> BridgeBuilder | None:
    try:
        return machine.services.bridge_builder()
    except MachineError:
        return None  # the missing bridge is still reported


def count_flows(machine: Machine, uplink: str) -> Flows | None:
    """Return the uplink's flow counts, or None if there is no uplink or the query fails."""
    if not uplink:
        return None
    try:
        return machine.datapath.flows(uplink)
    except MachineError:
        return None  # the counts are optional


class _Look:
    """Runs queries and collects their errors."""

    def __init__(self) -> None:
        self.unseen: list[Unseen] = []

    def at(self, what: str, question: Callable[[], _T], otherwise: _T) -> _T:
        try:
            return question()
        except MachineError as error:
            self.missed(what, error)
            return otherwise

    def missed(self, what: str, error: MachineError) -> None:
        found = Unseen(what, error.message, error.hint)
        if found not in self.unseen:
            self.unseen.append(found)

    def saw(self, what: str) -> bool:
        return not any(each.what == what for each in self.unseen)


def _functions(look: _Look, machine: Machine) -> tuple[PciFunction, ...]:
    nothing: tuple[tuple[str, str, str], ...] = ()
    return tuple(_function(look, machine, *found) for found in look.at("sysfs", machine.sysfs.functions, nothing))


def _function(look: _Look, machine: Machine, address: str, device: str, driver: str) -> PciFunction:
    mode = EswitchMode.UNKNOWN
    ports: tuple[Port, ...] = ()
    if look.saw("devlink"):
        try:
            mode = machine.devlink.mode(address)
            ports = machine.devlink.ports(address)
        except MachineError as error:
            # If devlink is missing altogether, report that once instead of for each function.
            look.missed("devlink" if error.errno == errno.ENOENT else address, error)
    infiniband = mode is EswitchMode.UNSUPPORTED and machine.sysfs.infiniband(address)
    return PciFunction(address=address, device=device, driver=driver, mode=mode, ports=ports, infiniband=infiniband)


def _in_bond(look: _Look, machine: Machine, function: PciFunction, netdevs: tuple[Netdev, ...]) -> PciFunction:
    """Add the function's link aggregation state, if one of its netdevs is in a bond."""
    bonds = {each.name for each in netdevs if each.kind == "bond"}
    if not any(bonds.intersection(each.upper) for each in netdevs if each.function == function.address):
        return function
    return replace(function, lag=look.at("sysfs", lambda: machine.sysfs.lag(function.address), ""))


def _netdevs(look: _Look, machine: Machine, functions: tuple[PciFunction, ...]) -> tuple[Netdev, ...]:
    nothing: tuple[Netdev, ...] = ()
    found = look.at("sysfs", machine.sysfs.netdevs, nothing)
    if not found:
        return ()
    carrying = look.at("links", machine.links.carrying, frozenset[str]())
    blocks = _ingress_blocks(look, machine, found)
    seen = [
        replace(
            _by_udev(look, machine, each), carries_host=each.name in carrying, ingress_block=blocks.get(each.ifindex, 0)
        )
        for each in found
    ]
    # Only a mode change disrupts links in other namespaces, so check only the functions that need one.
    to_change = {each.address for each in functions if each.mode in (EswitchMode.LEGACY, EswitchMode.NONE)}
    return tuple(
        replace(each, lent=_lent(look, machine, each)) if each.up and each.function in to_change else each
        for each in seen
    )


def _ingress_blocks(look: _Look, machine: Machine, netdevs: tuple[Netdev, ...]) -> Mapping[int, int]:
    """Return the tc ingress blocks, which are needed only if there is a bond."""
    if not look.saw("links") or all(each.kind != "bond" for each in netdevs):
        return {}
    nothing: Mapping[int, int] = {}
    return look.at("links", machine.links.ingress_blocks, nothing)


def _lent(look: _Look, machine: Machine, netdev: Netdev) -> bool:
    return look.saw("links") and look.at("links", lambda: machine.links.lent(netdev.name), otherwise=False)


def _by_udev(look: _Look, machine: Machine, netdev: Netdev) -> Netdev:
    """Add the udev state to a PCI netdev. The rules do not apply to a node's hundreds of other netdevs."""
    name = netdev.name
    if not netdev.function or not look.saw("udev"):
        return netdev
    unmanaged = look.at("udev", lambda: machine.udev.unmanaged(name), otherwise=False)
    # A netdev with NM_UNMANAGED has already been processed.
    awaits = not unmanaged and look.saw("udev") and look.at("udev", lambda: machine.udev.awaits(name), otherwise=False)
    return replace(netdev, unmanaged=unmanaged, awaits_udev=awaits)


def _idle(netdevs: tuple[Netdev, ...]) -> bool:
    """Return whether Open vSwitch has no kernel datapath. A datapath keeps forwarding even without ovs-vswitchd."""
    return bool(netdevs) and all(netdev.name != "ovs-system" for netdev in netdevs)


def _ovs(look: _Look, machine: Machine) -> Ovs | None:
    found = look.at("ovsdb", machine.ovsdb.read, None)
    if found is None:
        return None
    return replace(found, vswitchd=look.at("sysfs", machine.sysfs.vswitchd, ""))
