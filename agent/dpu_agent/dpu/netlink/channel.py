"""What pyroute2's sockets lack: dumps that are known to be complete, and events that another thread can read."""

import os
import socket
from collections.abc import Callable, Iterable
from typing import Any

from pyroute2 import NetlinkError
from pyroute2.netlink import NLM_F_DUMP_INTR, NLMSG_DONE, nlmsg

Message = Any
"""A pyroute2 message. pyroute2 has no type hints."""
Channel = Any
"""A blocking pyroute2 socket."""

_DUMPS = 5  # attempts at a dump that concurrent changes interrupt


class _Done(nlmsg):  # type: ignore[misc]
    """NLMSG_DONE, which carries the dump's errno."""

    fields = (("error", "i"),)


def complete_dump(channel: Channel, query: Callable[[], Iterable[Message]]) -> list[Message]:
    """Run a dump on the channel. Retry if a concurrent change interrupts it, and return the last result.

    pyroute2 ignores NLM_F_DUMP_INTR, and also the errno in NLMSG_DONE unless the kernel adds a message
    (netlink/marshal.py, `parse_one_message`). A failed dump would look like a short list.

    Raises:
        NetlinkError: the kernel returned an error.

    """
    ends: list[Message] = []

    def record_end(data: bytes, offset: int) -> Message:
        ends.append(_Done(data, offset=offset))
        return ends[-1]

    channel.register_policy(NLMSG_DONE, record_end)
    for _ in range(_DUMPS):
        ends.clear()
        found = list(query())
        if ends and ends[0]["error"] < 0:
            raise NetlinkError(-ends[0]["error"])
        if not any(each["header"]["flags"] & NLM_F_DUMP_INTR for each in (*found, *ends)):
            break
    return found


def event_socket(channel: Channel) -> socket.socket:
    """Return a plain duplicate of a channel that has joined a multicast group. The caller must close both.

    In another thread, pyroute2 would silently open a new socket without the group, and it treats lost events (ENOBUFS)
    as fatal (netlink/core.py, `AsyncCoreSocket.socket`).
    """
    return socket.socket(fileno=os.dup(channel.fileno()))


def kernel_message(error: NetlinkError) -> str:
    """Return the kernel's extended error verbatim, or an empty string if pyroute2 filled in the errno's description."""
    message: str = error.args[1]
    return "" if message == os.strerror(error.code) else message
