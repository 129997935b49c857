"""Starts the local HTTP API of `dpu-agent run` late enough that it does not delay the DPU's network.

Importing FastAPI takes longer than everything else the agent does until the DPU is ready. The agent therefore opens its
socket at once, so clients can connect and wait, but imports the server only when the reconcile loop is idle, a client
connects, or `LATEST` seconds have passed. The import runs in its own thread, which yields the GIL quickly to the
reconcile loop.
"""

import asyncio
import logging
import socket
import sys
from collections.abc import Awaitable, Callable
from contextlib import closing, suppress
from functools import partial

from dpu_agent.api.address import Address
from dpu_agent.api.listening import listening
from dpu_agent.loop import memory
from dpu_agent.loop.worker import CallThread
from dpu_agent.model.snapshot import Agent

_log = logging.getLogger(__name__)
LATEST = 5.0


async def serve(address: Address, agent: Agent, settled: asyncio.Event) -> None:
    """Serve until cancelled.

    Args:
        address: the address to listen on.
        agent: the agent whose state is served.
        settled: set when the reconcile loop has nothing left to do for now.

    """
    async with listening(address) as listener:
        await wait_until_needed(listener, settled)
        with closing(CallThread("local-http")) as thread:
            serve_on = await thread.call(partial(_load, agent))
        _log.info("Listening on %s.", address)
        await serve_on(listener)


async def wait_until_needed(listener: socket.socket, settled: asyncio.Event, latest: float = LATEST) -> None:
    """Return when the reconcile loop is idle, a client connects, or `latest` seconds have passed."""
    loop = asyncio.get_running_loop()
    loop.add_reader(listener, settled.set)
    try:
        with suppress(TimeoutError):
            await asyncio.wait_for(settled.wait(), latest)
    finally:
        loop.remove_reader(listener)


def _load(agent: Agent) -> Callable[[socket.socket], Awaitable[None]]:
    usual = sys.getswitchinterval()
    # The reconcile loop releases the GIL at every file read, and should get it back quickly.
    sys.setswitchinterval(0.0002)
    try:
        from dpu_agent.api.endpoints import application  # noqa: PLC0415
        from dpu_agent.api.http_server import serve as serve_on  # noqa: PLC0415

        made = partial(serve_on, application(agent))
        memory.settled()
    finally:
        sys.setswitchinterval(usual)
    return made
