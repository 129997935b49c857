"""The results of planning and applying: the plan, its failures, and the verdict that all reports are based on."""

import enum
from dataclasses import dataclass
from typing import NamedTuple

from dpu_agent.model.reasons import Reason
from dpu_agent.model.steps import Step
from dpu_shared.host_config import HostConfig
from dpu_shared.node_report import State
from dpu_shared.underlay_report import UnderlayReport


class Stage(enum.StrEnum):
    """The point in the boot at which the agent runs, which determines what it configures."""

    EARLY = "early"
    """At boot, before NetworkManager and Open vSwitch start. Only eswitches and udev rules are configured."""
    LATE = "late"
    """Any later time. Everything is configured."""


class Blocks(enum.StrEnum):
    """Which steps a problem blocks."""

    ALL = "all"
    BRIDGE = "bridge"
    """Steps on the bridge and its ports. Eswitches and global Open vSwitch settings do not need a bridge."""
    NOTHING = "nothing"


@dataclass(frozen=True, slots=True)
class DpuProblem:
    """A problem that the agent cannot fix by itself, such as a missing driver."""

    reason: Reason
    """A stable CamelCase code, listed in docs/agent-reference.md."""
    message: str
    hint: str
    state: State
    """The resulting state: Progressing if waiting helps, Blocked if the user must act, and Degraded otherwise."""
    blocks: Blocks = Blocks.ALL
    function: str = ""
    """The PCI address, if the problem is that one function is not responding or has no driver."""


@dataclass(frozen=True, slots=True)
class DpuPlan:
    """The steps to run now, the steps that are held back, and the problems that were found."""

    config: HostConfig | None
    """The configuration that the plan is for, or None if there is none."""
    problems: tuple[DpuProblem, ...] = ()
    steps: tuple[Step, ...] = ()
    """In execution order. Steps that `problems` block are left out."""
    held: tuple[Step, ...] = ()
    """Steps that are needed but exceed `maxDisruption`, depend on such a step, or are held by ReportOnly mode."""
    host_pf_macs: tuple[str, ...] = ()
    uplink_mtu: int | None = None
    """MTU of the bridge's uplink, or None if unknown."""
    bridge_mtu: int | None = None
    if_drained: tuple[Step, ...] = ()
    """The steps that would run once the operator drains the host. Empty if `maxDisruption` already allows them all."""
    host_connected: bool = False
    """Whether traffic can pass between the host and the wire. Always false in the early stage."""
    uplink_port: int | None = None
    """The number of the card's port whose host PF belongs in the bridge, or None if unknown."""
    underlay: UnderlayReport | None = None
    host_offline: bool = False
    """Whether the host is known to have no traffic through the card. Always false in the early stage."""


@dataclass(frozen=True, slots=True)
class Failure:
    """A step that failed."""

    step: Step
    message: str
    hint: str
    terminal: bool = False
    attempts: int = 1


class Outcome(NamedTuple):
    """The result of executing a plan: the verified steps, and the failure if there was one."""

    done: tuple[Step, ...] = ()
    failure: Failure | None = None


_CUTTING = frozenset({
    Reason.UPLINK_DOWN, Reason.UPLINK_ABSENT, Reason.BRIDGE_ABSENT, Reason.VSWITCHD_DOWN, Reason.HOST_PF_ABSENT,
    Reason.FOREIGN_PORT_BROKEN, Reason.STEP_FAILED, Reason.REPORT_ONLY, Reason.DISRUPTION_LIMIT, Reason.REBOOT_REQUIRED,
})  # fmt: skip
"""The faults that break the host's path, and the reasons why the steps that would repair it are not done."""


@dataclass(frozen=True, slots=True)
class DpuVerdict:
    """The DPU's overall status. The Node, /readyz, the log and the console all show the same message."""

    state: State
    reason: Reason
    message: str
    """The current situation and, if the DPU is unhealthy, what to do."""
    problems: tuple[DpuProblem, ...] = ()
    host_connected: bool = False
    """Whether the host's traffic passes, with no change to its path in progress. It may not be offloaded."""

    @property
    def ready(self) -> bool:
        """Whether the host's network is as configured. `reason` and `message` may still carry a warning."""
        return self.state is State.READY

    @property
    def as_configured(self) -> bool:
        """Whether the DPU is ready, without a warning."""
        return self.reason is Reason.AS_CONFIGURED

    @property
    def serves(self) -> bool:
        """Whether the DPU can serve its host's network. A slow network is better than none."""
        return self.ready or self.host_connected

    @property
    def cuts_host_off(self) -> bool:
        """Whether a fault is known to keep the host's traffic from passing. A DPU that can't be observed has none."""
        return not self.serves and not _CUTTING.isdisjoint((self.reason, *(each.reason for each in self.problems)))
