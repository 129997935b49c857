"""Requests to ovs-vswitchd about its datapath, through the same socket as `ovs-appctl`."""

import json
import re
import socket
import time
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import suppress
from pathlib import Path

from dpu_agent.dpu.abandonable import AbandonableCalls
from dpu_agent.machine import MachineError
from dpu_agent.model.observation import Flows
from dpu_shared.card_report import FlowCounts, HostFlows

KEPT = 300.0
"""Seconds for which `flows` caches a result. ovs-vswitchd blocks while it dumps flows, for about 10 ms per thousand."""
PING_SECONDS = 10.0
"""How long ovs-vswitchd may be silent. Its main thread can be busy for seconds while it reconfigures a large bridge."""
PING_INTERVAL = 5.0
"""Seconds for which a response is trusted, so that a burst of observations does not wait for each reconfiguration."""
RECHECK = 2.0
"""Seconds before `dead_flows` repeats a count that failed or found some. The delay doubles each time, up to `KEPT`."""
_NO_PORT = frozenset({"ovs-system", "4294967295"})
"""How a dump shows an output to a deleted netdev: as port 0, or since Open vSwitch 3.7 as ODPP_NONE
(lib/netdev-offload-tc.c, later lib/dpif-offload-tc-netdev.c, the case `TC_ACT_OUTPUT`)."""
_COMMAND = ("dpctl/dump-flows", ("--more", "--names"))
_DATAPATH = "system@ovs-system"
_TUNNEL = re.compile(r"(?:genev|vxlan|gre)_sys(?:_\d+)?")
_FROM = re.compile(r"in_port\(([^)]*)\)")
_WORD = re.compile(r"[^,()]+")
_NEWLINE = b"\\n"
"""A line break inside a JSON string."""
_LINE_LIMIT = 1 << 20
_DUMP_SECONDS = 30.0
_HINT = "See `ovs-appctl dpctl/dump-flows type=offloaded` on the DPU."


class VswitchdDatapath:
    """Implements `machine.Datapath` for a local ovs-vswitchd.

    Args:
        folder: Open vSwitch's run directory, which has its sockets.
        timeout: seconds to wait for a response.
        clock: returns monotonic seconds.

    """

    def __init__(self, folder: Path, *, timeout: float = 3.0, clock: Callable[[], float] = time.monotonic) -> None:
        self._folder = folder
        self._timeout = timeout
        self._clock = clock
        self._cached: tuple[str, float, Flows] | None = None
        self._next_ping = float("-inf")
        self._ifindexes: dict[str, int] = {}
        self._dead: int | None = None
        self._next_check = float("-inf")
        self._check_delay = RECHECK
        self._calls = AbandonableCalls(
            "It sets up no new flows meanwhile. See `journalctl -u ovs-vswitchd`; if this persists, run "
            "`systemctl restart ovs-vswitchd`."
        )

    def ping(self) -> None:
        """Check that ovs-vswitchd responds. The request stays pending, so only the first call waits if it is frozen."""
        if self._clock() >= self._next_ping:
            self._calls.run("ovs-vswitchd", self._request_version, seconds=PING_SECONDS)
            self._next_ping = self._clock() + PING_INTERVAL

    def _request_version(self) -> None:
        # An error means that the process is starting or has exited, which `Sysfs.vswitchd` covers.
        with suppress(OSError), socket.socket(socket.AF_UNIX) as link:
            link.connect(self._socket_path())
            link.sendall(json.dumps({"id": 0, "method": "version", "params": []}).encode())
            link.recv(1 << 16)

    def release(self, netdev: str) -> None:
        """Remove a port from the kernel datapath by its number, since the kernel looks it up by its earlier name."""
        ports = self._call("dpctl/show", _DATAPATH)
        if found := re.search(rf"^\s*port (\d+): {re.escape(netdev)}$", ports, re.MULTILINE):
            self._call("dpctl/del-if", _DATAPATH, found[1])

    def dead_flows(self, ports: Mapping[str, int]) -> int | None:
        """Count the tc flows whose output netdev was deleted. Return None if the flows cannot be listed.

        A dump is costly, so a count of zero stays valid until a port is seen with another ifindex than before.
        """
        if any(self._ifindexes.get(name, index) != index for name, index in ports.items()):
            self._forget_dead_flows()
        self._ifindexes.update(ports)
        if self._dead != 0 and self._clock() >= self._next_check:
            try:
                self._dead = sum(map(_is_dead, self._dump_flows()))
            except MachineError:
                self._dead = None
            self._next_check = self._clock() + self._check_delay
            self._check_delay = min(2 * self._check_delay, KEPT)
        return self._dead

    def _forget_dead_flows(self) -> None:
        self._dead = None
        self._next_check = float("-inf")
        self._check_delay = RECHECK

    def purge(self) -> None:
        """Delete all datapath flows.

        `dpctl/del-flow` could delete a single one, but it leaves the revalidator's record of the flow, which prevents
        its reinstallation (ofproto/ofproto-dpif-upcall.c, `try_ukey_replace`).
        """
        self._forget_dead_flows()
        self._call("revalidator/purge")

    def _call(self, command: str, *arguments: str) -> str:
        """Run a command whose response is short, and return its output."""
        hint = "See `ovs-appctl dpctl/show` and `journalctl -u ovs-vswitchd` on the DPU."
        text = b""
        try:
            with socket.socket(socket.AF_UNIX) as link:
                link.settimeout(PING_SECONDS)
                link.connect(self._socket_path())
                link.sendall(json.dumps({"id": 0, "method": command, "params": arguments}).encode())
                while (response := _parsed(text)) is None:
                    part = link.recv(1 << 16)
                    if not part or len(text) > _LINE_LIMIT:
                        raise MachineError(f"ovs-vswitchd did not respond to {command}.", hint)
                    text += part
        except OSError as error:
            raise MachineError(f"Cannot send {command} to ovs-vswitchd: {error.strerror or error}.", hint) from error
        if not isinstance(result := response.get("result"), str):
            raise MachineError(f"ovs-vswitchd rejected {command}: {str(response.get('error')).strip()}.", hint)
        return result

    def _socket_path(self) -> str:
        pid = (self._folder / "ovs-vswitchd.pid").read_text().strip()
        return str(self._folder / f"ovs-vswitchd.{pid}.ctl")

    def flows(self, uplink: str) -> Flows:
        """Like `recount` without the directions, but reuse a result for `KEPT` seconds."""
        if not self._cached or self._cached[0] != uplink or self._clock() >= self._cached[1]:
            self._cached = (uplink, self._clock() + KEPT, count(self._dump_flows(), uplink))
        return self._cached[2]

    def recount(self, uplink: str, bridge: str) -> Flows:
        """Query ovs-vswitchd for the numbers of its flows and of those that are offloaded.

        `upcall/show` would be cheaper, but it also counts as offloaded the flows that tc forwards in software.

        Raises:
            MachineError: ovs-vswitchd is not running, or did not respond in time.

        """
        return count(self._dump_flows(), uplink, bridge)

    def _dump_flows(self) -> Iterator[str]:
        """Yield the flows as they arrive, because a whole dump can be larger than the agent's memory."""
        command, options = _COMMAND
        request = json.dumps({"id": 0, "method": command, "params": options}).encode()
        end = self._clock() + _DUMP_SECONDS
        first = rest = b""
        try:
            with socket.socket(socket.AF_UNIX) as link:
                link.settimeout(self._timeout)
                link.connect(self._socket_path())
                link.sendall(request)
                # The response is one JSON object without framing. Its first and last lines parse once it is complete.
                while not rest.endswith(b"}") or (response := _parsed(first + rest)) is None:
                    part = link.recv(1 << 16)
                    if not part or len(rest) > _LINE_LIMIT or self._clock() > end:
                        raise MachineError("ovs-vswitchd did not list its flows.", _HINT)
                    *lines, rest = (rest + part).split(_NEWLINE)
                    first = first or b"".join(lines[:1])
                    yield from (line.decode(errors="replace") for line in lines)
        except OSError as error:
            raise MachineError(f"Cannot query ovs-vswitchd for its flows: {error.strerror or error}.", _HINT) from error
        if not isinstance(response.get("result"), str):
            raise MachineError("ovs-vswitchd rejected the request to list its flows.", _HINT)


def _parsed(text: bytes) -> dict[str, object] | None:
    try:
        found = json.loads(text)
    except ValueError:
        return None
    return found if isinstance(found, dict) else {}


def _is_dead(flow: str) -> bool:
    return not _NO_PORT.isdisjoint(_WORD.findall(flow.partition(" dp:tc, actions:")[2]))


def count(lines: Iterable[str], uplink: str, bridge: str = "") -> Flows:
    """Count the flows to and from the uplink or a tunnel in the output of `dpctl/dump-flows --more --names`.

    With a `bridge`, also count each direction, without the DPU's own flows, which use that bridge's internal port.
    """

    def is_external(port: str) -> bool:
        return port == uplink or bool(_TUNNEL.fullmatch(port))

    total = Counter[str]()
    offloaded = Counter[str]()
    for line in lines:
        match, _, actions = line.partition(", actions:")
        source = "".join(_FROM.findall(match)[:1])
        ports = {source, *_WORD.findall(actions)}
        if not any(map(is_external, ports)):
            continue
        kinds = ["all", "wire"] if uplink in ports else ["all"]
        if bridge not in ports:
            kinds.append("inbound" if is_external(source) else "outbound")
        total.update(kinds)
        offloaded.update(kinds if ", offloaded:yes" in line else ())
    of_host = HostFlows(*(FlowCounts(total[kind], offloaded[kind]) for kind in ("inbound", "outbound")))
    return Flows(total["all"], offloaded["all"], offloaded["wire"], of_host if bridge else None)
