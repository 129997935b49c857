"""A thread that waits for the kernel's events on a socket."""

import errno
import os
import select
import threading
from collections.abc import Callable

from dpu_agent.machine import Wake


class Events:
    """Implements `machine.Watch`: reads events from a socket until it is closed, and calls `wake`.

    Args:
        name: the name of the event source, passed to `wake`.
        descriptor: the socket's file descriptor.
        read: consumes pending events, and returns whether any of them may be relevant.
        wake: see `machine.Wake`.
        release: frees the socket; called once, after the last `read`.

    """

    def __init__(
        self, name: str, descriptor: int, read: Callable[[], bool], wake: Wake, release: Callable[[], None]
    ) -> None:
        self._name = name
        self._descriptor = descriptor
        self._read = read
        self._wake = wake
        self._release = release
        self._closed = False
        self._stop, self._stopper = os.pipe()
        self._thread = threading.Thread(target=self._run, name=f"{name}-events", daemon=True)
        self._thread.start()

    @property
    def alive(self) -> bool:
        return self._thread.is_alive()

    def close(self) -> None:
        if self._closed:
            return
        self._closed = True
        os.write(self._stopper, b"x")
        self._thread.join()
        self._release()
        os.close(self._stop)
        os.close(self._stopper)

    def _run(self) -> None:
        poll = select.poll()
        poll.register(self._descriptor, select.POLLIN)
        poll.register(self._stop, select.POLLIN)
        while self._stop not in (ready := dict(poll.poll())):
            # Any other socket error is raised by the read.
            usable = not ready[self._descriptor] & select.POLLNVAL
            try:
                interesting = self._read() if usable else True
            except OSError as error:
                interesting = True  # ENOBUFS: events were lost, so anything may have happened
                usable = error.errno in (errno.ENOBUFS, errno.EINTR, errno.EAGAIN)
            if interesting:
                self._wake(self._name)
            if not usable:
                return  # `alive` becomes False
