"""What is decided about a DPU: the plan, what failed of it, and the verdict that every report repeats. Data only."""

import enum
from dataclasses import dataclass

from dpu_agent.model.reasons import Reason
from dpu_agent.model.steps import Step
from dpu_shared.host_config import HostConfig
from dpu_shared.node_report import State


class Stage(enum.StrEnum):
    """When the agent plans, which decides on what it does."""

    EARLY = "early"
    """At boot, before NetworkManager and Open vSwitch run: only eswitches and udev rules are seen to."""
    LATE = "late"
    """At any later time: everything is."""


class Blocks(enum.StrEnum):
    """Which steps a problem forbids."""

    ALL = "all"
    BRIDGE = "bridge"
    """Those on the bridge and its ports: the eswitch and Open vSwitch's settings don't wait for a bridge."""
    NOTHING = "nothing"


@dataclass(frozen=True, slots=True)
class DpuProblem:
    """Something wrong with the machine that the agent can't mend, such as a missing driver."""

    reason: Reason
    """One CamelCase word of a list that stays as it is (docs/agent.md)."""
    message: str
    hint: str
    state: State
    """What it makes of the DPU: Progressing where waiting helps, Blocked where a person must act, else Degraded."""
    blocks: Blocks = Blocks.ALL


@dataclass(frozen=True, slots=True)
class DpuPlan:
    """What is to be done now, and what is not done, and why not."""

    config: HostConfig | None
    """The configuration that the plan is for; None where there is none."""
    problems: tuple[DpuProblem, ...] = ()
    steps: tuple[Step, ...] = ()
    """In the order in which they are done. Empty where `problems` forbid it."""
    held: tuple[Step, ...] = ()
    """Needed, but above `maxDisruption`, or in ReportOnly mode, or after such a step."""
    host_pf_macs: tuple[str, ...] = ()
    uplink_mtu: int | None = None
    """Of the bridge's uplink; None where that is not known."""
    bridge_mtu: int | None = None
    if_drained: tuple[Step, ...] = ()
    """The steps that are done once the operator has drained the host, in this order; empty where `maxDisruption` allows them all anyway."""


@dataclass(frozen=True, slots=True)
class Failure:
    """A step that did not work."""

    step: Step
    message: str
    hint: str
    terminal: bool = False
    attempts: int = 1


@dataclass(frozen=True, slots=True)
class Outcome:
    """What came of executing a plan: the steps that were done and verified, and the one that failed."""

    done: tuple[Step, ...] = ()
    failure: Failure | None = None


@dataclass(frozen=True, slots=True)
class DpuVerdict:
    """How the DPU is. The same sentence goes to the Node, to /readyz, to the log and to the console."""

    state: State
    reason: Reason
    message: str
    """What is, and if all is not well, what to do."""
    problems: tuple[DpuProblem, ...] = ()
    only_slow: bool = False
    """Whether all that is wrong is that the processor does the card's work."""

    @property
    def ready(self) -> bool:
        return self.state is State.READY

    @property
    def serves(self) -> bool:
        """Whether the DPU can do its host's network: a slow one is better than none."""
        return self.ready or self.only_slow
