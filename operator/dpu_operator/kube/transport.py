"""Connections to one API server, and short messages for their failures."""

import errno
import ipaddress
import os
import re
import socket
import ssl
from asyncio.sslproto import SSLProtocol
from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import Any

import aiohttp

from dpu_operator.kube.access import Access
from dpu_operator.kube.addresses import refusal_of
from dpu_operator.kube.budget import Meter
from dpu_operator.kube.errors import Unreachable
from dpu_operator.kube.token import BearerToken
from dpu_shared.errors import with_origin

KEEPALIVE_IDLE = 5
"""Idle seconds before the first TCP keepalive probe."""
KEEPALIVE_INTERVAL = 2
"""Seconds between keepalive probes."""
KEEPALIVE_COUNT = 2
"""Failed probes before the connection is dropped."""
UNACKNOWLEDGED_LIMIT = 9_000
"""Milliseconds after which unacknowledged data or keepalive probes drop the connection."""
IDLE_CONNECTION = 80.0
"""Seconds that an idle connection is kept. kube-apiserver closes it at 90, which could race with a new request."""

HTTP_ERRORS = (aiohttp.ClientError, OSError, TimeoutError, ValueError)
"""Everything that aiohttp raises while it sends a request or reads a response."""

BODY_LIMIT = 64 * 1024 * 1024
"""Maximum size of a response, in bytes. A page of 500 large Nodes is a tenth of it."""

TLS_BUFFER = 32 * 1024
"""Bytes of the buffer that each TLS connection keeps; a TLS record holds 16 KiB."""

# asyncio allocates 256 KiB for each TLS connection, which wastes 50 MiB for twenty tenants with ten watches each.
# This attribute is the only way to change it (Python 3.11 to 3.14 at least; tests/wire checks it).
SSLProtocol.max_size = TLS_BUFFER

_SSL_REASON = re.compile(r"\[(?:SSL|X509)[^:\]]*: ([A-Z0-9_]+)\]")


class Transport:
    """An HTTP session to one API server. It ignores proxy variables and netrc.

    Args:
        access: the server and identity.
        session: further arguments for `aiohttp.ClientSession`.

    """

    def __init__(self, access: Access, **session: Any) -> None:
        self._access = access
        self._tls = access.tls_context()
        self._arguments = session
        self._session: aiohttp.ClientSession | None = None

    @property
    def session(self) -> aiohttp.ClientSession:
        """The session. It is created on first use, because it needs a running event loop."""
        if self._session is None:
            connector = aiohttp.TCPConnector(
                limit=0,  # watches never release their connections, so a limit could block forever
                ssl=self._tls,
                keepalive_timeout=IDLE_CONNECTION,
                socket_factory=self._socket,
            )
            # We never request compression, so a compressed response could only be a decompression bomb.
            arguments = {"auto_decompress": False} | self._arguments
            self._session = aiohttp.ClientSession(connector=connector, cookie_jar=aiohttp.DummyCookieJar(), **arguments)
        return self._session

    async def close(self) -> None:
        if self._session is not None:
            await self._session.close()

    def _socket(self, address_info: tuple[Any, ...]) -> socket.socket:
        """Create a socket with TCP keepalive. For a tenant, reject a forbidden address that DNS has returned."""
        if self._access.trusted:
            sock = _unconnected(address_info)
        else:
            sock = guarded_socket(address_info, loopback=not self._access.proxy_url)
        _enable_keepalive(sock)
        return sock


def _enable_keepalive(sock: socket.socket) -> None:
    """Detect dead connections early, with the options that this platform has. Requests have their own timeouts."""
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    options = {
        "TCP_KEEPIDLE": KEEPALIVE_IDLE,
        "TCP_KEEPALIVE": KEEPALIVE_IDLE,  # macOS's name for TCP_KEEPIDLE
        "TCP_KEEPINTVL": KEEPALIVE_INTERVAL,
        "TCP_KEEPCNT": KEEPALIVE_COUNT,
        "TCP_USER_TIMEOUT": UNACKNOWLEDGED_LIMIT,  # only on Linux
    }
    for name, value in options.items():
        if hasattr(socket, name):
            with suppress(OSError):  # an emulated kernel may reject an option that Python knows
                sock.setsockopt(socket.IPPROTO_TCP, getattr(socket, name), value)


async def read_body(content: aiohttp.StreamReader, meter: Meter) -> bytes:
    """Read a whole response.

    Raises:
        Unreachable: it is larger than BODY_LIMIT, or exceeds the meter's budget.

    """
    chunks: list[bytes] = []
    size = 0
    async for chunk in content.iter_any():
        size += len(chunk)
        if size > BODY_LIMIT:
            raise Unreachable(f"the response is larger than {BODY_LIMIT >> 20} MiB", sent=True)
        meter.buffer(size)
        chunks.append(chunk)
    body = b"".join(chunks)
    meter.admit(body)
    return body


def session_as(access: Access, permit: Callable[[], Awaitable[None]]) -> aiohttp.ClientSession:
    """Return an HTTP session for kopf with this server and credential. `permit` is awaited before each write."""
    token = BearerToken(access)

    async def authenticate(request: aiohttp.ClientRequest, send: aiohttp.ClientHandlerType) -> aiohttp.ClientResponse:
        if request.method != "GET":
            await permit()
        request.headers.update(token.header())
        request.headers.extend(access.impersonation_headers)
        if access.tls_server_name:
            request.server_hostname = access.tls_server_name
        response = await send(request)
        if response.status == 401 and token.renewed(request.headers.get("Authorization", "")):
            response.close()
            request.headers.update(token.header())
            response = await send(request)
        return response

    return Transport(
        access,
        middlewares=(authenticate,),
        proxy=access.proxy_url or None,
        read_bufsize=2 * 1024 * 1024,  # aiohttp rejects a line of a watch that is much longer than this
        auto_decompress=True,  # kopf accepts gzip, and the API server compresses large responses
    ).session


def guarded_socket(address_info: tuple[Any, ...], *, loopback: bool) -> socket.socket:
    """Create a socket for an address that a tenant chose. This is a `socket_factory` for aiohttp.

    Raises:
        ForbiddenAddressError: the name resolved to a forbidden address.

    """
    why = refusal_of(ipaddress.ip_address(str(address_info[4][0]).partition("%")[0]), loopback=loopback)
    if why:
        raise ForbiddenAddressError(why)
    return _unconnected(address_info)


def _unconnected(address_info: tuple[Any, ...]) -> socket.socket:
    sock = socket.socket(*address_info[:3])
    sock.settimeout(0)
    return sock


class ForbiddenAddressError(OSError):
    """A name resolved to an address that tenants may not use."""

    def __init__(self, why: str) -> None:
        super().__init__(errno.EACCES, f"its address is {why}, where this operator does not connect for a tenant")


def describe_error(error: BaseException, *, timeout: float, connect_timeout: float) -> Unreachable:
    """Convert an HTTP error to a short message. Only its outline is kept, because it contains request headers."""
    return with_origin(_as_unreachable(error, timeout, connect_timeout), error)


def _as_unreachable(error: BaseException, timeout: float, connect_timeout: float) -> Unreachable:
    if isinstance(error, aiohttp.ConnectionTimeoutError):
        return Unreachable(f"no connection within {connect_timeout:g} s")
    if isinstance(error, TimeoutError) and getattr(error, "errno", None) is None:
        return Unreachable(f"timed out after {timeout:g} s", sent=True)
    if isinstance(error, aiohttp.ClientHttpProxyError):
        return Unreachable(f"the proxy refused with HTTP {error.status}")
    if isinstance(error, aiohttp.ClientConnectorError | aiohttp.ClientConnectorCertificateError):
        prefix = "the proxy: " if isinstance(error, aiohttp.ClientProxyConnectionError) else ""
        return Unreachable(
            prefix + _describe_connect_error(error),
            untrusted=isinstance(error, aiohttp.ClientConnectorCertificateError),
        )
    if isinstance(error, aiohttp.ServerDisconnectedError):
        return Unreachable("the connection was closed before a response arrived", sent=True)
    if isinstance(error, aiohttp.ClientPayloadError):
        return Unreachable("the response was truncated", sent=True)
    if isinstance(error, aiohttp.ClientResponseError):
        return Unreachable("the response is not valid HTTP", sent=True)
    if isinstance(error, OSError):
        return Unreachable(_describe_os_error(error), sent=True)
    return Unreachable("the request failed in transport", sent=True)


def _describe_connect_error(error: aiohttp.ClientConnectorError | aiohttp.ClientConnectorCertificateError) -> str:
    if isinstance(error, aiohttp.ClientConnectorCertificateError):
        return f"certificate verify failed: {getattr(error.certificate_error, 'verify_message', 'no reason given')}"
    if isinstance(error, aiohttp.ClientConnectorDNSError):
        return "the server's name cannot be resolved"
    return _describe_os_error(error.os_error)


def _describe_os_error(error: OSError) -> str:
    """Describe an OS error by its number, because asyncio puts addresses into `strerror`."""
    if isinstance(error, ForbiddenAddressError):
        return str(error.strerror)
    reason = _SSL_REASON.search(str(error))
    if reason is not None:
        return f"TLS failed: {reason[1].replace('_', ' ').lower()}"
    if isinstance(error, ssl.SSLError) or not error.errno:
        return "TLS failed" if isinstance(error, ssl.SSLError) else "the connection failed"
    return os.strerror(error.errno).lower()
