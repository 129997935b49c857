"""Whether the host's network works, and which problems and steps have no bearing on that."""

from collections.abc import Iterable

from dpu_agent.model.decision import Blocks, DpuProblem
from dpu_agent.model.observation import EswitchMode, Observation
from dpu_agent.model.reasons import Reason
from dpu_agent.model.steps import (
    InstallHostPortService,
    InstallRules,
    KeepPortNumber,
    RecordHostMac,
    SetSwitchdev,
    TriggerUdev,
)
from dpu_agent.plan.bond import lost_block
from dpu_agent.plan.bridge import bridge_state

HARMLESS_PROBLEMS = frozenset(
    {
        Reason.CONFIG_MISSING,
        Reason.CONFIG_INVALID,
        Reason.FUNCTION_MISSING,
        Reason.FUNCTION_WITHOUT_DRIVER,
        Reason.ESWITCH_UNSEEN,
        Reason.EARLY_STAGE_FAILED,
        Reason.UDEV_RULES_EDITED,
        Reason.UDEV_PENDING,
        Reason.UNSEEN,
        Reason.BOND_DEGRADED,
    }
)
"""Problems that do not affect a connected host. Its uplink is in switchdev mode and has a link, so those about a
function or a bond's member concern the other one."""
HARMLESS_STEPS = (InstallRules, SetSwitchdev, TriggerUdev, KeepPortNumber, RecordHostMac, InstallHostPortService)
"""The same for steps that are pending, held back or failing."""
_TOLERABLE = HARMLESS_PROBLEMS | {Reason.LAG_NOT_OFFLOADED, Reason.NETWORK_PENDING}
"""Problems with which traffic still passes, though it may be slow."""


def is_host_connected(observation: Observation, bridge: str, problems: Iterable[DpuProblem]) -> bool:
    """Return whether traffic can pass from the host's PF through its representor and the bridge to the wire."""
    if any(problem.reason not in _TOLERABLE or problem.blocks is not Blocks.NOTHING for problem in problems):
        return False
    seen = bridge_state(observation, bridge)
    if seen.uplink is None or seen.representor is None or seen.place is None:
        return False
    return (
        all(function.mode is EswitchMode.SWITCHDEV for function in seen.uplink.functions)
        and seen.representor.netdev.up
        and seen.place.bridge == bridge
        and not seen.place.broken
        and not lost_block(observation, seen.uplink)
    )
