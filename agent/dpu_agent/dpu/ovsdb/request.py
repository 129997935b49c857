"""A request to the Open vSwitch database, and the errors that can be raised without a connection.

This module must not import the `ovs` package. That import takes longer than the whole early stage, which does not use
the database.
"""

import os
import threading
from collections.abc import Callable
from typing import Any

from dpu_agent.machine import MachineError
from dpu_agent.model.observation import Ovs

Change = Callable[[Any, Any], None]
"""Builds a change, given the replica and a transaction."""
STATUS = "Check `systemctl status ovsdb-server`."


def not_running_error(place: str, code: int) -> MachineError:
    """Return the error for a socket that nothing listens on. `code` is the errno."""
    return MachineError(
        f"ovsdb-server is not running: {place}: {os.strerror(code)}.",
        "Start Open vSwitch with `systemctl start openvswitch`, or wait until it is up.",
    )


def timeout_error(seconds: float) -> MachineError:
    """Return the error for a server that does not respond, because it is suspended or overloaded."""
    return MachineError(f"ovsdb-server is not responding (waited {seconds:g} s).", STATUS)


def closed_error() -> MachineError:
    """Return the error for a connection that the agent itself has closed."""
    return MachineError("The connection to Open vSwitch's database was closed.", "Open a new connection.")


class Request:
    """One call's request. The caller may give up at any time; a change that has not been sent by then is never sent."""

    def __init__(self, what: str, change: Change | None = None) -> None:
        self.what = what
        self.change = change
        self.done = threading.Event()
        self.losses = 0
        self._lock = threading.Lock()
        self._sent = False
        self._error: MachineError | None = None
        self._result: Ovs | None = None

    @property
    def failed(self) -> bool:
        """Whether the caller received an error."""
        return self._error is not None

    def may_send(self) -> bool:
        """Mark the change as sent. Return False if the caller has already given up."""
        with self._lock:
            self._sent = not self.done.is_set()
            return self._sent

    def refused(self) -> None:
        """Record that the server rejected the change."""
        with self._lock:
            self._sent = False

    def succeed(self, result: Ovs | None) -> None:
        with self._lock:
            if not self.done.is_set():
                self._result = result
                self.done.set()

    def fail(self, error: MachineError) -> None:
        with self._lock:
            if self.done.is_set():
                return
            if self._sent:
                message = (
                    f"{error.message.removesuffix('.')}, so the request to {self.what} may or may not have succeeded."
                )
                error = MachineError(message, "Run `dpu-agent observe` to see the current state.")
            self._error = error
            self.done.set()

    def lost(self, error: MachineError, *, again: bool) -> None:
        """Handle a lost connection. The request fails if its change was already sent, or on the second loss."""
        self.losses += 1
        if self._sent or self.losses > 1 or not again:
            self.fail(error)

    def result(self) -> Ovs | None:
        """Return the result, or raise the error."""
        if self._error is not None:
            raise self._error
        return self._result
