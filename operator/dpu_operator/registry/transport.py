"""HTTP requests with time and size limits, because a registry may be down, slow or malicious."""

import asyncio
import contextlib
import json
import re
import ssl
import time
from collections import defaultdict
from collections.abc import AsyncGenerator, AsyncIterator, Mapping
from email.utils import parsedate_to_datetime
from functools import cache, partial
from typing import Self

import aiohttp
from yarl import URL

from dpu_operator.kube.addresses import as_ip, refusal_of
from dpu_operator.kube.proxies import Proxies, is_loopback
from dpu_operator.kube.transport import HTTP_ERRORS, describe_error, guarded_socket
from dpu_operator.registry.errors import NoSuchImageError, RegistryError, RegistryUnavailableError
from dpu_shared.tls import system_context

CONNECT_TIMEOUT = 10.0
SILENCE = 15.0
"""Read timeout: a response is abandoned after this many seconds without data."""
HOPS = 5
"""Maximum number of redirects. Registries often redirect to other servers for blobs."""
ERROR_LIMIT = 16 * 1024
"""Maximum bytes to read of an error response."""
RETRY_AFTER_LIMIT = 900.0
"""Longest Retry-After, in seconds, that is honoured."""
CHUNK = 64 * 1024

_REDIRECTS = (301, 302, 303, 307, 308)
_CODE = re.compile(r"[A-Z][A-Z_]{2,40}")


class RegistryTransport:
    """One HTTP session for all registries. It uses the given proxies and ignores the environment.

    Args:
        proxies: the proxy settings.
        connect_timeout: seconds to wait for a connection.
        silence: seconds without data after which a response is abandoned.

    """

    def __init__(self, proxies: Proxies, *, connect_timeout: float = CONNECT_TIMEOUT, silence: float = SILENCE) -> None:
        self._proxies = proxies
        self._timeout = aiohttp.ClientTimeout(total=None, sock_connect=connect_timeout, connect=None, sock_read=silence)
        self._connect_timeout = connect_timeout
        self._silence = silence
        self._session: aiohttp.ClientSession | None = None
        self._contexts: dict[str, ssl.SSLContext] = {}
        self._locks: dict[str, asyncio.Lock] = defaultdict(asyncio.Lock)

    def lock(self, host: str) -> asyncio.Lock:
        """Return the lock that serializes requests to a registry."""
        return self._locks[host]

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    async def close(self) -> None:
        if self._session is not None:
            await self._session.close()
            self._session = None

    @contextlib.asynccontextmanager
    async def request(
        self,
        method: str,
        url: URL,
        headers: Mapping[str, str],
        authority: str = "",
        *,
        insecure: bool = False,
        form: Mapping[str, str] | None = None,
    ) -> AsyncIterator[aiohttp.ClientResponse]:
        """Send a request and follow redirects. Only the first server receives the Authorization header.

        Args:
            method: GET, HEAD, or POST for a form.
            url: the URL to request.
            headers: the request headers.
            authority: additional certificate authorities to trust for the first server, in PEM format.
            insecure: whether the first server needs neither TLS nor a valid certificate.
            form: what is posted, to the first server only.

        Raises:
            RegistryError: the request failed.

        """
        first = server_of(url)
        for _ in range(HOPS + 1):
            own = server_of(url) == first
            sent = {k: v for k, v in headers.items() if own or k.lower() != "authorization"}
            if form is not None and not own:
                raise RegistryError("refusing to follow a redirect that would send credentials to another server")
            response = await self._send(
                method, url, sent, authority if own else "", insecure=insecure and own, form=form
            )
            try:
                if response.status not in _REDIRECTS:
                    yield response
                    return
                url = _redirect_target(response.url, response.headers.get("Location", ""), insecure=insecure and own)
            finally:
                response.close()
        raise RegistryError(f"more than {HOPS} redirects")

    async def _send(
        self,
        method: str,
        url: URL,
        headers: Mapping[str, str],
        authority: str,
        *,
        insecure: bool,
        form: Mapping[str, str] | None,
    ) -> aiohttp.ClientResponse:
        """Send one request, and fall back to plain HTTP where that is allowed.

        For an insecure registry, any error is a reason to, as on nodes (`detectPropertiesHelper` in containers/image,
        docker/docker_client.go): a name without a port may have no server on 443. On loopback, only a TLS error is.
        """
        failure: BaseException | None = None
        for scheme in dict.fromkeys((url.scheme, "http")):
            if scheme == "http" and not insecure and not is_loopback(url.host or ""):
                break
            target = url.with_scheme(scheme)
            try:
                return await self._open().request(
                    method, target,
                    headers={"Accept-Encoding": "identity", **headers},
                    allow_redirects=False,
                    data=form,
                    ssl=self._context(authority, insecure=insecure),
                    proxy=self._proxies.proxy_for(target.scheme, target.host or "", target.port) or None,
                )  # fmt: skip
            except HTTP_ERRORS as error:
                failure = error
                if not insecure and not isinstance(error, aiohttp.ClientConnectorSSLError):
                    break
        raise self._failed(failure)

    def _failed(self, error: BaseException | None) -> RegistryError:
        if error is None:
            return RegistryError("plain HTTP is allowed only on loopback")
        return RegistryUnavailableError(
            describe_error(error, timeout=self._silence, connect_timeout=self._connect_timeout).message
        )

    async def read(self, response: aiohttp.ClientResponse, limit: int, what: str) -> bytes:
        """Read the whole body.

        Raises:
            RegistryError: it is longer than the limit, or the connection fails.

        """
        kept = bytearray()
        async for chunk in self.chunks(response, limit, what):
            kept += chunk
        return bytes(kept)

    async def chunks(self, response: aiohttp.ClientResponse, limit: int, what: str) -> AsyncGenerator[bytes, None]:
        """Yield the body in chunks as they arrive.

        Raises:
            RegistryError: it is longer than the limit, or the connection fails.

        """
        failure: RegistryError | None = None
        length = 0
        try:
            async for chunk in response.content.iter_chunked(CHUNK):
                length += len(chunk)
                if length > limit:
                    failure = RegistryError(f"{what} exceeds the limit of {limit} bytes")
                    break
                yield chunk
        except HTTP_ERRORS as error:
            failure = self._failed(error)
        # Raised outside the except block, so the original error does not become its context.
        if failure is not None:
            raise failure

    async def refusal(self, response: aiohttp.ClientResponse) -> RegistryError:
        """Convert an error response into an exception."""
        code = ""
        with contextlib.suppress(RegistryError):
            code = _error_code(await self.read(response, ERROR_LIMIT, "the error response"))
        known = {
            401: "authentication is required",
            403: "access to the repository is denied",
            404: "image not found",
            429: "too many requests",
        }
        summary = known.get(response.status, "server error" if response.status >= 500 else "the request was rejected")
        message = f"{summary} (HTTP {response.status}{' ' if code else ''}{code})"
        if response.status == 429 or response.status >= 500:
            return RegistryUnavailableError(message, retry_after(response.headers.get("Retry-After", ""), time.time()))
        return NoSuchImageError(message) if response.status == 404 else RegistryError(message)

    def _context(self, authority: str, *, insecure: bool) -> ssl.SSLContext:
        if insecure:
            return _unverified()
        if authority not in self._contexts:
            self._contexts[authority] = system_context(authority)
        return self._contexts[authority]

    def _open(self) -> aiohttp.ClientSession:
        """Return the session. It is created on first use because it belongs to the running event loop."""
        if self._session is None:
            self._session = aiohttp.ClientSession(
                connector=aiohttp.TCPConnector(
                    limit=16, keepalive_timeout=10.0, socket_factory=partial(guarded_socket, loopback=True)
                ),
                cookie_jar=aiohttp.DummyCookieJar(),
                timeout=self._timeout,
                trust_env=False,
                auto_decompress=False,
            )
        return self._session


@cache
def _unverified() -> ssl.SSLContext:
    """Return a context without verification, for insecure registries. Nodes do not verify them either."""
    context = ssl.create_default_context()
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    return context


def server_of(url: URL) -> str:
    """Return the host, with its port unless that is the scheme's default, as in an image reference."""
    return (url.host or "") if url.is_default_port() else f"{url.host}:{url.port}"


def _redirect_target(url: URL, location: str, *, insecure: bool) -> URL:
    # Keep the encoding of a signed URL: turning `%2F` into `/` would invalidate the signature.
    written = location.isascii() and location.isprintable() and " " not in location
    try:
        following = url.join(URL(location, encoded=written))
    except ValueError:
        following = URL()
    if not location or not following.host or following.scheme not in ("https", "http"):
        raise RegistryError("redirect to an invalid address")
    local = is_loopback(following.host) and is_loopback(url.host or "")
    if following.scheme == "http" and not local and not (insecure and server_of(following) == server_of(url)):
        raise RegistryError("redirect to an address without TLS")
    check_host(following.host)
    return following


def check_host(host: str) -> None:
    """Reject addresses that a tenant's image reference must not make the operator connect to.

    Raises:
        RegistryError: it is link-local, a cloud's metadata service, or the like.

    """
    ip = as_ip(f"[{host}]" if ":" in host and not host.startswith("[") else host)
    why = refusal_of(ip, loopback=True) if ip is not None else ""
    if why:
        raise RegistryError(f"the address is {why}, which is not allowed for a registry")


def retry_after(header: str, now: float) -> float:
    """Return the seconds to wait, at most RETRY_AFTER_LIMIT, or 0 if the header is invalid.

    Args:
        header: the value of Retry-After, which is a number of seconds or a date (RFC 9110 §10.2.3).
        now: the current Unix time.

    """
    try:
        seconds = float(header) if header.isdecimal() else parsedate_to_datetime(header).timestamp() - now
    except (ValueError, OverflowError):
        return 0.0
    return min(max(seconds, 0.0), RETRY_AFTER_LIMIT)


def _error_code(body: bytes) -> str:
    """Return the standard code of the first error (`MANIFEST_UNKNOWN`). The free-form message is not shown."""
    try:
        code = json.loads(body)["errors"][0]["code"]
    except (ValueError, LookupError, TypeError, RecursionError):
        return ""
    return code if isinstance(code, str) and _CODE.fullmatch(code) else ""
