"""Stand-ins for the agents of simulated DPUs. Each reports on the configuration that its DPU has booted with."""

import datetime as dt
from dataclasses import replace

from dpu_operator.plan.delivery import ignition
from dpu_shared import host_config, node_report
from dpu_shared.host_config import HostConfig
from dpu_shared.node_report import NodeReport, State
from tools.lab.cluster import mco, mco_rules
from tools.lab.cluster.client import Client, Object, annotations_of, is_ready, name_of
from tools.lab.kubelets import faults
from tools.lab.kubelets.simulated_nodes import SIMULATED, SIMULATED_AGENT

NO_CABLE = (
    "The uplink of br-ex has no link (p0: no carrier), so the host is cut off from the network. "
    "Check the cable, the transceiver and the switch port."
)
"""What the real agent reports."""


def step(infra: Client) -> None:
    """Write each report that has changed. The simulated kubelets renew the time of the others."""
    configs = {name_of(each): each for each in infra.list(mco.CONFIG)}
    for node in filter(_can_run_agent, infra.list("v1/Node")):
        config = _read_host_config(configs.get(annotations_of(node).get(mco_rules.CURRENT, "")))
        if config is None:
            continue
        previous = node_report.parse(annotations_of(node))
        report = _build_report(node, config, previous)
        if previous is None or replace(previous, time=report.time) != report:
            infra.patch("v1/Node", name_of(node), {"metadata": {"annotations": report.to_annotations()}})


def _can_run_agent(node: Object) -> bool:
    notes = annotations_of(node)
    is_simulated = SIMULATED in notes and mco_rules.REAL not in notes
    return is_simulated and is_ready(node) and notes.keys().isdisjoint((faults.NOT_READY, faults.AGENT_STOPPED))


def _read_host_config(rendered: Object | None) -> HostConfig | None:
    files = rendered["spec"]["config"]["storage"]["files"] if rendered else []
    for file in files:
        if file["path"] == host_config.PATH:
            return HostConfig.from_json(ignition.decode(file["contents"]).decode())
    return None


def _build_report(node: Object, config: HostConfig, previous: NodeReport | None) -> NodeReport:
    now = dt.datetime.now(dt.UTC)
    boot_id = node["status"]["nodeInfo"]["bootID"]
    boot_time = previous.boot_time if previous and previous.boot_id == boot_id else now
    report = NodeReport(State.READY, "", config.config_hash(), boot_id, now, SIMULATED_AGENT, boot_time=boot_time)
    if faults.CABLE_PULLED in annotations_of(node):
        return replace(report, state=State.DEGRADED, message=NO_CABLE, cuts_host_off=True)
    return report
