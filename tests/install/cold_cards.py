"""Runs the agent's real loop for each simulated DPU, on the unit tests' model of a card that has just got RHCOS."""

import datetime as dt
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import replace

from dpu_agent.model.snapshot import node_report
from dpu_shared.node_report import HOST_DRAINED
from tests.unit.agent import example_machines, fakes
from tools.lab.cluster import daemon_rules, mco, mco_rules
from tools.lab.cluster.client import annotations_of, name_of
from tools.lab.kubelets.simulated_nodes import SIMULATED_AGENT
from tools.lab.lab import DPUS


class Agent:
    """An agent with default settings, which was installed too late in this boot to have an early stage."""

    def __init__(self, folder, boot):
        self._boot = boot
        self._booted_at = dt.datetime.now(dt.UTC)
        self._bench = fakes.Bench(folder, replace(example_machines.first_boot(), boot_id=boot))
        self._reported = None

    def run_once(self, admin, node):
        self._bench.drained = annotations_of(node).get(HOST_DRAINED) == self._boot
        snapshot = self._bench.turn()
        if snapshot.verdict != self._reported:
            report = node_report(snapshot, snapshot.verdict, dt.datetime.now(dt.UTC))
            # All cards of the model have the same addresses.
            report = replace(report, version=SIMULATED_AGENT, host_pf_macs=(), boot_time=self._booted_at)
            admin.patch("v1/Node", name_of(node), {"metadata": {"annotations": report.to_annotations()}})
            self._reported = snapshot.verdict


@contextmanager
def agents_on_cold_cards(lab, folder):
    """Cut the hosts off, and start an agent on each DPU that has booted with the operator's MachineConfig."""
    admin = lab.infra.admin
    stop = threading.Event()
    agents = {}

    def has_agent(node):
        config = admin.find(mco.CONFIG, annotations_of(node)[mco_rules.CURRENT])
        return "dpu-agent.service" in daemon_rules.units_by_name(config)

    def run():
        while not stop.wait(0.5):
            for node in (admin.get("v1/Node", dpu) for dpu in DPUS):
                boot = node["status"]["nodeInfo"]["bootID"]
                if boot not in agents and has_agent(node):
                    agents[boot] = Agent(folder / boot, boot)
                if boot in agents:
                    agents[boot].run_once(admin, node)

    lab.install_dpus()
    with ThreadPoolExecutor(1) as background:
        running = background.submit(run)
        try:
            yield
        finally:
            stop.set()
            running.result()
