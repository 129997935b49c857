"""Who comes when, where many requests would begin at once."""

import asyncio
from types import SimpleNamespace

import pytest

from dpu_operator.kube import turns
from dpu_operator.kube.link import LISTS_AT_ONCE, LinkGate


async def test_urgent_lists_come_before_all_that_have_waited_longer():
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


async def test_an_urgent_list_that_is_given_up_holds_up_no_other():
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


async def test_many_that_would_begin_at_once_begin_one_after_the_other(monkeypatch):
    slept = []

    async def sleep(seconds):
        slept.append(round(seconds, 3))

    monkeypatch.setattr(turns, "asyncio", SimpleNamespace(sleep=sleep))
    monkeypatch.setattr(turns, "time", SimpleNamespace(monotonic=iter([10.0, 10.0, 10.01, 20.0]).__next__))
    pace = turns.Pace(0.02)
    for _ in range(4):
        await pace.next()
    assert slept == [0, 0.02, 0.03, 0]


@pytest.mark.parametrize(("disturbed", "waited"), [(0, 1), (3, 4), (100, 10)])
async def test_a_lull_is_waited_for_as_long_as_it_is_disturbed_and_not_for_ever(monkeypatch, disturbed, waited):
    lull, slept = turns.Lull(), []

    async def sleep(seconds):
        slept.append(seconds)
        if len(slept) <= disturbed:
            lull.disturb()

    monkeypatch.setattr(turns, "asyncio", SimpleNamespace(sleep=sleep))
    monkeypatch.setattr(turns, "time", SimpleNamespace(monotonic=lambda: sum(slept)))
    lull.disturb()
    await lull.wait(1, at_most=10)
    assert sum(slept) == waited
