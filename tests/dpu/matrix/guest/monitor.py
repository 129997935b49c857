"""Sends the host's and the pod's packets every second, and records which return and whether the DPU looks healthy.

It runs in the virtual DPU, so its times are by the guest's clock. Each line of SAMPLES has the time, then the names of
what has failed. The arguments are the outside address, and the agent's port.
"""

import contextlib
import ctypes
import itertools
import os
import select
import socket
import struct
import sys
import threading
import time
from pathlib import Path

FOLDER = Path("/run/pod")
SAMPLES, POD_ADDRESS = FOLDER / "samples", FOLDER / "pod-address"
INTERVAL = 1.0
SIZE = 1400
"""The pods' MTU. The packets may not be fragmented, so a smaller MTU anywhere on the path loses them."""
_IP_MTU_DISCOVER, _IP_PMTUDISC_PROBE, _CLONE_NEWNET = 10, 3, 0x40000000


def icmp_socket(namespace):
    with Path("/proc/self/ns/net").open() as own, Path("/run/netns", namespace).open() as other:
        setns = ctypes.CDLL(None).setns
        assert setns(other.fileno(), _CLONE_NEWNET) == 0
        made = socket.socket(socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_ICMP)
        assert setns(own.fileno(), _CLONE_NEWNET) == 0
    made.setsockopt(socket.IPPROTO_IP, _IP_MTU_DISCOVER, _IP_PMTUDISC_PROBE)
    return made


def echo_request(identifier):
    """Each request has its own identifier, so it is a new connection and cannot profit from an earlier one."""
    total = 0x0800 + identifier
    checksum = ~((total & 0xFFFF) + (total >> 16)) & 0xFFFF
    return struct.pack("!BBHHH", 8, 0, checksum, identifier, 0).ljust(SIZE - 20, b"\0")


def lost_paths(paths, identifiers):
    pending = {}
    for name, (link, address) in paths.items():
        identifier = next(identifiers)
        pending[identifier] = name
        with contextlib.suppress(OSError):
            link.sendto(echo_request(identifier), (address, 0))
    links, end = {link for link, _ in paths.values()}, time.monotonic() + INTERVAL
    while pending and (ready := select.select(links, [], [], max(0, end - time.monotonic()))[0]):
        for link in ready:
            kind, _, _, identifier = struct.unpack_from("!BBHH", link.recv(2000), 20)
            if kind == 0:
                pending.pop(identifier, None)
    return list(pending.values())


def follow_agent(port, state):
    """Keep the agent's last response. Without one, its last report stays on the Node, too."""
    while True:
        with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", port), 10) as link:
            link.sendall(b"GET /readyz HTTP/1.0\r\n\r\n")
            if status := link.recv(1000).split()[1:2]:
                state["serves"] = status == [b"200"]
        time.sleep(2 * INTERVAL)


def main():
    outside, agent = sys.argv[1], {"serves": False}
    threading.Thread(target=follow_agent, args=(int(sys.argv[2]), agent), daemon=True).start()
    host, pod = icmp_socket("host"), icmp_socket("pod")
    identifiers = itertools.cycle(range(1, 0x10000))
    output = os.open(SAMPLES, os.O_WRONLY | os.O_APPEND | os.O_CREAT)
    while True:
        began = time.monotonic()
        paths = {"host": (host, outside), "pod": (pod, outside), "host-to-pod": (host, POD_ADDRESS.read_text())}
        failed = lost_paths(paths, identifiers)
        if not agent["serves"] or not all(file.read_text() for file in (FOLDER / "ready").iterdir()):
            failed.append("health")
        os.write(output, f"{began:.2f} {' '.join(failed)}\n".encode())
        time.sleep(max(0, began + INTERVAL - time.monotonic()))


if __name__ == "__main__":
    main()
