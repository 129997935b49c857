"""A thread that runs blocking calls on behalf of the event loop."""

import asyncio
import contextlib
import queue
import threading
from collections.abc import Callable
from typing import TypeVar

_T = TypeVar("_T")


class CallThread:
    """Runs calls one at a time. It is a daemon thread, so a stuck call cannot keep the process from exiting."""

    def __init__(self, name: str) -> None:
        self._jobs: queue.SimpleQueue[Callable[[], None] | None] = queue.SimpleQueue()
        self._open = 0
        threading.Thread(target=self._work, name=name, daemon=True).start()

    @property
    def busy(self) -> bool:
        """Whether a call is running or queued."""
        return self._open > 0

    async def call(self, function: Callable[[], _T]) -> _T:
        """Run the function in the thread and return its result. Cancelling does not interrupt the function."""
        loop = asyncio.get_running_loop()
        future: asyncio.Future[_T] = loop.create_future()

        def finish(result: _T | None, error: BaseException | None) -> None:
            self._open -= 1
            if future.cancelled():
                return
            if error is None:
                future.set_result(result)  # type: ignore[arg-type] # without an error, the result is a _T
            else:
                future.set_exception(error)

        def job() -> None:
            result = None
            failure = None
            try:
                result = function()
            except BaseException as error:  # noqa: BLE001 - re-raised in the caller
                failure = error
            with contextlib.suppress(RuntimeError):  # the loop may be closed by now
                loop.call_soon_threadsafe(finish, result, failure)

        self._open += 1
        self._jobs.put(job)
        return await future

    def close(self) -> None:
        """Make the thread exit after the calls that are already queued."""
        self._jobs.put(None)

    def _work(self) -> None:
        for job in iter(self._jobs.get, None):
            job()
