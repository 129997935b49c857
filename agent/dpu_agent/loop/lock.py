"""A file lock that lets only one agent change the machine at a time. The kernel releases it if its holder dies."""

import fcntl
import os
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

from dpu_agent.machine import MachineError

PATH = Path("/run/dpu-agent/lock")
"""The agent's container and its early stage both share the host's /run."""
_POLL = 0.1


class LockHeldError(MachineError):
    """Another process holds the lock. Retry later."""


@contextmanager
def held(
    *, who: str, timeout: float, clock: Callable[[], float], wait: Callable[[float], bool], path: Path = PATH
) -> Iterator[None]:
    """Hold the lock.

    Args:
        who: the running command, such as `dpu-agent run`. Another agent shows it while waiting for the lock.
        timeout: seconds to wait for the current holder.
        clock: returns monotonic seconds.
        wait: sleeps for the given seconds, and returns True to stop waiting.
        path: the lock file.

    Raises:
        LockHeldError: another process still holds it.
        MachineError: /run is not writable.

    """
    descriptor = _open(path)
    try:
        end = clock() + timeout
        while not _try_lock(descriptor):
            if clock() >= end or wait(_POLL):
                raise LockHeldError(
                    f"Another agent is changing this machine: {_holder(descriptor)}.",
                    "Wait for it to finish, or check its progress with `dpu-agent status`.",
                )
        os.ftruncate(descriptor, 0)
        os.pwrite(descriptor, f"{who}, process {os.getpid()}\n".encode(), 0)
        yield
    finally:
        os.close(descriptor)  # releases the lock


def _open(path: Path) -> int:
    try:
        path.parent.mkdir(mode=0o755, parents=True, exist_ok=True)
        return os.open(path, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC | os.O_NOFOLLOW, 0o644)
    except OSError as error:
        raise MachineError(
            f"The lock {path} cannot be opened: {error.strerror or error}.",
            "Run as root, with the machine's /run writable.",
            errno=error.errno,
        ) from error


def _try_lock(descriptor: int) -> bool:
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        return False
    return True


def _holder(descriptor: int) -> str:
    """Return the holder's description from the lock file, limited to one line."""
    text = os.pread(descriptor, 200, 0).decode("utf-8", "replace").strip()
    return text.splitlines()[0] if text else "unknown process"
