"""A fleet of DPUs for the bench: twenty tenants, and as many DPUs and hosts in each as it is told."""

import datetime as dt
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from typing import Any, Self

from dpu_shared.host_config import HostConfig
from dpu_shared.node_report import TIME, NodeReport, State
from tools.bench import process, views
from tools.bench.scene import TENANT_NODE, Scene, say
from tools.lab.cluster import kwok, mco
from tools.lab.cluster.client import Client, Object, name_of
from tools.lab.tenant.credentials import HOSTS
from tools.programs.ports import free_port
from tools.programs.waiting import eventually

TENANTS = 20
HEARTBEAT = 60.0
"""Seconds after which an agent writes that it still says the same, as the real one does."""
AGENTS = "dpu-bench-agents"
"""The user who writes that."""
_HOST = "dpu-host-0"
"""A host of the lab's tenant, which all others are made after."""


class Fleet:
    """`with Fleet(scene) as fleet`: its agents report for as long."""

    def __init__(self, scene: Scene) -> None:
        self._scene = scene
        self._template = scene.tenant.admin.get("v1/Node", _HOST)
        self._hash = HostConfig().config_hash()
        self._end = ExitStack()
        self.spaces = [f"fleet-{number:02}" for number in range(TENANTS)]
        self._configurations: dict[str, str] = {}
        """Pool → what its machines run."""
        self.dpus: list[str] = []
        self.boots: dict[str, str] = {}
        """DPUs that have rebooted, and their boots."""

    def __enter__(self) -> Self:
        with ExitStack() as stack:
            port = free_port()
            tenant = self._scene.tenant
            pair = tenant.authority.server()
            config = {
                "server": tenant.direct_url, "ca": tenant.authority.cert, "pair": pair.cert + pair.key, "port": port
            }  # fmt: skip
            stack.enter_context(process.Child("tools.bench.views", config))
            for space in self.spaces:
                self._open(space, f"https://127.0.0.1:{port}/{space}")
            eventually(self._all_rendered, "the pools to have the operator's configuration", timeout=300)
            heart = _Heart(self, self._scene.infra.access(AGENTS, ("system:masters",), direct=True))
            stack.callback(heart.stop)
            self._end = stack.pop_all()
        return self

    def __exit__(self, *_: object) -> None:
        self._end.close()

    def _open(self, space: str, server: str) -> None:
        """A tenant without DPUs yet: so its machines get their configuration with their first boot, and none reboots."""
        scene = self._scene
        scene.stage.tenant_namespace(space, scene.lab.credentials.kubeconfig(server=server))
        scene.admin.apply(mco.pool(space, {"matchLabels": {views.LABEL: space}}, ["worker", space]))
        scene.create(space, pool=space, maintenance={"drainHosts": "Enabled"})

    def _all_rendered(self) -> bool:
        pools = {name_of(pool): pool["spec"].get("configuration") or {} for pool in self._scene.admin.list(mco.POOL)}
        return all(
            f"99-{space}-dpu-network-operator" in {each["name"] for each in pools[space].get("source") or []}
            for space in self.spaces
        )

    def grow(self, size: int) -> None:
        """Have so many DPUs, evenly in all tenants, each with its host; wait until all serve."""
        began = time.monotonic()
        hosts = [f"{self._name(index)}-host" for index in range(size)]
        pools = self._scene.admin.list(mco.POOL)
        self._configurations = {name_of(pool): pool["spec"].get("configuration", {}).get("name", "") for pool in pools}
        self._scene.lab.credentials.install(nodes=[*HOSTS, *hosts], maintenance=True)
        # While it runs, it tells of each new DPU, and so do ten controllers of its pods: an API server's work for many minutes.
        self._scene.stage.process.terminate()
        with ThreadPoolExecutor(8) as workers:
            self.dpus += workers.map(self._add, range(len(self.dpus), size))
        eventually(self._all_run, "ovnkube-node to run on all DPUs", timeout=900, every=2)
        self._scene.stage.process.start()
        say(f"fleet: {size} DPUs and hosts made, {time.monotonic() - began:.0f} s; waiting until they serve")
        for space in self.spaces:
            eventually(lambda space=space: self._counted(space, size // TENANTS), f"{space} to be counted", timeout=300)  # type: ignore[misc]
            self._scene.wait_true(
                space, ("Available", "HostsConfigured", "DrainGateReady", "MachineConfigApplied"), timeout=900
            )
        eventually(self._all_gates_run, "the gates to run on all DPUs", timeout=900, every=2)
        say(f"fleet: {size} DPUs serve after {time.monotonic() - began:.0f} s")

    def _all_run(self) -> bool:
        """Whether each DPU has the pod that the cluster's own controller makes; before the first DPUs there are no DaemonSets."""
        sets = [
            each for each in self._scene.admin.list("apps/v1/DaemonSet") if each["metadata"]["namespace"] in self.spaces
        ]
        return not sets or sum(each["status"].get("numberReady", 0) for each in sets) >= len(self.dpus)

    def _all_gates_run(self) -> bool:
        """A gate holds its DPU before it runs, and to start thousands keeps the lab busy for long after that."""
        sets = self._scene.admin.list("apps/v1/ReplicaSet")
        return bool(sum(each["status"].get("readyReplicas", 0) for each in sets) >= len(self.dpus))

    def _name(self, index: int) -> str:
        return f"{self.spaces[index % TENANTS]}-dpu-{index // TENANTS:02}"

    def _add(self, index: int) -> str:
        space, dpu = self.spaces[index % TENANTS], self._name(index)
        self._add_host(space, f"{dpu}-host", index)
        self._scene.admin.create(self._dpu(space, dpu, index))
        return dpu

    def _counted(self, space: str, dpus: int) -> bool:
        """Whether the status is about these DPUs already, and not about those of before."""
        status = (self._scene.resource(space) or {}).get("status") or {}
        return bool(status.get("dpus", {}).get("total") == dpus)

    def _dpu(self, space: str, dpu: str, index: int) -> Object:
        node = kwok.node(dpu, _address(10, index), {"network.operator.openshift.io/dpu": "", views.LABEL: space})
        # It runs its pool's configuration already: the lab's machine-config-operator would take minutes to say so for a thousand.
        done = mco.done(self._configurations[space])
        node["metadata"]["annotations"] |= {TENANT_NODE: f"{dpu}-host"} | self.report(dpu) | done
        return node

    def report(self, dpu: str, state: State = State.READY) -> dict[str, str]:
        """What the agent on a DPU writes."""
        said = NodeReport(
            state,
            "as the bench wants it",
            self._hash,
            self.boots.get(dpu, f"boot-{dpu}"),
            dt.datetime.now(dt.UTC),
            "0.1.0",
        )
        return said.to_annotations()

    def _add_host(self, space: str, name: str, index: int) -> None:
        admin, address = self._scene.tenant.admin, _address(20, index)
        meta = self._template["metadata"]
        before = self._template["status"]["addresses"][0]["address"]
        notes = {key: value.replace(before, address).replace(_HOST, name) for key, value in meta["annotations"].items()}
        labels = meta["labels"] | {"kubernetes.io/hostname": name, views.LABEL: space}
        addresses = [{"type": "InternalIP", "address": address}, {"type": "Hostname", "address": name}]
        admin.create(
            {
                "apiVersion": "v1",
                "kind": "Node",
                "metadata": {"name": name, "labels": labels, "annotations": notes},
                "status": self._template["status"] | {"addresses": addresses},
            }
        )
        # Admission taints a new node; nothing in this cluster would ever take the taint off.
        admin.patch("v1/Node", name, {"spec": {"taints": None}})


def _address(second: int, index: int) -> str:
    return f"10.{second}.{index // 250}.{index % 250 + 1}"


class _Heart:
    """Each agent says once a minute that it lives."""

    def __init__(self, fleet: Fleet, access: Any) -> None:
        self._fleet = fleet
        self._client = Client(access)
        self._end = threading.Event()
        self._thread = threading.Thread(target=self._run, name="heartbeats", daemon=True)
        self._thread.start()

    def _run(self) -> None:
        turn, due = 0, time.monotonic()
        while not self._end.wait(due - time.monotonic()):
            # The time of a write is no part of the pause, or a large fleet would say less than its agents do.
            due = max(due, time.monotonic() - 1) + HEARTBEAT / max(1, len(self._fleet.dpus))
            if dpus := self._fleet.dpus:
                turn += 1
                now = dt.datetime.now(dt.UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
                self._client.patch("v1/Node", dpus[turn % len(dpus)], {"metadata": {"annotations": {TIME: now}}})

    def stop(self) -> None:
        """End it."""
        self._end.set()
        self._thread.join(10)
        self._client.close()
