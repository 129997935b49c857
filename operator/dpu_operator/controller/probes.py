"""The liveness and readiness endpoints for the kubelet."""

import contextlib
from collections.abc import AsyncIterator, Callable
from urllib.parse import urlsplit

from aiohttp import web

from dpu_shared.errors import UserError

READY = "/readyz"


@contextlib.asynccontextmanager
async def serving(url: str | None, waits: Callable[[], str]) -> AsyncIterator[None]:
    """Serve the probes for the duration of the block.

    Args:
        url: the liveness URL, `http://address:port/path`. READY uses the same port. None disables both.
        waits: returns why the operator is not ready, or an empty string.
    """
    if not url:
        yield
        return
    parts = urlsplit(url)
    if parts.scheme != "http" or not parts.port:
        raise UserError(f"Probes cannot be served at {url!r}.", "Use --liveness http://0.0.0.0:8080/healthz.")

    async def alive(_: web.Request) -> web.Response:
        return _text("alive")

    async def ready(_: web.Request) -> web.Response:
        why = waits()
        return _text(why or "ready", 503 if why else 200)

    served = web.Application()
    served.add_routes([web.get(parts.path or "/", alive), web.get(READY, ready)])
    runner = web.AppRunner(served, handle_signals=False, access_log=None, shutdown_timeout=1.0)
    await runner.setup()
    try:
        await web.TCPSite(runner, parts.hostname, parts.port).start()
        yield
    finally:
        await runner.cleanup()


def _text(text: str, status: int = 200) -> web.Response:
    response = web.Response(text=f"{text}\n", status=status)
    response.force_close()  # an open connection would delay the operator's shutdown
    return response
