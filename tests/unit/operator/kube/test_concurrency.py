"""Concurrency and rate limits for API requests."""

import asyncio
from types import SimpleNamespace

import pytest

from dpu_operator.kube import concurrency
from dpu_operator.kube.link import LISTS_AT_ONCE, LinkGate


async def test_urgent_lists_go_first():
    link, order, open_ = LinkGate(), [], asyncio.Event()

    async def read(name, *, urgent=False):
        async with link.listing(urgent=urgent):
            order.append(name)
            await open_.wait()

    running = [asyncio.create_task(read("under way")) for _ in range(LISTS_AT_ONCE)]
    await asyncio.sleep(0)
    waiting = [asyncio.create_task(read("nodes", urgent=False)), asyncio.create_task(read("copies", urgent=True))]
    await asyncio.sleep(0)
    late = asyncio.create_task(read("pods"))
    open_.set()
    await asyncio.gather(*running, *waiting, late)
    assert order[:LISTS_AT_ONCE] == ["under way"] * LISTS_AT_ONCE
    assert order[LISTS_AT_ONCE:] == ["copies", "nodes", "pods"]


async def test_cancelled_list_frees_its_slot():
    link = LinkGate()

    async def hang():
        async with link.listing(urgent=True):
            await asyncio.Event().wait()

    hanging = asyncio.create_task(hang())
    await asyncio.sleep(0)
    hanging.cancel()
    await asyncio.gather(hanging, return_exceptions=True)
    async with asyncio.timeout(5), link.listing(urgent=False):
        pass


async def test_rate_limiter_spaces_out_callers(monkeypatch):
    slept = []

    async def sleep(seconds):
        slept.append(round(seconds, 3))

    monkeypatch.setattr(concurrency, "asyncio", SimpleNamespace(sleep=sleep))
    monkeypatch.setattr(concurrency, "time", SimpleNamespace(monotonic=iter([10.0, 10.0, 10.01, 20.0]).__next__))
    limiter = concurrency.RateLimiter(0.02)
    for _ in range(4):
        await limiter.wait()
    assert slept == [0, 0.02, 0.03, 0]


@pytest.mark.parametrize(("events", "waited"), [(0, 1), (3, 4), (100, 10)])
async def test_debouncer_waits_for_a_pause_up_to_a_limit(monkeypatch, events, waited):
    debouncer, slept = concurrency.Debouncer(), []

    async def sleep(seconds):
        slept.append(seconds)
        if len(slept) <= events:
            debouncer.trigger()

    monkeypatch.setattr(concurrency, "asyncio", SimpleNamespace(sleep=sleep))
    monkeypatch.setattr(concurrency, "time", SimpleNamespace(monotonic=lambda: sum(slept)))
    debouncer.trigger()
    await debouncer.wait(1, at_most=10)
    assert sum(slept) == waited
