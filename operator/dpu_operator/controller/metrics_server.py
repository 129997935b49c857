"""Serves the operator's metrics over HTTPS to callers that the API server authorizes.

The server shares the event loop with the reconcilers, and unauthenticated clients can reach it. The number and the
lifetime of connections are therefore limited.
"""

import asyncio
import logging
import ssl
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from aiohttp import web

from dpu_operator.kube.callers import Callers, CallerVerdict
from dpu_operator.kube.tls_profile import restrict
from dpu_operator.model.kinds import Obj
from dpu_operator.report.metrics import CONTENT_TYPE
from dpu_shared.tls import load_pair

logger = logging.getLogger(__name__)

PATH = "/metrics"
RELOAD_INTERVAL = 10.0
"""Seconds between checks of the certificate and the TLS security profile, which can appear or change at any time."""
MOST = 50
"""The limit of concurrent connections."""
SECONDS = 20.0
"""The maximum lifetime of a connection, which serves one request."""
HANDSHAKE = 5.0
_SILENT = logging.getLogger(f"{__name__}.requests")
"""Disabled, so that malformed requests cannot flood the log."""
_SILENT.disabled = True
_ERRORS = {
    CallerVerdict.UNAUTHENTICATED: "Not authenticated. Send a token of a ServiceAccount: Authorization: Bearer …\n",
    CallerVerdict.FORBIDDEN: (
        f"This account may not read {PATH}. Grant it `get` on that nonResourceURL with a ClusterRole.\n"
    ),
    CallerVerdict.UNKNOWN: "The API server could not verify the token. Try again.\n",
}


@dataclass(frozen=True, slots=True)
class Settings:
    """The listen address, and the directory with `tls.crt` and `tls.key`."""

    address: tuple[str, int]
    certificate: Path


class Endpoint:
    """The HTTPS server, which starts to listen once a certificate exists.

    `text` renders the metrics, `callers` authorizes requests, and `profile` returns the current TLS security profile.
    """

    def __init__(
        self, place: Settings, text: Callable[[], bytes], callers: Callers, profile: Callable[[], Obj] = dict
    ) -> None:
        self._place = place
        self._text = text
        self._callers = callers
        self._profile = profile
        self._last_message = ""
        self._served: tuple[bytes, Obj] | None = None
        self._listener: asyncio.Server | None = None

    async def run(self) -> None:
        """Serve until cancelled. Problems are logged once, and retried periodically."""
        server = web.Server(self._handle, access_log=None, logger=_SILENT)
        try:
            while True:
                try:
                    await self._listen(server)
                except FileNotFoundError:
                    if self._listener is None:
                        self._log_once(
                            f"{PATH} is not served until there is a certificate in {self._place.certificate}."
                        )
                except OSError as error:
                    self._log_once(
                        f"The certificate in {self._place.certificate} can't be used for {PATH}, or port "
                        f"{self._place.address[1]} is in use: {error.strerror or error}. Retrying."
                    )
                except Exception:
                    logger.exception("Serving %s failed. Retrying. Please report this bug.", PATH)
                await asyncio.sleep(RELOAD_INTERVAL)
        finally:
            if self._listener is not None:
                self._listener.close()
            await server.shutdown(0)
            await self._callers.close()

    async def _listen(self, server: web.Server) -> None:
        """Start the listener, or replace it if the certificate or profile has changed. Connections stay open."""
        pair = b"".join((self._place.certificate / name).read_bytes() for name in ("tls.key", "tls.crt"))
        wanted = pair, self._profile()
        if wanted == self._served:
            return
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        load_pair(context, pair)
        restrict(context, wanted[1])
        if self._listener is not None:
            self._listener.close()
        self._served = None
        self._listener = await asyncio.get_running_loop().create_server(
            lambda: _bounded(server), *self._place.address, ssl=context, ssl_handshake_timeout=HANDSHAKE
        )
        self._served = wanted
        self._log_once(f"{PATH} is served on port {self._place.address[1]}.")

    def _log_once(self, message: str) -> None:
        if message != self._last_message:
            self._last_message = message
            logger.info("%s", message)

    async def _handle(self, request: web.BaseRequest) -> web.Response:
        try:
            response = await self._respond(request)
        except Exception:
            logger.exception("A request for %s failed. Please report this bug.", PATH)
            response = web.Response(status=500)
        response.force_close()
        return response

    async def _respond(self, request: web.BaseRequest) -> web.Response:
        if request.path != PATH:
            return web.Response(status=404)
        scheme, _, token = request.headers.get("Authorization", "").partition(" ")
        known = scheme.lower() == "bearer" and token.strip()
        verdict = await self._callers.check(token.strip()) if known else CallerVerdict.UNAUTHENTICATED
        if verdict is CallerVerdict.ALLOWED:
            return web.Response(body=self._text(), headers={"Content-Type": CONTENT_TYPE})
        headers = {"WWW-Authenticate": "Bearer"} if verdict is CallerVerdict.UNAUTHENTICATED else {}
        return web.Response(status=verdict, text=_ERRORS[verdict], headers=headers)


def _bounded(server: web.Server) -> asyncio.Protocol:
    if len(server.connections) >= MOST:
        return _HangUp()
    made = server()
    asyncio.get_running_loop().call_later(SECONDS, made.force_close)
    return made


class _HangUp(asyncio.Protocol):
    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        transport.close()
