"""A minimal HTTPS client for API servers, with hard limits on time and response size.

Each request uses a new connection. At one request per minute this is cheap, and it needs no special handling for
renewed certificates, dropped load balancer sessions or server restarts.
"""

import contextlib
import datetime as dt
import http.client
import io
import re
import socket
import ssl
import threading
import time
import urllib.parse
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, cast

from dpu_agent import __version__

CONNECT_TIMEOUT = 5.0
"""Seconds to wait for each of the server's addresses."""
REPLY_LIMIT = 1024 * 1024
"""Maximum response size in bytes. A Node's metadata has 10 to 100 KiB, and its annotations at most 256 KiB."""
FAILURES = (OSError, http.client.HTTPException, ValueError)
"""The exceptions that a request can raise. `describe_error` turns them into messages."""
HEADER_TEXT = re.compile(r"[\x21-\x7e]+")
"""Matches a value that is safe in a request: printable ASCII without spaces."""

# X509_V_ERR_CERT_NOT_YET_VALID and X509_V_ERR_CERT_HAS_EXPIRED of OpenSSL's x509_vfy.h.
_NOT_YET_VALID = 9
_EXPIRED = 10


@dataclass(frozen=True, slots=True)
class Server:
    """The address and TLS settings of an API server."""

    host: str
    port: int
    path: str
    """The URL prefix before /api. It is empty, or has a leading slash and no trailing one."""
    server_name: str
    """The name that the server's certificate must match."""
    tls: ssl.SSLContext
    """Trusts only the cluster's CA, and presents the client certificate if there is one."""

    def __str__(self) -> str:
        return f"[{self.host}]:{self.port}" if ":" in self.host else f"{self.host}:{self.port}"


@dataclass(frozen=True, slots=True)
class Response:
    """An HTTP response. Header names are lowercase."""

    status: int
    headers: Mapping[str, str]
    body: bytes


def parse_server(url: str, tls: ssl.SSLContext, name: str = "") -> Server | None:
    """Parse a server URL, or return None if it is not a plain https URL. `name` overrides the TLS server name."""
    try:
        parts = urllib.parse.urlsplit(url)
        host = parts.hostname
        port = parts.port
    except ValueError:  # invalid port or address
        return None
    extra = parts.username or parts.password or parts.query or parts.fragment
    if parts.scheme != "https" or not host or port == 0 or extra or not HEADER_TEXT.fullmatch(url):
        return None
    return Server(host, port or 443, parts.path.rstrip("/"), name or host, tls)


class ApiClient:
    """Sends requests, one at a time; another thread may `abort` it.

    Args:
        timeout: seconds for a whole request, excluding DNS resolution, which cannot be interrupted.

    """

    def __init__(self, *, timeout: float) -> None:
        self._timeout = timeout
        self._lock = threading.Lock()
        self._open: socket.socket | None = None
        self._aborted = False

    def request(
        self, server: Server, method: str, target: str, headers: Mapping[str, str], body: bytes | None = None
    ) -> Response:
        """Send a request and return the response, regardless of its status.

        Raises:
            ssl.SSLCertVerificationError: the server's certificate cannot be verified.
            OSError, http.client.HTTPException, ValueError: no complete response arrived in time.

        """
        deadline = time.monotonic() + self._timeout
        sent = {"Connection": "close", "User-Agent": f"dpu-agent/{__version__}", **headers}
        with contextlib.closing(self._connect(server, deadline)) as secure:
            try:
                connection = http.client.HTTPConnection(server.host, server.port)
                connection.sock = cast("socket.socket", _DeadlineSocket(secure, deadline))
                connection.request(method, f"{server.path}{target}", body=body, headers=sent)
                with connection.getresponse() as response:
                    content = response.read(REPLY_LIMIT + 1)
                    if len(content) > REPLY_LIMIT:
                        raise ValueError("its response is larger than 1 MiB")
                    return Response(response.status, {k.lower(): v for k, v in response.getheaders()}, content)
            finally:
                self._closing()

    def abort(self) -> None:
        """Abort the current request and reject future ones. Safe to call from any thread."""
        with self._lock:
            self._aborted = True
            if self._open is not None:
                _shut_down(self._open)

    def _connect(self, server: Server, deadline: float) -> ssl.SSLSocket:
        """Open a verified connection. `abort` can interrupt it from the start of the handshake."""
        if self._aborted:
            raise ConnectionAbortedError
        timeout = min(CONNECT_TIMEOUT, self._timeout)
        with contextlib.ExitStack() as undo:
            plain = undo.enter_context(socket.create_connection((server.host, server.port), timeout=timeout))
            plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            secure = undo.enter_context(
                server.tls.wrap_socket(plain, server_hostname=server.server_name, do_handshake_on_connect=False)
            )
            undo.callback(self._closing)
            with self._lock:
                self._open = secure
                if self._aborted:
                    raise ConnectionAbortedError
            secure.settimeout(_time_left(deadline))
            secure.do_handshake()
            undo.pop_all()
        return secure

    def _closing(self) -> None:
        """Hide the socket from `abort`, because its descriptor may soon be reused."""
        with self._lock:
            self._open = None


class _DeadlineSocket:
    """A socket wrapper for http.client that applies one deadline to all operations.

    A socket's own timeout restarts with every byte, so a server that sends slowly could block the agent forever.
    """

    def __init__(self, sock: ssl.SSLSocket, deadline: float) -> None:
        self._sock = sock
        self._deadline = deadline

    def sendall(self, data: bytes) -> None:
        self._sock.settimeout(_time_left(self._deadline))
        self._sock.sendall(data)

    def makefile(self, _mode: str) -> io.BufferedReader:
        return io.BufferedReader(_DeadlineReader(self._sock, self._deadline))

    def close(self) -> None:
        """Do nothing: `ApiClient` closes the socket."""


class _DeadlineReader(io.RawIOBase):
    def __init__(self, sock: ssl.SSLSocket, deadline: float) -> None:
        self._sock = sock
        self._deadline = deadline

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        self._sock.settimeout(_time_left(self._deadline))
        try:
            return self._sock.recv_into(buffer)
        except ssl.SSLEOFError:  # the reader detects a truncated response
            return 0


def _time_left(deadline: float) -> float:
    left = deadline - time.monotonic()
    if left <= 0:
        raise TimeoutError("timed out")
    return left


def _shut_down(sock: socket.socket) -> None:
    # SSLSocket.shutdown would also discard the TLS state while another thread is reading.
    with contextlib.suppress(OSError):
        socket.socket.shutdown(sock, socket.SHUT_RDWR)


def describe_error(server: Server, error: Exception) -> str:
    """Return the message for a failed request. It never includes data that was sent or received."""
    if isinstance(error, ssl.SSLCertVerificationError):
        if is_validity_error(error):
            now = dt.datetime.now(dt.UTC)
            state = "not valid yet" if error.verify_code == _NOT_YET_VALID else "no longer valid"
            return f"The API server's certificate is {state} according to this DPU's clock ({now:%Y-%m-%d %H:%M} UTC)."
        why = (error.verify_message or "it cannot be verified").rstrip(".")
        return f"The API server {server} is not trusted: {why}."
    if isinstance(error, TimeoutError):
        why = "it did not respond in time"
    elif isinstance(error, http.client.HTTPException):
        why = "its response is not valid HTTP"  # the exception would quote it
    elif isinstance(error, ssl.SSLError):
        why = f"TLS failed ({error.reason or 'no reason given'})"
    elif isinstance(error, OSError):
        why = error.strerror or "the connection was closed"
    else:
        why = str(error)
    return f"The API server {server} cannot be used: {why}."


def is_validity_error(error: Exception) -> bool:
    """Return whether a certificate was rejected for its validity period, which suggests a wrong clock."""
    return isinstance(error, ssl.SSLCertVerificationError) and error.verify_code in (_NOT_YET_VALID, _EXPIRED)
