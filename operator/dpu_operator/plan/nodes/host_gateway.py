"""The subnet and the next hop of a host, for a DPU whose own address is in another subnet.

ovnkube in DPU mode takes both from the DPU. Where the host is elsewhere, the one of central OVN ends ("could not find subnet
on DPU matching node IP"), and later ones lead the host's pods to the DPU's default gateway, which is no neighbour of theirs.
What is right is on the host's neighbours: ovnkube writes its gateway to each Node on which it runs.
"""

import functools
import ipaddress
from collections import Counter
from collections.abc import Iterable
from collections.abc import Set as AbstractSet

from dpu_operator.kinds import Obj
from dpu_operator.plan.nodes.mac_addresses import GATEWAY_ANNOTATION, annotated
from dpu_operator.plan.objects import list_at, name_of

Gateway = tuple[ipaddress.IPv4Network, ipaddress.IPv4Address]
"""A subnet, and the next hop in it."""


class Gateways:
    """The gateways of a tenant's nodes. Of several whose subnets have a host, that of most nodes counts.

    Args:
        nodes: the tenant's Nodes.
        served: names of those that a DPU serves: what is written there came from here, and would never change.

    """

    def __init__(self, nodes: Iterable[Obj], served: AbstractSet[str]) -> None:
        found = Counter(gateway for node in nodes if name_of(node) not in served and (gateway := _gateway(node)))
        self._ranked = sorted(found, key=lambda gateway: (-found[gateway], gateway))
        self._ranks: dict[int, dict[int, int]] = {}
        """By netmask and network address: each rack may have a subnet of its own."""
        for rank, (subnet, _) in enumerate(self._ranked):
            self._ranks.setdefault(int(subnet.netmask), {}).setdefault(int(subnet.network_address), rank)

    def of_host(self, host: str, dpu: str) -> Gateway | None:
        """The gateway of a host, given both IPv4 addresses; None where the DPU is its neighbour, or where nobody knows."""
        theirs, own = machine_address(host), machine_address(dpu)
        if theirs is None or own is None:
            return None
        ranks = [known[subnet] for mask, known in self._ranks.items() if (subnet := int(theirs) & mask) in known]
        found = self._ranked[min(ranks)] if ranks else None
        return None if found is None or own in found[0] else found


@functools.lru_cache(maxsize=16_384)  # each plan asks for those of all its DPUs and hosts
def machine_address(text: str) -> ipaddress.IPv4Address | None:
    """The IPv4 address; None where it is none, or none that a machine can have."""
    try:
        address = ipaddress.IPv4Address(text)
    except ValueError:
        return None
    odd = address.is_unspecified or address.is_loopback or address.is_multicast or address.is_link_local
    return None if odd or address.is_reserved else address


def _gateway(node: Obj) -> Gateway | None:
    written = annotated(node, GATEWAY_ANNOTATION)
    for address in list_at(written, "default", "ip-addresses"):
        for hop in list_at(written, "default", "next-hops"):
            try:
                network, nexthop = ipaddress.IPv4Interface(address).network, ipaddress.IPv4Address(hop)
            except ValueError:
                continue
            if network.prefixlen and nexthop in network:
                return network, nexthop
    return None
