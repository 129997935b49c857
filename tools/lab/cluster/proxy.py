"""A TCP proxy in front of each API server, for injecting network faults.

- `pass` forwards traffic.
- `cut` closes all connections and the listener, so new connections are refused.
- `freeze` accepts and keeps connections but forwards nothing, like a dead router.
- `slow` delays each chunk.

It does not terminate TLS. Tests run it in a thread (`ProxyThread`). `dpu-lab` runs it as a process (`python -m
tools.lab.cluster.proxy`) and controls it through a Unix socket (`ProxyRemote`).
"""

import argparse
import asyncio
import contextlib
import json
import socket
import sys
import threading
from collections.abc import Coroutine
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any, Protocol, TypeVar

from tools.programs.errors import LabError
from tools.programs.tcp_server import TcpServer, prepare

T = TypeVar("T")
MODES = ("pass", "cut", "freeze", "slow")


@dataclass(frozen=True)
class ProxyState:
    """A proxy's mode, and its counts of open and accepted connections."""

    mode: str
    delay_ms: int
    open: int
    accepted: int


class Proxy(Protocol):
    """The interface to a proxy, whether it runs in a thread or in another process."""

    port: int

    def set(self, mode: str, delay_ms: int = 0) -> None:
        """Change the mode."""

    def state(self) -> ProxyState:
        """Return the mode and counters."""

    def close(self) -> None:
        """Stop the proxy."""


class ProxyServer:
    """The proxy's implementation, which runs in one event loop."""

    def __init__(self, port: int, target: int, listener: socket.socket | None = None) -> None:
        self.port = port
        self.target = target
        self.listener = listener
        self.mode = "pass"
        self.delay_ms = 0
        self._server = TcpServer(self._serve)
        self._thawed = asyncio.Event()
        self._thawed.set()

    async def open(self) -> None:
        """Start listening. The first call uses the `listener` socket, if one was given."""
        if not self._server.listening:
            self._server.listen(self.listener or socket.create_server(("127.0.0.1", self.port)))
            self.listener = None

    async def set(self, mode: str, delay_ms: int = 0) -> None:
        """Change the mode, with immediate effect on existing connections."""
        if mode not in MODES:
            raise ValueError(f"{mode} is not one of {', '.join(MODES)}")
        self.mode = mode
        self.delay_ms = delay_ms if mode == "slow" else 0
        if mode == "cut":
            await self.shut()
            return
        if mode == "freeze":
            self._thawed.clear()
        else:
            self._thawed.set()
        await self.open()

    async def shut(self) -> None:
        """Close the listener and every connection."""
        await self._server.close()
        self._thawed.set()

    def state(self) -> ProxyState:
        """Return the mode and counters."""
        return ProxyState(self.mode, self.delay_ms, self._server.open, self._server.accepted)

    async def _serve(self, client: socket.socket) -> None:
        await self._thawed.wait()
        with socket.socket() as upstream, contextlib.suppress(OSError):
            prepare(upstream)
            await asyncio.get_running_loop().sock_connect(upstream, ("127.0.0.1", self.target))
            pumps = [asyncio.create_task(self._pump(*ends)) for ends in ((client, upstream), (upstream, client))]
            try:
                await asyncio.wait(pumps, return_when=asyncio.FIRST_COMPLETED)
            finally:
                for pump in pumps:
                    pump.cancel()
                await asyncio.gather(*pumps, return_exceptions=True)

    async def _pump(self, source: socket.socket, sink: socket.socket) -> None:
        loop = asyncio.get_running_loop()
        with contextlib.suppress(OSError):
            while chunk := await loop.sock_recv(source, 65536):
                await asyncio.sleep(self.delay_ms / 1000)
                await self._thawed.wait()
                await loop.sock_sendall(sink, chunk)


class ProxyThread:
    """A proxy in a thread. Given a `listener` from another network namespace, it forwards from there to this one."""

    def __init__(self, port: int, target: int, listener: socket.socket | None = None) -> None:
        self.port = port
        self._loop = asyncio.new_event_loop()
        self._thread = threading.Thread(target=self._loop.run_forever, name=f"dpu-lab-proxy-{port}", daemon=True)
        self._thread.start()
        self._server = self._run(self._make(target, listener))

    async def _make(self, target: int, listener: socket.socket | None) -> ProxyServer:
        server = ProxyServer(self.port, target, listener)
        await server.open()
        return server

    def set(self, mode: str, delay_ms: int = 0) -> None:
        """Change the mode and wait until it takes effect."""
        self._run(self._server.set(mode, delay_ms))

    def state(self) -> ProxyState:
        """Return the mode and counters."""
        return self._server.state()

    def close(self) -> None:
        """Close all connections and stop the thread."""
        if not self._thread.is_alive():
            return
        self._run(self._server.shut())
        self._loop.call_soon_threadsafe(self._loop.stop)
        self._thread.join(5)
        self._loop.close()

    def _run(self, work: Coroutine[Any, Any, T]) -> T:
        return asyncio.run_coroutine_threadsafe(work, self._loop).result(10)


class ProxyRemote:
    """A proxy in another process, controlled through its Unix socket."""

    def __init__(self, port: int, control: Path) -> None:
        self.port = port
        self._control = control

    def set(self, mode: str, delay_ms: int = 0) -> None:
        """Change the mode and wait until it takes effect."""
        self._send_command({"mode": mode, "delay_ms": delay_ms})

    def state(self) -> ProxyState:
        """Return the mode and counters."""
        return ProxyState(**self._send_command({}))

    def close(self) -> None:
        """Do nothing. The process is stopped through its PID file, like all others."""

    def _send_command(self, order: dict[str, Any]) -> dict[str, Any]:
        try:
            with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as line:
                line.settimeout(10)
                line.connect(str(self._control))
                line.sendall(json.dumps(order).encode() + b"\n")
                response: dict[str, Any] = json.loads(line.makefile("rb").readline())
        except OSError as error:
            raise LabError(
                f"The proxy on port {self.port} does not respond: {error}.", "Run `dpu-lab down`, then `dpu-lab up`."
            ) from error
        return response


async def serve(port: int, target: int, control: Path) -> None:
    """Run the proxy and serve its control socket forever."""
    server = ProxyServer(port, target)
    await server.open()

    async def obey(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        order = json.loads(await reader.readline() or b"{}")
        if "mode" in order:
            await server.set(order["mode"], order.get("delay_ms", 0))
        writer.write(json.dumps(asdict(server.state())).encode() + b"\n")
        await writer.drain()
        writer.close()

    async with await asyncio.start_unix_server(obey, str(control)) as unix:
        await unix.serve_forever()


def main(argv: list[str]) -> None:
    """`python -m tools.lab.cluster.proxy --listen PORT --target PORT --control SOCKET`."""
    parser = argparse.ArgumentParser(prog="tools.lab.cluster.proxy")
    parser.add_argument("--listen", type=int, required=True)
    parser.add_argument("--target", type=int, required=True)
    parser.add_argument("--control", type=Path, required=True)
    wanted = parser.parse_args(argv)
    wanted.control.unlink(missing_ok=True)
    asyncio.run(serve(wanted.listen, wanted.target, wanted.control))


if __name__ == "__main__":
    main(sys.argv[1:])
