"""Runs uvicorn in the agent's event loop, and limits the resources that a client can use."""

import asyncio
import logging
import socket
from typing import Any

import uvicorn
from uvicorn.protocols.http.h11_impl import H11Protocol

_MAX_CONNECTIONS = 400
"""Maximum concurrent connections, which bounds the agent's memory. Further connections are closed at once."""
_SECONDS = 10.0
"""Maximum lifetime of a connection, which also covers clients that send or read slowly or not at all."""


class _Connection(H11Protocol):
    """A connection that closes after one request or a fixed time. uvicorn only has a timeout between requests."""

    _end: asyncio.TimerHandle | None = None

    def connection_made(self, transport: asyncio.Transport) -> None:  # type: ignore[override] # as in the base class
        super().connection_made(transport)
        if len(self.connections) > _MAX_CONNECTIONS:
            transport.abort()
            return
        self._end = self.loop.call_later(_SECONDS, transport.abort)

    def connection_lost(self, exc: Exception | None) -> None:
        if self._end is not None:
            self._end.cancel()
        super().connection_lost(exc)


class _Server(uvicorn.Server):
    """uvicorn without its signal handlers, and without the timer that wakes ten times a second for the Date header."""

    async def until_cancelled(self, listener: socket.socket) -> None:
        self.config.load()
        self.lifespan = self.config.lifespan_class(self.config)
        await self.startup(sockets=[listener])
        self.server_state.default_headers = [(b"connection", b"close")]
        try:
            await asyncio.Event().wait()
        finally:
            for server in self.servers:
                server.close()
            for connection in list(self.server_state.connections):
                connection.transport.abort()
            await asyncio.sleep(0)  # let the event loop process the aborts


async def serve(app: Any, listener: socket.socket) -> None:
    """Serve an ASGI application on the socket until cancelled."""
    config = uvicorn.Config(
        app,
        loop="asyncio",
        http=_Connection,
        ws="none",
        lifespan="off",
        log_config=None,
        access_log=False,
        proxy_headers=False,
        server_header=False,
        date_header=False,
    )
    # Malformed client requests do not belong in the agent's log.
    logging.getLogger("uvicorn.error").setLevel(logging.ERROR)
    await _Server(config).until_cancelled(listener)
