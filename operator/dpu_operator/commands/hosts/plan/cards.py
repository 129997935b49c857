"""The port of its BlueField by which a host is served, and how many virtual functions that has.

By what the tenant's SR-IOV network operator reports of each node (SriovNetworkNodeState).
"""

from collections.abc import Sequence
from dataclasses import dataclass, field

from dpu_operator.commands.hosts.plan.obstacle import Obstacle
from dpu_operator.kinds import Obj
from dpu_operator.model.fields import dig, list_at, map_at, text_at
from dpu_operator.model.objects import BLUEFIELDS, MELLANOX
from dpu_operator.plan.nodes.mac_addresses import GATEWAY_ANNOTATION, annotated, normal, reported

MOST = 128
"""Virtual functions of one port of a Mellanox card that the SR-IOV network operator takes."""
_FIRMWARE = (
    "Set SRIOV_EN=1 and NUM_OF_VFS in the card's firmware, one for the host and one for each of its pods, and power-cycle "
    "the host."
)


@dataclass(frozen=True, slots=True)
class Port:
    """A host's physical function."""

    name: str
    functions: int
    """Its virtual functions, as many as the firmware has: with another number the SR-IOV network operator reboots nodes."""
    interface: Obj = field(default_factory=dict, compare=False)
    """Its entry in the SriovNetworkNodeState. Ports with the same name and number of functions share their policies."""


def port_of(host: str, dpu: Obj, state: Obj | None) -> Port | Obstacle:
    """The card's first port, or why there is none that can be used.

    Args:
        host: the name of the tenant's Node.
        dpu: the Node of its DPU, which may report the MAC addresses of the host's ports.
        state: the host's SriovNetworkNodeState.

    """
    if state is None:
        return Obstacle(
            f"The tenant's SR-IOV network operator has not reported the network cards of {host}.",
            "See that its pod sriov-network-config-daemon runs there, and run this again.",
            host,
        )
    cards = [each for each in list_at(state, "status", "interfaces") if is_bluefield(each)]
    if not cards:
        return Obstacle(
            f"The tenant's SR-IOV network operator reports no BlueField-2 or -3 in {host}.",
            "See which DPU is mapped to it, and whether `lspci` shows the card there.",
            host,
        )
    macs = reported(dpu)
    # A bond gives its ports a common address: then the card is known only where there is but one.
    own = [each for each in cards if normal(text_at(each, "mac")) in macs] or cards
    if len({_card(each) for each in own}) > 1:
        return Obstacle(
            f"{host} has more than one BlueField, and none has a MAC address that its DPU reports.",
            "Wait until the DPU's agent has reported, and run this again.",
            host,
        )
    return _usable(host, min(own, key=lambda each: (text_at(each, "pciAddress"), text_at(each, "name"))))


def gateway(node: Obj) -> Obj:
    """Return what ovnkube has written on a Node about the interface with the node's address."""
    return map_at(annotated(node, GATEWAY_ANNOTATION), "default")


def address_is_elsewhere(node: Obj, port: Port) -> bool:
    """Return whether the node's address is known to be on another port."""
    gateway_mac, port_mac = normal(text_at(gateway(node), "mac-address")), normal(text_at(port.interface, "mac"))
    return bool(gateway_mac and port_mac) and gateway_mac != port_mac


def is_bluefield(interface: Obj) -> bool:
    """Whether it is a port of such a card."""
    return text_at(interface, "vendor") == MELLANOX and text_at(interface, "deviceID") in BLUEFIELDS


def other_mellanox(states: Sequence[Obj]) -> str:
    """A port of another card that has virtual functions, whose firmware the SR-IOV network operator may have to write; '' without one."""
    for state in states:
        for each in list_at(state, "status", "interfaces"):
            if text_at(each, "vendor") == MELLANOX and not is_bluefield(each) and dig(each, "numVfs"):
                return f"{text_at(each, 'name')} of {text_at(state, 'metadata', 'name')}"
    return ""


def _card(interface: Obj) -> str:
    """The PCI address without the function, which differs between the ports of one card."""
    return text_at(interface, "pciAddress").partition(".")[0]


def _usable(host: str, interface: Obj) -> Port | Obstacle:
    name, functions = text_at(interface, "name"), dig(interface, "totalvfs")
    functions = max(functions, 0) if isinstance(functions, int) else 0
    if not name:
        return Obstacle(
            f"The BlueField in {host} has no network device there.", "See that the driver mlx5_core has it.", host
        )
    if functions < 2:
        has = {0: "no virtual functions", 1: "one virtual function, which leaves none for pods"}[functions]
        return Obstacle(f"Port {name} of {host} has {has}.", _FIRMWARE, host)
    if functions > MOST:
        said = f"Port {name} of {host} has {functions} virtual functions, and the SR-IOV network operator takes {MOST}."
        return Obstacle(said, f"Set NUM_OF_VFS={MOST} in the card's firmware, and power-cycle the host.", host)
    return Port(name, functions, interface)
