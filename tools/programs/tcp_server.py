"""A TCP server for asyncio that can be closed while clients are connecting.

`asyncio.start_server` needs several iterations of the event loop between accepting a connection and calling its
handler. If the server is closed in between, the connection is leaked, or served although the server is closed. This
server owns each connection from the moment it is accepted.
"""

import asyncio
import contextlib
import socket
from collections.abc import Callable, Coroutine
from typing import Any


def prepare(connection: socket.socket) -> None:
    """Set the options that asyncio's own transports use."""
    connection.setblocking(False)  # noqa: FBT003 - positional only
    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)


class TcpServer:
    """Runs `serve` for each connection, and closes the connection afterwards. It can listen again after `close`."""

    def __init__(self, serve: Callable[[socket.socket], Coroutine[Any, Any, None]]) -> None:
        self.accepted = 0
        self._serve = serve
        self._listener: socket.socket | None = None
        self._connections: dict[asyncio.Task[None], socket.socket] = {}

    @property
    def listening(self) -> bool:
        return self._listener is not None

    @property
    def open(self) -> int:
        """The number of open connections."""
        return len(self._connections)

    def listen(self, listener: socket.socket) -> None:
        """Accept connections from a listening socket, which `close` closes."""
        prepare(listener)
        self._listener = listener
        asyncio.get_running_loop().add_reader(listener, self._accept, listener)

    async def close(self) -> None:
        """Close the listener and every connection."""
        if self._listener is not None:
            asyncio.get_running_loop().remove_reader(self._listener)
            self._listener.close()
            self._listener = None
        if tasks := list(self._connections):
            for task in tasks:
                task.cancel()
            await asyncio.wait(tasks)

    def _accept(self, listener: socket.socket) -> None:
        with contextlib.suppress(BlockingIOError, ConnectionAbortedError):  # the client has given up
            connection, _ = listener.accept()
            prepare(connection)
            self.accepted += 1
            task = asyncio.create_task(self._serve(connection))
            self._connections[task] = connection
            # Unlike a `finally` in the task, this also runs if the task is cancelled before it starts.
            task.add_done_callback(lambda done: self._connections.pop(done).close())
