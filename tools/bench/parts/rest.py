"""The idle operator's API requests, memory and CPU usage."""

import re
import time
from collections import Counter
from typing import Any

from tools.bench import process
from tools.bench.environment import TENANT, Environment, say
from tools.bench.figures import per_minute
from tools.bench.trail import Entry, requests_in_window

SETTLE = 30.0
TENANTS = 20
SLICE = 10.0
"""Seconds between checks that the operator is still running."""

Raw = dict[str, Any]


def idle(environment: Environment, *, seconds: float) -> tuple[Raw, Raw]:
    """Measure requests per minute with one tenant, from the audit logs.

    Every request counts, including rejected ones; a watch counts when it starts. Watches are renewed about twice an
    hour, so a five-minute window may miss the renewals. The raw data therefore adds their long-run rate.
    """
    environment.ensure_tenant()
    trails = environment.trails()
    everything: dict[str, list[Entry]] = {name: trail.read_all() for name, (trail, _) in trails.items()}
    wait(SETTLE, "idle: settling", environment)
    since = time.time()
    wait(seconds, "idle: counting requests", environment)
    until = time.time()
    figures: Raw = {}
    raw: Raw = {"seconds": round(until - since)}
    for name, (trail, user) in trails.items():
        entries = trail.read()
        window = requests_in_window(entries, user, since, until)
        figures[name] = per_minute(len(window), until - since)
        watches = _open_watches([*everything[name], *entries], user, until)
        renewals = sum(60 / length for length in watches)
        others = sum(entry.verb != "watch" for entry in window)
        raw[name] = {
            "requests": len(window),
            "what": dict(Counter(f"{entry.verb} {entry.resource or entry.uri}" for entry in window)),
            "open_watches": len(watches),
            "per_minute_in_the_long_run": round(per_minute(others, until - since) + renewals, 2),
        }
    return {"idle_requests_per_minute": figures}, raw


def _open_watches(entries: list[Entry], user: str, now: float) -> list[int]:
    """Return the requested timeout, in seconds, of each of the user's open watches."""
    seen: Counter[str] = Counter(entry.audit_id for entry in entries if entry.user == user and entry.verb == "watch")
    lengths: list[int] = []
    for entry in entries:
        match = re.search(r"timeoutSeconds=(\d+)", entry.uri)
        # A second log entry for a watch means that it has ended.
        if seen[entry.audit_id] == 1 and entry.code < 300 and match and entry.received + int(match[1]) > now:
            lengths.append(int(match[1]))
    return lengths


def tenants(environment: Environment, *, seconds: float) -> tuple[Raw, Raw]:
    """Measure memory with one and with twenty tenants, and idle CPU usage with one."""
    environment.ensure_tenant()
    wait(SETTLE, "tenants: settling with one tenant", environment)
    pid = environment.pid
    before = process.cpu_seconds(pid)
    began = time.monotonic()
    wait(seconds, "tenants: idle with one tenant", environment)
    cpu = (process.cpu_seconds(pid) - before) / (time.monotonic() - began) * 100
    one = process.resident_mib(pid)
    raw: Raw = {"peak_mib_1_tenant": process.resident_mib(pid, "VmHWM"), "cpu_ticks_in_window": round(cpu * seconds)}

    say(f"tenants: {TENANTS - 1} more")
    spaces = [TENANT, *(environment.add_tenant(number) for number in range(2, TENANTS + 1))]
    for space in spaces:
        environment.wait_served(space, timeout=180)
    wait(SETTLE, f"tenants: settling with {TENANTS} tenants", environment)
    before = process.cpu_seconds(pid)
    began = time.monotonic()
    wait(seconds, f"tenants: idle with {TENANTS} tenants", environment)
    busy = (process.cpu_seconds(pid) - before) / (time.monotonic() - began) * 100
    raw |= {
        "rest_cpu_percent_20_tenants": round(busy, 3),
        "peak_mib_20_tenants": process.resident_mib(pid, "VmHWM"),
    }
    figures = {
        "rss_mib_1_tenant": one,
        "rss_mib_20_tenants": process.resident_mib(pid),
        "rest_cpu_percent": round(cpu, 3),
    }
    return figures, raw


def wait(seconds: float, what: str, environment: Environment) -> None:
    """Sleep, but fail early if the operator exits."""
    say(f"{what}, {seconds:g} s")
    deadline = time.monotonic() + seconds
    while (left := deadline - time.monotonic()) > 0:
        time.sleep(min(left, SLICE))
        _ = environment.pid
    environment.close_idle_connections()
