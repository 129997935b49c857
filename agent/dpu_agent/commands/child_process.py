"""Runs a console command in a child process, so that the shell gets its prompt back even if the card hangs.

A process cannot exit, even on SIGKILL, while one of its threads is blocked in the kernel (see `dpu/abandonable.py`). In
that case the child passes its exit code to the parent, closes its files, and stays behind until the kernel returns.
"""

import os
import signal
import sys
import threading
from collections.abc import Callable
from contextlib import suppress
from typing import NoReturn


def run_in_child(main: Callable[[], int]) -> int:
    """Return the exit code of `main`. The child gets the parent's SIGINT, and stops if the parent is killed."""
    code_read, code_write = os.pipe()
    parent_read, parent_write = os.pipe()
    # Delay a Ctrl-C until both processes have their handlers.
    signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGINT})
    child = os.fork()
    if child == 0:
        os.close(code_read)
        os.close(parent_write)
        _child(main, code_write, parent_read)
    os.close(code_write)
    os.close(parent_read)
    signal.signal(signal.SIGINT, lambda *_: os.kill(child, signal.SIGINT))
    signal.pthread_sigmask(signal.SIG_UNBLOCK, {signal.SIGINT})
    passed = os.read(code_read, 1)
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    if passed:
        return passed[0]
    code = os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])
    return code if code >= 0 else 128 - code


def _child(main: Callable[[], int], code_write: int, parent_read: int) -> NoReturn:
    from dpu_agent.dpu.abandonable import any_running  # noqa: PLC0415 - the parent does not need it

    def exit_with_parent() -> None:
        os.read(parent_read, 1)
        _exit(1)

    def finish(code: int) -> NoReturn:
        with suppress(OSError):
            if any_running():
                os.write(code_write, bytes([code]))
        _exit(code)

    threading.Thread(target=exit_with_parent, name="parent", daemon=True).start()
    # Python drops a KeyboardInterrupt that is raised in a finalizer, and the objects of pyudev and ovs have those.
    # Exiting at once is safe, because a plan may be cut off at any step.
    signal.signal(signal.SIGINT, lambda *_: finish(130))
    signal.pthread_sigmask(signal.SIG_UNBLOCK, {signal.SIGINT})
    code = main()
    with suppress(OSError):
        sys.stderr.flush()
    finish(code)


def _exit(code: int) -> NoReturn:
    # A blocked thread would keep the output pipes and the agent's lock open.
    os.closerange(0, 1024)
    os._exit(code)
