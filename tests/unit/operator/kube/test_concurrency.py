"""Concurrent API requests, and the end of background tasks."""

import asyncio

from dpu_operator.kube import concurrency
from dpu_operator.kube.link import LISTS_AT_ONCE, LinkGate


async def test_lists_beyond_the_limit_wait():
    link, started, done = LinkGate(), [], asyncio.Event()

    async def read(number):
        async with link.listing():
            started.append(number)
            await done.wait()

    reads = [asyncio.create_task(read(number)) for number in range(LISTS_AT_ONCE + 1)]
    await asyncio.sleep(0)
    assert len(started) == LISTS_AT_ONCE
    done.set()
    await asyncio.gather(*reads)
    assert len(started) == LISTS_AT_ONCE + 1


async def test_cancelled_tasks_finish_their_cleanup():
    cleaned = []

    async def work():
        try:
            await asyncio.Event().wait()
        finally:
            await asyncio.sleep(0)
            cleaned.append(True)

    task = asyncio.create_task(work())
    await asyncio.sleep(0)
    await concurrency.cancel_and_wait(None, task)
    assert (task.cancelled(), cleaned) == (True, [True])


async def test_cancelled_list_frees_its_slot():
    link = LinkGate()

    async def hang():
        async with link.listing():
            await asyncio.Event().wait()

    hanging = asyncio.create_task(hang())
    await asyncio.sleep(0)
    hanging.cancel()
    await asyncio.gather(hanging, return_exceptions=True)
    async with asyncio.timeout(5), link.listing():
        pass
