"""Building blocks of the demo: progress output, waits that report progress, and the DPUs' behaviour."""

import contextlib
import datetime as dt
import threading
import time
from collections.abc import Iterable, Iterator, Mapping
from typing import Any

import yaml

from dpu_shared.host_config import HostConfig
from dpu_shared.node_report import NodeReport, State
from tools.lab.cluster import kwok
from tools.lab.lab import DPUS, POOL, Lab
from tools.lab.stage import Stage, config
from tools.lab.tenant.credentials import HOSTS

SPACE = "tenant-1"
CONFIG_FILE = f"{SPACE}.yaml"
"""The file in the lab's directory that holds the OVNKubeConfig, for `dpu-operator hosts -f`."""
QUIET = 5.0
"""Seconds between progress messages during a wait."""
TIMEOUT = 60.0
"""Timeout for one step in seconds, with room for a busy machine."""


class Steps:
    """Prints each step with the elapsed seconds, and progress messages during long waits."""

    def __init__(self) -> None:
        self._began = time.monotonic()

    def say(self, what: str) -> None:
        print(f"{time.monotonic() - self._began:6.1f} s  {what}", flush=True)

    @contextlib.contextmanager
    def waiting(self, what: str) -> Iterator[None]:
        """Print `what` every QUIET seconds until the block exits."""
        over = threading.Event()

        def remind() -> None:
            while not over.wait(QUIET):
                self.say(f"… {what}")

        reminder = threading.Thread(target=remind, daemon=True)
        reminder.start()
        try:
            yield
        finally:
            over.set()
            reminder.join()


class DemoHooks:
    """Hooks for the parts of the demo that depend on the kind of DPU. This base class uses kwok's simulated DPUs."""

    timeout = TIMEOUT
    """Timeout for one step, in seconds."""
    config: Mapping[str, Any] = {}
    """Additional fields for the OVNKubeConfig's spec."""
    environment: Mapping[str, str] = {}
    """Additional environment variables for the operator."""

    def __init__(self, size: int = len(DPUS)) -> None:
        self.dpus = [f"dpu-{index}" for index in range(size)]

    def installed(self, lab: Lab, steps: Steps) -> None:
        """Called after the clusters are up and before the operator starts."""

    note = "The hosts, the DPUs and their agents are simulated. `make demo DPU=vm` has one DPU with a real agent."
    """A note that is printed at the end of the demo."""

    def applied(self, lab: Lab, stage: Stage, steps: Steps) -> None:
        """Called after the DPUs have applied the MachineConfig."""
        report_ready(lab, stage, self.dpus)
        wait(stage, steps, "HostsConfigured")
        steps.say(f"HostsConfigured: {len(self.dpus)} of {len(self.dpus)} DPUs, as their agents report")

    def serving(self, lab: Lab, steps: Steps) -> None:
        """Called when the DPUs serve their hosts."""


def start_operator(stage: Stage, steps: Steps, hooks: DemoHooks) -> None:
    """Follow docs/install.md until the DPUs are configured and their hosts can be handed over."""
    lab, admin = stage.lab, stage.lab.infra.admin
    with steps.waiting("installing"):
        stage.install()
        stage.tenant_namespace(SPACE)
        for dpu, host in zip(DPUS, HOSTS, strict=True):
            admin.patch("v1/Node", dpu, {"metadata": {"annotations": {"dpu.openshift.io/tenant-node": host}}})
    steps.say(f"installed in infra: CRD, least-privilege account, namespace {SPACE} with the tenant's two kubeconfigs")
    hooks.installed(lab, steps)
    stage.process.start()
    steps.say("dpu-operator runs under that account")
    resource = config(SPACE, **hooks.config)
    (lab.folder / CONFIG_FILE).write_text(yaml.safe_dump(resource))
    with steps.waiting("creating the resource"):
        admin.create(resource)
    steps.say(f"created: OVNKubeConfig {SPACE}/cluster, the only object that a user writes")
    wait(stage, steps, "TenantObjectsSynced")
    steps.say("the tenant's objects are copied to infra")
    size = len(admin.list("v1/Node", labels="network.operator.openshift.io/dpu"))
    wait(stage, steps, "MachineConfigApplied", timeout=hooks.timeout + size)
    steps.say(f"MachineConfigPool {POOL}: {size} of {size} machines run the operator's MachineConfig")
    hooks.applied(lab, stage, steps)


def report_ready(lab: Lab, stage: Stage, nodes: Iterable[str]) -> None:
    """Write a Ready report on the Nodes of simulated DPUs, as their agents would."""
    settings = HostConfig.from_spec(stage.resource(SPACE)["spec"]["hostConfig"])
    for node in nodes:
        boot = lab.infra.admin.get("v1/Node", node)["status"]["nodeInfo"]["bootID"]
        now = dt.datetime.now(dt.UTC)
        report = NodeReport(State.READY, "Played.", settings.config_hash(), boot, now, kwok.SIMULATED_AGENT)
        lab.infra.admin.patch("v1/Node", node, {"metadata": {"annotations": report.to_annotations()}})


def wait(stage: Stage, steps: Steps, kind: str, status: str = "True", *, timeout: float = TIMEOUT) -> None:
    """Wait for a condition to reach a status, printing progress meanwhile."""
    with steps.waiting(f"waiting for {kind}={status}"):
        stage.wait_condition(kind, status, namespace=SPACE, timeout=timeout)
