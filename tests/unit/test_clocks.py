"""Tests for the virtual clock on which most asynchronous tests run."""

import asyncio
import time

import pytest

from tests.clocks import virtual_time  # noqa: F401 - a fixture

pytestmark = pytest.mark.usefixtures("virtual_time")


async def test_idle_loop_skips_to_the_next_timer():
    began = time.monotonic()
    await asyncio.sleep(3600)
    assert time.monotonic() - began == pytest.approx(3600, abs=0.01)


async def test_stall_causes_no_timeout():
    async with asyncio.timeout(0.01):
        asyncio.get_running_loop().call_soon(time.sleep, 0.05)
        await asyncio.sleep(0.001)


async def test_slow_thread_causes_no_timeout():
    async with asyncio.timeout(0.01):
        await asyncio.to_thread(time.sleep, 0.05)


async def test_spinning_task_times_out():
    async def spin():
        for _ in range(100_000):
            await asyncio.sleep(0)

    with pytest.raises(TimeoutError):
        await asyncio.wait_for(spin(), 0.01)
