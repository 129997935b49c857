"""The life cycle that all workers of a reconciler share."""

import asyncio

import pytest

from dpu_operator.kube.worker import Worker


class Recorder(Worker):
    def __init__(self):
        super().__init__()
        self.log = []

    def offer(self, name="a"):
        return self._start(name, self._work)

    async def _work(self):
        self.log.append("started")
        try:
            await asyncio.Event().wait()
        finally:
            await asyncio.sleep(0)
            self.log.append("cleaned up")


@pytest.fixture
async def worker():
    recorder = Recorder()
    yield recorder
    await recorder.close()


async def test_each_name_has_one_task(worker):
    assert worker.offer("a")
    assert not worker.offer("a")
    assert worker.offer("b")
    assert len(worker.tasks) == 2


async def test_cancel_waits_for_the_cleanup(worker):
    worker.offer()
    await asyncio.sleep(0)
    await worker.cancel()
    assert worker.log == ["started", "cleaned up"]


async def test_task_cancelled_before_it_runs_frees_its_name(worker):
    worker.offer()
    await worker.cancel()
    assert worker.log == []
    assert worker.offer()


async def test_offer_during_the_close_starts_nothing(worker):
    worker.offer()
    closing = asyncio.create_task(worker.close())
    await asyncio.sleep(0)
    assert not worker.offer("b")
    await closing
    assert not worker.offer()
    assert worker.tasks == []


async def test_finished_task_does_not_remove_its_successor(worker):
    async def finish_at_once():
        asyncio.get_running_loop().call_soon(worker.offer)  # before the task's own callbacks

    await worker._start("a", finish_at_once)
    assert len(worker.tasks) == 1
