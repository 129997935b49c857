"""Hand-over benchmark: how much `hosts --hand-over --all` adds to the time that the hosts' reboots take."""

import math
import subprocess
import sys
import time
from collections import Counter
from typing import Any

import yaml

from tools.bench import fleet
from tools.bench.environment import RESOURCE, TENANT, TENANT_NODE, Environment, say
from tools.bench.figures import ratio
from tools.bench.trail import requests_in_window
from tools.lab.cluster import kwok, mco
from tools.lab.cluster.client import name_of
from tools.lab.lab import DPUS, POOL
from tools.lab.stage import config
from tools.lab.tenant.credentials import HOSTS
from tools.programs.waiting import eventually

AT_A_TIME = 10
HOSTS_POOL = "dpu-host"
USER = "dpu-bench-administrator"
"""The user that runs the commands in both clusters, so that the audit logs tell its requests apart."""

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


def _measure(size: int, reboot_seconds: float) -> Raw:
    with Environment(many_nodes=True) as environment:
        dpus = _add_dpus_and_hosts(environment, size)
        heartbeats = fleet.Heartbeats(environment, dpus)
        try:
            _prepare(environment, size, reboot_seconds)
            say(f"hand-over: {size} hosts are prepared")
            trails, since = environment.trails(), time.time()
            _hosts(
                environment, "--hand-over", "--all", "--no-verify", f"--max-unavailable={AT_A_TIME}", "--timeout=10m"
            )
            until = time.time()
        finally:
            heartbeats.stop()
        requests = [each for log, _ in trails.values() for each in requests_in_window(log.read(), USER, since, until)]
    found = {
        "seconds": round(until - since, 1),
        "forced_seconds": (1 + math.ceil((size - 1) / AT_A_TIME)) * reboot_seconds,
        "requests_per_host": round(len(requests) / size, 1),
        "requests": dict(Counter(f"{each.verb} {each.resource}" for each in requests).most_common()),
    }
    say(f"hand-over: {size} hosts are served: {found}")
    return found


def _add_dpus_and_hosts(environment: Environment, size: int) -> list[str]:
    """Grow the first tenant to `size` configured DPUs, whose hosts are ordinary workers. Return the DPUs."""
    infra, tenant = environment.admin, environment.tenant.admin
    environment.ensure_tenant()
    done = mco.done(infra.get(mco.POOL, POOL)["spec"]["configuration"]["name"])
    template, hosts = tenant.get("v1/Node", HOSTS[0]), list(HOSTS)
    for index in range(len(DPUS), size):
        hosts.append(f"dpu-host-{index}")
        fleet.add_host(tenant, template, hosts[-1], index)
        dpu = kwok.dpu_node(f"dpu-{index}", fleet.address(10, index))
        dpu["metadata"]["annotations"] |= {TENANT_NODE: hosts[-1]} | done
        infra.create(dpu)
    environment.lab.credentials.install(nodes=hosts)
    dpus = [f"dpu-{index}" for index in range(size)]
    kwok.wait_nodes_ready(infra, dpus, 120)
    for node in infra.list("v1/Node"):
        report = fleet.agent_report(node["status"]["nodeInfo"]["bootID"])
        infra.patch("v1/Node", name_of(node), {"metadata": {"annotations": report}})
    environment.lab.start_hosts(hosts, timeout=600)
    environment.wait_true(TENANT, ("MachineConfigApplied", "HostsConfigured"), timeout=600)
    return dpus


def _prepare(environment: Environment, size: int, reboot_seconds: float) -> None:
    """Do what docs/hosts.md asks for before a hand-over of many hosts."""
    tenant = environment.tenant.admin
    _hosts(environment, "--apply")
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
        "--kubeconfig": environment.tenant.access(USER, ("system:masters",), direct=True).kubeconfig(),
        "--infra": environment.infra.access(USER, ("system:masters",), direct=True).kubeconfig(),
    }
    command = [sys.executable, "-m", "dpu_operator.cli", "hosts", *options]
    for option, content in files.items():
        path = environment.folder / option.removeprefix("--")
        path.write_text(content)
        command.append(f"{option}={path}")
    log = environment.folder / "hosts.log"
    with log.open("w") as output:
        done = subprocess.run(command, stdin=subprocess.DEVNULL, stdout=output, stderr=output, check=False)
    if done.returncode:
        raise RuntimeError(f"`hosts {options[0]}` exited with {done.returncode}:\n{log.read_text()[-3000:]}")
