"""Bounded HTTP requests to registries, which are remotes: they may be dead, slow, or lie."""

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
from dpu_operator.kube.transport import HTTP_ERRORS, explained, guarded_socket
from dpu_operator.registry.access.proxies import Proxies, is_loopback
from dpu_operator.registry.errors import NoAnswerError, NoSuchImageError, RegistryError
from dpu_shared.tls import system_context

CONNECT_TIMEOUT = 10.0
SILENCE = 15.0
"""Seconds without a byte after which an answer is given up."""
HOPS = 5
"""Redirects that are followed: registries send blobs from elsewhere."""
ERROR_LIMIT = 16 * 1024
"""Bytes of an error response that are read."""
RETRY_AFTER_LIMIT = 900.0
"""Seconds of a Retry-After header that are honoured at most."""
CHUNK = 64 * 1024

_REDIRECTS = (301, 302, 303, 307, 308)
_CODE = re.compile(r"[A-Z][A-Z_]{2,40}")


class RegistryTransport:
    """One HTTP session to all registries. Nothing of the environment but the given proxies has a say in it.

    Args:
        proxies: through which servers are asked.
        connect_timeout: seconds until a connection must stand.
        silence: seconds without a byte after which an answer is given up.

    """

    def __init__(self, proxies: Proxies, *, connect_timeout: float = CONNECT_TIMEOUT, silence: float = SILENCE) -> None:
        self._proxies = proxies
        self._timeout = aiohttp.ClientTimeout(total=None, sock_connect=connect_timeout, connect=None, sock_read=silence)
        self._connect_timeout = connect_timeout
        self._silence = silence
        self._session: aiohttp.ClientSession | None = None
        self._contexts: dict[str, ssl.SSLContext] = {}
        self._plain: set[str] = set()
        self._turns: dict[str, asyncio.Lock] = defaultdict(asyncio.Lock)

    def turn(self, host: str) -> asyncio.Lock:
        """Held while a registry is asked, so that it is asked one thing at a time."""
        return self._turns[host]

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    async def close(self) -> None:
        """Close all connections."""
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
        """An answer, redirects followed; the Authorization header goes to the first server only.

        Args:
            method: GET, HEAD, or POST for a form.
            url: what to ask.
            headers: of the request.
            authority: PEM of certificate authorities that are trusted besides the system's, for the first server only.
            insecure: whether that server needs no TLS, nor a certificate that holds.
            form: what is posted, to the first server only.

        Raises:
            RegistryError: there is no usable answer.

        """
        first = (url.host, url.port)
        for _ in range(HOPS + 1):
            own = (url.host, url.port) == first
            sent = {k: v for k, v in headers.items() if own or k.lower() != "authorization"}
            if form is not None and not own:
                raise RegistryError("it sends us on with our login")
            response = await self._send(
                method, url, sent, authority if own else "", insecure=insecure and own, form=form
            )
            try:
                if response.status not in _REDIRECTS:
                    yield response
                    return
                url = _following(response.url, response.headers.get("Location", ""))
            finally:
                response.close()
        raise RegistryError(f"it sends us on more than {HOPS} times")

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
        """One request. A registry on loopback, or an insecure one, may speak HTTP without TLS, which is tried second."""
        place = f"{url.host}:{url.port}"
        if place in self._plain:
            url = url.with_scheme("http")
        failure: BaseException | None = None
        for scheme in (url.scheme, "http"):
            if scheme == "http" and not insecure and not is_loopback(url.host or ""):
                break
            asked = url.with_scheme(scheme)
            try:
                response = await self._open().request(
                    method, asked,
                    headers={"Accept-Encoding": "identity", **headers},
                    allow_redirects=False,
                    data=form,
                    ssl=self._context(authority, insecure=insecure),
                    proxy=self._proxies.proxy_for(asked.scheme, asked.host or "", asked.port) or None,
                )  # fmt: skip
            except aiohttp.ClientConnectorSSLError as error:
                failure = error
                continue
            except HTTP_ERRORS as error:
                failure = error
                break
            if asked.scheme == "http":
                self._plain.add(place)
            return response
        raise self._failed(failure)

    def _failed(self, error: BaseException | None) -> RegistryError:
        if error is None:
            return RegistryError("it is to be asked without TLS, which is done on loopback only")
        return NoAnswerError(explained(error, timeout=self._silence, connect_timeout=self._connect_timeout).message)

    async def read(self, response: aiohttp.ClientResponse, limit: int, what: str) -> bytes:
        """The body, in whole.

        Raises:
            RegistryError: it is longer than the limit, or it breaks off.

        """
        kept = bytearray()
        async for piece in self.pieces(response, limit, what):
            kept += piece
        return bytes(kept)

    async def pieces(self, response: aiohttp.ClientResponse, limit: int, what: str) -> AsyncGenerator[bytes, None]:
        """The body in pieces, as they come.

        Raises:
            RegistryError: as `read`.

        """
        failure: RegistryError | None = None
        length = 0
        try:
            async for piece in response.content.iter_chunked(CHUNK):
                length += len(piece)
                if length > limit:
                    failure = RegistryError(f"{what} is longer than the {limit} bytes that it may have")
                    break
                yield piece
        except HTTP_ERRORS as error:
            failure = self._failed(error)
        # outside of the except block: inside of it, the error would become the context of ours
        if failure is not None:
            raise failure

    async def refusal(self, response: aiohttp.ClientResponse) -> RegistryError:
        """An answer that is an error, as a phrase."""
        code = ""
        with contextlib.suppress(RegistryError):
            code = _error_code(await self.read(response, ERROR_LIMIT, "its error"))
        known = {
            401: "it asks for a login",
            403: "it refuses this repository",
            404: "it has no such image",
            429: "it asks us to come back later",
        }
        said = known.get(response.status, "it fails" if response.status >= 500 else "it refuses the request")
        message = f"{said} (HTTP {response.status}{' ' if code else ''}{code})"
        if response.status == 429 or response.status >= 500:
            return NoAnswerError(message, retry_after(response.headers.get("Retry-After", ""), time.time()))
        return NoSuchImageError(message) if response.status == 404 else RegistryError(message)

    def _context(self, authority: str, *, insecure: bool) -> ssl.SSLContext:
        if insecure:
            return _unverified()
        if authority not in self._contexts:
            self._contexts[authority] = system_context(authority)
        return self._contexts[authority]

    def _open(self) -> aiohttp.ClientSession:
        """The session, made at the first use because it belongs to the running event loop."""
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
    """For what a cluster's administrator calls insecure: nodes pull from there without any check as well."""
    context = ssl.create_default_context()
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    return context


def _following(url: URL, location: str) -> URL:
    # A signed address is signed as it is written: `%2F` must not become `/` on the way.
    written = location.isascii() and location.isprintable() and " " not in location
    try:
        following = url.join(URL(location, encoded=written))
    except ValueError:
        following = URL()
    if not location or not following.host or following.scheme not in ("https", "http"):
        raise RegistryError("it sends us on to an address that can't be read")
    # only a server that is itself on loopback may send us to another one without TLS there
    if following.scheme == "http" and not (is_loopback(following.host) and is_loopback(url.host or "")):
        raise RegistryError("it sends us on to an address without TLS")
    check_host(following.host)
    return following


def check_host(host: str) -> None:
    """Refuse an address that a tenant's image reference must not lead us to.

    Raises:
        RegistryError: it is link-local, a cloud's metadata service, or the like.

    """
    ip = as_ip(f"[{host}]" if ":" in host and not host.startswith("[") else host)
    why = refusal_of(ip, loopback=True) if ip is not None else ""
    if why:
        raise RegistryError(f"its address is {why}, where no registry is asked")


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
    """The first error's code (`MANIFEST_UNKNOWN`), which the specification fixes; its free text is not shown."""
    try:
        code = json.loads(body)["errors"][0]["code"]
    except (ValueError, LookupError, TypeError, RecursionError):
        return ""
    return code if isinstance(code, str) and _CODE.fullmatch(code) else ""
