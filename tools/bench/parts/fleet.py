"""Fleet benchmark: the operator's resource usage and latency with twenty tenants, and how both scale with the DPUs."""

import subprocess
import sys
import time
from collections import Counter
from typing import Any

from dpu_shared.node_report import State
from tools.bench import process
from tools.bench.environment import Environment, say
from tools.bench.figures import per_minute, percentile, ratio
from tools.bench.fleet import TENANTS, Fleet
from tools.bench.parts import pool_update, single_dpu
from tools.bench.parts.rest import SETTLE, wait
from tools.bench.parts.single_dpu import hosts_configured, until, write_reports
from tools.bench.trail import requests_in_window
from tools.lab.tenant.tenant import NAMESPACE as OVN_NAMESPACE

COPY = "ovnkube-config"

Raw = dict[str, Any]


def fleet(environment: Environment, *, sizes: tuple[int, ...], samples: int, seconds: float) -> tuple[Raw, Raw]:
    """Measure each fleet size. The reported results and their targets refer to the second size.

    `_growth` is the ratio of a cost at the last size to the cost at the first size. It is per DPU, except for events
    that concern a single DPU; for those, a second lab of the first size runs next to the last one. `_growth_apart`
    compares the sizes as measured separately, minutes apart, so it includes changes in machine speed and the CPU that
    the lab spends on a large fleet's heartbeats. The cost of a pool update is per updated DPU, including draining and
    uncordoning its host.

    Args:
        environment: a lab without tenants.
        sizes: at least two DPU counts, in increasing order.
        samples: reports and cordons per size; twice as many are taken side by side.
        seconds: the length of the idle measurement.
    """
    raw: Raw = {}
    with Fleet(environment) as dpus:
        for size in sizes:
            dpus.grow(size)
            raw[str(size)] = _measure(environment, dpus, samples=samples, seconds=seconds)
        few, many = raw["side_by_side"] = _compare_fleet_sizes(environment, dpus, size=sizes[0], samples=2 * samples)
    small, large, largest = (raw[str(size)] for size in (*sizes[:2], sizes[-1]))
    more = sizes[-1] / sizes[0]
    figures = {
        "fleet_rss_mib": large["rss_mib"],
        "fleet_report_seconds": large["report"]["max_ms"] / 1000,
        "fleet_cordon_seconds": large["cordon"]["max_ms"] / 1000,
        "fleet_copied_seconds": large["copied_seconds"],
        "fleet_start_seconds": large["start_seconds"],
        "fleet_status_seconds": large["status_seconds"],
        "fleet_gather_seconds": large["gather_seconds"],
        "fleet_requests_per_minute": large["requests_per_minute"],
        "fleet_rest_requests": large["requests_by_cluster"],
        "fleet_rest_tenant_requests": round(large["requests_by_cluster"]["tenant"] / TENANTS, 2),
        "fleet_rest_cpu_percent": large["rest_cpu_percent"],
        "fleet_update_requests": {name: large["update"][name] for name in ("infra", "tenant")},
        "fleet_update_cpu_seconds": large["update"]["cpu_seconds"],
        "fleet_update_growth": round(ratio(_requests_per_dpu(largest), _requests_per_dpu(small)), 2),
        **{f"fleet_{event}_growth": ratio(many[event]["p50_ms"], few[event]["p50_ms"]) for event in few},
        **{f"fleet_{event}_growth_apart": ratio(largest[event]["p50_ms"], small[event]["p50_ms"]) for event in few},
        "fleet_rss_growth": round(ratio(largest["rss_mib"], small["rss_mib"]) / more, 2),
        "fleet_start_growth": round(ratio(largest["start_cpu"], small["start_cpu"]) / more, 2),
        "fleet_rest_growth": round(ratio(largest["rest_cpu_percent"], small["rest_cpu_percent"]) / more, 2),
    }
    return figures, raw


def _requests_per_dpu(found: Raw) -> float:
    """Return the number of requests to both clusters per updated DPU."""
    return float(found["update"]["infra"] + found["update"]["tenant"])


def _measure(environment: Environment, dpus: Fleet, *, samples: int, seconds: float) -> Raw:
    found = _restart(environment, dpus)
    found |= _rest(environment, seconds)
    found |= single_dpu.measure([(environment, dpus)], samples=samples)[0]
    found["update"] = pool_update.measure(environment, dpus)
    found["status_seconds"] = percentile([_time_command(environment, "status") for _ in range(5)], 50)
    found["gather_seconds"] = _time_command(
        environment, "gather", "--dest", str(environment.folder / f"{len(dpus.dpus)}.tar.gz")
    )
    found["peak_mib"] = process.resident_mib(environment.pid, "VmHWM")
    say(f"fleet: {len(dpus.dpus)} DPUs: {found}")
    return found


def _compare_fleet_sizes(environment: Environment, dpus: Fleet, *, size: int, samples: int) -> list[Raw]:
    """Measure single-DPU events in the existing fleet and, side by side, in a separate lab with `size` DPUs."""
    with Environment(many_nodes=True) as other, Fleet(other) as few:
        few.grow(size)
        wait(SETTLE, "fleet: settling", other)
        environment.close_idle_connections()
        found = single_dpu.measure([(other, few), (environment, dpus)], samples=samples)
    say(f"fleet: {size} DPUs out of {len(dpus.dpus)}: {found}")
    return found


def _restart(environment: Environment, dpus: Fleet) -> Raw:
    """Measure the time from operator start until every tenant reflects the changes made while it was down.

    The changes are a ConfigMap update and an agent report. `watching_seconds` is the time until the last watch on the
    infra cluster is open.
    """
    environment.stage.process.terminate()
    note = str(time.time_ns())
    reporting = [f"{space}-dpu-00" for space in dpus.spaces]
    environment.tenant.admin.patch("v1/ConfigMap", COPY, {"data": {"note": note}}, OVN_NAMESPACE)
    write_reports(environment, dpus, reporting, State.DEGRADED)
    trail, user = environment.trails()["infra"]
    began = time.monotonic()
    since = time.time()
    environment.stage.process.start()

    def copied() -> bool:
        copies = environment.admin.list("v1/ConfigMap", fields=f"metadata.name={COPY}")
        return len([each for each in copies if each["data"].get("note") == note]) == TENANTS

    def all_report(wanted: str) -> bool:
        return all(hosts_configured(environment, space) == wanted for space in dpus.spaces)

    until(copied, "the change in all namespaces", environment)
    found = {"copied_seconds": round(time.monotonic() - began, 2)}
    until(lambda: all_report("False"), "every status to report its DPU", environment)
    found |= {"start_seconds": round(time.monotonic() - began, 2), "start_cpu": process.cpu_seconds(environment.pid)}
    write_reports(environment, dpus, reporting, State.READY)
    until(lambda: all_report("True"), "every DPU to be healthy again", environment)
    wait(SETTLE, "fleet: settling", environment)
    watches = [
        each.received for each in requests_in_window(trail.read(), user, since, time.time()) if each.verb == "watch"
    ]
    return found | {"watches": len(watches), "watching_seconds": round(max(watches) - since, 2)}


def _rest(environment: Environment, seconds: float) -> Raw:
    """Measure the operator while the only activity is agent and node heartbeats."""
    trails = environment.trails()
    for trail, _ in trails.values():
        trail.read()
    before = process.cpu_seconds(environment.pid)
    began = time.monotonic()
    since = time.time()
    wait(seconds, "fleet: idle", environment)
    took = time.monotonic() - began
    requests = {
        name: requests_in_window(trail.read(), user, since, time.time()) for name, (trail, user) in trails.items()
    }
    return {
        "rest_cpu_percent": round((process.cpu_seconds(environment.pid) - before) / took * 100, 3),
        "rss_mib": process.resident_mib(environment.pid),
        "requests_per_minute": round(sum(map(len, requests.values())) / took * 60, 2),
        "requests_by_cluster": {name: per_minute(len(entries), took) for name, entries in requests.items()},
        "requests": {
            name: dict(Counter(f"{each.verb} {each.resource}" for each in entries))
            for name, entries in requests.items()
        },
    }


def _time_command(environment: Environment, *args: str) -> float:
    """Run a CLI command and return the seconds until it exits."""
    command = [sys.executable, "-m", "dpu_operator.cli", *args, "--kubeconfig", str(environment.infra.admin_kubeconfig)]
    began = time.monotonic()
    result = subprocess.run(command, capture_output=True, text=True, check=False)
    if result.returncode not in (0, 3):
        raise RuntimeError(result.stderr)
    return round(time.monotonic() - began, 2)
