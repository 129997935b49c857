"""Percentiles, lags and ratios. These are pure functions, so they can be tested without a cluster."""

import math
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any


@dataclass(frozen=True, slots=True)
class Change:
    """A write made by the benchmark: its sequence number, and the times of the request and the response."""

    number: int
    sent: float
    completed: float


@dataclass(frozen=True, slots=True)
class Observation:
    """The time at which the copy was observed with a given sequence number."""

    at: float
    number: int


@dataclass(frozen=True, slots=True)
class Target:
    """The limit that a result must meet."""

    limit: float
    strict: bool = False
    """If true, the result must be below the limit, not equal to it."""

    def met(self, value: float) -> bool:
        return value < self.limit if self.strict else value <= self.limit


OPERATOR: Mapping[str, Target] = {
    "sync_ratio_p50": Target(1.5),
    "sync_ratio_p99": Target(1.8),
    "burst_ratio_p99": Target(5),
    "burst_cpu_percent": Target(15),
    "first_apply_ratio": Target(2.2),
    "idle_requests_per_minute.infra": Target(2),
    "idle_requests_per_minute.tenant": Target(4.5),
    "rss_mib_1_tenant": Target(120, strict=True),
    "rss_mib_20_tenants": Target(200, strict=True),
    "rest_cpu_percent": Target(0.2, strict=True),
    "churn_memory_ratio": Target(1.15),
    "others_p99_ratio": Target(1.5),
    "hostile_ratio_p50": Target(2),
    "hostile_ratio_p99": Target(2),
    "hostile_memory_ratio": Target(1.5),
    "fleet_rss_mib": Target(250, strict=True),
    "fleet_rest_cpu_percent": Target(8),
    "fleet_rest_tenant_requests": Target(4.5),
    "fleet_report_seconds": Target(2, strict=True),
    "fleet_cordon_seconds": Target(1, strict=True),
    "fleet_start_seconds": Target(15, strict=True),
    "fleet_status_seconds": Target(4, strict=True),
    "fleet_gather_seconds": Target(60, strict=True),
    "fleet_rss_growth": Target(1),
    "fleet_start_growth": Target(1),
    "fleet_rest_growth": Target(1),
    "fleet_update_growth": Target(1.2),
    "fleet_report_growth": Target(1.2),
    "fleet_cordon_growth": Target(1.2),
    "status_ratio": Target(1.3),
    "hand_over_ratio": Target(1.2),
    "hand_over_requests_growth": Target(1.2),
    "rollout_ratio": Target(1.2),
    "rollout_latency": Target(2),
    "rollout_rest_requests": Target(0),
    "plan_others_growth": Target(1.2),
    "plan_report_growth": Target(1.2),
    "plan_cordon_growth": Target(1.2),
    "plan_growth": Target(1.5),
    "plan_mib_growth": Target(1),
}
AGENT: Mapping[str, Target] = {
    "dry_run_ratio": Target(1.5),
    "rest_rss_mib": Target(90, strict=True),
    "rest_cpu_percent": Target(0.1, strict=True),
    "port_back_ratio": Target(3),
    "early_ratio": Target(1.5),
    "unused_port_seconds": Target(5),
}
TARGETS = {"operator": OPERATOR, "agent": AGENT}


def percentile(values: Iterable[float], percent: float) -> float:
    """Return the nearest-rank percentile.

    There is no interpolation, so the result is always a measured value. With 200 samples, p99 is the third worst.
    """
    ordered = sorted(values)
    if not ordered:
        raise ValueError("cannot compute a percentile without samples")
    # Round first: in floating point, 99% of 200 is slightly more than 198.
    rank = math.ceil(round(percent * len(ordered) / 100, 9))
    return ordered[max(rank, 1) - 1]


def lags(changes: Sequence[Change], observations: Sequence[Observation], *, given_up: float) -> list[float]:
    """For each change to an object, return the seconds until the copy showed that change or a later one.

    This is how stale the copy is for a reader. A change that was superseded counts until the newer one is seen. A
    change that was never seen counts until `given_up`, so losing the last change cannot look better than delivering it
    late.
    """
    pending = sorted(changes, key=lambda change: change.number)
    found: list[float] = []
    for observation in sorted(observations, key=lambda observation: observation.at):
        while len(found) < len(pending) and pending[len(found)].number <= observation.number:
            found.append(observation.at - pending[len(found)].sent)
    return found + [given_up - change.sent for change in pending[len(found) :]]


def summary(seconds: Sequence[float]) -> dict[str, float]:
    """Return the count, percentiles and maximum of the durations, in milliseconds."""
    return {
        "count": len(seconds),
        "p50_ms": ms(percentile(seconds, 50)),
        "p90_ms": ms(percentile(seconds, 90)),
        "p99_ms": ms(percentile(seconds, 99)),
        "max_ms": ms(max(seconds)),
    }


def ms(seconds: float) -> float:
    """Convert seconds to milliseconds, rounded to two decimals."""
    return round(seconds * 1000, 2)


def ratio(measured: float, floor: float) -> float:
    """Return `measured` divided by `floor`. A floor of zero indicates a bug in the benchmark."""
    if floor <= 0:
        raise ValueError("cannot compute a ratio: the baseline is zero")
    return round(measured / floor, 2)


def paired_ratio(pairs: Iterable[tuple[float, float]]) -> float:
    """Return the median ratio of sample pairs. Each pair is taken back to back, so both see the same machine load."""
    return percentile((ratio(measured, floor) for measured, floor in pairs), 50)


def per_minute(count: float, seconds: float) -> float:
    return round(count * 60 / seconds, 2)


def table(result: Mapping[str, Any], base: Mapping[str, Any] | None = None) -> list[str]:
    """Format one line per result: its limit, its value, whether the limit is met, and its value at the base commit."""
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
    """Flatten one program's results into dotted names, leaving out the raw data."""
    found: dict[str, float] = {}
    for name, value in figures.items():
        if isinstance(value, int | float):
            found[name] = value
        elif isinstance(value, Mapping) and name != "raw":
            found |= {f"{name}.{inner}": number for inner, number in _numbers(value).items()}
    return found


def verdicts(figures: Mapping[str, object], targets: Mapping[str, Target]) -> dict[str, str]:
    """For each result that has a target, return `met` or a description of the miss."""
    found: dict[str, str] = {}
    for name, value in _numbers(figures).items():
        if target := targets.get(name):
            sign = "under" if target.strict else "at most"
            found[name] = "met" if target.met(value) else f"missed: {value:g}, to be {sign} {target.limit:g}"
    return found
