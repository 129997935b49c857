"""Writes an agent's report on a DPU's Node, without running the agent."""

import datetime as dt

from dpu_shared.host_config import HostConfig
from dpu_shared.node_report import NodeReport, State
from tools.lab.kubelets import simulated_nodes


def report(stage, node, state=State.READY, message="", **changes):
    """Write the report that a DPU's agent would write on its Node."""
    item = stage.lab.infra.admin.get("v1/Node", node)
    facts = {
        "config_hash": HostConfig.from_spec(stage.resource()["spec"]["hostConfig"]).config_hash(),
        "boot_id": item["status"]["nodeInfo"]["bootID"],
        "time": dt.datetime.now(dt.UTC),
        "version": simulated_nodes.SIMULATED_AGENT,
    }
    node_report = NodeReport(state, message, **(facts | changes))
    stage.lab.infra.admin.patch("v1/Node", node, {"metadata": {"annotations": node_report.to_annotations()}})
