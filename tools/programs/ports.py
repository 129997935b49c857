"""Allocate ports that stay free while their listener is closed.

A proxy in `cut` mode closes its listener and later reopens the same port. An ephemeral port could be given to an
outgoing connection in the meantime.
"""

import atexit
import contextlib
import random
import socket
import threading
from collections.abc import Iterator

from tools.programs.errors import LabError

_LOWEST = 20000
_HIGHEST = 30000
_given: dict[int, socket.socket] = {}
_lock = threading.Lock()


@atexit.register
def _release_ports() -> None:
    for mark in _given.values():
        mark.close()


@contextlib.contextmanager
def reserved_port() -> Iterator[int]:
    """Yield a loopback port that the kernel assigns to no other socket. A listener needs SO_REUSEADDR to use it.

    Unlike `free_port`, it keeps no descriptor afterwards, so each of a thousand tests can have its own.
    """
    with socket.socket() as holder:
        holder.bind(("127.0.0.1", 0))
        holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        yield holder.getsockname()[1]


def free_port() -> int:
    """Return a free loopback port that no running lab process has reserved.

    Another test run may look for ports before our program starts listening. Each port is therefore reserved with an
    abstract Unix socket named after it, which disappears when this process exits.
    """
    with _lock:
        for _ in range(200):
            port = random.randint(_LOWEST, _HIGHEST)
            if port in _given:
                continue  # its mark may be in another network namespace, where `bind` does not see it
            mark = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
            try:
                mark.bind(f"\0dpu-lab-port-{port}")
                with socket.socket(socket.AF_INET, socket.SOCK_STREAM) as probe:
                    probe.bind(("127.0.0.1", port))
            except OSError:
                mark.close()
                continue
            _given[port] = mark
            return port
    raise LabError(
        f"No free port between {_LOWEST} and {_HIGHEST}.",
        "Stop the processes that listen on these ports, then try again.",
    )
