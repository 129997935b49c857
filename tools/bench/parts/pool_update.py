"""The operator's cost during a pool update, in which it drains and then uncordons each DPU's host."""

import time
from collections import Counter
from typing import Any

from dpu_operator.plan.maintenance.cases import HELD_FOR
from tools.bench import process
from tools.bench.environment import Environment, say
from tools.bench.fleet import Fleet
from tools.bench.trail import requests_in_window
from tools.lab.cluster import mco, mco_rules
from tools.lab.cluster.client import Object, name_of

SHOP = "shop"
PODS = 3
"""Workload pods per host."""
TIMEOUT = 60.0
"""Timeout in seconds for one DPU, from its cordon until its host is schedulable again."""
POLL_INTERVAL = 0.1

Raw = dict[str, Any]


def measure(environment: Environment, dpus: Fleet) -> Raw:
    """Add a MachineConfig to the pool, simulate the agents' reports after each reboot, and return the cost per DPU."""
    space = dpus.spaces[0]
    updated = [dpu for dpu in dpus.dpus if dpu.startswith(f"{space}-")]
    _fill(environment, [f"{dpu}-host" for dpu in updated])
    trails = environment.trails()
    before = process.cpu_seconds(environment.pid)
    since = time.time()
    environment.admin.create(_machine_config(space, str(time.time_ns())))
    _follow(environment, dpus, space, updated)
    until = time.time()
    requests = {name: requests_in_window(trail.read(), user, since, until) for name, (trail, user) in trails.items()}
    found = {
        "dpus": len(updated),
        "seconds": round((until - since) / len(updated), 2),
        "cpu_seconds": round((process.cpu_seconds(environment.pid) - before) / len(updated), 3),
        **{name: round(len(entries) / len(updated), 1) for name, entries in requests.items()},
        "requests": {
            name: dict(Counter(f"{each.verb} {each.resource} {each.subresource}".strip() for each in entries))
            for name, entries in requests.items()
        },
    }
    say(f"fleet: the pool of {len(updated)} DPUs is updated: {found}")
    return found


def _follow(environment: Environment, dpus: Fleet, space: str, updated: list[str]) -> None:
    """Wait until every DPU has rebooted and serves its host again. Fail if a DPU reboots before its host is drained."""
    selector = f"bench.invalid/tenant={space}"
    last = time.monotonic()
    left = set(updated)
    down: set[str] = set()
    while left:
        for node in environment.admin.list("v1/Node", labels=selector):
            dpu = name_of(node)
            boot = node["status"]["nodeInfo"]["bootID"]
            if boot != dpus.boots.get(dpu, f"boot-{dpu}"):
                if environment.tenant.admin.list("v1/Pod", SHOP, fields=f"spec.nodeName={dpu}-host"):
                    raise RuntimeError(f"{dpu} rebooted while its host was in use.")
                dpus.boots[dpu] = boot
                environment.admin.patch("v1/Node", dpu, {"metadata": {"annotations": dpus.report(dpu)}})
                down.add(dpu)
        back = {dpu for dpu in down & left if not _held(environment, f"{dpu}-host")}
        if back:
            left = left - back
            last = time.monotonic()
        if time.monotonic() - last > TIMEOUT:
            condition = environment.stage.conditions(space)["HostDrainProceeds"]
            raise TimeoutError(f"{sorted(left)[:3]} have not come back. {condition} {environment.log_tail()}")
        time.sleep(POLL_INTERVAL)


def _held(environment: Environment, host: str) -> bool:
    node = environment.tenant.admin.get("v1/Node", host)
    return HELD_FOR in node["metadata"]["annotations"] or bool(node["spec"].get("unschedulable"))


def _fill(environment: Environment, hosts: list[str]) -> None:
    """Create pods on the hosts, with no grace period because there is no kubelet to complete their deletion."""
    admin = environment.tenant.admin
    admin.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": SHOP}})
    admin.apply({"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": "default", "namespace": SHOP}})
    for host in hosts:
        for number in range(PODS):
            spec = {
                "nodeName": host, "containers": [{"name": "web", "image": "web"}], "terminationGracePeriodSeconds": 0
            }  # fmt: skip
            meta = {"name": f"{host}-{number}", "namespace": SHOP}
            if admin.find("v1/Pod", meta["name"], SHOP) is None:
                admin.create({"apiVersion": "v1", "kind": "Pod", "metadata": meta, "spec": spec})


def _machine_config(pool: str, content: str) -> Object:
    file = {"path": "/etc/bench", "mode": 420, "contents": {"source": f"data:,{content}"}}
    return {
        "apiVersion": f"{mco_rules.PREFIX}/v1",
        "kind": mco.CONFIG.rpartition("/")[2],
        "metadata": {"name": f"98-{pool}-bench-{content}", "labels": {mco_rules.ROLE: pool}},
        "spec": {"config": {"ignition": {"version": "3.2.0"}, "storage": {"files": [file]}}},
    }
