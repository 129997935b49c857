"""The state that the running agent publishes through HTTP, metrics and the Node report."""

import datetime as dt
from collections import Counter
from dataclasses import dataclass
from typing import Protocol

from dpu_agent import __version__
from dpu_agent.model.decision import DpuPlan, DpuVerdict, Failure
from dpu_agent.model.observation import Observation
from dpu_agent.model.reasons import Reason
from dpu_agent.model.telemetry import Telemetry
from dpu_shared.card_report import CardReport
from dpu_shared.node_report import NodeReport, State
from dpu_shared.steps import Disruption

HEARTBEAT_LIMIT = 90.0
"""Seconds without progress after which the loop counts as stuck. This is three resync intervals, and longer than any
step or observation on a healthy machine."""


@dataclass(frozen=True, slots=True)
class Snapshot:
    """The result of one iteration of the reconcile loop."""

    observation: Observation
    plan: DpuPlan
    verdict: DpuVerdict
    failures: tuple[Failure, ...]
    heartbeat: float
    """When it was taken, in monotonic seconds."""
    waits_for: Disruption = Disruption.NONE
    """The highest disruption for which the host needs to be drained."""

    @property
    def config_hash(self) -> str:
        """The hash of the plan's configuration, or empty if there is none."""
        return self.plan.config.config_hash() if self.plan.config else ""

    @property
    def boot_id(self) -> str:
        return self.observation.boot_id


class Counters:
    """Totals since the agent started."""

    def __init__(self) -> None:
        self.done: Counter[str] = Counter()
        """Completed and verified steps, by name."""
        self.failed: Counter[str] = Counter()
        """Failed attempts, by step name."""
        self.events: Counter[str] = Counter()
        """Wake-ups, by source."""
        self.turns = 0
        self.seconds = 0.0
        """Total time spent in iterations."""
        self.defects = 0
        """Iterations aborted by an internal error."""


class Agent(Protocol):
    """The running agent, as seen by HTTP and metrics. Everything except `refresh_telemetry` is served from memory."""

    @property
    def snapshot(self) -> Snapshot | None:
        """None before the first iteration."""
        ...

    @property
    def counters(self) -> Counters: ...

    @property
    def watching(self) -> dict[str, bool]:
        """Whether each event source is being watched."""
        ...

    @property
    def report_error(self) -> str:
        """Why the report could not be written to the Node, or empty if there was no error."""
        ...

    @property
    def report_age(self) -> float | None:
        """Seconds since the report was last written to the Node, or None if this process has not written one."""
        ...

    def telemetry(self) -> Telemetry:
        """Return the latest readings of the card."""
        ...

    def refresh_telemetry(self) -> None:
        """Renew readings that are more than a few seconds old. This blocks for at most a second."""
        ...

    def age(self) -> float:
        """Return the seconds since the loop last finished an iteration or a step."""
        ...

    def verdict(self) -> DpuVerdict:
        """Return the current verdict. It is Degraded if the loop is stuck, regardless of the last observation."""
        ...


def stuck_verdict(age: float) -> DpuVerdict:
    """Return the verdict for an agent whose loop has been stuck for `age` seconds."""
    return DpuVerdict(
        state=State.DEGRADED,
        reason=Reason.LOOP_HANGS,
        message=f"The agent's loop has made no progress for {age:.0f} s. "
        "Run `systemctl restart dpu-agent.service`, and keep its log for a bug report.",
    )


STARTING = DpuVerdict(
    state=State.PROGRESSING,
    reason=Reason.STARTING,
    message="The agent has just started and has not observed this machine yet. Try again in a few seconds.",
)


def node_report(
    snapshot: Snapshot, verdict: DpuVerdict, time: dt.datetime, card: CardReport | None = None
) -> NodeReport:
    """Build the report for the operator. `time` is wall-clock time, for display."""
    works = verdict.reason not in (Reason.LOOP_HANGS, Reason.DEFECT)  # never drain a host for a broken agent
    return NodeReport(
        state=verdict.state,
        message=verdict.message,
        config_hash=snapshot.config_hash,
        boot_id=snapshot.boot_id,
        time=time,
        version=__version__,
        host_pf_macs=snapshot.plan.host_pf_macs,
        uplink_port=snapshot.plan.uplink_port,
        uplink_mtu=snapshot.plan.uplink_mtu,
        bridge_mtu=snapshot.plan.bridge_mtu,
        underlay=snapshot.plan.underlay,
        serves=verdict.serves,
        cuts_host_off=verdict.cuts_host_off,
        warning=verdict.reason if verdict.ready and not verdict.as_configured else "",
        card=card,
        waits_for=snapshot.waits_for if works else Disruption.NONE,
    )
