"""A proxy that presents one tenant cluster as twenty, each with its own nodes and Leases, and all other objects shared.

    python -m tools.bench.views < one line of JSON

The line is the configuration. `https://127.0.0.1:<port>/<tenant>` serves the API, showing only those whose
`bench.invalid/tenant` label matches. The process exits when standard input closes, so it never outlives the benchmark.
"""

import asyncio
import json
import ssl
import sys
import tempfile
from contextlib import suppress
from pathlib import Path
from typing import Any

from aiohttp import ClientConnectionResetError, ClientSession, ClientTimeout, TCPConnector, web

LABEL = "bench.invalid/tenant"
DIVIDED = ("/api/v1/nodes", "/apis/coordination.k8s.io/v1/namespaces/openshift-ovn-kubernetes/leases")
_HOP = {"connection", "transfer-encoding", "content-length", "host", "keep-alive"}


class Views:
    """Forwards each request, adding a label selector to requests for nodes and Leases."""

    def __init__(self, server: str, session: ClientSession) -> None:
        self._server = server
        self._session = session

    async def handle(self, request: web.Request) -> web.StreamResponse:
        _, tenant, rest = request.path.split("/", 2)
        query = list(request.query.items())
        if f"/{rest}" in DIVIDED:
            query.append(("labelSelector", f"{LABEL}={tenant}"))
        headers = [(name, value) for name, value in request.headers.items() if name.lower() not in _HOP]
        body = await request.read() or None
        async with self._session.request(
            request.method, f"{self._server}/{rest}", params=query, headers=headers, data=body
        ) as response:
            passed = web.StreamResponse(status=response.status, reason=response.reason)
            passed.headers.extend((name, value) for name, value in response.headers.items() if name.lower() not in _HOP)
            with suppress(ClientConnectionResetError):  # the client disconnected
                await passed.prepare(request)
                async for chunk in response.content.iter_any():
                    await passed.write(chunk)
                await passed.write_eof()
            return passed


async def serve(config: dict[str, Any]) -> None:
    """Serve until standard input closes."""
    trusted = ssl.create_default_context(cadata=config["ca"])
    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    with tempfile.TemporaryDirectory() as folder:
        pair = Path(folder) / "pair.pem"
        pair.touch(mode=0o600)
        pair.write_text(config["pair"])
        context.load_cert_chain(pair)
    connector = TCPConnector(ssl=trusted, limit=0)
    timeout = ClientTimeout(total=None, sock_connect=10)
    async with ClientSession(connector=connector, timeout=timeout, auto_decompress=False) as session:
        app = web.Application(client_max_size=1 << 24)
        app.router.add_route("*", "/{tenant}/{rest:.*}", Views(config["server"], session).handle)
        runner = web.AppRunner(app, access_log=None, handler_cancellation=True)
        await runner.setup()
        await web.TCPSite(runner, "127.0.0.1", config["port"], ssl_context=context).start()
        print("ready", flush=True)
        await asyncio.get_running_loop().run_in_executor(None, sys.stdin.read)
        await runner.cleanup()


if __name__ == "__main__":
    asyncio.run(serve(json.loads(sys.stdin.readline())))
