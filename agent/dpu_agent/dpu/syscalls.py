"""Linux system calls that Python lacks if it was built for an old glibc, as conda's is."""

import os
from typing import BinaryIO

_PIDFD_OPEN = 434
"""The system call's number on both x86-64 and arm64."""


def open_pidfd(pid: int) -> int:
    """Return a descriptor that becomes readable when the process exits, like `os.pidfd_open`."""
    if hasattr(os, "pidfd_open"):
        return os.pidfd_open(pid)
    import ctypes  # noqa: PLC0415 - not needed in the agent's image

    descriptor: int = ctypes.CDLL(None, use_errno=True).syscall(*map(ctypes.c_long, (_PIDFD_OPEN, pid, 0)))
    if descriptor < 0:
        number = ctypes.get_errno()
        raise OSError(number, os.strerror(number))
    return descriptor


def open_anonymous_file(name: str) -> BinaryIO:
    """Return an empty file without a path, in memory if possible."""
    if hasattr(os, "memfd_create"):
        return os.fdopen(os.memfd_create(name), "r+b")
    import tempfile  # noqa: PLC0415 - not needed in the agent's image

    return tempfile.TemporaryFile(prefix=name)
