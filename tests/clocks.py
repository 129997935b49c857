"""Clocks that a busy or stalled machine does not advance."""

import asyncio
import gc
import time

import pytest
import pytest_asyncio

from dpu_operator.kube.token_bucket import TokenBucket
from tools.programs import waiting

TICK = 1e-5
"""Seconds that one iteration of the event loop takes, so that timers still fire while a task spins."""


class VirtualClock:
    """A monotonic clock that advances when the event loop has nothing to do but wait for a timer.

    | the loop | the clock |
    | --- | --- |
    | has a callback to run or a socket to serve | advances by `TICK` |
    | waits for `asyncio.to_thread` | stands still |
    | is idle, with open sockets | moves to the next timer after a real wait, because data may be on its way |
    | is idle, without sockets | jumps to the next timer |

    A sleep therefore returns only after all work that was due earlier, and only a hanging operation times out. The
    clock knows nothing of other threads and processes, so it does not suit a test that waits for them.
    """

    def __init__(self, loop):
        self._now = time.monotonic()
        self._jobs = set()
        self._run_in_executor = loop.run_in_executor
        self._select = loop._selector.select
        self._sockets = loop._selector.get_map()

    def __call__(self):
        return self._now

    def run_in_executor(self, *arguments):
        job = self._run_in_executor(*arguments)
        self._jobs.add(job)
        job.add_done_callback(self._jobs.discard)
        return job

    def select(self, timeout):
        if self._jobs:
            return self._select(timeout)
        self._now += TICK
        if timeout is None:
            return self._select(None)
        has_sockets = len(self._sockets) > 1  # one is the loop's own wake-up socket
        events = self._select(timeout if has_sockets else 0)
        if not events:
            self._now += timeout
        return events


@pytest_asyncio.fixture
async def virtual_time():
    """Run the test's event loop, and the product's code in it, on a `VirtualClock`."""
    loop = asyncio.get_running_loop()
    clock = VirtualClock(loop)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(loop._selector, "select", clock.select)
        patch.setattr(loop, "run_in_executor", clock.run_in_executor)
        patch.setattr(time, "monotonic", clock)
        patch.setattr(time, "thread_time", clock)  # otherwise a slow CPU would use up the budget for planning
        patch.setitem(TokenBucket.__init__.__kwdefaults__, "clock", clock)  # the default was bound on import
        # A stretched wait would outlast the long timers that a test expects not to fire.
        patch.setattr(waiting, "slowness", lambda: 1.0)
        yield


def cpu_seconds(work):
    """Return the CPU time of a call, to compare two sizes of input where lines can't be counted, as in a regex."""
    gc.disable()  # a collection's cost depends on what other tests have left
    try:
        began = time.thread_time()
        work()
        return time.thread_time() - began
    finally:
        gc.enable()
