"""The timeouts of `eventually` and `until`, which stretch on a slow machine."""

import asyncio
import itertools
from collections.abc import Callable
from types import SimpleNamespace
from typing import Any

import pytest

from tools.programs import waiting
from tools.programs.errors import LabError


class Clock:
    """A fake clock that advances only by sleeping, with scripted slowness measurements."""

    def __init__(self):
        self.now = 1000.0
        self.slowness = iter(())
        self.measured = 0

    def monotonic(self):
        return self.now

    perf_counter = monotonic

    def sleep(self, seconds):
        self.now += seconds

    def measure(self):
        self.measured += 1
        return next(self.slowness)

    def after(self, seconds):
        """Return a condition that becomes true after this many seconds."""
        due = self.now + seconds
        return lambda: "yes" if self.now >= due else ""


@pytest.fixture
def clock(monkeypatch):
    made = Clock()

    async def sleep(seconds):
        made.sleep(seconds)

    monkeypatch.setattr(waiting, "time", made)
    monkeypatch.setattr(waiting, "asyncio", SimpleNamespace(sleep=sleep))
    monkeypatch.setattr(waiting, "slowness", made.measure)
    return made


Wait = Callable[..., Any]


@pytest.fixture(params=[waiting.eventually, waiting.until], ids=["eventually", "until"])
def wait(request):
    """Each of the two functions, behind a synchronous interface."""

    def call(*arguments, **options):
        result = request.param(*arguments, every=0.5, **options)
        return asyncio.run(result) if asyncio.iscoroutine(result) else result

    return call


def test_success_in_time_skips_measurement(clock, wait):
    assert wait(clock.after(9), "it", timeout=10) == "yes"
    assert clock.measured == 0


def test_slow_machine_extends_the_timeout(clock, wait):
    clock.slowness = iter([3.0])
    assert wait(clock.after(29), "it", timeout=10) == "yes"
    assert clock.measured == 1


def test_timeout_grows_if_machine_slows_further(clock, wait):
    clock.slowness = iter([2.0, 5.0])
    assert wait(clock.after(49), "it", timeout=10) == "yes"


def test_normal_speed_keeps_the_timeout(clock, wait):
    clock.slowness = iter([1.0])
    began = clock.now
    with pytest.raises(LabError, match=r"^Timed out after 10\.5 s waiting for: it\. The machine is 1\.0 times slower"):
        wait(clock.after(20), "it", timeout=10)
    assert 10 < clock.now - began <= 11


def test_timeout_error_reports_slowness(clock, wait):
    clock.slowness = iter([4.0, 3.5])
    with pytest.raises(LabError) as caught:
        wait(clock.after(1000), "the moon", timeout=10, on_timeout=lambda: "It is behind clouds.")
    assert str(caught.value) == (
        "Timed out after 40.5 s waiting for: the moon. The machine is 4.0 times slower than usual. It is behind clouds."
    )


def test_stalled_waiter_probes_once_more(clock, wait):
    probes = []

    def probe():
        probes.append(clock.now)
        if len(probes) == 1:
            clock.now += 100
        return len(probes) == 2

    assert wait(probe, "it", timeout=10)


def test_only_listed_exceptions_are_retried(clock, wait):
    results = iter([OSError("not yet"), KeyError("a defect")])

    def probe():
        raise next(results)

    with pytest.raises(KeyError):
        wait(probe, "it", retry=(OSError,))


def test_polling_backs_off_during_a_long_wait(clock):
    polls = []
    done = clock.after(20)
    waiting.eventually(lambda: polls.append(clock.now) or done(), every=0.05)
    intervals = [later - earlier for earlier, later in itertools.pairwise(polls)]
    assert intervals[:10] == pytest.approx([0.05] * 10)
    assert intervals[-1] == max(intervals) == pytest.approx(waiting.LONGEST_BACKOFF)


async def test_async_condition_is_awaited(clock):
    due = clock.after(3)

    async def probe():
        return due()

    assert await waiting.until(probe) == "yes"


def test_slowness_is_clamped(monkeypatch):
    clock = Clock()
    monkeypatch.setattr(waiting, "time", clock)
    for times, slowness in ((0.2, 1.0), (3.0, 3.0), (99.0, waiting.SLOWEST)):
        monkeypatch.setattr(waiting, "_work", lambda times=times: clock.sleep(times * waiting.NORMAL_SECONDS))
        assert waiting.slowness() == pytest.approx(slowness)
