"""Example telemetry of a card, for the tests of both the agent and the operator."""

from dpu_shared import firmware
from dpu_shared.card_report import (
    CardReport,
    Firmware,
    FlowCounts,
    FunctionReport,
    HealthReporter,
    HostFlows,
    Link,
    Settings,
)
from dpu_shared.node_report import NodeReport, State

RUNNING, UPDATE = "24.41.1000", "24.43.2026"
FUNCTION = "0000:03:00.0"


def card(*, link="up", fatal=False, stored=RUNNING, flows=(40, 36), outbound=None, fw_errors=0, silent=False, p1=""):
    """Return the report of a card with one port, or of a bond if `p1` is that port's state. It is healthy by default.

    Without `outbound`, the flows are not counted by direction, as by older agents.
    """
    port = Link("p0", link, 25000 if link == "up" else None)
    health = (HealthReporter("fw", not fw_errors, fw_errors), HealthReporter("fw_fatal", not fatal, int(fatal)))
    function = FunctionReport(FUNCTION, Firmware(RUNNING, stored), health)
    members = (port, Link("p1", p1)) if p1 else ()
    return CardReport(
        Link("bond0", link) if p1 else port,
        members or (port,),
        (FunctionReport(FUNCTION, silent=True) if silent else function,),
        FlowCounts(*flows) if flows else None,
        HostFlows(FlowCounts(18, 18), FlowCounts(*outbound)) if outbound else None,
        members,
    )


def settings(*, now=None, stored=None, **fields):
    """Return the firmware settings of a correct card with a restricted host, apart from the given values."""
    current = firmware.WANTED | {"NUM_OF_VFS": 16} | (now or {})
    found = Settings("mstconfig", FUNCTION, current, current | (stored or {}), firmware.mode(current), restricted=True)
    return found._replace(**fields)


def node_with(report, time, *, boot="boot-1"):
    """Return a Node in boot `boot-1` whose agent has reported this card."""
    annotations = NodeReport(State.READY, boot_id=boot, time=time, card=report).to_annotations()
    return {"metadata": {"name": "dpu", "annotations": annotations}, "status": {"nodeInfo": {"bootID": "boot-1"}}}
