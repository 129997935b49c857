"""The program in the pods of `dpu-operator verify`. Its source is passed to `python3 -c`.

It uses only the standard library of Python 3.9, which OpenShift's ovnkube image has, and needs no privileges.

    serve NAME [PEER]            reply with NAME on TCP, echo UDP, and keep sending traffic to the address PEER
    check CHECKS SECONDS FILE    run the checks, which are JSON, and write their results to FILE as JSON
"""

from __future__ import annotations

import contextlib
import json
import signal
import socket
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

PORT = 8080
_ATTEMPT_SECONDS = 1.0
_HEADERS = 28
"""The bytes of IPv4 and UDP headers."""
_IP_MTU_DISCOVER, _IP_PMTUDISC_PROBE, _IP_MTU = 10, 3, 14
"""From linux/in.h. PROBE forbids fragmentation, and ignores a smaller MTU that ICMP has reported for the path."""


def serve(name: str, peer: str = "") -> None:
    """Serve until the pod is deleted."""
    # The first process of a container ignores signals for which it has no handler.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(0))
    threading.Thread(target=_echo_udp, daemon=True).start()
    if peer:
        threading.Thread(target=_keep_flows_alive, args=(peer,), daemon=True).start()
    with socket.create_server(("", PORT)) as listener:
        while True:
            with contextlib.suppress(OSError), listener.accept()[0] as connection:
                connection.sendall(name.encode())


def _udp_socket() -> socket.socket:
    udp = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    udp.setsockopt(socket.IPPROTO_IP, _IP_MTU_DISCOVER, _IP_PMTUDISC_PROBE)
    return udp


def _echo_udp() -> None:
    with _udp_socket() as udp:
        udp.bind(("", PORT))
        while True:
            with contextlib.suppress(OSError):
                udp.sendto(*udp.recvfrom(65535))


def _keep_flows_alive(peer: str) -> None:
    """Keep sending, because Open vSwitch removes a flow after ten idle seconds, and it is counted later."""
    while True:
        with contextlib.suppress(OSError):
            _read_name(peer, PORT)
        time.sleep(0.5)


def _read_name(address: str, port: int) -> str:
    with socket.create_connection((address, port), _ATTEMPT_SECONDS) as connection:
        return connection.recv(64).decode(errors="replace")


def _tcp(check: dict[str, Any]) -> dict[str, Any]:
    name = _read_name(check["address"], check["port"])
    return {} if name == check["expect"] else {"error": "another server replied"}


def _same_ports(check: dict[str, Any]) -> dict[str, Any]:
    """Check that each port that accepts connections at the reference address also does at the other address."""
    working = [name for name, port in check["ports"].items() if _accepts(check["reference"], port)]
    dead = [name for name in working if not _accepts(check["address"], check["ports"][name])]
    return {"error": f"no connection to {', '.join(dead)}"} if dead else {"tested": len(working)}


def _accepts(address: str, port: int) -> bool:
    with contextlib.suppress(OSError), socket.create_connection((address, port), _ATTEMPT_SECONDS):
        return True
    return False


def _dns(check: dict[str, Any]) -> dict[str, Any]:
    address = socket.gethostbyname(check["address"])
    return {} if address == check["expect"] else {"error": f"it resolves to {address}"}


def _mtu(check: dict[str, Any]) -> dict[str, Any]:
    """Find the largest packet that makes the round trip, up to the MTU of this pod."""
    with _udp_socket() as route:
        route.connect((check["address"], check["port"]))
        mtu = route.getsockopt(socket.IPPROTO_IP, _IP_MTU)
    if _echoes(check, mtu):
        return {"mtu": mtu}
    passes, fails = _HEADERS + 1, mtu
    if not _echoes(check, passes):
        return {"error": "no reply to UDP", "mtu": mtu}
    while fails - passes > 1:
        size = (passes + fails) // 2
        passes, fails = (size, fails) if _echoes(check, size) else (passes, size)
    return {"error": "large packets are lost", "mtu": mtu, "largest": passes}


def _echoes(check: dict[str, Any], size: int) -> bool:
    with _udp_socket() as udp:
        udp.settimeout(_ATTEMPT_SECONDS / 4)
        udp.connect((check["address"], check["port"]))
        for _ in range(2):
            with contextlib.suppress(OSError):
                udp.send(bytes(size - _HEADERS))
                return len(udp.recv(65535)) == size - _HEADERS
    return False


def run_check(check: dict[str, Any], seconds: float) -> dict[str, Any]:
    """Repeat a check until it passes or the time is up: OVN needs a moment to program a new pod or Service."""
    deadline = time.monotonic() + seconds
    while True:
        try:
            result = {"tcp": _tcp, "ports": _same_ports, "dns": _dns, "mtu": _mtu}[check["kind"]](check)
        except OSError as error:
            result = {"error": error.strerror or str(error)}
        if "error" not in result or time.monotonic() >= deadline:
            return result
        time.sleep(0.2)


def main(mode: str, *arguments: str) -> None:
    if mode == "serve":
        serve(*arguments)
        return
    checks, seconds = json.loads(arguments[0]), float(arguments[1])
    with ThreadPoolExecutor(len(checks)) as threads:
        running = {name: threads.submit(run_check, check, seconds) for name, check in checks.items()}
    Path(arguments[2]).write_text(json.dumps({name: each.result() for name, each in running.items()}))


if __name__ == "__main__":
    main(*sys.argv[1:])
