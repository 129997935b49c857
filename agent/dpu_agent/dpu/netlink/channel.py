"""Blocking netlink requests, using pyroute2's message classes on a plain socket.

pyroute2's own blocking sockets each run an asyncio loop, are tied to one thread, and have no timeout. `import pyroute2`
also loads 330 modules, which takes 26 MiB and more than the whole time budget of `dpu-agent apply --dry-run`. Its
message classes, the part that is easy to get wrong, cost a tenth of that.

A socket timeout would not bound a request, so callers run them through `abandonable.py`.
"""

import contextlib
import errno
import importlib.util
import os
import socket
import struct
import sys
from collections.abc import Callable, Iterator
from typing import Any, Self


@contextlib.contextmanager
def _skip_package_init(package: str) -> Iterator[None]:
    """Import submodules of a package without running its `__init__`, which would import everything.

    They are removed from `sys.modules` afterwards, so a later import of the package works normally.
    """
    spec = None if package in sys.modules else importlib.util.find_spec(package)
    if spec is None:
        yield
        return
    sys.modules[package] = importlib.util.module_from_spec(spec)
    try:
        yield
    finally:
        for name in [each for each in sys.modules if each.partition(".")[0] == package]:
            del sys.modules[name]


with _skip_package_init("pyroute2"):
    from pyroute2.netlink import ctrlmsg, genlmsg, nla, nlmsg

__all__ = [
    "Channel",
    "Family",
    "Message",
    "NetlinkError",
    "ctrlmsg",
    "family",
    "genlmsg",
    "nla",
    "nlmsg",
]

Message = Any
"""A pyroute2 message. pyroute2 has no type hints."""

# linux/netlink.h
_ERROR, _DONE = 2, 3
_REQUEST, _ACK, _DUMP = 0x1, 0x4, 0x300
_INTERRUPTED = 0x10
_SOL_NETLINK, _ADD_MEMBERSHIP, _CAP_ACK, _EXT_ACK = 270, 1, 10, 11
_HEADER = struct.Struct("=IHHII")
_ERRNO = struct.Struct("=i")
_WINDOW = 65536  # bytes; the largest datagram that the kernel sends in a dump
_DUMPS = 5  # attempts at a dump that concurrent changes interrupt
# linux/genetlink.h
_GENERIC, _CTRL, _GETFAMILY = 16, 0x10, 3


class NetlinkError(Exception):
    """The kernel responded with an error.

    Args:
        code: errno, positive.
        message: the extended ACK message, verbatim, or empty if there is none.

    """

    def __init__(self, code: int, message: str) -> None:
        super().__init__(code, message)
        self.code = code
        self.message = message

    def __str__(self) -> str:
        return self.message or os.strerror(self.code)


def _opened(protocol: int) -> socket.socket:
    return socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, protocol)


class Channel:
    """A netlink socket. The caller must close it, and use it from one thread at a time.

    Raises:
        OSError: this kernel lacks the protocol.

    """

    def __init__(self, protocol: int) -> None:
        self._socket = _opened(protocol)
        try:
            # Request the kernel's error message, and omit the copy of the request that would precede it.
            self._socket.setsockopt(_SOL_NETLINK, _CAP_ACK, 1)
            self._socket.setsockopt(_SOL_NETLINK, _EXT_ACK, 1)
            self._socket.bind((0, 0))
        except OSError:
            self._socket.close()
            raise
        self._sequence = 0

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        self._socket.close()

    def fileno(self) -> int:
        return self._socket.fileno()

    def join(self, group: int) -> None:
        """Subscribe to a multicast group."""
        self._socket.setsockopt(_SOL_NETLINK, _ADD_MEMBERSHIP, group)

    def events(self) -> list[bytes]:
        """Return the messages of the next datagram, including their headers. Block until one arrives.

        Raises:
            OSError: ENOBUFS: events were lost.

        """
        return [data for _, _, _, data in _split(self._socket.recv(_WINDOW))]

    def request(self, message: Message, kind: int, reply: type[Message]) -> list[Message]:
        """Send a request and return the responses that precede its acknowledgement.

        Args:
            message: the request, not yet encoded.
            kind: the message type (nlmsg_type).
            reply: the class to decode responses with.

        Raises:
            NetlinkError: the kernel returned an error.

        """
        message["header"].update(type=kind, flags=_REQUEST | _ACK)
        return self._exchange(message, reply)

    def dump(
        self,
        message: Message,
        kind: int,
        reply: type[Message],
        *,
        wanted: Callable[[bytes], bool] = bool,
    ) -> list[Message]:
        """Request a dump; see `request`. Retry if a concurrent change interrupts it, and return the last result.

        `wanted` filters the raw messages. Decoding costs a hundred times more than filtering, and a node has many
        routes.
        """
        found: list[Message] = []
        for _ in range(_DUMPS):
            request = type(message)()
            request.setvalue(message)
            request["header"].update(type=kind, flags=_REQUEST | _DUMP)
            found = self._exchange(request, reply, wanted)
            if not any(each["header"]["flags"] & _INTERRUPTED for each in found):
                break
        return found

    def _exchange(
        self, message: Message, reply: type[Message], wanted: Callable[[bytes], bool] = bool
    ) -> list[Message]:
        self._sequence += 1
        message["header"].update(sequence_number=self._sequence, pid=0)
        message.encode()
        self._socket.sendto(bytes(message.data), (0, 0))
        found: list[Message] = []
        while True:
            for kind_of, sequence, sender_flags, data in self._receive():
                if sequence != self._sequence:
                    continue  # left over from an earlier request
                if kind_of in (_ERROR, _DONE):
                    _raise_on_error(data, capped=kind_of == _ERROR)
                    if kind_of == _DONE and sender_flags & _INTERRUPTED and found:
                        found[-1]["header"]["flags"] |= _INTERRUPTED
                    return found
                if not wanted(data):
                    continue
                decoded = reply(data)
                decoded.decode()
                found.append(decoded)

    def _receive(self) -> list[tuple[int, int, int, bytes]]:
        data, (sender, _) = self._socket.recvfrom(_WINDOW)
        return _split(data) if sender == 0 else []  # other processes can send here too; trust only the kernel


class Family:
    """A generic netlink family of this kernel: its message type and its multicast groups by name."""

    def __init__(self, kind: int, groups: dict[str, int]) -> None:
        self.kind = kind
        self.groups = groups


def family(name: str) -> Family:
    """Look up a generic netlink family.

    Raises:
        NetlinkError: ENOENT: this kernel has no such family (or it is not loaded).
        OSError: this kernel has no generic netlink.

    """
    request: Message = ctrlmsg()
    request["cmd"], request["version"] = _GETFAMILY, 1
    request["attrs"] = [("CTRL_ATTR_FAMILY_NAME", name)]
    with Channel(_GENERIC) as channel:
        responses = channel.request(request, _CTRL, ctrlmsg)
    if not responses:
        raise NetlinkError(errno.ENOENT, "")
    groups = {
        group.get_attr("CTRL_ATTR_MCAST_GRP_NAME"): group.get_attr("CTRL_ATTR_MCAST_GRP_ID")
        for group in responses[0].get_attr("CTRL_ATTR_MCAST_GROUPS") or []
    }
    return Family(responses[0].get_attr("CTRL_ATTR_FAMILY_ID"), groups)


class _Acknowledgement(nlmsg):  # type: ignore[misc]
    """NLMSG_ERROR of a socket with NETLINK_CAP_ACK: errno, the request's header, then the extended error."""

    fields = (("error", "i"), ("length", "I"), ("type", "H"), ("flags", "H"), ("sequence", "I"), ("pid", "I"))
    nla_map = ((1, "MSG", "asciiz"),)


class _Done(nlmsg):  # type: ignore[misc]
    """NLMSG_DONE: the dump's errno, then the extended error."""

    fields = (("error", "i"),)
    nla_map = ((1, "MSG", "asciiz"),)


def _raise_on_error(data: bytes, *, capped: bool) -> None:
    # Both start with the errno. It is usually 0, and then the rest need not be decoded.
    if len(data) < _HEADER.size + _ERRNO.size or _ERRNO.unpack_from(data, _HEADER.size)[0] >= 0:
        return
    ending: Message = (_Acknowledgement if capped else _Done)(data)
    ending.decode()
    raise NetlinkError(-ending["error"], ending.get_attr("MSG") or "")


def _split(data: bytes) -> list[tuple[int, int, int, bytes]]:
    """Split a datagram into (type, sequence number, flags, raw message) tuples."""
    found = []
    offset = 0
    while offset + _HEADER.size <= len(data):
        length, kind, flags, sequence, _ = _HEADER.unpack_from(data, offset)
        if not _HEADER.size <= length <= len(data) - offset:
            break
        found.append((kind, sequence, flags, data[offset : offset + length]))
        offset += (length + 3) & ~3
    return found
