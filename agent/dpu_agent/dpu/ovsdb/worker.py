"""The thread that talks to ovsdb-server. It serves requests one at a time and signals database changes.

No request waits for another thread or is served from stale data. A caller may give up at any time.
"""

import contextlib
import logging
import math
import os
import select
import threading
import time
from collections import deque
from collections.abc import Callable, Generator
from typing import Any

from ovs.db.idl import Transaction

from dpu_agent.dpu.ovsdb import rows
from dpu_agent.dpu.ovsdb.connection import OvsdbConnection, error_message
from dpu_agent.dpu.ovsdb.request import STATUS, Request, closed_error
from dpu_agent.machine import MachineError

_log = logging.getLogger(__name__)

_TRIES = 10
"""Attempts at a change that conflicts with concurrent changes to the same rows."""
_FIRST_DELAY = 0.05
_LONGEST_DELAY = 1.0
"""Bounds in seconds of the reconnect backoff. A new request triggers an attempt immediately."""
_STABLE_AFTER = 1.0
"""Seconds that a connection must last before the backoff is reset."""


class OvsdbWorker(threading.Thread):
    """Connects, serves requests one at a time, signals changes, and reconnects.

    Args:
        at: the server's address, as `unix:PATH`.
        wake: called when the replica changes, and when the server is lost or recovers.

    """

    def __init__(self, at: str, wake: Callable[[], None]) -> None:
        super().__init__(name="ovsdb", daemon=True)
        self._remote = at
        self._wake = wake
        self._lock = threading.Lock()
        self._queue: deque[Request] = deque()
        self._event = os.eventfd(0, os.EFD_CLOEXEC | os.EFD_NONBLOCK)
        self._stopped = False
        self._link: OvsdbConnection | None = None
        self._since = 0.0
        self._current: Request | None = None
        self._steps: Generator[None, None, None] | None = None
        self._delay = _FIRST_DELAY
        self._retry_at = 0.0

    @property
    def loading_at(self) -> float:
        """See `OvsdbConnection.loading_at`. Any thread may read it."""
        link = self._link
        return 0.0 if link is None else link.loading_at

    def submit(self, request: Request) -> None:
        """Queue a request; after `stop`, it fails at once."""
        with self._lock:
            if not self._stopped:
                self._queue.append(request)
                os.eventfd_write(self._event, 1)
                return
        request.fail(closed_error())

    def stop(self) -> None:
        """Signal the thread to exit. Pending requests fail."""
        with self._lock:
            if not self._stopped:
                self._stopped = True
                os.eventfd_write(self._event, 1)

    def run(self) -> None:
        try:
            while not self._stopped:
                self._process()
                self._wait()
        finally:
            self._end()

    def _end(self) -> None:
        with self._lock:
            self._stopped = True
            os.close(self._event)
        if self._link is not None:
            self._link.close()
        while self._current is not None or self._next():
            if self._current is not None:
                self._current.fail(closed_error())
                self._current = None

    def _process(self) -> None:
        """Do all the work that is possible without blocking."""
        has_request = self._next()
        if self._link is None and (has_request or time.monotonic() >= self._retry_at):
            self._link = OvsdbConnection(self._remote)
        if self._link is None:
            return
        try:
            self._advance(self._link)
        except MachineError as error:
            self._on_connection_lost(self._link, error)
        except Exception as error:  # noqa: BLE001 - drop the connection, but keep the thread that watches for changes
            _log.exception("The connection to Open vSwitch's database failed.")
            self._on_connection_lost(
                self._link, MachineError(f"Communication with ovsdb-server failed: {error!r}.", STATUS)
            )

    def _advance(self, link: OvsdbConnection) -> None:
        was_ready = link.ready
        changed = link.run()
        if link.ready and not was_ready:
            self._since = time.monotonic()
        if changed:  # also true when the replica has just become complete
            self._wake()
        while link.ready and self._next():
            if not self._serve(link):
                return

    def _wait(self) -> None:
        poller = _Poller()
        poller.fd_wait(self._event, select.POLLIN)
        if self._link is not None:
            self._link.wait(poller)
        elif self._current is not None:
            poller.immediate_wake()
        else:
            poller.timer_wait(int((self._retry_at - time.monotonic()) * 1000) + 1)
        poller.block()
        with contextlib.suppress(BlockingIOError):
            os.eventfd_read(self._event)

    def _next(self) -> bool:
        """Select the next request that is in flight or still has a waiting caller. Return False if there is none."""
        while self._current is None or (self._steps is None and self._current.done.is_set()):
            with self._lock:
                self._current = self._queue.popleft() if self._queue else None
            if self._current is None:
                return False
        return True

    def _serve(self, link: OvsdbConnection) -> bool:
        """Advance the current request. Return False while it waits for the server."""
        if self._current is None:
            return True
        if self._steps is None:
            self._steps = _run_request(link, self._current)
        try:
            next(self._steps)
            return False
        except StopIteration:
            if self._current.failed:  # the caller timed out, and needs to know that the server is back
                self._wake()
        except MachineError as error:
            self._current.fail(error)
        self._current = self._steps = None
        return True

    def _on_connection_lost(self, link: OvsdbConnection, error: MachineError) -> None:
        """Handle a lost connection. Requests are retried once if it had been established, and fail otherwise."""
        link.close()
        self._link = self._steps = None
        while self._next() and self._current is not None:
            self._current.lost(error, again=link.ready)
            if not self._current.done.is_set():
                break
        now = time.monotonic()
        if link.ready and now - self._since > _STABLE_AFTER:
            self._delay = _FIRST_DELAY
        self._retry_at = now + self._delay
        self._delay = min(2 * self._delay, _LONGEST_DELAY)
        if link.ready:
            self._wake()


def _run_request(link: OvsdbConnection, request: Request) -> Generator[None, None, None]:
    """Serve one request. Yield while waiting for the server."""
    for _ in range(_TRIES):
        yield from link.sync()
        if request.change is None:
            request.succeed(rows.ovs(link.idl))
            return
        transaction = Transaction(link.idl)
        try:
            request.change(link.idl, transaction)
            wanted = request.may_send()
        except BaseException:
            transaction.abort()
            raise
        if not wanted:
            transaction.abort()
            return
        status = yield from link.commit(transaction)
        if status in (Transaction.SUCCESS, Transaction.UNCHANGED):
            request.succeed(None)
            return
        request.refused()
        # A constraint violation means that another client has just added the same port, so read again and retry.
        if status == Transaction.ERROR and "constraint violation" not in error_message(transaction):
            raise MachineError(f"ovsdb-server refused to {request.what}: {error_message(transaction)}.", STATUS)
    raise MachineError(
        f"Every attempt to {request.what} conflicted with another client's change to the database.",
        "Find that client with `ovsdb-client monitor ALL`, and try again.",
    )


class _Poller:
    """A replacement for `ovs.poller.Poller`, which uses select() and so cannot handle descriptors above 1023."""

    def __init__(self) -> None:
        self._events: dict[int, int] = {}
        self._deadline: float | None = None

    def fd_wait(self, descriptor: Any, events: int) -> None:
        """Wait for poll(2) events on a descriptor, or on an object with `fileno()`."""
        number = descriptor if isinstance(descriptor, int) else descriptor.fileno()
        self._events[number] = self._events.get(number, 0) | events

    def timer_wait(self, milliseconds: float) -> None:
        """Limit the wait to a duration in milliseconds."""
        self.timer_wait_until(time.monotonic() * 1000 + milliseconds)

    def timer_wait_until(self, milliseconds: float) -> None:
        """Limit the wait to a deadline on the monotonic clock, in milliseconds."""
        self._deadline = milliseconds if self._deadline is None else min(self._deadline, milliseconds)

    def immediate_wake(self) -> None:
        """Do not wait at all."""
        self.timer_wait(0)

    def block(self) -> None:
        """Block until a registered event or the deadline."""
        poll = select.poll()
        for number, events in self._events.items():
            poll.register(number, events)
        left = None if self._deadline is None else max(0, math.ceil(self._deadline - time.monotonic() * 1000))
        poll.poll(left)
