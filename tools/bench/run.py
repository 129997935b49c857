"""The benchmark's parts, their order and their sample sizes."""

import gc
import os
import random
import sys
import time
import traceback
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from functools import partial
from typing import Any, Protocol

from tools.bench import process
from tools.bench.base import Base
from tools.bench.environment import Environment
from tools.bench.figures import TARGETS, verdicts
from tools.bench.parts import agent, apart, arm, boot, churn, first, fleet, hand_over, hostile, plan, rest, status, sync
from tools.bench.sides import Side

AGENT_PARTS = ("dry-run", "arm", "rest", "port", "boot")
OPERATOR_PARTS = ("first", "sync", "burst", "idle", "tenants", "apart")
"""Ordered so that parts that need a fresh operator run first and parts that leave the most behind run last."""
PLAN = "plan"
"""Needs no cluster."""
CHURN = "churn"
"""Runs in its own lab, because it compares a fresh operator with the same process later."""
HOSTILE = "hostile"
"""Runs in its own lab, with twenty tenants and a fresh operator."""
FLEET = "fleet"
"""Runs in its own lab, with a thousand DPUs and no other tenants."""
FLEET_DPUS = 1000
STATUS = "status"
"""Runs in a lab like that of `FLEET`."""
HAND_OVER = "hand-over"
ROLLOUT = "rollout"
"""Runs in its own labs, with up to a hundred hosts that reboot."""
PARTS = (*AGENT_PARTS, PLAN, *OPERATOR_PARTS, CHURN, HOSTILE, FLEET, STATUS, HAND_OVER, ROLLOUT)

Raw = dict[str, Any]


def measure(parts: list[str], *, quick: bool, dpus: int | None = None, base: Base | None = None) -> Raw:
    """Set up and measure the given parts. If a part fails, the others still run.

    With a base commit, each part runs there immediately before it runs here, because machine speed drifts within
    minutes.
    """
    began = time.monotonic()
    load = process.machine_ticks()
    chosen = [part for part in PARTS if part in parts]
    results = {"operator": Result(), "agent": Result()}
    if base is None:
        _measure(chosen, results, quick=quick, dpus=dpus)
    else:
        for part in chosen:
            if part not in (*AGENT_PARTS, PLAN):
                base.share_programs()
            base.measure(part, *([f"--dpus={dpus}"] if dpus and part == FLEET else []))
            _measure([part], results, quick=quick, dpus=dpus)
    return {
        **{program: {**result.figures, "raw": result.raw} for program, result in results.items()},
        "targets": {program: verdicts(result.figures, TARGETS[program]) for program, result in results.items()},
        "quick": quick,
        "parts": chosen,
        "broken": results["operator"].broken | results["agent"].broken,
        "took_seconds": round(time.monotonic() - began),
        "machine": {
            "cpus": os.cpu_count(),
            "python": sys.version.split()[0],
            "busy_percent": process.busy_percent(load),
        },
        **({"base": base.found} if base else {}),
    }


def _measure(parts: list[str], results: Mapping[str, "Result"], *, quick: bool, dpus: int | None) -> None:
    for part in AGENT_PARTS:
        if part in parts:
            results["agent"].take(part, partial(AGENT_MEASURES[part], quick=quick))
    if PLAN in parts:
        results["operator"].take(PLAN, partial(_plan, quick=quick))
    _measure_operator([part for part in OPERATOR_PARTS if part in parts], results["operator"], quick=quick)
    if CHURN in parts:
        results["operator"].take(CHURN, partial(_churn, quick=quick))
    if HOSTILE in parts:
        results["operator"].take(HOSTILE, partial(_hostile, quick=quick))
    if FLEET in parts:
        results["operator"].take(FLEET, partial(_fleet, quick=quick, dpus=dpus))
    if STATUS in parts:
        results["operator"].take(STATUS, partial(_status, quick=quick))
    if HAND_OVER in parts:
        results["operator"].take(HAND_OVER, partial(_hand_over, quick=quick))
    if ROLLOUT in parts:
        results["operator"].take(ROLLOUT, partial(_rollout, quick=quick))


def _measure_operator(parts: list[str], result: "Result", *, quick: bool) -> None:
    """Run the parts in one shared environment. Replace it after a failure, so that leftovers affect no other part."""
    environment: Environment | None = None
    with ExitStack() as running:

        def measured(part: str) -> tuple[Raw, Raw]:
            nonlocal environment
            environment = environment or running.enter_context(Environment())
            environment.close_idle_connections()
            return MEASURES[part](environment, quick=quick)

        for part in parts:
            if not result.take(part, partial(measured, part)):
                if environment:
                    environment.keep_logs()
                running.close()
                environment = None


@dataclass
class Result:
    """One program's results, the raw data behind them, and the parts that failed."""

    figures: Raw = field(default_factory=dict)
    raw: Raw = field(default_factory=dict)
    broken: dict[str, str] = field(default_factory=dict)

    def take(self, part: str, do: Callable[[], tuple[Raw, Raw]]) -> bool:
        """Measure one part and return whether it succeeded. Errors are recorded so that other parts can still run."""
        # Keep the benchmark's own garbage collection out of the samples.
        gc.collect()
        gc.disable()
        try:
            found, self.raw[part] = do()
            self.figures |= found
        except Exception as error:  # noqa: BLE001 - see above
            traceback.print_exc()
            self.broken[part] = f"{type(error).__name__}: {error}".partition("\n")[0][:500]
            return False
        finally:
            gc.enable()
        return True


def _dry_run(*, quick: bool) -> tuple[Raw, Raw]:
    return agent.dry_run(samples=5 if quick else 25)


def _arm(*, quick: bool) -> tuple[Raw, Raw]:
    return arm.cold_starts(samples=3 if quick else 15)


def _agent_rest(*, quick: bool) -> tuple[Raw, Raw]:
    return agent.rest(seconds=30 if quick else 300)


def _port_back(*, quick: bool) -> tuple[Raw, Raw]:
    return agent.port_back(samples=5 if quick else 50)


def _boot(*, quick: bool) -> tuple[Raw, Raw]:
    return boot.boot(samples=1 if quick else 3)


AGENT_MEASURES: Mapping[str, Callable[..., tuple[Raw, Raw]]] = {
    "dry-run": _dry_run,
    "arm": _arm,
    "rest": _agent_rest,
    "port": _port_back,
    "boot": _boot,
}


def _first(environment: Environment, *, quick: bool) -> tuple[Raw, Raw]:
    with environment.writer() as writer:
        # With only 30 samples, the ratio varied by 0.2 between runs.
        return first.first_apply(environment, writer, samples=3 if quick else 90)


def _sync(environment: Environment, *, quick: bool) -> tuple[Raw, Raw]:
    rng = random.Random(time.time_ns())
    with _two_sides(environment) as (operator, floor, _):
        return sync.sync(operator, floor, samples=50 if quick else 250, rng=rng)


def _burst(environment: Environment, *, quick: bool) -> tuple[Raw, Raw]:
    with _two_sides(environment) as (operator, floor, copier):
        pids = {"operator": environment.pid, "floor": copier.pid}
        counter = environment.request_counter()
        return sync.burst(operator, floor, pids=pids, requests=counter, seconds=15 if quick else 60)


@contextmanager
def _two_sides(environment: Environment) -> Iterator[tuple[Side, Side, process.Floor]]:
    """Yield the operator's side, the floor's side and the floor process, all ready."""
    environment.ensure_tenant()
    with environment.floor() as copier, environment.side("operator") as operator, environment.side("floor") as floor:
        yield operator, floor, copier


def _idle(environment: Environment, *, quick: bool) -> tuple[Raw, Raw]:
    return rest.idle(environment, seconds=60 if quick else 300)


def _tenants(environment: Environment, *, quick: bool) -> tuple[Raw, Raw]:
    return rest.tenants(environment, seconds=20 if quick else 60)


def _apart(environment: Environment, *, quick: bool) -> tuple[Raw, Raw]:
    return apart.apart(environment, blocks=2 if quick else 5, samples=25 if quick else 50)


def _plan(*, quick: bool) -> tuple[Raw, Raw]:
    if quick:
        return plan.plans(sizes=(20, 1000), tenants=(1, 20), samples=7)
    return plan.plans(sizes=(100, 5000), tenants=(1, 20, 100), samples=15)


def _churn(*, quick: bool) -> tuple[Raw, Raw]:
    with Environment() as environment:
        return churn.churn(environment, cycles=25 if quick else 300)


def _hostile(*, quick: bool) -> tuple[Raw, Raw]:
    with Environment() as environment:
        return hostile.hostile(environment, samples=25 if quick else 75)


def _fleet(*, quick: bool, dpus: int | None) -> tuple[Raw, Raw]:
    sizes = ((20, 100) if quick else (100, FLEET_DPUS)) + ((dpus,) if dpus else ())
    with Environment(many_nodes=True) as environment:
        return fleet.fleet(environment, sizes=sizes, samples=5 if quick else 20, seconds=30 if quick else 120)


def _status(*, quick: bool) -> tuple[Raw, Raw]:
    with Environment(many_nodes=True) as environment:
        return status.status(environment, size=100 if quick else FLEET_DPUS, samples=3 if quick else 11)


def _hand_over(*, quick: bool) -> tuple[Raw, Raw]:
    # A server takes several minutes to reboot. A shorter reboot makes the bound harder to meet.
    return hand_over.hand_over(sizes=(5, 20) if quick else (20, 100), reboot_seconds=10 if quick else 60)


def _rollout(*, quick: bool) -> tuple[Raw, Raw]:
    return hand_over.by_operator(
        size=20 if quick else 100, reboot_seconds=10 if quick else 60, rest_seconds=10 if quick else 45
    )


class Measure(Protocol):
    """A benchmark part. It returns its results and the raw data."""

    def __call__(self, environment: Environment, *, quick: bool) -> tuple[Raw, Raw]: ...


MEASURES: Mapping[str, Measure] = {
    "first": _first,
    "sync": _sync,
    "burst": _burst,
    "idle": _idle,
    "tenants": _tenants,
    "apart": _apart,
}
