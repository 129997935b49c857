"""One HTTPS request to an API server, bounded in time and size, whatever the server does.

Each has a connection of its own. At one a minute that costs next to nothing, and a renewed certificate, a load balancer
that forgot us or a server that restarted need no care at all.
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
"""Seconds for each address of the server."""
REPLY_LIMIT = 1024 * 1024
"""Bytes of an answer. That of a Node's metadata is 10 to 100 KiB; all its annotations together are 256 KiB at most."""
FAILURES = (OSError, http.client.HTTPException, ValueError)
"""What a request may end with; `explained` has the words."""
HEADER_TEXT = re.compile(r"[\x21-\x7e]+")
"""One word that may stand in a request."""
_NOT_YET_VALID, _EXPIRED = 9, 10
"""X509_V_ERR_CERT_NOT_YET_VALID and X509_V_ERR_CERT_HAS_EXPIRED of OpenSSL's x509_vfy.h."""


@dataclass(frozen=True, slots=True)
class Server:
    """Where an API server is."""

    host: str
    port: int
    path: str
    """What stands before /api in its URLs; empty, or with a slash in front and none behind."""
    server_name: str
    """The name that its certificate must be for."""
    tls: ssl.SSLContext
    """Trusts the cluster's CA only, and shows a client certificate where there is one."""

    def __str__(self) -> str:
        return f"[{self.host}]:{self.port}" if ":" in self.host else f"{self.host}:{self.port}"


@dataclass(frozen=True, slots=True)
class Answer:
    """What a server has answered; names of headers in lower case."""

    status: int
    headers: Mapping[str, str]
    body: bytes


def server_at(url: str, tls: ssl.SSLContext, name: str = "") -> Server | None:
    """The server that a URL names, whose certificate is for `name` if that is given; None where it is no plain https URL."""
    try:
        parts = urllib.parse.urlsplit(url)
        host, port = parts.hostname, parts.port
    except ValueError:  # a port that is no number, an address that is none
        return None
    extra = parts.username or parts.password or parts.query or parts.fragment
    if parts.scheme != "https" or not host or port == 0 or extra or not HEADER_TEXT.fullmatch(url):
        return None
    return Server(host, port or 443, parts.path.rstrip("/"), name or host, tls)


class ApiClient:
    """Sends requests, one at a time; another thread may `abort` it.

    Args:
        timeout: seconds for a request as a whole, resolving the server's name apart, which nothing can interrupt.

    """

    def __init__(self, *, timeout: float) -> None:
        self._timeout = timeout
        self._lock = threading.Lock()
        self._open: socket.socket | None = None
        self._aborted = False

    def ask(
        self, server: Server, method: str, target: str, headers: Mapping[str, str], body: bytes | None = None
    ) -> Answer:
        """The answer, whatever its status.

        Raises:
            ssl.SSLCertVerificationError: the server does not prove who it is.
            OSError, http.client.HTTPException, ValueError: there is no whole answer in time.

        """
        deadline = time.monotonic() + self._timeout
        sent = {"Connection": "close", "User-Agent": f"dpu-agent/{__version__}", **headers}
        with contextlib.closing(self._connect(server, deadline)) as secure:
            try:
                connection = http.client.HTTPConnection(server.host, server.port)
                connection.sock = cast("socket.socket", _Bounded(secure, deadline))
                connection.request(method, f"{server.path}{target}", body=body, headers=sent)
                with connection.getresponse() as answer:
                    content = answer.read(REPLY_LIMIT + 1)
                    if len(content) > REPLY_LIMIT:
                        raise ValueError("its answer is longer than 1 MiB")
                    return Answer(answer.status, {k.lower(): v for k, v in answer.getheaders()}, content)
            finally:
                self._closing()

    def abort(self) -> None:
        """End what is under way, and refuse whatever comes; from any thread."""
        with self._lock:
            self._aborted = True
            if self._open is not None:
                _hang_up(self._open)

    def _connect(self, server: Server, deadline: float) -> ssl.SSLSocket:
        """A verified connection, which `abort` knows from its handshake on."""
        if self._aborted:
            raise ConnectionAbortedError
        patience = min(CONNECT_TIMEOUT, self._timeout)
        with contextlib.ExitStack() as undo:
            plain = undo.enter_context(socket.create_connection((server.host, server.port), timeout=patience))
            plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            secure = undo.enter_context(
                server.tls.wrap_socket(plain, server_hostname=server.server_name, do_handshake_on_connect=False)
            )
            undo.callback(self._closing)
            with self._lock:
                self._open = secure
                if self._aborted:
                    raise ConnectionAbortedError
            secure.settimeout(_left(deadline))
            secure.do_handshake()
            undo.pop_all()
        return secure

    def _closing(self) -> None:
        """From here on `abort` keeps off the socket: its number may soon be another's."""
        with self._lock:
            self._open = None


class _Bounded:
    """A connection as http.client uses one, of which every wait ends by the same deadline.

    A socket's own timeout starts anew with each byte, and a server that sends one now and then would hold us for ever.
    """

    def __init__(self, sock: ssl.SSLSocket, deadline: float) -> None:
        self._sock = sock
        self._deadline = deadline

    def sendall(self, data: bytes) -> None:
        self._sock.settimeout(_left(self._deadline))
        self._sock.sendall(data)

    def makefile(self, _mode: str) -> io.BufferedReader:
        return io.BufferedReader(_Incoming(self._sock, self._deadline))

    def close(self) -> None:
        """Left to whoever opened it."""


class _Incoming(io.RawIOBase):
    def __init__(self, sock: ssl.SSLSocket, deadline: float) -> None:
        self._sock = sock
        self._deadline = deadline

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        self._sock.settimeout(_left(self._deadline))
        try:
            return self._sock.recv_into(buffer)
        except ssl.SSLEOFError:  # what is missing is noticed by whoever reads
            return 0


def _left(deadline: float) -> float:
    left = deadline - time.monotonic()
    if left <= 0:
        raise TimeoutError("timed out")
    return left


def _hang_up(sock: socket.socket) -> None:
    # The method of SSLSocket would also forget its TLS, under the hands of the thread that reads.
    with contextlib.suppress(OSError):
        socket.socket.shutdown(sock, socket.SHUT_RDWR)


def explained(server: Server, error: Exception) -> str:
    """Why a request failed, as a sentence; nothing of what was sent or received is in it."""
    if isinstance(error, ssl.SSLCertVerificationError):
        if wrong_time(error):
            now = dt.datetime.now(dt.UTC)
            state = "not valid yet" if error.verify_code == _NOT_YET_VALID else "no longer valid"
            return f"The API server's certificate is {state} by this DPU's clock, which says {now:%Y-%m-%d %H:%M} UTC."
        why = (error.verify_message or "it cannot be verified").rstrip(".")
        return f"The API server {server} is not trusted: {why}."
    if isinstance(error, TimeoutError):
        why = "it does not answer in time"
    elif isinstance(error, http.client.HTTPException):
        why = "its answer is no HTTP"  # the exception would quote it
    elif isinstance(error, ssl.SSLError):
        why = f"TLS failed ({error.reason or 'for no stated reason'})"
    elif isinstance(error, OSError):
        why = error.strerror or "the connection was closed"
    else:
        why = str(error)
    return f"The API server {server} cannot be used: {why}."


def wrong_time(error: Exception) -> bool:
    """Whether a certificate is refused for its dates, as where this machine's clock is wrong."""
    return isinstance(error, ssl.SSLCertVerificationError) and error.verify_code in (_NOT_YET_VALID, _EXPIRED)
