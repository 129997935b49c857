"""The part of the agent's report that determines a DPU's tunnel address and next hop.

It has only facts. The operator evaluates them, because its own variables for the DPU can override both.
"""

import enum
import json
from dataclasses import dataclass
from typing import Any

from dpu_shared.card_report import ERROR_LIMIT, message_text

ADDRESS_LIMIT = 16
"""Addresses in a report. A DPU that reports this many may have more."""
SIZE_LIMIT = 8192


class Attachment(enum.StrEnum):
    """How an address is connected to the network."""

    BRIDGE = "bridge"
    """It is on the bridge that has the card's uplink, or on an internal port of it."""
    MANAGEMENT = "management"
    """It is on a port that does not belong to the card's eswitches, or on a VLAN, bond or bridge of such ports."""
    OTHER = "other"
    """Its path is unknown, as for a subfunction or a loopback."""


@dataclass(frozen=True, slots=True)
class DpuAddress:
    """One of the DPU's IPv4 addresses."""

    address: str
    link: str
    attachment: Attachment


@dataclass(frozen=True, slots=True)
class UnderlayReport:
    """The DPU's IPv4 network. A string is empty if the DPU has no such value."""

    bridge: str
    """ovnkube's gateway interface."""
    addresses: tuple[DpuAddress, ...] = ()
    default_gateway: str = ""
    """The next hop of a default route through `bridge`."""
    encap_ip: str = ""
    """`external_ids:ovn-encap-ip` of Open vSwitch, if the pod of ovnkube would use it."""
    next_hop: str = ""
    """`external_ids:ovn-gw-nexthop`."""
    router_subnet: str = ""
    """`external_ids:ovn-gw-router-subnet`."""
    error: str = ""
    """Why the addresses and routes could not be read."""

    def to_json(self) -> str:
        addresses = [{"address": one.address, "link": one.link, "attachment": one.attachment} for one in self.addresses]
        document = {
            "bridge": self.bridge,
            "addresses": addresses[:ADDRESS_LIMIT],
            "defaultGateway": self.default_gateway,
            "encapIP": self.encap_ip,
            "nextHop": self.next_hop,
            "routerSubnet": self.router_subnet,
            "error": self.error[:ERROR_LIMIT],
        }
        return json.dumps(document, separators=(",", ":"))


def parse(text: str) -> UnderlayReport | None:
    """Parse the annotation. Return None if it is empty, too large or malformed. Unknown keys are ignored."""
    if not text or len(text) > SIZE_LIMIT:
        return None
    try:
        document = json.loads(text)
        return UnderlayReport(
            bridge=message_text(document["bridge"]),
            addresses=tuple(map(_address, document["addresses"][:ADDRESS_LIMIT])),
            default_gateway=message_text(document["defaultGateway"]),
            encap_ip=message_text(document["encapIP"]),
            next_hop=message_text(document["nextHop"]),
            router_subnet=message_text(document["routerSubnet"]),
            error=message_text(document["error"]),
        )
    except (KeyError, TypeError, ValueError, RecursionError):
        return None


def _address(found: Any) -> DpuAddress:
    return DpuAddress(message_text(found["address"]), message_text(found["link"]), Attachment(found["attachment"]))
