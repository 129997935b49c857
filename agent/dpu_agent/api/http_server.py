"""Runs uvicorn in the agent's event loop, and limits the resources that a client can use."""

import asyncio
import contextlib
import logging
import socket
from collections.abc import Iterator
from typing import Any

import uvicorn
from uvicorn.protocols.http.h11_impl import H11Protocol

_MAX_CONNECTIONS = 400
"""Maximum concurrent connections, which bounds the agent's memory. Further connections are closed at once."""
_SECONDS = 10.0
"""Maximum lifetime of a connection, which also covers clients that send or read slowly or not at all."""


class _Server(uvicorn.Server):
    """A server that is one task of a mostly idle program. uvicorn has no settings for either difference."""

    @contextlib.contextmanager
    def capture_signals(self) -> Iterator[None]:
        """Leave the signals to the agent."""
        yield

    async def main_loop(self) -> None:
        """Wait until cancelled. uvicorn's loop polls ten times a second, which uses more CPU than the idle agent."""
        await self.on_tick(0)  # applies the configured headers
        await asyncio.Event().wait()


def _limited_protocol(transports: set[asyncio.Transport]) -> type[asyncio.Protocol]:
    """Return an HTTP protocol that limits the number and lifetime of connections, and keeps them in `transports`.

    uvicorn only has a timeout between requests, and `limit_concurrency` does not close clients that send nothing.
    """

    class Limited(H11Protocol):
        def connection_made(self, transport: asyncio.Transport) -> None:  # type: ignore[override] # as in the base
            super().connection_made(transport)
            self._limited = transport
            self._deadline = asyncio.get_running_loop().call_later(_SECONDS, transport.abort)
            transports.add(transport)
            if len(transports) > _MAX_CONNECTIONS:
                transport.abort()

        def connection_lost(self, exc: Exception | None) -> None:
            self._deadline.cancel()
            transports.discard(self._limited)
            super().connection_lost(exc)

    return Limited


async def serve(app: Any, listener: socket.socket) -> None:
    """Serve an ASGI application on the socket until cancelled."""
    transports: set[asyncio.Transport] = set()
    config = uvicorn.Config(
        app,
        loop="asyncio",
        http=_limited_protocol(transports),
        ws="none",
        lifespan="off",
        log_config=None,
        access_log=False,
        proxy_headers=False,
        server_header=False,
        date_header=False,
        headers=[("connection", "close")],
        timeout_graceful_shutdown=1,
    )
    # Malformed client requests do not belong in the agent's log.
    logging.getLogger("uvicorn.error").setLevel(logging.ERROR)
    server = _Server(config)
    try:
        await server.serve([listener])
    finally:
        for transport in list(transports):
            transport.abort()
        if server.started:
            server.force_exit = True  # do not wait for running requests
            await server.shutdown()
