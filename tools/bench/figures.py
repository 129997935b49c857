"""The arithmetic of the bench: percentiles, lags and ratios. Pure, so that it can be tested without a cluster."""

import math
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any


@dataclass(frozen=True, slots=True)
class Change:
    """A change that the bench made: which number it wrote, and when it began to send and had the answer."""

    number: int
    sent: float
    answered: float


@dataclass(frozen=True, slots=True)
class Sighting:
    """A moment at which the copy was seen with a number."""

    at: float
    number: int


@dataclass(frozen=True, slots=True)
class Target:
    """What the project promised for a figure."""

    limit: float
    strict: bool = False
    """Whether the limit itself is a miss already (`under` instead of `at most`)."""

    def met(self, value: float) -> bool:
        """Whether a figure is as good as promised."""
        return value < self.limit if self.strict else value <= self.limit


OPERATOR: Mapping[str, Target] = {
    "sync_ratio_p50": Target(1.5),
    "sync_ratio_p99": Target(1.8),
    "burst_ratio_p99": Target(5),
    "burst_cpu_percent": Target(15),
    "first_apply_ratio": Target(2.2),
    "idle_requests_per_minute.infra": Target(2),
    "idle_requests_per_minute.tenant": Target(0.5),
    "rss_mib_1_tenant": Target(120, strict=True),
    "rss_mib_20_tenants": Target(200, strict=True),
    "rest_cpu_percent": Target(0.2, strict=True),
    "churn_memory_ratio": Target(1.15),
    "others_p99_ratio": Target(1.5),
    "hostile_ratio_p50": Target(2),
    "hostile_ratio_p99": Target(2),
    "hostile_memory_ratio": Target(1.5),
    "fleet_rss_mib": Target(250, strict=True),
    "fleet_report_seconds": Target(2, strict=True),
    "fleet_cordon_seconds": Target(1, strict=True),
    "fleet_start_seconds": Target(15, strict=True),
    "fleet_status_seconds": Target(2, strict=True),
    "fleet_gather_seconds": Target(60, strict=True),
    "fleet_rss_growth": Target(1),
    "fleet_start_growth": Target(1),
    "fleet_rest_growth": Target(1),
    "fleet_update_growth": Target(1.2),
    "fleet_report_growth": Target(1.2),
    "fleet_cordon_growth": Target(1.2),
    "plan_others_growth": Target(1.2),
    "plan_report_growth": Target(1.2),
    "plan_cordon_growth": Target(1.2),
    "plan_growth": Target(1.5),
    "plan_mib_growth": Target(1),
}
AGENT: Mapping[str, Target] = {
    "dry_run_ms": Target(300, strict=True),
    "dry_run_ratio": Target(3),
    "rest_rss_mib": Target(64, strict=True),
    "rest_cpu_percent": Target(0.1, strict=True),
    "port_back_ratio": Target(3),
    "boot_ratio": Target(1.3),
    "early_seconds": Target(1.5),
}
TARGETS = {"operator": OPERATOR, "agent": AGENT}


def percentile(values: Iterable[float], percent: float) -> float:
    """The smallest value that at least so many percent are not above (nearest rank).

    No interpolation: what is reported was measured, and of 200 samples p99 is the third worst.
    """
    ordered = sorted(values)
    if not ordered:
        raise ValueError("no samples, no percentile")
    # the rounding keeps 99 % of 200 at 198, which in floats is a little more
    rank = math.ceil(round(percent * len(ordered) / 100, 9))
    return ordered[max(rank, 1) - 1]


def lags(changes: Sequence[Change], sightings: Sequence[Sighting], *, given_up: float) -> list[float]:
    """For each change of one object, the seconds from its sending until the copy showed it, or a later one.

    That is how far a reader of the copy is behind the truth; a change that was skipped because a newer one came
    counts until the newer one is seen. One that was never seen counts until `given_up`, so that losing the last
    change cannot look better than being late with it.
    """
    pending = sorted(changes, key=lambda change: change.number)
    found: list[float] = []
    for sighting in sorted(sightings, key=lambda sighting: sighting.at):
        while len(found) < len(pending) and pending[len(found)].number <= sighting.number:
            found.append(sighting.at - pending[len(found)].sent)
    return found + [given_up - change.sent for change in pending[len(found) :]]


def summary(seconds: Sequence[float]) -> dict[str, float]:
    """What a series of durations looks like, in milliseconds."""
    return {
        "count": len(seconds),
        "p50_ms": ms(percentile(seconds, 50)),
        "p90_ms": ms(percentile(seconds, 90)),
        "p99_ms": ms(percentile(seconds, 99)),
        "max_ms": ms(max(seconds)),
    }


def ms(seconds: float) -> float:
    """Milliseconds, to a hundredth."""
    return round(seconds * 1000, 2)


def ratio(measured: float, floor: float) -> float:
    """How many times the floor; a floor of nothing is a defect of the bench."""
    if floor <= 0:
        raise ValueError("the floor took no time, so there is nothing to compare with")
    return round(measured / floor, 2)


def paired_ratio(pairs: Iterable[tuple[float, float]]) -> float:
    """The median ratio of samples that were taken right after each other, and so at the same speed of the machine."""
    return percentile((ratio(measured, floor) for measured, floor in pairs), 50)


def per_minute(count: float, seconds: float) -> float:
    """A rate by the minute."""
    return round(count * 60 / seconds, 2)


def table(result: Mapping[str, Any], base: Mapping[str, Any] | None = None) -> list[str]:
    """Each figure of a run in a line: its bound, what it is, whether that is met, and what it was at another commit."""
    rows = [("figure", "bound", "measured", "met", *(("before",) if base is not None else ()))]
    for program, targets in TARGETS.items():
        earlier = _numbers((base or {}).get(program, {}))
        for name, value in _numbers(result.get(program, {})).items():
            target = targets.get(name)
            bound = f"{'<' if target.strict else '≤'} {target.limit:g}" if target else "-"
            met = ("yes" if target.met(value) else "NO") if target else "-"
            before = () if base is None else (f"{earlier[name]:g}" if name in earlier else "-",)
            rows.append((f"{program}.{name}", bound, f"{value:g}", met, *before))
    widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
    return ["  ".join(cell.ljust(width) for cell, width in zip(row, widths, strict=True)).rstrip() for row in rows]


def _numbers(figures: Mapping[str, object]) -> dict[str, float]:
    """One program's figures by their dotted names, without what they are made of."""
    found: dict[str, float] = {}
    for name, value in figures.items():
        if isinstance(value, int | float):
            found[name] = value
        elif isinstance(value, Mapping) and name != "raw":
            found |= {f"{name}.{inner}": number for inner, number in _numbers(value).items()}
    return found


def verdicts(figures: Mapping[str, object], targets: Mapping[str, Target]) -> dict[str, str]:
    """For each figure that was measured: `met`, or by how much not."""
    found: dict[str, str] = {}
    for name, value in _numbers(figures).items():
        if target := targets.get(name):
            sign = "under" if target.strict else "at most"
            found[name] = "met" if target.met(value) else f"missed: {value:g}, to be {sign} {target.limit:g}"
    return found
