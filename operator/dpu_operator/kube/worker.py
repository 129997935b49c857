"""The life cycle of the workers that send requests beside a reconcile loop, because the loop must not wait for them.

| state | an offer of work | ends when |
| --- | --- | --- |
| idle | starts a task | that offer → running; `close` → closed |
| running | starts no second task of the same name | its tasks return, or `cancel` → idle; `close` → closed |
| closed | starts nothing | never |

`cancel` is for a loop that may run again, as it does to drain hosts before a deletion. `close` is final, because a
watch or a reconcile that is just ending can still make an offer.
"""

import asyncio
from collections.abc import Callable, Coroutine
from typing import Any

from dpu_operator.kube.concurrency import cancel_and_wait


class Worker:
    """Runs at most one task of each name. A subclass adds an `offer` method, which calls `_start`."""

    def __init__(self) -> None:
        self._tasks: dict[str, asyncio.Task[None]] = {}
        self._closed = False

    @property
    def tasks(self) -> list[asyncio.Task[None]]:
        """The tasks that have not finished."""
        return [task for task in self._tasks.values() if not task.done()]

    async def cancel(self) -> None:
        """Abandon all work, and wait for its cleanup. Later plans offer again what is still needed."""
        self._drop_queue()
        await cancel_and_wait(*self.tasks)

    async def close(self) -> None:
        """Cancel, and start nothing more."""
        self._closed = True  # first, because an offer can arrive during the wait
        await self.cancel()

    def _drop_queue(self) -> None:
        """Forget the work that no task has begun. A worker with a queue overrides this."""

    def _start(self, name: str, work: Callable[[], Coroutine[Any, Any, None]]) -> asyncio.Task[None] | None:
        """Start a task. Return None instead if one of that name is running, or the worker is closed."""
        is_running = name in self._tasks and not self._tasks[name].done()
        if is_running or self._closed:
            return None
        task = asyncio.create_task(work(), name=name)
        task.add_done_callback(self._remove)
        self._tasks[name] = task
        return task

    def _remove(self, task: asyncio.Task[None]) -> None:
        # Callbacks run in a later iteration of the event loop, when the task may have a successor already.
        if self._tasks.get(task.get_name()) is task:
            del self._tasks[task.get_name()]
