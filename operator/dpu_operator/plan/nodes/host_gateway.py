"""Finds the subnet and the next hop of a host whose DPU has an address in another subnet.

In DPU mode, ovnkube takes both from the DPU. If the host is in another subnet, ovnkube with central OVN exits ("could
not find subnet on DPU matching node IP"), and later versions route the host's pods to the DPU's default gateway, which
they cannot reach. The correct values come from other nodes in the host's subnet, because ovnkube records its gateway on
each Node where it runs.
"""

import contextlib
import functools
import ipaddress
from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from collections.abc import Set as AbstractSet
from typing import TypeVar

from dpu_operator.model.fields import list_at, name_of, text_at
from dpu_operator.model.kinds import Obj
from dpu_operator.plan.nodes.mac_addresses import ANNOTATION_LIMIT, ENCAP_ANNOTATION, GATEWAY_ANNOTATION, annotated

Gateway = tuple[ipaddress.IPv4Network, ipaddress.IPv4Address]
"""A subnet and its next hop."""
ADDRESS_LIMIT = 16
"""Addresses, and next hops, in a Node's gateway annotation. Real ones have one of each per IP family."""

_Parsed = TypeVar("_Parsed")


class Gateways:
    """The gateways of a tenant's nodes. If several subnets contain a host, the gateway that most nodes use wins.

    The nodes in `served` are ignored. Their DPUs wrote values that came from here, so an error would never clear.
    """

    def __init__(self, nodes: Iterable[Obj], served: AbstractSet[str]) -> None:
        found: Counter[Gateway] = Counter()
        self._ignored: list[tuple[str, str]] = []
        for node in nodes:
            written = None if name_of(node) in served else annotated(node, GATEWAY_ANNOTATION)
            addresses = list_at(written, "default", "ip-addresses")
            hops = list_at(written, "default", "next-hops")
            if excess := _too_long(node):
                self._ignored.append((name_of(node), excess))
            if max(len(addresses), len(hops)) > ADDRESS_LIMIT:
                excess = f"{GATEWAY_ANNOTATION} has more than {ADDRESS_LIMIT} addresses or next hops"
                self._ignored.append((name_of(node), excess))
            elif hops and (gateway := _gateway(addresses, hops)):
                found[gateway] += 1
        self._ranked = sorted(found, key=lambda gateway: (-found[gateway], gateway))
        self._ranks: dict[int, dict[int, int]] = {}
        """By netmask and network address: each rack may have a subnet of its own."""
        for rank, (subnet, _) in enumerate(self._ranked):
            self._ranks.setdefault(int(subnet.netmask), {}).setdefault(int(subnet.network_address), rank)

    @property
    def remarks(self) -> list[str]:
        """A message that names the first Node with an annotation over a limit; empty if there is none."""
        if not self._ignored:
            return []
        name, excess = min(self._ignored)
        nodes = len({name for name, _ in self._ignored})
        total = f" ({nodes} Nodes have such an annotation)" if nodes > 1 else ""
        what = f"On the tenant's Node {name}, annotation {excess}, so it is ignored{total}."
        return [f"{what} Remove it, and restart ovnkube on that node."]

    def of_host(self, host: str, dpu: str, current: Gateway | None = None) -> Gateway | None:
        """Return the host's gateway, given the host and DPU addresses. None if unknown, or if they share a subnet.

        The DPU keeps its `current` one if no node shows any. Otherwise, the hand-over or removal of a subnet's last
        ordinary node would restart all DPUs of that subnet, without a next hop.
        """
        theirs = machine_address(host)
        own = machine_address(dpu)
        if theirs is None or own is None:
            return None
        ranks = [known[subnet] for mask, known in self._ranks.items() if (subnet := int(theirs) & mask) in known]
        found = self._ranked[min(ranks)] if ranks else None
        if found is None and current is not None and theirs in current[0]:
            found = current
        return None if found is None or own in found[0] else found


@functools.lru_cache(maxsize=16_384)  # each plan parses the addresses of all DPUs and hosts
def machine_address(text: str) -> ipaddress.IPv4Address | None:
    """Parse an IPv4 address. Return None if it is invalid or cannot be assigned to a machine."""
    try:
        address = ipaddress.IPv4Address(text)
    except ValueError:
        return None
    odd = address.is_unspecified or address.is_loopback or address.is_multicast or address.is_link_local
    return None if odd or address.is_reserved else address


@functools.lru_cache(maxsize=1024)  # many DPUs have the same
def stored_gateway(subnet: str, nexthop: str) -> Gateway | None:
    """Parse the gateway in a DPU's variables. Return None if it is not valid."""
    return _gateway([subnet], [nexthop])


def _too_long(node: Obj) -> str:
    """Return a phrase that names the Node's gateway or tunnel annotation if it exceeds the size limit, or ''."""
    for annotation in (GATEWAY_ANNOTATION, ENCAP_ANNOTATION):
        if len(text_at(node, "metadata", "annotations", annotation)) > ANNOTATION_LIMIT:
            return f"{annotation} has more than {ANNOTATION_LIMIT} characters"
    return ""


def _gateway(addresses: list[object], hops: list[object]) -> Gateway | None:
    """Return the first subnet that contains one of the next hops, with that hop."""
    nexthops = list(_valid(hops, ipaddress.IPv4Address))
    for interface in _valid(addresses, ipaddress.IPv4Interface):
        for nexthop in nexthops:
            if interface.network.prefixlen and nexthop in interface.network:
                return interface.network, nexthop
    return None


def _valid(values: list[object], parse: Callable[[str], _Parsed]) -> Iterator[_Parsed]:
    for value in values:
        if isinstance(value, str):
            with contextlib.suppress(ValueError):
                yield parse(value)
