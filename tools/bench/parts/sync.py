"""Sync latency from a tenant change to its copy, for single changes and bursts: the operator against the floor."""

import random
import time
from collections.abc import Callable, Sequence
from typing import Any

from tools.bench import process
from tools.bench.environment import say
from tools.bench.figures import Change, lags, percentile, ratio, summary
from tools.bench.sides import CA, CONFIG, Side

LOST = 10.0
"""Timeout in seconds for a copy. A lost copy is recorded with this latency."""
PAUSES = (0.05, 0.25)
"""Range of the random pause between samples, which keeps them from aligning with periodic tasks."""
RATE = 20
SETTLE = 3.0
"""Seconds between bursts, enough for the previous burst's work to finish."""

Raw = dict[str, Any]


def sync(operator: Side, floor: Side, *, samples: int, rng: random.Random) -> tuple[Raw, Raw]:
    """Measure single changes and return the ratios and the raw data.

    A sample starts when the benchmark sends the change and ends when its watch on the infra cluster sees the copy. Both
    sides include the tenant write and both API servers, so only the copier differs. The raw data also has the latency
    measured from the tenant's response, which excludes the benchmark's own write.
    """
    sides = [operator, floor]
    end_to_end: dict[str, list[float]] = {side.name: [] for side in sides}
    behind: dict[str, list[float]] = {side.name: [] for side in sides}
    lost: dict[str, int] = {side.name: 0 for side in sides}
    for side in sides:
        side.wake()
    warm_up = 10
    load = process.machine_ticks()
    for iteration in range(samples + warm_up):
        # Randomize the order too: the first of a pair pays for waking an idle CPU.
        for side in rng.sample(sides, 2):
            change = side.change(CONFIG)
            at = side.seen(CONFIG, change, timeout=LOST)
            if at is None:
                lost[side.name] += 1
                at = change.sent + LOST
            if iteration >= warm_up:
                end_to_end[side.name].append(at - change.sent)
                behind[side.name].append(at - change.completed)
            time.sleep(rng.uniform(*PAUSES))
        if iteration % 50 == 49:
            say(f"sync: {iteration + 1} of {samples + warm_up} pairs")
    figures = {f"sync_ratio_p{each}": _ratio(end_to_end, each) for each in (50, 99)}
    raw = {
        **{name: {**summary(values), "lost": lost[name]} for name, values in end_to_end.items()},
        "from_the_answer": {
            **{name: summary(values) for name, values in behind.items()},
            **{f"ratio_p{each}": _ratio(behind, each) for each in (50, 99)},
        },
        "machine_busy_percent": process.busy_percent(load),
    }
    return figures, raw


def _ratio(values: dict[str, list[float]], percent: float) -> float:
    return ratio(percentile(values["operator"], percent), percentile(values["floor"], percent))


def burst(
    operator: Side, floor: Side, *, pids: dict[str, int], requests: Callable[[], dict[str, int]], seconds: float
) -> tuple[Raw, Raw]:
    """Measure 20 changes per second, first on one object and then alternating between two.

    Both sides run at the same time, half a period apart and on separate objects, so other load on the machine affects
    both equally. The result is the worse of the two bursts' ratios. It is never below the ratio of the two sides' worst
    p99, which is in the raw data.

    Args:
        operator: the operator's side.
        floor: the floor's side.
        pids: the process IDs of the two copiers.
        requests: returns the operator's requests to the infra cluster since the last call.
        seconds: the length of each burst.
    """
    raw: Raw = {}
    worst = {"operator": 0.0, "floor": 0.0}
    busiest = {"operator": 0.0, "floor": 0.0}
    ratios: list[float] = []
    for pattern, sources in (("one_object", (CONFIG,)), ("two_objects", (CONFIG, CA))):
        say(f"burst: {RATE} changes/s for {seconds:g} s, {pattern.replace('_', ' ')}")
        time.sleep(SETTLE)
        requests()
        load = process.machine_ticks()
        bursts = [Burst(side, sources, pids[side.name]) for side in (floor, operator)]
        _drive(bursts, seconds=seconds)
        raw[pattern] = {each.side.name: each.raw_data(seconds) for each in bursts}
        raw[pattern] |= {"operator_requests": requests(), "machine_busy_percent": process.busy_percent(load)}
        found = {each.side.name: percentile(each.late, 99) for each in bursts}
        ratios.append(ratio(found["operator"], found["floor"]))
        for each in bursts:
            name = each.side.name
            worst[name] = max(worst[name], found[name])
            busiest[name] = max(busiest[name], each.cpu_percent)
    figures = {
        "burst_ratio_p99": max(ratios),
        "burst_cpu_percent": round(busiest["operator"], 1),
    }
    raw["ratio_of_the_worst_p99"] = ratio(worst["operator"], worst["floor"])
    return figures, raw


class Burst:
    """One side's share of a burst. Measurement starts on construction."""

    def __init__(self, side: Side, sources: Sequence[str], pid: int) -> None:
        self.side = side
        self.late: list[float] = []
        self.cpu_percent = 0.0
        self._sources = sources
        self._pid = pid
        self._changes: dict[str, list[Change]] = {source: [] for source in sources}
        self._written = 0
        self._arrived = True
        side.wake()
        self._began = time.monotonic()
        self._cpu = process.cpu_seconds(pid)

    def change(self, iteration: int) -> None:
        """Change the next object."""
        source = self._sources[iteration % len(self._sources)]
        self._changes[source].append(self.side.change(source))

    def finish(self) -> None:
        """Wait for the last copies and compute the lag of each change."""
        for source, made in self._changes.items():
            self._arrived &= self.side.seen(source, made[-1], timeout=LOST) is not None
        given_up = time.monotonic()
        self.cpu_percent = (process.cpu_seconds(self._pid) - self._cpu) / (given_up - self._began) * 100
        for source, made in self._changes.items():
            observations = self.side.observations(source, self._began)
            self.late += lags(made, observations, given_up=given_up)
            self._written += len(observations)

    def raw_data(self, seconds: float) -> Raw:
        """Return the raw data."""
        return {
            **summary(self.late),
            "written": self._written,
            "changes_per_second": round(len(self.late) / seconds, 1),
            "cpu_percent": round(self.cpu_percent, 1),
            "last_arrived": self._arrived,
        }


def _drive(bursts: Sequence[Burst], *, seconds: float) -> None:
    """Send changes at a fixed rate for `seconds`, catching up after any delay."""
    began = time.monotonic()
    share = 1 / RATE / len(bursts)
    for iteration in range(int(seconds * RATE)):
        for place, each in enumerate(bursts):
            wait = began + iteration / RATE + place * share - time.monotonic()
            if wait > 0:
                time.sleep(wait)
            each.change(iteration)
    for each in bursts:
        each.finish()
