"""Links, addresses, routes and qdiscs of the machine, over rtnetlink.

Constants come from the kernel's uapi linux/rtnetlink.h, linux/if_link.h and linux/if_addr.h. pyroute2's own message
classes cover every attribute of every link type, and take 40 ms and 2 MiB to import.
"""

import socket
import struct
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass

from dpu_agent.dpu.abandonable import AbandonableCalls
from dpu_agent.dpu.events import Events
from dpu_agent.dpu.netlink import channel as netlink
from dpu_agent.dpu.netlink.channel import Message
from dpu_agent.machine import MachineError, Wake, Watch

SECONDS = 3.0
"""Timeout for a query. Queries are normally fast, but a driver that is resetting can hold the RTNL lock."""
SET_SECONDS = 20.0
"""Timeout for a change. Changing an mlx5 representor's MTU recreates its queues."""

_ROUTE = 0  # NETLINK_ROUTE
_NEWLINK, _GETLINK, _GETADDR, _GETROUTE, _GETNEIGH, _GETQDISC = 16, 18, 22, 26, 30, 38
_LINK_GROUP = 1  # RTNLGRP_LINK
_BRIDGE = 7  # AF_BRIDGE
_MAIN = 254  # RT_TABLE_MAIN
_UNICAST = 1  # RTN_UNICAST
_SCOPE_LINK = 253  # RT_SCOPE_LINK; narrower scopes (host, nowhere) have higher numbers
_UP = 0x1  # IFF_UP
_NO_STATISTICS = 8  # RTEXT_FILTER_SKIP_STATS


class LinkMessage(netlink.nlmsg):  # type: ignore[misc]
    """`struct ifinfomsg`."""

    fields = (
        ("family", "B"), ("pad", "B"), ("device_type", "H"), ("index", "i"), ("flags", "I"), ("change", "I"),
    )  # fmt: skip
    nla_map = (
        (3, "IFNAME", "asciiz"),
        (4, "MTU", "uint32"),
        (5, "LINK", "uint32"),
        (10, "MASTER", "uint32"),
        (29, "EXT_MASK", "uint32"),
        (37, "LINK_NETNSID", "int32"),
    )


class AddressMessage(netlink.nlmsg):  # type: ignore[misc]
    """`struct ifaddrmsg`."""

    fields = (("family", "B"), ("prefixlen", "B"), ("flags", "B"), ("scope", "B"), ("index", "I"))


class RouteMessage(netlink.nlmsg):  # type: ignore[misc]
    """`struct rtmsg`."""

    fields = (
        ("family", "B"), ("dst_len", "B"), ("src_len", "B"), ("tos", "B"),
        ("table", "B"), ("proto", "B"), ("scope", "B"), ("type", "B"), ("flags", "I"),
    )  # fmt: skip
    nla_map = ((4, "OIF", "uint32"), (9, "MULTIPATH", "cdata"), (15, "TABLE", "uint32"))


class ForwardingMessage(netlink.nlmsg):  # type: ignore[misc]
    """`struct ndmsg`, for an entry in the list of MAC addresses that a netdev accepts."""

    fields = (
        ("family", "B"), ("pad1", "B"), ("pad2", "H"), ("index", "i"), ("state", "H"), ("flags", "B"), ("type", "B"),
    )  # fmt: skip
    nla_map = ((2, "LLADDR", "cdata"),)


class QdiscMessage(netlink.nlmsg):  # type: ignore[misc]
    """`struct tcmsg`."""

    fields = (
        ("family", "B"), ("pad1", "B"), ("pad2", "H"), ("index", "i"), ("handle", "I"), ("parent", "I"), ("info", "I"),
    )  # fmt: skip
    nla_map = ((13, "INGRESS_BLOCK", "uint32"),)


_INGRESS = struct.pack("=I", 0xFFFFFFF1)  # TC_H_INGRESS
_PARENT = 28  # offset of tcm_parent in a qdisc message
_DST_LEN = 17  # offset of rtm_dst_len, including the 16 bytes of `struct nlmsghdr`
_NEXTHOP = struct.Struct("=HBBi")  # struct rtnexthop: length, flags, hops, interface


@dataclass(frozen=True, slots=True)
class NetworkLink:
    """A link, with the indexes of its parent and its master."""

    name: str
    below: int = 0
    """The parent of a VLAN or similar link."""
    master: int = 0
    """The bond or bridge that it is a port of."""


class KernelLinks:
    """Implements `machine.Links` in this process's network namespace, which is the host namespace."""

    def __init__(self) -> None:
        self._calls = AbandonableCalls(
            "Wait: a driver may be resetting. If this persists, see `dmesg`, and reboot the DPU."
        )

    def carrying(self) -> frozenset[str]:
        addresses = self._list(AddressMessage(), _GETADDR)
        used = {each["index"] for each in addresses if each["scope"] < _SCOPE_LINK}
        for route in self._list(RouteMessage(), _GETROUTE, lambda data: data[_DST_LEN] == 0):
            used.update(default_route(route))
        if not used:
            return frozenset()  # typical at boot; skips the link dump, which is the slowest part
        links = {each["index"]: _link(each) for each in self._list(LinkMessage(), _GETLINK)}
        return frozenset(links[index].name for index in spread(used, links) if index in links)

    def lent(self, netdev: str) -> bool:
        # A macvlan adds its MAC address to its parent's filter list, even from another network namespace.
        try:
            index = socket.if_nametoindex(netdev)
        except OSError:
            return False
        request: Message = LinkMessage()
        request["family"], request["index"] = _BRIDGE, index
        entries = self._list(request, _GETNEIGH, reply=ForwardingMessage)
        addresses = [each.get_attr("LLADDR") for each in entries if each["index"] == index]
        return any(address and not address[0] & 1 for address in addresses)

    def ingress_blocks(self) -> Mapping[int, int]:
        qdiscs = self._list(QdiscMessage(), _GETQDISC, lambda data: data[_PARENT : _PARENT + 4] == _INGRESS)
        return {each["index"]: block for each in qdiscs if (block := each.get_attr("INGRESS_BLOCK"))}

    def set_link(self, netdev: str, *, up: bool, mtu: int | None) -> None:
        what = f"{netdev} cannot be set"
        try:
            index = socket.if_nametoindex(netdev)
        except OSError as error:
            raise MachineError(f"{what}: there is no such network interface.", "Wait for it to appear.") from error
        message: Message = LinkMessage()
        message["index"] = index
        message["flags"], message["change"] = (_UP, _UP) if up else (0, 0)
        message["attrs"] = [] if mtu is None else [("MTU", mtu)]

        def send() -> None:
            with netlink.Channel(_ROUTE) as channel:
                channel.request(message, _NEWLINK, LinkMessage)

        try:
            self._calls.run(f"The network interface {netdev}", send, seconds=SET_SECONDS)
        except netlink.NetlinkError as error:
            raise MachineError(
                f"{what} to MTU {mtu}: {error}." if mtu is not None else f"{what} up: {error}.",
                "See `dmesg` for driver errors, and `ip -d link show` for the MTU limits.",
                errno=error.code,
            ) from error
        except OSError as error:
            raise _transport_error(what, error) from error

    def watch(self, wake: Wake) -> Watch:
        try:
            channel = netlink.Channel(_ROUTE)
            channel.join(_LINK_GROUP)
        except OSError as error:
            raise _transport_error("The network interfaces cannot be watched", error) from error
        return Events("links", channel.fileno(), lambda: bool(channel.events()), wake, channel.close)

    def _list(
        self,
        message: Message,
        kind: int,
        wanted: Callable[[bytes], bool] = bool,
        reply: type[Message] | None = None,
    ) -> list[Message]:
        if kind == _GETLINK:
            message["attrs"] = [("EXT_MASK", _NO_STATISTICS)]

        def dump() -> list[Message]:
            with netlink.Channel(_ROUTE) as channel:
                return channel.dump(message, kind, reply or type(message), wanted=wanted)

        try:
            return self._calls.run("The kernel's rtnetlink interface", dump, seconds=SECONDS)
        except netlink.NetlinkError as error:
            raise MachineError(
                f"The network interfaces cannot be listed: {error}.", "Run the agent as root.", errno=error.code
            ) from error
        except OSError as error:
            raise _transport_error("The network interfaces cannot be listed", error) from error


def default_route(route: Message) -> frozenset[int]:
    """Return the indexes of a route's output links if it is a default route in the main table."""
    table = route.get_attr("TABLE") or route["table"]
    if route["dst_len"] or route["type"] != _UNICAST or table != _MAIN:
        return frozenset()
    single = route.get_attr("OIF")
    return frozenset([*([single] if single else []), *_nexthops(route.get_attr("MULTIPATH") or b"")])


def _nexthops(several: bytes) -> Iterator[int]:
    while len(several) >= _NEXTHOP.size:
        length, _, _, index = _NEXTHOP.unpack_from(several)
        yield index
        several = several[max(length + 3 & ~3, _NEXTHOP.size) :]


def spread(used: Iterable[int], links: Mapping[int, NetworkLink]) -> frozenset[int]:
    """Return the used links and the links below them: a VLAN's parent, and the ports of a bond or bridge.

    Open vSwitch ports are not included. They all share one master, which has no address.
    """
    found: set[int] = set()
    todo = set(used)
    while todo:
        index = todo.pop()
        found.add(index)
        below = {links[index].below} if index in links else set()
        ports = {each for each, link in links.items() if link.master == index}
        todo |= ({each for each in below | ports if each in links}) - found
    return frozenset(found)


def _link(message: Message) -> NetworkLink:
    # If the parent is in another network namespace, its index is meaningless in this one.
    below = 0 if message.get_attr("LINK_NETNSID") is not None else message.get_attr("LINK") or 0
    return NetworkLink(message.get_attr("IFNAME") or "", below=below, master=message.get_attr("MASTER") or 0)


def _transport_error(what: str, error: OSError) -> MachineError:
    return MachineError(f"{what}: {error}.", "Run the agent as root, on the DPU's own kernel.")
