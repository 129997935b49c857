"""An HTTPS server whose misbehaviour is scripted request by request.

It uses raw sockets, because no HTTP library can stop in the middle of a line. By default it responds
like an API server: a list of `items`, and watches that stay open and get what `emit` is given.
"""

import asyncio
import contextlib
import json
import socket
import ssl
from collections import deque
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass, field
from typing import Any
from urllib.parse import parse_qsl, urlsplit

from tools.programs.ports import reserved_port
from tools.programs.tcp_server import TcpServer
from tools.programs.waiting import until

TIMEOUT = 60.0
"""Seconds after which a hanging operation fails the test."""

Obj = dict[str, Any]


@dataclass(frozen=True)
class Request:
    """One request as it was received. `connection` numbers the TCP connections."""

    method: str
    path: str
    query: Mapping[str, str]
    headers: Mapping[str, str]
    body: bytes
    connection: int

    @property
    def is_watch(self):
        return self.query.get("watch") == "true"


class Exchange:
    """One request, with methods for valid and invalid responses."""

    def __init__(self, request, writer):
        self.request = request
        self._writer = writer
        self.chunked = False

    @property
    def client_certificate(self):
        return self._writer.get_extra_info("peercert")

    async def raw(self, data):
        self._writer.write(data)
        await self._writer.drain()

    async def respond(self, status, body, headers=None, content_type="application/json"):
        data = body if isinstance(body, bytes) else json.dumps(body).encode()
        lines = {"Content-Type": content_type, "Content-Length": str(len(data)), **(headers or {})}
        await self.raw(_head(status, lines) + data)

    async def status(self, code, reason, message, headers=None, **details):
        """Respond with a Status object."""
        body = {"kind": "Status", "apiVersion": "v1", "status": "Failure", "code": code, "reason": reason,
                "message": message, "details": details}  # fmt: skip
        await self.respond(code, body, headers)

    async def start_stream(self):
        self.chunked = True
        await self.raw(_head(200, {"Content-Type": "application/json", "Transfer-Encoding": "chunked"}))

    async def chunk(self, data):
        await self.raw(f"{len(data):x}\r\n".encode() + data + b"\r\n")

    async def event(self, kind, obj):
        await self.chunk(json.dumps({"type": kind, "object": obj}).encode() + b"\n")

    async def end(self):
        """End the stream cleanly."""
        await self.raw(b"0\r\n\r\n")

    def cut(self):
        """Abort the connection."""
        self._writer.transport.abort()


Behaviour = Callable[[Exchange], Awaitable[None]]


@dataclass(eq=False)
class Server:
    """The server. Behaviours queued in `on_list`, `on_watch` and `on_other` each handle one request."""

    context: ssl.SSLContext
    items: list[Obj] = field(default_factory=list)
    version: int = 100
    on_list: deque[Behaviour] = field(default_factory=deque)
    on_watch: deque[Behaviour] = field(default_factory=deque)
    on_other: deque[Behaviour] = field(default_factory=deque)
    requests: list[Request] = field(default_factory=list)
    streams: list[Exchange] = field(default_factory=list)
    port: int = 0
    hang_up: bool = False
    """Close every new connection before TLS."""
    in_flight: int = 0
    most_at_once: int = 0

    def __post_init__(self):
        self._server = TcpServer(self._serve)

    @property
    def accepted(self):
        """The number of TCP connections accepted so far, including those that failed later."""
        return self._server.accepted

    @property
    def lists(self):
        return [request for request in self.requests if request.method == "GET" and not request.is_watch]

    @property
    def watches(self):
        return [request for request in self.requests if request.is_watch]

    @contextlib.asynccontextmanager
    async def running(self):
        """Serve on a port that no other process can take while a test has stopped the server."""
        with reserved_port() as self.port:
            await self.start()
            try:
                yield self
            finally:
                await self.stop()

    async def start(self):
        """Start listening. A restart reuses the same port."""
        listener = socket.create_server(("127.0.0.1", self.port))
        self.port = listener.getsockname()[1]
        self._server.listen(listener)

    async def stop(self):
        """Stop listening, and abort the open connections."""
        await self._server.close()

    async def until(self, condition):
        """Wait until a condition on this server is true."""

        def seen():
            recent = [f"{request.method} {request.path}" for request in self.requests[-20:]]
            return f"{len(self.streams)} streams are open, and the last requests were {recent}."

        await until(condition, on_timeout=seen)

    async def emit(self, kind, obj):
        """Send an event on every open stream, and apply it to later lists."""
        self.version = int(obj["metadata"]["resourceVersion"])
        if kind != "BOOKMARK":
            others = [item for item in self.items if item["metadata"]["name"] != obj["metadata"]["name"]]
            self.items = others if kind == "DELETED" else [*others, obj]
        for stream in list(self.streams):
            await stream.event(kind, obj)

    async def end_streams(self):
        """End all watches cleanly."""
        ending, self.streams[:] = list(self.streams), []
        for stream in ending:
            await stream.end()

    def cut_streams(self):
        cutting, self.streams[:] = list(self.streams), []
        for stream in cutting:
            stream.cut()

    async def _serve(self, connection):
        if self.hang_up:
            return
        loop, number, reader = asyncio.get_running_loop(), self.accepted, asyncio.StreamReader()
        with contextlib.suppress(OSError, asyncio.IncompleteReadError):
            transport, protocol = await loop.connect_accepted_socket(
                lambda: asyncio.StreamReaderProtocol(reader), connection, ssl=self.context
            )
            writer = asyncio.StreamWriter(transport, protocol, reader, loop)
            try:
                await self._converse(reader, writer, number)
            finally:
                transport.abort()

    async def _converse(self, reader, writer, number):
        while request := await _read_request(reader, number):
            exchange = Exchange(request, writer)
            self.requests.append(request)
            self.in_flight += 1
            self.most_at_once = max(self.most_at_once, self.in_flight)
            try:
                await self._behaviour(request)(exchange)
            finally:
                self.in_flight -= 1
            if exchange in self.streams:
                await self._until_over(exchange, reader)

    async def _until_over(self, exchange, reader):
        """Wait until the test ends the stream (the connection stays open) or the client disconnects."""
        while exchange in self.streams:
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(0.02):
                    # a watching client sends nothing, so a read only returns when it disconnects
                    if not await reader.read(1):
                        break
        if exchange in self.streams:
            self.streams.remove(exchange)

    def _behaviour(self, request):
        if request.is_watch:
            return self.on_watch.popleft() if self.on_watch else self.stream
        if request.method == "GET":
            return self.on_list.popleft() if self.on_list else self.listing
        return self.on_other.popleft() if self.on_other else self.echo

    async def listing(self, exchange):
        await exchange.respond(200, self.page())

    def page(self):
        return {"kind": "ConfigMapList", "apiVersion": "v1", "metadata": {"resourceVersion": str(self.version)},
                "items": self.items}  # fmt: skip

    async def stream(self, exchange):
        await exchange.start_stream()
        self.streams.append(exchange)

    async def echo(self, exchange):
        await exchange.respond(200, exchange.request.body or b"{}")


def config_map(name, version, **data):
    return {"apiVersion": "v1", "kind": "ConfigMap", "data": data,
            "metadata": {"name": name, "namespace": "tenant", "resourceVersion": str(version)}}  # fmt: skip


def bookmark(version):
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"resourceVersion": str(version)}}


def refusing(code, reason, message="no", headers=None, **details):
    """Return a behaviour that responds with a Status."""

    async def refuse(exchange):
        await exchange.status(code, reason, message, headers, **details)

    return refuse


async def hang(_):
    """Never respond."""
    await asyncio.Event().wait()


def _head(status, headers):
    lines = "".join(f"{name}: {value}\r\n" for name, value in headers.items())
    return f"HTTP/1.1 {status} Some Reason\r\n{lines}\r\n".encode()


async def _read_request(reader, connection):
    try:
        head = (await reader.readuntil(b"\r\n\r\n")).decode()
    except asyncio.IncompleteReadError:
        return None
    first, *lines = head.strip().split("\r\n")
    headers = {}
    for name, _, value in (line.partition(":") for line in lines):
        # Repeated headers are combined into one (RFC 9110, 5.3).
        before = headers.get(name.lower())
        headers[name.lower()] = value.strip() if before is None else f"{before}, {value.strip()}"
    method, target, _ = first.split(" ")
    url = urlsplit(target)
    body = await reader.readexactly(int(headers.get("content-length", "0")))
    return Request(method, url.path, dict(parse_qsl(url.query, keep_blank_values=True)), headers, body, connection)


def responding(status, body, content_type="application/json", **headers):
    async def respond(exchange):
        await exchange.respond(status, body, headers, content_type=content_type)

    return respond
