"""A simulated fleet for the benchmark: twenty tenants with a configurable number of DPUs and hosts."""

import datetime as dt
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from typing import Self

from dpu_shared.host_config import HostConfig
from dpu_shared.node_report import TIME, NodeReport, State
from tools.bench import process, views
from tools.bench.environment import TENANT_NODE, Environment, say
from tools.lab.cluster import mco
from tools.lab.cluster.client import Client, Object, name_of
from tools.lab.hosts import leases
from tools.lab.kubelets import simulated_nodes
from tools.lab.machines import add_host, address
from tools.lab.tenant.credentials import HOSTS
from tools.programs.ports import free_port
from tools.programs.waiting import eventually

TENANTS = 20
HEARTBEAT = 60.0
"""Seconds between an agent's heartbeats, as in the real agent."""
AGENTS = "dpu-bench-agents"
"""The user that writes the heartbeats."""
_HOST = "dpu-host-0"
"""The tenant node that serves as the template for all other hosts."""


class Fleet:
    """Context manager for the fleet. The simulated agents send heartbeats until it exits."""

    def __init__(self, environment: Environment) -> None:
        self._environment = environment
        self._template = environment.tenant.admin.get("v1/Node", _HOST)
        self._end = ExitStack()
        self.spaces = [f"fleet-{number:02}" for number in range(TENANTS)]
        self._configurations: dict[str, str] = {}
        """The rendered MachineConfig of each pool."""
        self.dpus: list[str] = []
        self.boots: dict[str, str] = {}
        """The boot ID of each DPU that has rebooted."""

    def __enter__(self) -> Self:
        with ExitStack() as stack:
            port = free_port()
            tenant = self._environment.tenant
            pair = tenant.authority.server()
            config = {
                "server": tenant.direct_url, "ca": tenant.authority.cert, "pair": pair.cert + pair.key, "port": port
            }  # fmt: skip
            stack.enter_context(process.Child("tools.bench.views", config))
            for space in self.spaces:
                self._open(space, f"https://127.0.0.1:{port}/{space}")
            eventually(self._all_rendered, "the pools to have the operator's configuration", timeout=300)
            stack.callback(Heartbeats(self._environment, self.dpus).stop)
            self._end = stack.pop_all()
        return self

    def __exit__(self, *_: object) -> None:
        self._end.close()

    def _open(self, space: str, server: str) -> None:
        """Create a tenant with no DPUs, so that later DPUs start with the final configuration and do not reboot."""
        environment = self._environment
        environment.stage.tenant_namespace(space, environment.lab.credentials.kubeconfig(server=server))
        environment.admin.apply(mco.pool(space, {"matchLabels": {views.LABEL: space}}, ["worker", space]))
        environment.create(space, pool=space, maintenance={"drainHosts": "Enabled", "taintHosts": "Enabled"})

    def _all_rendered(self) -> bool:
        pools = {
            name_of(pool): pool["spec"].get("configuration") or {} for pool in self._environment.admin.list(mco.POOL)
        }
        return all(
            f"99-{space}-dpu-network-operator" in {each["name"] for each in pools[space].get("source") or []}
            for space in self.spaces
        )

    def grow(self, size: int) -> None:
        """Grow to `size` DPUs with their hosts, spread evenly over the tenants, and wait until all are serving."""
        began = time.monotonic()
        hosts = [f"{self._name(index)}-host" for index in range(size)]
        pools = self._environment.admin.list(mco.POOL)
        self._configurations = {name_of(pool): pool["spec"].get("configuration", {}).get("name", "") for pool in pools}
        self._environment.lab.credentials.install(nodes=[*HOSTS, *hosts], maintenance=True, taints=True)
        # Stop the operator first. Otherwise it and ten pod controllers react to each new DPU, which keeps the API
        # server busy for many minutes.
        self._environment.stage.process.terminate()
        with ThreadPoolExecutor(8) as workers:
            self.dpus += workers.map(self._add, range(len(self.dpus), size))
        eventually(self._all_run, "ovnkube-node to run on all DPUs", timeout=900, every=2)
        self._environment.stage.process.start()
        say(f"fleet: created {size} DPUs and hosts in {time.monotonic() - began:.0f} s; waiting until they serve")
        for space in self.spaces:
            eventually(
                lambda space=space: self._counted(space, size // TENANTS),  # type: ignore[misc]
                f"the status of {space} to count its DPUs",
                timeout=300,
            )
            self._environment.wait_true(
                space, ("Available", "HostsConfigured", "DrainGateReady", "MachineConfigApplied"), timeout=900
            )
        eventually(self._all_gates_run, "the gates to run on all DPUs", timeout=900, every=2)
        say(f"fleet: {size} DPUs are serving after {time.monotonic() - began:.0f} s")

    def _all_run(self) -> bool:
        """Return whether every DPU runs its DaemonSet pod. There are no DaemonSets until the first DPUs exist."""
        sets = [
            each
            for each in self._environment.admin.list("apps/v1/DaemonSet")
            if each["metadata"]["namespace"] in self.spaces
        ]
        return not sets or sum(each["status"].get("numberReady", 0) for each in sets) >= len(self.dpus)

    def _all_gates_run(self) -> bool:
        """Return whether all drain gate pods are ready.

        A gate takes effect before its pod runs, but starting thousands of pods keeps the lab busy long afterwards.
        """
        sets = self._environment.admin.list("apps/v1/ReplicaSet")
        return bool(sum(each["status"].get("readyReplicas", 0) for each in sets) >= len(self.dpus))

    def _name(self, index: int) -> str:
        return f"{self.spaces[index % TENANTS]}-dpu-{index // TENANTS:02}"

    def _add(self, index: int) -> str:
        space = self.spaces[index % TENANTS]
        dpu = self._name(index)
        add_host(self._environment.tenant.admin, self._template, f"{dpu}-host", index, {views.LABEL: space})
        # Valid for the whole run: renewing them all would take the processors that the lab shares with the operator.
        tomorrow = dt.datetime.now(dt.UTC) + dt.timedelta(days=1)
        leases.renew(self._environment.tenant.admin, f"{dpu}-host", tomorrow, {views.LABEL: space})
        self._environment.admin.create(self._dpu(space, dpu, index))
        return dpu

    def _counted(self, space: str, dpus: int) -> bool:
        """Return whether the status already reflects the new number of DPUs."""
        status = (self._environment.resource(space) or {}).get("status") or {}
        return bool(status.get("dpus", {}).get("total") == dpus)

    def _dpu(self, space: str, dpu: str, index: int) -> Object:
        node = simulated_nodes.dpu_node(dpu, address(10, index), {views.LABEL: space})
        # Mark the node as up to date: the lab's machine-config-operator would need minutes for a thousand nodes.
        done = mco.done(self._configurations[space])
        node["metadata"]["annotations"] |= {TENANT_NODE: f"{dpu}-host"} | self.report(dpu) | done
        return node

    def report(self, dpu: str, state: State = State.READY) -> dict[str, str]:
        """Return the annotations that the agent on a DPU would write."""
        return agent_report(self.boots.get(dpu, f"boot-{dpu}"), state)


def agent_report(boot_id: str, state: State = State.READY) -> dict[str, str]:
    """Return the annotations of an agent that runs the default configuration in this boot."""
    config_hash = HostConfig().config_hash()
    now = dt.datetime.now(dt.UTC)
    return NodeReport(state, "as the bench wants it", config_hash, boot_id, now, "0.1.0").to_annotations()


class Heartbeats:
    """Sends one heartbeat per minute for each DPU in a list, which may grow."""

    def __init__(self, environment: Environment, dpus: list[str]) -> None:
        self._dpus = dpus
        self._client = Client(environment.infra.access(AGENTS, ("system:masters",), direct=True))
        self._end = threading.Event()
        self._thread = threading.Thread(target=self._run, name="heartbeats", daemon=True)
        self._thread.start()

    def _run(self) -> None:
        iteration = 0
        due = time.monotonic()
        while not self._end.wait(due - time.monotonic()):
            # Schedule by deadline so that write latency does not lower the heartbeat rate of a large fleet.
            due = max(due, time.monotonic() - 1) + HEARTBEAT / max(1, len(self._dpus))
            if dpus := self._dpus:
                iteration += 1
                now = dt.datetime.now(dt.UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
                self._client.patch("v1/Node", dpus[iteration % len(dpus)], {"metadata": {"annotations": {TIME: now}}})

    def stop(self) -> None:
        self._end.set()
        self._thread.join(10)
        self._client.close()
