"""A fake kernel that speaks raw netlink without pyroute2, for cases that a real kernel cannot produce on demand."""

import socket
import struct
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field

HEADER = struct.Struct("=IHHII")
ERROR, DONE = 2, 3
CTRL, DEVLINK = 0x10, 0x1E
MULTI, ACK, INTERRUPTED, ACK_TLVS = 0x2, 0x4, 0x10, 0x200
GROUP = 17


def attribute(kind, payload):
    return struct.pack("=HH", 4 + len(payload), kind) + payload + b"\0" * (-len(payload) % 4)


def text(kind, value):
    return attribute(kind, value.encode() + b"\0")


def u8(kind, value):
    return attribute(kind, struct.pack("=B", value))


def u16(kind, value):
    return attribute(kind, struct.pack("=H", value))


def u32(kind, value):
    return attribute(kind, struct.pack("=I", value))


def message(kind, body, *, sequence=0, flags=0):
    return HEADER.pack(HEADER.size + len(body), kind, flags, sequence, 0) + body


def generic(command, *attributes):
    return struct.pack("=BBH", command, 1, 0) + b"".join(attributes)


def port(address, index, *attributes):
    """Return the body of a DEVLINK_CMD_PORT_NEW message."""
    return generic(7, text(1, "pci"), text(2, address), u32(3, index), *attributes)


@dataclass
class Refuse:
    """An error response, with the message of the extended acknowledgement."""

    code: int
    message: str = ""
    after: Sequence[bytes] | None = None
    """If set, a dump fails after these messages. Its error is then part of NLMSG_DONE."""


@dataclass
class Request:
    """A request that the code under test sent."""

    kind: int
    flags: int
    sequence: int
    data: bytes

    @property
    def dump(self):
        return self.flags & 0x300 == 0x300

    @property
    def command(self):
        return self.data[16]


Response = Sequence[bytes] | Refuse
"""Message bodies, or an error."""


@dataclass
class Kernel:
    """Responds to devlink requests with the result of `devlink`, and handles the family lookup itself."""

    devlink: Callable[[Request], Response]
    known: bool = True
    interrupted: int = 0
    """The number of dumps to flag as interrupted before one succeeds."""
    interrupted_at_end: bool = False
    """Whether only NLMSG_DONE has the flag."""
    requests: list[Request] = field(default_factory=list)
    sockets: list["Socket"] = field(default_factory=list)

    def respond(self, data, *, ext_ack):
        """Return the response's datagrams."""
        _, kind, flags, sequence, _ = HEADER.unpack_from(data)
        request = Request(kind, flags, sequence, data)
        self.requests.append(request)
        payload = self._family() if kind == CTRL else self.devlink(request)
        refusal = payload if isinstance(payload, Refuse) else Refuse(0, after=payload)
        code = struct.pack("=i", -refusal.code)
        extended = text(1, refusal.message) if refusal.message and ext_ack else b""
        end_flags = ACK_TLVS if extended else 0
        if not request.dump or refusal.after is None:
            found = [message(kind, body, sequence=sequence) for body in refusal.after or ()]
            # An error repeats the whole request, and an acknowledgement only its header.
            echo = data if refusal.code else data[: HEADER.size]
            end = message(ERROR, code + echo + extended, sequence=sequence, flags=end_flags)
            return [*found, end] if refusal.code or flags & ACK else found
        flagged = MULTI | (INTERRUPTED if self.interrupted > 0 else 0)
        self.interrupted -= 1
        each = MULTI if self.interrupted_at_end else flagged
        found = [message(kind, body, sequence=sequence, flags=each) for body in refusal.after]
        end_flags |= flagged if self.interrupted_at_end else MULTI
        return [*found, message(DONE, code + extended, sequence=sequence, flags=end_flags)]

    def _family(self):
        if not self.known:
            return Refuse(2)
        group = attribute(1, text(1, "config") + u32(2, GROUP))
        return [generic(1, u16(1, DEVLINK), text(2, "devlink"), u32(3, 1), attribute(7, group))]


class Socket(socket.socket):
    """A fake netlink socket for pyroute2's `use_socket`. Like the real kernel, it handles a request inside `send`."""

    def __init__(self, kernel, *, ext_ack=False):
        self.far, near = socket.socketpair(socket.AF_UNIX, socket.SOCK_DGRAM)
        super().__init__(fileno=near.detach())
        self.kernel = kernel
        self.ext_ack = ext_ack
        self.options = []
        kernel.sockets.append(self)

    def setsockopt(self, level, option, value):
        self.options.append((level, option, value))

    def bind(self, _): ...

    def send(self, data, _=0):
        for datagram in self.kernel.respond(bytes(data), ext_ack=self.ext_ack):
            self.far.send(datagram)
        return len(data)

    sendto = send
