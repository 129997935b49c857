"""Identifies the platform and the role of each port.

A port is identified by its devlink flavour, controller and PF number, or by `phys_port_name` if devlink does not list
it for the PCI function. Netdev names are never used, because udev rules, kernels and administrators change them.
"""

import re
from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import replace
from typing import NamedTuple

from dpu_agent.model.observation import (
    EswitchMode,
    Flavour,
    Netdev,
    Observation,
    PciFunction,
    Platform,
    Port,
    Rules,
    Unseen,
)
from dpu_shared.pci_ids import MELLANOX

_UPLINK = re.compile(r"p(\d+)")
_HOSTS = re.compile(r"(?:c(\d+))?pf(\d+)(?:vf(\d+))?")  # the kernel's; without `c` before 5.10 and from MLNX_OFED
_TWO_PORTS = re.compile(r"\b(?:2|two|dual)[ -]?ports?\b", re.IGNORECASE)
_VPORT = 0xFFFF
"""The bits of a devlink port index that hold mlx5's vport number. The host's PF is vport 0."""
_NO_MAC = "00:00:00:00:00:00"


class Representor(NamedTuple):
    """A port that represents one of the host's functions, and its netdev."""

    port: Port
    netdev: Netdev


def find_unseen(observation: Observation, *subjects: str) -> Unseen | None:
    """Return the observation error for any of the subjects, or None if there is none."""
    return next((unseen for unseen in observation.unseen if unseen.what in subjects), None)


def are_netdevs_unread(observation: Observation) -> bool:
    """Return whether the netdevs could not be listed, so that the absence of one proves nothing."""
    return not observation.netdevs and find_unseen(observation, "sysfs") is not None


def is_unread(observation: Observation, function: PciFunction) -> bool:
    """Return whether devlink has not reported the function's mode, or its ports."""
    return function.mode is EswitchMode.UNKNOWN or find_unseen(observation, "devlink", function.address) is not None


def is_dpu(platform: Platform) -> bool:
    """Whether this is the ARM side of a BlueField.

    The card's PCI id proves nothing: the host sees the same one. The signs are those of bfscripts' `bffamily` (SSDT,
    DMI) and of mlnx-tools' `mlnx_bf_configure` (Mellanox's root port).
    """
    return (
        platform.acpi_bluefield
        or platform.product_name.startswith("BlueField")
        or (platform.architecture == "aarch64" and platform.root_port_vendor == MELLANOX)
    )


def is_dual_port(platform: Platform) -> bool:
    """Return whether the firmware's product name indicates a dual-port card."""
    return bool(_TWO_PORTS.search(platform.product_name))


def functions(observation: Observation) -> tuple[PciFunction, ...]:
    """Return the card's functions, sorted by address and without duplicates."""
    return tuple(sorted({function.address: function for function in observation.functions}.values(), key=_address))


def ports(observation: Observation, function: PciFunction) -> tuple[Port, ...]:
    """Return a function's ports. Those that its devlink instance does not list are derived from its netdevs.

    Since Linux 6.3, the physical port is on the devlink instance of an auxiliary device (mlx5/core/en/devlink.c). Its
    netdev still belongs to the PCI function, and its `phys_port_name` is readable even while the function hangs.
    """
    if any(port.flavour is Flavour.PHYSICAL for port in function.ports):
        return function.ports
    own = [one for one in observation.netdevs if one.function == function.address]
    physical = _physical_ports(own, function.mode)
    if function.ports:
        return (*physical, *function.ports)
    return (*physical, *(port for one in own if (port := _host_port(one))))


def uplink_names(observation: Observation) -> dict[str, PciFunction]:
    """Map the netdev name of each physical port of the card to its function."""
    return {
        port.netdev: function
        for function in functions(observation)
        for port in ports(observation, function)
        if port.flavour is Flavour.PHYSICAL and port.netdev
    }


def port_number(observation: Observation, function: PciFunction) -> int | None:
    """Return the number of a function's physical port, or None if it is unknown.

    The PCI function's number is only the fallback: both ports of a BlueField-4 are function 0, in different domains.
    """
    numbers = (port.number for port in ports(observation, function) if port.flavour is Flavour.PHYSICAL)
    own = function.address.rpartition(".")[2]
    return next((number for number in numbers if number is not None), int(own) if own.isdecimal() else None)


def eswitch_functions(observation: Observation) -> tuple[PciFunction, ...]:
    """Like `functions`, without those that manage no eswitch, such as an InfiniBand port or a satellite PF."""
    return tuple(one for one in functions(observation) if one.mode is not EswitchMode.UNSUPPORTED)


def ports_below(observation: Observation, name: str, cards: Collection[str]) -> tuple[str, ...]:
    """Return the card's ports behind a link: the link itself, the members of a bond, or the parent of a VLAN.

    Args:
        observation: the machine's state.
        name: the link's name.
        cards: names of the card's physical ports.

    """
    if name in cards:
        return (name,)
    one = netdev(observation, name)
    if one is None or one.kind not in ("bond", "vlan"):
        return ()
    members = [each.name for each in observation.netdevs if name in each.upper and each.name != name]
    found = [port for member in members for port in ports_below(_without(observation, name), member, cards)]
    return tuple(sorted(set(found)))


def _without(observation: Observation, name: str) -> Observation:
    """Remove a netdev from the observation, so that the recursion ends even if the links form a cycle."""
    return replace(observation, netdevs=tuple(one for one in observation.netdevs if one.name != name))


def host_pfs(observation: Observation, function: PciFunction) -> tuple[Port, ...]:
    """Return the function's host PF ports. There is one, except on multi-host cards.

    Since Linux 7.2, a card may have satellite PFs on the DPU's own PCI bus. The first kernels that support them report
    them as host PFs, so they are filtered out.
    """
    found = tuple(
        port for port in ports(observation, function) if port.flavour is Flavour.PCI_PF and _is_host_port(port)
    )
    if len(found) < 2:
        return found
    if function.ports:
        return tuple(port for port in found if not port.index & _VPORT) or found
    nearest = min(port.controller or 0 for port in found)
    return tuple(port for port in found if (port.controller or 0) == nearest)


def host_pf_macs(observation: Observation) -> tuple[str, ...]:
    """Return the sorted MAC addresses of the host's PFs, which identify the tenant node that holds this DPU."""
    macs = {function_mac(port) for function in functions(observation) for port in host_pfs(observation, function)}
    return tuple(sorted(macs - {""}))


def function_mac(port: Port) -> str:
    """Return the MAC address of the function behind a port, or an empty string if it is unknown or unset."""
    return "" if port.hw_addr == _NO_MAC else port.hw_addr.lower()


def representors(observation: Observation) -> tuple[Representor, ...]:
    """Return the representors of the host's PFs and VFs, sorted by function and port index."""
    return tuple(dict.fromkeys(_representors(observation)))


def netdev(observation: Observation, name: str) -> Netdev | None:
    """The netdev of that name in the machine's own network namespace."""
    return next((one for one in observation.netdevs if name and one.name == name), None)


def expected_names(port: Port) -> tuple[str, ...]:
    """Return the names that common udev rules give the port's netdev, or nothing if its PF or VF number is unknown.

    For the kernel's `c1pf0`, our rules and the earlier Go operator's give `c1pf0hpf`, and MLNX_OFED's give `pf0hpf`.
    """
    if port.pf is None or (port.flavour is Flavour.PCI_VF and port.vf is None):
        return ()
    tail = f"pf{port.pf}hpf" if port.flavour is Flavour.PCI_PF else f"pf{port.pf}vf{port.vf}"
    return (f"c{1 if port.controller is None else port.controller}{tail}", tail)


def rules_apply(observation: Observation, representor: Representor) -> bool:
    """Return whether the agent's udev rules apply to the representor, now or once they are installed.

    They do not if they were edited, if udev could not be queried, or if they do not match the kernel's port name.
    """
    return (
        observation.rules in (Rules.ABSENT, Rules.PRESENT)
        and find_unseen(observation, "udev") is None
        and _HOSTS.fullmatch(representor.netdev.phys_port_name) is not None
    )


def has_acceptable_name(representor: Representor) -> bool:
    """Return whether the udev rules keep the representor's name. They replace only systemd's and the kernel's names.

    A name chosen by a vendor's rule or an administrator is fine, because the agent does not rely on names.
    """
    return not representor.netdev.name.startswith(("en", "eth"))


def may_need_disruption(observation: Observation) -> bool:
    """Return whether a plan may change a mode or rename a representor. Only then does it matter what uses a netdev."""
    changes_mode = any(each.mode is not EswitchMode.SWITCHDEV for each in observation.functions)
    return changes_mode or not all(map(has_acceptable_name, representors(observation)))


def is_rename_pending(observation: Observation, representor: Representor) -> bool:
    """Return whether a non-disruptive step is about to rename it. It is not added to a bridge until then."""
    return (
        rules_apply(observation, representor)
        and not has_acceptable_name(representor)
        and not in_use(observation, representor.netdev)
    )


def in_use(observation: Observation, one: Netdev) -> bool:
    """Return whether a representor may carry traffic, in which case renaming it is disruptive.

    Old kernels refuse to rename a netdev that is up. Newer ones allow it, and Open vSwitch then loses the port.
    """
    return one.up or describe_user(observation, one) != ""


def describe_user(observation: Observation, one: Netdev) -> str:
    """Describe what uses a netdev of the card, or return an empty string if nothing visibly does.

    Addresses alone are not enough to decide this. A bridge's address reaches its ports through Open vSwitch, and the
    address of a VM or pod is not visible on this machine at all. So upper devices count as well.
    """
    bridge = find_bridge(observation, one.name)
    if bridge:
        return f"its {one.name} is on the bridge {bridge}"
    if one.carries_host:
        return f"the machine's own traffic needs its {one.name}"
    if one.upper:
        return f"its {one.name} carries {' and '.join(one.upper)}"
    if one.lent:
        return f"its {one.name} carries a link in another network namespace, such as a pod's macvlan"
    return ""


def find_bridge(observation: Observation, name: str) -> str:
    """Return the bridge that has the named interface, or an empty string if there is none or OVSDB is unavailable."""
    if observation.ovs is None:
        return ""
    for bridge in observation.ovs.bridges:
        for port in bridge.ports:
            if any(interface.name == name for interface in port.interfaces):
                return bridge.name
    return ""


def function_netdevs(observation: Observation, function: PciFunction) -> tuple[Netdev, ...]:
    """Return all netdevs of a function, according to sysfs or devlink."""
    names = {port.netdev for port in function.ports if port.netdev}
    return tuple(one for one in observation.netdevs if one.function == function.address or one.name in names)


def _representors(observation: Observation) -> Iterator[Representor]:
    # A node can have hundreds of netdevs and as many VFs, so avoid a linear search for each port.
    by_name = {one.name: one for one in observation.netdevs if one.name}
    for function in functions(observation):
        for port in _by_index(ports(observation, function)):
            one = by_name.get(port.netdev)
            if port.flavour in (Flavour.PCI_PF, Flavour.PCI_VF) and _is_host_port(port) and one is not None:
                yield Representor(port, one)


def _by_index(found: Iterable[Port]) -> list[Port]:
    return sorted(found, key=lambda port: (port.index, port.netdev))


def _is_host_port(port: Port) -> bool:
    """Return whether a port is the host's. Kernels before 5.10 report no controller, and have only host PF ports."""
    return port.external or port.controller is None


def _physical_ports(own: Sequence[Netdev], mode: EswitchMode) -> list[Port]:
    """Derive the physical port from a function's netdevs. The ifindex serves as the port index, for sorting."""
    if len(own) == 1 and not own[0].phys_port_name and mode is not EswitchMode.SWITCHDEV:
        # In legacy mode the uplink is a function's only netdev, and old kernels give it no port name.
        return [Port(own[0].ifindex, Flavour.PHYSICAL, own[0].name)]
    return [
        Port(one.ifindex, Flavour.PHYSICAL, one.name, number=int(match[1]))
        for one in own
        if (match := _UPLINK.fullmatch(one.phys_port_name))
    ]


def _host_port(one: Netdev) -> Port | None:
    """Derive a representor's port from its netdev. The ifindex serves as the port index, for sorting."""
    match = _HOSTS.fullmatch(one.phys_port_name)
    if match is None:
        return None
    controller, pf, vf = (None if group is None else int(group) for group in match.groups())
    flavour = Flavour.PCI_PF if vf is None else Flavour.PCI_VF
    return Port(one.ifindex, flavour, one.name, controller=controller, external=controller != 0, pf=pf, vf=vf)


def _address(function: PciFunction) -> str:
    return function.address
