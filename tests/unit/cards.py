"""Example telemetry of a card, for the tests of both the agent and the operator."""

from dpu_shared.card_report import CardReport, Firmware, FlowCounts, FunctionReport, HealthReporter, Link
from dpu_shared.node_report import NodeReport, State

RUNNING, UPDATE = "24.41.1000", "24.43.2026"
FUNCTION = "0000:03:00.0"


def card(*, link="up", fatal=False, stored=RUNNING, flows=(40, 36)):
    """Return the report of a card with one port. It is healthy by default."""
    port = Link("p0", link, 25000 if link == "up" else None)
    health = (HealthReporter("fw", healthy=True), HealthReporter("fw_fatal", not fatal, errors=int(fatal)))
    function = FunctionReport(FUNCTION, Firmware(RUNNING, stored), health)
    return CardReport(port, (port,), (function,), FlowCounts(*flows) if flows else None)


def node_with(report, time, *, boot="boot-1"):
    """Return a Node in boot `boot-1` whose agent has reported this card."""
    annotations = NodeReport(State.READY, boot_id=boot, time=time, card=report).to_annotations()
    return {"metadata": {"name": "dpu", "annotations": annotations}, "status": {"nodeInfo": {"bootID": "boot-1"}}}
