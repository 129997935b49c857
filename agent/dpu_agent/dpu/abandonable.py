"""Runs calls that can block indefinitely in threads that the caller can leave behind.

A socket timeout does not bound a netlink request. The kernel handles the request inside `sendto`, under locks that no
signal interrupts (Linux 6.12, net/devlink/netlink.c, `devlink_get_from_attrs_lock`). mlx5 holds a function's devlink
lock throughout a mode change, a firmware reset or a recovery. Some files in /sys and debugfs wait for such locks too.
"""

import errno
import threading
import time
from collections.abc import Callable
from typing import Generic, TypeVar

from dpu_agent.machine import MachineError

_T = TypeVar("_T")


class _Call(threading.Thread, Generic[_T]):
    def __init__(self, subject: str, function: Callable[[], _T]) -> None:
        super().__init__(name=subject, daemon=True)
        self.since = time.gmtime()
        self._function = function
        self._outcome: tuple[_T] | Exception = RuntimeError("the call has not returned")

    def run(self) -> None:
        try:
            self._outcome = (self._function(),)
        except Exception as error:  # noqa: BLE001 - re-raised in the caller
            self._outcome = error

    def result(self) -> _T:
        if isinstance(self._outcome, Exception):
            raise self._outcome
        return self._outcome[0]


class AbandonableCalls:
    """Runs at most one call for each subject, so that a hang costs one thread and one timeout however long it lasts.

    Args:
        hint: what the user should do about a subject that does not respond.

    """

    def __init__(self, hint: str) -> None:
        self._hint = hint
        self._abandoned: dict[str, _Call[object]] = {}

    def run(self, subject: str, function: Callable[[], _T], *, seconds: float) -> _T:
        """Return the function's result, or raise its exception. Use an instance from one thread at a time.

        Args:
            subject: what the call waits for, as the start of a message, such as `Function 0000:03:00.0`.
            function: the blocking call.
            seconds: how long to wait for it.

        Raises:
            MachineError: ETIMEDOUT: the call has not returned in time, and may still take effect. Until it returns,
                further calls for this subject fail at once with the same message, and are not started.

        """
        self._abandoned = {name: call for name, call in self._abandoned.items() if call.is_alive()}
        if subject not in self._abandoned:
            call = _Call(subject, function)
            call.start()
            call.join(seconds)
            if not call.is_alive():
                return call.result()
            self._abandoned[subject] = call  # type: ignore[assignment] # its result is never read
        since = time.strftime("%Y-%m-%d %H:%M:%S UTC", self._abandoned[subject].since)
        raise MachineError(f"{subject} has not responded since {since}.", self._hint, errno=errno.ETIMEDOUT)


def any_running() -> bool:
    """Return whether a call is still running, in which case this process may be unable to exit."""
    return any(isinstance(thread, _Call) for thread in threading.enumerate())
