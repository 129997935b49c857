"""A fake kernel that speaks raw netlink without pyroute2, for cases that a real kernel cannot produce on demand."""

import socket
import struct
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field

HEADER = struct.Struct("=IHHII")
ERROR, DONE = 2, 3
CTRL, DEVLINK = 0x10, 0x1E
INTERRUPTED = 0x10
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
    requests: list[Request] = field(default_factory=list)
    sockets: int = 0
    """The number of open sockets."""

    def respond(self, data):
        """Return the response as (datagram, sender) pairs."""
        _, kind, flags, sequence, _ = HEADER.unpack_from(data)
        request = Request(kind, flags, sequence, data)
        self.requests.append(request)
        payload = self._family() if kind == CTRL else self.devlink(request)
        if isinstance(payload, Refuse):
            return [(self._end(request, payload), 0)]
        extra = 0
        if request.dump and self.interrupted:
            self.interrupted -= 1
            extra = INTERRUPTED
        flagged = 2 | extra if request.dump else 0
        found = [(message(kind, body, sequence=sequence, flags=flagged), 0) for body in payload]
        return [*found, (self._end(request, None), 0)]

    def _family(self):
        if not self.known:
            return Refuse(2)
        group = attribute(1, text(1, "config") + u32(2, GROUP))
        return [generic(1, u16(1, DEVLINK), text(2, "devlink"), u32(3, 1), attribute(7, group))]

    def _end(self, request, refusal):
        payload = text(1, refusal.message) if refusal and refusal.message else b""
        code = struct.pack("=i", -refusal.code if refusal else 0)
        if request.dump and refusal is None:
            return message(DONE, code, sequence=request.sequence, flags=2)
        capped = request.data[: HEADER.size]
        return message(ERROR, code + capped + payload, sequence=request.sequence, flags=0x300 if payload else 0x100)


class Socket:
    """A fake netlink socket that is connected to a Kernel."""

    def __init__(self, kernel):
        self.kernel = kernel
        self.kernel.sockets += 1
        self.queue = []
        self.options = []
        self.far, self.near = socket.socketpair(socket.AF_UNIX, socket.SOCK_DGRAM)

    def setsockopt(self, level, option, value):
        self.options.append((level, option, value))

    def bind(self, _): ...

    def sendto(self, data, _):
        self.queue += self.kernel.respond(data)
        return len(data)

    def recvfrom(self, _):
        data, sender = self.queue.pop(0)
        return data, (sender, 0)

    def recv(self, size):
        return self.near.recv(size)

    def fileno(self):
        return self.near.fileno()

    def close(self):
        if self.far.fileno() >= 0:
            self.kernel.sockets -= 1
        self.far.close()
        self.near.close()
