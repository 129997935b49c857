"""Finds the BlueField port that serves a host, and its number of virtual functions.

The data comes from the SriovNetworkNodeState that the tenant's SR-IOV network operator maintains for each node.
"""

from collections.abc import Sequence
from dataclasses import dataclass, field

from dpu_operator.hosts.model import host_problem
from dpu_operator.model.fields import dig, list_at, map_at, name_of, text_at
from dpu_operator.model.kinds import Obj
from dpu_operator.model.planned import Problem
from dpu_operator.plan.nodes.mac_addresses import GATEWAY_ANNOTATION, annotated, normalize, reported
from dpu_operator.plan.reports import report_on
from dpu_shared.pci_ids import MELLANOX, SUPPORTED_BLUEFIELDS

MAX_FUNCTIONS = 128
"""The most virtual functions per Mellanox port that the SR-IOV network operator accepts."""
_FIRMWARE_REMEDY = (
    "On its DPU, set SRIOV_EN=1, PF_NUM_OF_VF_VALID=0 and NUM_OF_VFS in the card's firmware, one for the host and one "
    "for each of its pods, and power-cycle the host."
)


@dataclass(frozen=True, slots=True)
class Port:
    """A host's physical function."""

    name: str
    functions: int
    """The number of virtual functions in the firmware. Any other number makes the SR-IOV operator reboot nodes."""
    interface: Obj = field(default_factory=dict, compare=False)
    """Its entry in the SriovNetworkNodeState. Ports with the same name and number of functions share their policies."""


def find_port(node: Obj, dpu: Obj, state: Obj | None) -> Port | Problem:
    """Return the port that the DPU's bridge serves, or the reason why no port is usable.

    Args:
        node: the tenant's Node.
        dpu: the Node of its DPU, which may report the MAC addresses of the host's ports.
        state: the host's SriovNetworkNodeState.

    """
    host = name_of(node)
    if state is None:
        return host_problem(
            f"The tenant's SR-IOV network operator has not reported the network cards of {host}.",
            "Check that its pod sriov-network-config-daemon runs there.",
            host,
        )
    cards = [each for each in list_at(state, "status", "interfaces") if is_bluefield(each)]
    if not cards:
        return host_problem(
            f"The tenant's SR-IOV network operator reports no BlueField-2 or -3 in {host}.",
            "Check which DPU is mapped to it, and whether `lspci` shows the card there.",
            host,
        )
    macs = reported(dpu)
    # Bonded ports share a MAC address. In that case, the card can be identified only if there is just one.
    own = [each for each in cards if normalize(text_at(each, "mac")) in macs] or cards
    if len({_card(each) for each in own}) > 1:
        return host_problem(
            f"{host} has more than one BlueField, and none has a MAC address that its DPU reports.",
            "Wait until the DPU's agent has reported.",
            host,
        )
    if (report := report_on(dpu)) and report.uplink_port is not None:
        address = f"{_card(own[0])}.{report.uplink_port}"
        if served := next((each for each in cards if text_at(each, "pciAddress") == address), None):
            return _usable(host, served)
        return host_problem(
            f"The bridge of {name_of(dpu)} uses port {report.uplink_port} of the card, but the SR-IOV network operator "
            f"reports no device {address} in {host}.",
            "Check whether `lspci` shows it there, or connect the DPU through the other port.",
            host,
        )
    # A port that carries the node's address must be connected to the DPU's bridge.
    gateway_mac = normalize(text_at(gateway(node), "mac-address"))
    own = [each for each in own if gateway_mac and normalize(text_at(each, "mac")) == gateway_mac] or own
    return _usable(host, min(own, key=lambda each: (text_at(each, "pciAddress"), text_at(each, "name"))))


def gateway(node: Obj) -> Obj:
    """Return what ovnkube has written on a Node about the interface with the node's address."""
    return map_at(annotated(node, GATEWAY_ANNOTATION), "default")


def address_is_elsewhere(node: Obj, port: Port) -> bool:
    """Return whether the node's address is known to be on another port."""
    gateway_mac = normalize(text_at(gateway(node), "mac-address"))
    port_mac = normalize(text_at(port.interface, "mac"))
    return bool(gateway_mac and port_mac) and gateway_mac != port_mac


def is_bluefield(interface: Obj) -> bool:
    return text_at(interface, "vendor") == MELLANOX and text_at(interface, "deviceID") in SUPPORTED_BLUEFIELDS


def other_mellanox(states: Sequence[Obj]) -> str:
    """Name a port of another Mellanox card that has virtual functions and so needs the firmware plugin, or ''."""
    for state in states:
        for each in list_at(state, "status", "interfaces"):
            if text_at(each, "vendor") == MELLANOX and not is_bluefield(each) and dig(each, "numVfs"):
                return f"{text_at(each, 'name')} of {text_at(state, 'metadata', 'name')}"
    return ""


def _card(interface: Obj) -> str:
    """Return the PCI address without the function number, which differs between the ports of one card."""
    return text_at(interface, "pciAddress").partition(".")[0]


def _usable(host: str, interface: Obj) -> Port | Problem:
    name = text_at(interface, "name")
    functions = dig(interface, "totalvfs")
    functions = max(functions, 0) if isinstance(functions, int) else 0
    if not name:
        return host_problem(
            f"The BlueField in {host} has no network device there.",
            "Check that the mlx5_core driver is bound to it.",
            host,
        )
    if functions < 2:
        has = {0: "no virtual functions", 1: "one virtual function, which leaves none for pods"}[functions]
        return host_problem(f"Port {name} of {host} has {has}.", _FIRMWARE_REMEDY, host)
    if functions > MAX_FUNCTIONS:
        return host_problem(
            f"Port {name} of {host} has {functions} virtual functions, "
            f"but the SR-IOV network operator supports at most {MAX_FUNCTIONS}.",
            f"Set NUM_OF_VFS={MAX_FUNCTIONS} in the card's firmware, and power-cycle the host.",
            host,
        )
    return Port(name, functions, interface)
