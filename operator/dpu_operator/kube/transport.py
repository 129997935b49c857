"""The connections to one API server, and its failures as short sentences."""

import errno
import ipaddress
import os
import re
import socket
import ssl
from asyncio.sslproto import SSLProtocol
from collections.abc import Awaitable, Callable
from typing import Any

import aiohttp

from dpu_operator.kube.access import Access
from dpu_operator.kube.addresses import refusal_of
from dpu_operator.kube.budget import Meter
from dpu_operator.kube.errors import Unreachable
from dpu_operator.kube.token import BearerToken

KEEPALIVE_IDLE = 5
"""Seconds without traffic until the kernel asks the peer whether it is still there."""
KEEPALIVE_INTERVAL = 2
"""Seconds between its questions."""
KEEPALIVE_COUNT = 2
"""Unanswered questions until the connection is broken off."""
UNACKNOWLEDGED_LIMIT = 9_000
"""Milliseconds after which unacknowledged data, or a peer that answers no keepalive, breaks the connection."""
IDLE_CONNECTION = 80.0
"""Seconds that an unused connection is kept: a kube-apiserver drops it at 90, and the one who drops first is never surprised."""

HTTP_ERRORS = (aiohttp.ClientError, OSError, TimeoutError, ValueError)
"""All that aiohttp raises for a request or while its answer is read."""

BODY_LIMIT = 64 * 1024 * 1024
"""Bytes of one answer: a page of 500 large nodes is a tenth of it."""

TLS_BUFFER = 32 * 1024
"""Bytes of the buffer that each TLS connection keeps; a TLS record holds 16 KiB."""

# asyncio gives every TLS connection 256 KiB for as long as it lives. Ten watches of twenty tenants would be 50 MiB of
# nothing; there is no argument for it, only this attribute (Python 3.11 to 3.14 at least; tests/wire looks at it).
SSLProtocol.max_size = TLS_BUFFER

_SSL_REASON = re.compile(r"\[(?:SSL|X509)[^:\]]*: ([A-Z0-9_]+)\]")


class Transport:
    """One session to one API server. Nothing of the environment (proxies, netrc) has a say in it.

    Args:
        access: where and as whom.
        session: more arguments for aiohttp's session.

    """

    def __init__(self, access: Access, **session: Any) -> None:
        self._access = access
        self._tls = access.tls_context()
        self._arguments = session
        self._session: aiohttp.ClientSession | None = None

    @property
    def session(self) -> aiohttp.ClientSession:
        """The session, made at the first use because it belongs to the running event loop."""
        if self._session is None:
            connector = aiohttp.TCPConnector(
                limit=0,  # a watch holds its connection for good; waiting for a free one would be for ever
                ssl=self._tls,
                keepalive_timeout=IDLE_CONNECTION,
                socket_factory=self._socket,
            )
            # What is never asked for is never unpacked: a small answer stays small.
            arguments = {"auto_decompress": False} | self._arguments
            self._session = aiohttp.ClientSession(connector=connector, cookie_jar=aiohttp.DummyCookieJar(), **arguments)
        return self._session

    async def close(self) -> None:
        """End all connections."""
        if self._session is not None:
            await self._session.close()

    def _socket(self, address_info: tuple[Any, ...]) -> socket.socket:
        """A socket that notices a vanished peer; refuses an address that a DNS name must not lead to."""
        if self._access.trusted:
            made = _unconnected(address_info)
        else:
            made = guarded_socket(address_info, loopback=not self._access.proxy_url)
        made.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
        made.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPIDLE, KEEPALIVE_IDLE)
        made.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPINTVL, KEEPALIVE_INTERVAL)
        made.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPCNT, KEEPALIVE_COUNT)
        made.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, UNACKNOWLEDGED_LIMIT)
        return made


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
            raise Unreachable(f"the answer is larger than {BODY_LIMIT >> 20} MiB", sent=True)
        meter.buffer(size)
        chunks.append(chunk)
    body = b"".join(chunks)
    meter.admit(body)
    return body


def session_as(access: Access, permit: Callable[[], Awaitable[None]]) -> aiohttp.ClientSession:
    """Return a session for kopf, with the same server, credentials and `permit` for writes as our own client."""
    token = BearerToken(access)

    async def ours(request: aiohttp.ClientRequest, send: aiohttp.ClientHandlerType) -> aiohttp.ClientResponse:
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
        middlewares=(ours,),
        proxy=access.proxy_url or None,
        read_bufsize=2 * 1024 * 1024,  # aiohttp rejects a line of a watch that is much longer than this
        auto_decompress=True,  # it takes packed answers, and an API server packs large ones
    ).session


def guarded_socket(address_info: tuple[Any, ...], *, loopback: bool) -> socket.socket:
    """A socket for an address that a tenant chose, as aiohttp's `socket_factory` makes them.

    Raises:
        ForbiddenAddressError: a DNS name leads to an address that it must not lead to.

    """
    why = refusal_of(ipaddress.ip_address(str(address_info[4][0]).partition("%")[0]), loopback=loopback)
    if why:
        raise ForbiddenAddressError(why)
    return _unconnected(address_info)


def _unconnected(address_info: tuple[Any, ...]) -> socket.socket:
    made = socket.socket(*address_info[:3])
    made.settimeout(0)
    return made


class ForbiddenAddressError(OSError):
    """A name leads to an address that no connection is made to."""

    def __init__(self, why: str) -> None:
        super().__init__(errno.EACCES, f"its address is {why}, where this operator does not connect for a tenant")


def explained(error: BaseException, *, timeout: float, connect_timeout: float) -> Unreachable:
    """The failure as a short phrase. Nothing of the original is kept: aiohttp's errors hold request headers."""
    if isinstance(error, aiohttp.ConnectionTimeoutError):
        return Unreachable(f"no connection within {connect_timeout:g} s")
    if isinstance(error, TimeoutError) and getattr(error, "errno", None) is None:
        return Unreachable(f"timed out after {timeout:g} s", sent=True)
    if isinstance(error, aiohttp.ClientHttpProxyError):
        return Unreachable(f"the proxy refused with HTTP {error.status}")
    if isinstance(error, aiohttp.ClientConnectorError | aiohttp.ClientConnectorCertificateError):
        prefix = "the proxy: " if isinstance(error, aiohttp.ClientProxyConnectionError) else ""
        return Unreachable(
            prefix + _connecting(error), untrusted=isinstance(error, aiohttp.ClientConnectorCertificateError)
        )
    if isinstance(error, aiohttp.ServerDisconnectedError):
        return Unreachable("the connection was closed before an answer came", sent=True)
    if isinstance(error, aiohttp.ClientPayloadError):
        return Unreachable("the answer was cut off", sent=True)
    if isinstance(error, aiohttp.ClientResponseError):
        return Unreachable("what answers does not speak HTTP as an API server does", sent=True)
    if isinstance(error, OSError):
        return Unreachable(_system(error), sent=True)
    return Unreachable("the request failed in transport", sent=True)


def _connecting(error: aiohttp.ClientConnectorError | aiohttp.ClientConnectorCertificateError) -> str:
    if isinstance(error, aiohttp.ClientConnectorCertificateError):
        return f"certificate verify failed: {getattr(error.certificate_error, 'verify_message', 'no reason given')}"
    if isinstance(error, aiohttp.ClientConnectorDNSError):
        return "the server's name cannot be resolved"
    return _system(error.os_error)


def _system(error: OSError) -> str:
    """The system's own words for an error number: asyncio puts addresses into `strerror`."""
    if isinstance(error, ForbiddenAddressError):
        return str(error.strerror)
    reason = _SSL_REASON.search(str(error))
    if reason is not None:
        return f"TLS failed: {reason[1].replace('_', ' ').lower()}"
    if isinstance(error, ssl.SSLError) or not error.errno:
        return "TLS failed" if isinstance(error, ssl.SSLError) else "the connection failed"
    return os.strerror(error.errno).lower()
