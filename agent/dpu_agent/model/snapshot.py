"""What the running agent knows of itself and its DPU, for those who ask: HTTP, metrics, the report on the Node."""

import datetime as dt
from collections import Counter
from dataclasses import dataclass
from typing import Protocol

from dpu_agent import __version__
from dpu_agent.model.decision import DpuPlan, DpuVerdict, Failure
from dpu_agent.model.observation import Flows, Observation
from dpu_agent.model.reasons import Reason
from dpu_shared.node_report import NodeReport, State
from dpu_shared.steps import Disruption

HEARTBEAT_LIMIT = 90.0
"""Seconds: three times the timer's period. No step and no look of a healthy machine takes as long."""


@dataclass(frozen=True, slots=True)
class Snapshot:
    """One turn of the loop, as it ended."""

    observation: Observation
    plan: DpuPlan
    verdict: DpuVerdict
    failures: tuple[Failure, ...]
    heartbeat: float
    """When it was taken, in monotonic seconds."""
    waits_for: Disruption = Disruption.NONE
    """The greatest disruption for which the host is to be drained."""

    @property
    def config_hash(self) -> str:
        """Of the configuration that the plan is for; empty where there is none."""
        return self.plan.config.config_hash() if self.plan.config else ""

    @property
    def boot_id(self) -> str:
        return self.observation.boot_id


class Counters:
    """What has happened since the agent started."""

    def __init__(self) -> None:
        self.done: Counter[str] = Counter()
        """Steps done and verified, by name."""
        self.failed: Counter[str] = Counter()
        """Attempts that failed, by the step's name."""
        self.events: Counter[str] = Counter()
        """Wake-ups, by source."""
        self.turns = 0
        self.seconds = 0.0
        """Time that the turns took, together."""
        self.defects = 0
        """Turns that ended by an error in the agent itself."""


class Agent(Protocol):
    """The running agent, as HTTP and metrics see it. All but `flows` is in memory: asking costs no look at the machine."""

    @property
    def snapshot(self) -> Snapshot | None:
        """None before the first turn."""
        ...

    @property
    def counters(self) -> Counters: ...

    @property
    def watching(self) -> dict[str, bool]:
        """Whether each source of events is watched."""
        ...

    @property
    def report_error(self) -> str:
        """Why the report isn't on the Node; empty where it is, or none is made."""
        ...

    @property
    def report_age(self) -> float | None:
        """Seconds since the Node had the report; None where it has not had one of this agent's."""
        ...

    def flows(self) -> Flows | None:
        """The uplink's flows. This alone may ask the machine, and blocks for that long; None where it does not say."""
        ...

    def age(self) -> float:
        """Seconds since the loop last got on: a turn, or a step in one."""
        ...

    def verdict(self) -> DpuVerdict:
        """How the DPU is now; a loop that hangs makes it Degraded whatever was seen last."""
        ...


def hanging(age: float) -> DpuVerdict:
    """The verdict on a DPU whose agent has been hanging for so many seconds: nothing is known of it any more."""
    return DpuVerdict(
        state=State.DEGRADED,
        reason=Reason.LOOP_HANGS,
        message=f"The agent's loop has made no turn for {age:.0f} s. "
        "Run `systemctl restart dpu-agent.service`, and keep its log for the report.",
    )


STARTING = DpuVerdict(
    state=State.PROGRESSING,
    reason=Reason.STARTING,
    message="The agent has just started and has not looked at this machine yet. Ask again in a few seconds.",
)


def node_report(snapshot: Snapshot, verdict: DpuVerdict, time: dt.datetime) -> NodeReport:
    """What is told to the operator; `time` is the wall clock's, for people."""
    works = verdict.reason not in (Reason.LOOP_HANGS, Reason.DEFECT)  # else nobody's host is drained for it
    return NodeReport(
        state=verdict.state,
        message=verdict.message,
        config_hash=snapshot.config_hash,
        boot_id=snapshot.boot_id,
        time=time,
        version=__version__,
        host_pf_macs=snapshot.plan.host_pf_macs,
        uplink_mtu=snapshot.plan.uplink_mtu,
        bridge_mtu=snapshot.plan.bridge_mtu,
        serves=verdict.serves,
        waits_for=snapshot.waits_for if works else Disruption.NONE,
    )
