"""A relay in front of ovsdb-server that can drop, delay or corrupt traffic, and run actions between messages."""

import contextlib
import selectors
import socket
import threading
from collections.abc import Callable

Hook = Callable[[bytes], bytes]


class CutError(Exception):
    """Raised by a hook to drop the data and close both ends of the connection."""


class Relay:
    """Forwards requests through the `on_request` hook and responses through the `on_response` hook."""

    def __init__(self, path, upstream):
        self.path = path
        self.remote = f"unix:{path}"
        self.connections = 0
        self.on_request = bytes
        self.on_response = bytes
        self._upstream = upstream
        self._listener = socket.socket(socket.AF_UNIX)
        self._listener.bind(str(path))
        self._listener.listen()
        self._threads = [threading.Thread(target=self._accept)]
        self._closing = threading.Event()
        self._threads[0].start()

    def before(self, mark, act, *, times=1):
        """Call `act` just before the server receives a request that contains `mark`."""
        left = [times]

        def hook(data):
            if mark in data and left[0]:
                left[0] -= 1
                act()
            return data

        self.on_request = hook

    def close(self):
        self._closing.set()
        self._listener.shutdown(socket.SHUT_RDWR)
        for thread in self._threads:
            thread.join()
        self._listener.close()

    def _accept(self):
        while not self._closing.is_set():
            try:
                client, _ = self._listener.accept()
            except OSError:
                return
            self.connections += 1
            thread = threading.Thread(target=self._pass_on, args=(client,))
            self._threads.append(thread)
            thread.start()

    def _pass_on(self, client):
        with (
            client,
            socket.socket(socket.AF_UNIX) as server,
            selectors.DefaultSelector() as selector,
            contextlib.suppress(OSError, CutError),
        ):
            server.connect(str(self._upstream))
            selector.register(client, selectors.EVENT_READ, (server, "on_request"))
            selector.register(server, selectors.EVENT_READ, (client, "on_response"))
            while not self._closing.is_set():
                for key, _ in selector.select(0.05):
                    assert isinstance(key.fileobj, socket.socket)
                    data = key.fileobj.recv(1 << 20)
                    if not data:
                        return
                    other, hook = key.data
                    other.sendall(getattr(self, hook)(data))


@contextlib.contextmanager
def relay(path, upstream):
    made = Relay(path, upstream)
    try:
        yield made
    finally:
        made.close()
