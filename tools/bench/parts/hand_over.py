"""Hand-over benchmark: how much the command, and the operator, add to the time that the hosts' reboots take."""

import math
import subprocess
import sys
import time
from collections import Counter
from collections.abc import Callable
from typing import Any

import yaml

from tools import yamlfiles
from tools.bench import fleet
from tools.bench.environment import RESOURCE, TENANT, Environment, say
from tools.bench.figures import percentile, ratio
from tools.bench.parts.sync import LOST
from tools.bench.sides import CONFIG, Side
from tools.bench.trail import requests_in_window
from tools.lab import machines
from tools.lab.cluster import mco
from tools.lab.cluster.client import name_of
from tools.lab.stage import CONFIG as KIND
from tools.lab.stage import config
from tools.programs import directories
from tools.programs.waiting import eventually

AT_A_TIME = 10
SETTLE = 15.0
"""Seconds after a change until the operator counts as at rest."""
HOSTS_POOL = "dpu-host"
USER = "dpu-bench-administrator"
"""The user that runs the commands in both clusters, so that the audit logs identify its requests."""

Raw = dict[str, Any]


def hand_over(*, sizes: tuple[int, int], reboot_seconds: float) -> tuple[Raw, Raw]:
    """Hand over a small and a large fleet, each in its own lab.

    The first host goes alone and the others ten at a time, so 100 hosts force 11 reboots in sequence. The lab's pods
    send no traffic, so the hosts are not verified. `_growth` compares the command's requests per host.
    """
    small, large = (_measure(size, reboot_seconds) for size in sizes)
    figures = {
        "hand_over_ratio": ratio(large["seconds"], large["forced_seconds"]),
        "hand_over_requests_per_host": large["requests_per_host"],
        "hand_over_requests_growth": ratio(large["requests_per_host"], small["requests_per_host"]),
    }
    return figures, {str(size): found for size, found in zip(sizes, (small, large), strict=True)}


def by_operator(*, size: int, reboot_seconds: float, rest_seconds: float) -> tuple[Raw, Raw]:
    """Let the operator hand a fleet over, while a second resource copies one change of its tenant each second.

    `_latency` compares the median time of these copies with that at rest before. The requests at rest are counted
    afterwards, with `spec.hosts` and without it.
    """
    with Environment(many_nodes=True) as environment:
        heartbeats = fleet.Heartbeats(environment, _add_dpus_and_hosts(environment, size))
        try:
            _prepare(environment, size, reboot_seconds)
            raw = _roll_out(environment, size, rest_seconds)
        finally:
            heartbeats.stop()
    raw["forced_seconds"] = _forced(size, reboot_seconds)
    figures = {
        "rollout_ratio": ratio(raw["seconds"], raw["forced_seconds"]),
        "rollout_latency": ratio(raw["copy_ms"]["during"]["p50"], raw["copy_ms"]["at_rest"]["p50"]),
        "rollout_rest_requests": raw["rest_requests"]["with"] - raw["rest_requests"]["without"],
    }
    return figures, raw


def _roll_out(environment: Environment, size: int, rest_seconds: float) -> Raw:
    for item in yamlfiles.everything(directories.REPOSITORY / "examples/gitops/tenant/hosts.yaml"):
        if name_of(item).startswith("dpu-operator-hosts"):  # the permissions; `_prepare` has applied the settings
            environment.tenant.admin.apply(item)
    names = [f"dpu-host-{index}" for index in range(size)]
    hosts = {"names": names, "maxUnavailable": AT_A_TIME, "verification": "Disabled"}

    def is_rolled_out() -> bool:
        found = environment.stage.conditions(TENANT, RESOURCE).get("HostsRolledOut", {})
        if found.get("reason") in ("HostMoveFailed", "HostCheckFailed"):
            raise RuntimeError(found["message"])
        return found.get("status") == "True"

    with environment.other_tenants_side() as side:
        until = time.monotonic() + rest_seconds
        at_rest = _copy_times(side, lambda: time.monotonic() > until)
        say(f"hand-over: the operator starts on {size} hosts")
        began = time.monotonic()
        environment.admin.patch(KIND, RESOURCE, {"spec": {"hosts": hosts}}, TENANT)
        during = _copy_times(side, is_rolled_out)
        seconds = round(time.monotonic() - began, 1)
    say(f"hand-over: the operator has finished after {seconds} s")
    with_hosts = _requests_at_rest(environment, rest_seconds)
    environment.close_idle_connections()
    environment.admin.patch(KIND, RESOURCE, {"spec": {"hosts": None}}, TENANT)
    without_hosts = _requests_at_rest(environment, rest_seconds)
    return {
        "seconds": seconds,
        "copy_ms": {"at_rest": at_rest, "during": during},
        "rest_requests": {"with": len(with_hosts), "without": len(without_hosts)},
        "rest_request_lines": {"with": with_hosts, "without": without_hosts},
    }


def _copy_times(side: Side, is_over: Callable[[], bool]) -> Raw:
    times = []
    side.wake()
    while not is_over():
        change = side.change(CONFIG)
        times.append(1000 * ((side.seen(CONFIG, change, timeout=LOST) or change.sent + LOST) - change.sent))
        time.sleep(1)
    return {f"p{each}": round(percentile(times, each), 1) for each in (50, 99)}


def _requests_at_rest(environment: Environment, seconds: float) -> list[str]:
    """List the operator's requests to both clusters, except for the renewals of its Lease and watches."""
    time.sleep(SETTLE)
    trails = environment.trails()
    since = time.time()
    time.sleep(seconds)
    found = (each for log, user in trails.values() for each in requests_in_window(log.read(), user, since, time.time()))
    return [f"{each.verb} {each.uri}" for each in found if each.verb != "watch" and each.resource != "leases"]


def _forced(size: int, reboot_seconds: float) -> float:
    return (1 + math.ceil((size - 1) / AT_A_TIME)) * reboot_seconds


def _measure(size: int, reboot_seconds: float) -> Raw:
    with Environment(many_nodes=True) as environment:
        dpus = _add_dpus_and_hosts(environment, size)
        heartbeats = fleet.Heartbeats(environment, dpus)
        try:
            _prepare(environment, size, reboot_seconds)
            say(f"hand-over: {size} hosts are prepared")
            trails = environment.trails()
            since = time.time()
            _hosts(environment, "hand-over", "--all", "--no-verify", f"--max-unavailable={AT_A_TIME}", "--timeout=10m")
            until = time.time()
        finally:
            heartbeats.stop()
        requests = [each for log, _ in trails.values() for each in requests_in_window(log.read(), USER, since, until)]
    found = {
        "seconds": round(until - since, 1),
        "forced_seconds": _forced(size, reboot_seconds),
        "requests_per_host": round(len(requests) / size, 1),
        "requests": dict(Counter(f"{each.verb} {each.resource}" for each in requests).most_common()),
    }
    say(f"hand-over: {size} hosts are served: {found}")
    return found


def _add_dpus_and_hosts(environment: Environment, size: int) -> list[str]:
    """Grow the first tenant to `size` configured DPUs, whose hosts are ordinary workers. Return the DPUs."""
    infra = environment.admin
    environment.ensure_tenant()
    hosts = machines.add(environment.lab, size)
    dpus = [f"dpu-{index}" for index in range(size)]
    for node in infra.list("v1/Node"):
        report = fleet.agent_report(node["status"]["nodeInfo"]["bootID"])
        infra.patch("v1/Node", name_of(node), {"metadata": {"annotations": report}})
    environment.lab.start_hosts(hosts, timeout=600)
    environment.wait_true(TENANT, ("MachineConfigApplied", "HostsConfigured"), timeout=600)
    return dpus


def _prepare(environment: Environment, size: int, reboot_seconds: float) -> None:
    """Do what docs/hosts.md asks for before a hand-over of many hosts."""
    tenant = environment.tenant.admin
    _hosts(environment, "prepare")
    tenant.patch(mco.POOL, HOSTS_POOL, {"spec": {"maxUnavailable": AT_A_TIME}})

    def offer_functions() -> bool:
        return (
            sum("openshift.io/podvf" in node["status"].get("allocatable", {}) for node in tenant.list("v1/Node"))
            == size
        )

    eventually(offer_functions, "the hosts to offer their virtual functions", timeout=600, every=2)
    mco.Control(tenant).timing(update_seconds=reboot_seconds)
    environment.lab.simulate_only_cordoned_hosts()


def _hosts(environment: Environment, *options: str) -> None:
    """Run `dpu-operator hosts` as the administrator of both clusters."""
    files = {
        "--filename": yaml.safe_dump(config(TENANT, RESOURCE)),
        "--tenant-kubeconfig": environment.tenant.access(USER, ("system:masters",), direct=True).kubeconfig(),
        "--infra-kubeconfig": environment.infra.access(USER, ("system:masters",), direct=True).kubeconfig(),
    }
    command = [sys.executable, "-m", "dpu_operator.cli", "hosts", *options, "--yes"]
    for option, content in files.items():
        path = environment.folder / option.removeprefix("--")
        path.write_text(content)
        command.append(f"{option}={path}")
    log = environment.folder / "hosts.log"
    with log.open("w") as output:
        done = subprocess.run(command, stdin=subprocess.DEVNULL, stdout=output, stderr=output, check=False)
    if done.returncode:
        raise RuntimeError(f"`hosts {options[0]}` exited with {done.returncode}:\n{log.read_text()[-3000:]}")
