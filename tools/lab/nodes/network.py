"""The network of a lab with real nodes: a network namespace with one bridge, and no route to anywhere else."""

import ctypes
import os
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from tools.programs.errors import LabError

GATEWAY = "10.77.0.1"
"""The bridge's address, where nodes reach the API servers and the registry."""
BRIDGE = "nodes"
_CLONE_NEWNET = 0x40000000


def address(number: int) -> str:
    """Return the address of the node with this number, from 2 to 254."""
    return f"10.77.0.{number}"


def pod_subnet(number: int) -> str:
    return f"10.78.{number}.0/24"


@contextmanager
def isolated() -> Iterator[None]:
    """Move this thread into a new network for the block. Threads and processes that it starts stay there.

    Nothing can be downloaded during the block. The kernel removes the network when its last user exits.
    """
    libc = ctypes.CDLL(None, use_errno=True)
    with Path("/proc/thread-self/ns/net").open("rb") as before:
        if libc.unshare(_CLONE_NEWNET):
            reason = os.strerror(ctypes.get_errno())
            raise LabError(f"A network namespace can't be created: {reason}.", "Run this as root.")
        try:
            ip("link set lo up", f"link add {BRIDGE} up type bridge", f"address add {GATEWAY}/24 dev {BRIDGE}")
            # A bridge would otherwise change its MAC address whenever a node is switched on or off.
            ip(f"link set {BRIDGE} address {_mac(1)}")
            Path("/proc/sys/net/ipv4/ip_forward").write_text("1")  # a setting of this namespace only
            yield
        finally:
            libc.setns(before.fileno(), _CLONE_NEWNET)


@contextmanager
def connected(pid: int, number: int) -> Iterator[None]:
    """Connect the network namespace of a process to the bridge for the block, and route its pods' subnet to it."""
    link = f"node{number}"
    ip(f"link add {link} master {BRIDGE} up type veth peer name eth0 address {_mac(number)} netns {pid}")
    # Keep the namespace open, or the kernel would remove the link some time after the process exits.
    with Path(f"/proc/{pid}/ns/net").open("rb"):
        try:
            ip(f"route replace {pod_subnet(number)} via {address(number)}")
            own = (f"address add {address(number)}/24 dev eth0", f"route add default via {GATEWAY}")
            ip("link set lo up", "link set eth0 up", *own, pid=pid)
            yield
        finally:
            ip(f"link delete {link}")


def ip(*commands: str, pid: int | None = None) -> None:
    """Run `ip` commands in this thread's network namespace, or in that of a process."""
    enter = [] if pid is None else ["nsenter", f"--target={pid}", "--net"]
    done = subprocess.run(
        [*enter, "ip", "-batch", "-"], input="\n".join(commands), text=True, capture_output=True, check=False
    )
    if done.returncode:
        raise LabError(f"ip {'; '.join(commands)} failed: {done.stderr.strip()}", "The kernel needs veth and bridge.")


def _mac(number: int) -> str:
    return f"02:00:00:77:00:{number:02x}"
