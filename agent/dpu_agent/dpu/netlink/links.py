"""Links, addresses, routes and qdiscs of the machine, through pyroute2's `IPRoute`."""

import socket
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import contextmanager
from typing import NamedTuple, TypeVar

from pyroute2 import IPRoute, NetlinkError
from pyroute2.netlink import NLM_F_ACK, NLM_F_CREATE, NLM_F_DUMP, NLM_F_REQUEST, nlmsg, rtnl
from pyroute2.netlink.nlsocket import NetlinkSocket
from pyroute2.netlink.rtnl.tcmsg import tcmsg

from dpu_agent.dpu.abandonable import AbandonableCalls
from dpu_agent.dpu.events import Events
from dpu_agent.dpu.netlink.channel import Channel, Message, complete_dump, event_socket
from dpu_agent.machine import MachineError, Wake, Watch
from dpu_agent.model.observation import DefaultRoute, IpAddress, IpNetwork

_T = TypeVar("_T")

SECONDS = 3.0
"""Timeout for a query. Queries are normally fast, but a driver that is resetting can hold the RTNL lock."""
SET_SECONDS = 20.0
"""Timeout for a change. Changing an mlx5 representor's MTU recreates its queues."""

# From the kernel's uapi linux/rtnetlink.h.
_MAIN = 254  # RT_TABLE_MAIN
_UNICAST = 1  # RTN_UNICAST
_SCOPE_LINK = 253  # RT_SCOPE_LINK; narrower scopes (host, nowhere) have higher numbers
_NO_STATISTICS = 8  # RTEXT_FILTER_SKIP_STATS
_NEW_CHAIN = 100  # RTM_NEWCHAIN
_GET_CHAIN = 102  # RTM_GETCHAIN
_BLOCK_INDEX = -1  # TCM_IFINDEX_MAGIC_BLOCK; the message's parent is then the number of a block


class _QdiscMessage(nlmsg):  # type: ignore[misc]
    """A qdisc with the attribute for shared blocks, which pyroute2's `tcmsg` lacks."""

    fields = tcmsg.fields
    nla_map = ((1, "TCA_KIND", "asciiz"), (13, "TCA_INGRESS_BLOCK", "uint32"))


class _ChainMessage(nlmsg):  # type: ignore[misc]
    """A chain of tc rules, for which pyroute2 has no message."""

    fields = tcmsg.fields
    nla_map = ((11, "TCA_CHAIN", "uint32"),)


class NetworkLink(NamedTuple):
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
        return self._query(_carrying)

    def ip_network(self) -> IpNetwork:
        return self._query(_ip_network)

    def lent(self, netdev: str) -> bool:
        # A macvlan adds its MAC address to its parent's filter list, even from another network namespace.
        try:
            index = socket.if_nametoindex(netdev)
        except OSError:
            return False
        entries = self._query(lambda kernel: complete_dump(kernel, lambda: kernel.fdb("dump")))
        addresses = [each.get_attr("NDA_LLADDR") for each in entries if each["ifindex"] == index]
        return any(address and not int(address[:2], 16) & 1 for address in addresses)  # the lowest bit means multicast

    def ingress_blocks(self) -> Mapping[int, int]:
        qdiscs = self._query(_qdiscs)
        return {each["index"]: block for each in qdiscs if (block := each.get_attr("TCA_INGRESS_BLOCK"))}

    @contextmanager
    def without_ingress_qdisc(self, netdev: str) -> Iterator[bool]:
        def find(kernel: Channel) -> Message | None:
            index = socket.if_nametoindex(netdev)
            own = (each for each in _qdiscs(kernel) if each["index"] == index)
            return next((each for each in own if each.get_attr("TCA_KIND") == "ingress"), None)

        qdisc = self._query(find)
        if qdisc is None:
            yield False
            return
        self._change_qdisc(netdev, rtnl.RTM_DELQDISC, qdisc)
        try:
            yield True
        finally:
            # Open vSwitch adds the qdisc only when it opens a port (lib/netdev-offload-tc.c, netdev_tc_init_flow_api).
            self._change_qdisc(netdev, rtnl.RTM_NEWQDISC, qdisc)

    def _change_qdisc(self, netdev: str, command: int, qdisc: Message) -> None:
        """Delete this qdisc, or create one like it. A bond's member then joins the bond's block again."""
        request = _QdiscMessage()
        request.update({key: qdisc[key] for key in ("index", "handle", "parent")})
        request["attrs"] = [("TCA_KIND", "ingress")]
        adding = command == rtnl.RTM_NEWQDISC
        if adding and (block := qdisc.get_attr("TCA_INGRESS_BLOCK")):
            request["attrs"].append(("TCA_INGRESS_BLOCK", block))

        def send() -> None:
            with NetlinkSocket(family=socket.NETLINK_ROUTE, ext_ack=True) as kernel:
                list(kernel.nlm_request(request, command, NLM_F_REQUEST | NLM_F_ACK | (NLM_F_CREATE if adding else 0)))

        what = f"The ingress qdisc of {netdev} cannot be {'added again' if adding else 'deleted'}"
        try:
            self._calls.run(f"The network interface {netdev}", send, seconds=SET_SECONDS)
        except NetlinkError as error:
            hint = "See `dmesg` for driver errors. A restart of ovs-vswitchd recreates the qdisc."
            raise MachineError(f"{what}: {error.args[1]}.", hint, errno=error.code) from error
        except OSError as error:
            raise _transport_error(what, error) from error

    def flush_block(self, block: int) -> None:
        what = f"The rules in tc block {block} cannot be deleted"
        try:
            self._calls.run(f"The tc block {block}", lambda: _flush_block(block), seconds=SET_SECONDS)
        except NetlinkError as error:
            hint = "See `dmesg` for driver errors, and reboot the DPU."
            raise MachineError(f"{what}: {error.args[1]}.", hint, errno=error.code) from error
        except OSError as error:
            raise _transport_error(what, error) from error

    def set_link(self, netdev: str, *, up: bool, mtu: int | None) -> None:
        what = f"{netdev} cannot be set"
        try:
            index = socket.if_nametoindex(netdev)
        except OSError as error:
            raise MachineError(f"{what}: there is no such network interface.", "Wait for it to appear.") from error
        changes = ({"state": "up"} if up else {}) | ({} if mtu is None else {"mtu": mtu})

        def send() -> None:
            with IPRoute(ext_ack=True) as kernel:
                kernel.link("set", index=index, **changes)

        try:
            self._calls.run(f"The network interface {netdev}", send, seconds=SET_SECONDS)
        except NetlinkError as error:
            raise MachineError(
                f"{what} to MTU {mtu}: {error.args[1]}." if mtu is not None else f"{what} up: {error.args[1]}.",
                "See `dmesg` for driver errors, and `ip -d link show` for the MTU limits.",
                errno=error.code,
            ) from error
        except OSError as error:
            raise _transport_error(what, error) from error

    def watch(self, wake: Wake) -> Watch:
        def subscribe() -> socket.socket:
            with IPRoute() as kernel:
                kernel.bind(rtnl.RTMGRP_LINK)
                return event_socket(kernel)

        try:
            events = self._calls.run("The subscription to link events", subscribe, seconds=SECONDS)
        except OSError as error:
            raise _transport_error("The network interfaces cannot be watched", error) from error
        # Every event is relevant, so none is decoded. Reading one byte discards the rest of the datagram.
        return Events("links", events.fileno(), lambda: bool(events.recv(1)), wake, events.close)

    def _query(self, query: Callable[[Channel], _T]) -> _T:
        def dump() -> _T:
            with IPRoute(ext_ack=True) as kernel:
                return query(kernel)

        try:
            return self._calls.run("The kernel's rtnetlink interface", dump, seconds=SECONDS)
        except NetlinkError as error:
            raise MachineError(
                f"The network interfaces cannot be listed: {error.args[1]}.", "Run the agent as root.", errno=error.code
            ) from error
        except OSError as error:
            raise _transport_error("The network interfaces cannot be listed", error) from error


def _qdiscs(kernel: Channel) -> list[Message]:
    kernel.register_policy(rtnl.RTM_NEWQDISC, _QdiscMessage)
    return complete_dump(kernel, kernel.get_qdiscs)


def _flush_block(block: int) -> None:
    """Empty each chain, by a deletion that names no priority (Linux, net/sched/cls_api.c, `tc_del_tfilter`)."""

    def request(*attributes: tuple[str, int]) -> _ChainMessage:
        message = _ChainMessage()
        message.update({"index": _BLOCK_INDEX, "parent": block, "attrs": list(attributes)})
        return message

    with NetlinkSocket(family=socket.NETLINK_ROUTE, ext_ack=True) as kernel:
        kernel.register_policy(_NEW_CHAIN, _ChainMessage)
        chains = complete_dump(kernel, lambda: kernel.nlm_request(request(), _GET_CHAIN, NLM_F_REQUEST | NLM_F_DUMP))
        for chain in chains:
            deletion = request(("TCA_CHAIN", chain.get_attr("TCA_CHAIN")))
            list(kernel.nlm_request(deletion, rtnl.RTM_DELTFILTER, NLM_F_REQUEST | NLM_F_ACK))


def _carrying(kernel: Channel) -> frozenset[str]:
    used = {each["index"] for each in complete_dump(kernel, kernel.get_addr) if each["scope"] < _SCOPE_LINK}
    # `get_default_routes` would end the dump at the first datagram that has no default route.
    for route in complete_dump(kernel, lambda: kernel.route("dump")):
        used.update(_default_hops(route))
    if not used:
        return frozenset()  # typical at boot; skips the link dump, which is the slowest part
    found = complete_dump(kernel, lambda: kernel.link("dump", ext_mask=_NO_STATISTICS))
    links = {each["index"]: _link(each) for each in found}
    return frozenset(links[index].name for index in spread(used, links) if index in links)


def _ip_network(kernel: Channel) -> IpNetwork:
    names = dict(socket.if_nameindex())
    addresses = [
        IpAddress(names[each["index"]], each.get_attr("IFA_LOCAL"))
        for each in complete_dump(kernel, lambda: kernel.get_addr(family=socket.AF_INET))
        if each["scope"] < _SCOPE_LINK and each["index"] in names
    ]
    routes = [
        DefaultRoute(names[index], gateway)
        for route in complete_dump(kernel, lambda: kernel.route("dump", family=socket.AF_INET))
        for index, gateway in _default_hops(route).items()
        if gateway and index in names
    ]
    return IpNetwork(tuple(addresses), tuple(routes))


def _default_hops(route: Message) -> dict[int, str | None]:
    """Return a route's gateways by the index of their output link, if it is a default route in the main table."""
    table = route.get_attr("RTA_TABLE") or route["table"]
    if route["dst_len"] or route["type"] != _UNICAST or table != _MAIN:
        return {}
    hops = [(route.get_attr("RTA_OIF"), route), *((hop["oif"], hop) for hop in route.get_attr("RTA_MULTIPATH") or ())]
    return {index: hop.get_attr("RTA_GATEWAY") for index, hop in hops if index}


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
    below = 0 if message.get_attr("IFLA_LINK_NETNSID") is not None else message.get_attr("IFLA_LINK") or 0
    return NetworkLink(message.get_attr("IFLA_IFNAME") or "", below=below, master=message.get_attr("IFLA_MASTER") or 0)


def _transport_error(what: str, error: OSError) -> MachineError:
    return MachineError(f"{what}: {error}.", "Run the agent as root, on the DPU's own kernel.")
