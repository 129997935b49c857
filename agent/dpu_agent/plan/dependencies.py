"""Which steps depend on which. A step that fails blocks only the steps that depend on it.

Some dependencies need no entry here, because the later step is not even planned until the earlier one is done. For
example, a representor is added to the bridge only once it exists and has its final name.
"""

from collections.abc import Collection, Sequence
from dataclasses import replace

from dpu_agent.model.observation import Observation
from dpu_agent.model.steps import (
    Action,
    AddPort,
    InstallRules,
    MovePort,
    RemovePort,
    RestartVswitchd,
    SetOffload,
    SetSwitchdev,
    Step,
    TriggerUdev,
)
from dpu_agent.plan.bridge import bridge_state


def with_dependencies(steps: Sequence[Step], observation: Observation, bridge: str) -> tuple[Step, ...]:
    """Fill in `Step.needs` for steps that are in execution order."""
    bridged = {one.address for uplink in bridge_state(observation, bridge).uplinks for one in uplink.functions}
    found: list[Step] = []
    for step in steps:
        direct = [earlier for earlier in found if _depends(step.action, earlier.action, bridged)]
        needs = dict.fromkeys(action for earlier in direct for action in (*earlier.needs, earlier.action))
        found.append(replace(step, needs=tuple(needs)))
    return tuple(found)


def _depends(action: Action, earlier: Action, bridged: Collection[str]) -> bool:
    match earlier:
        case InstallRules():
            # Without the rules, NetworkManager would take over the representors that a mode change creates.
            return isinstance(action, SetSwitchdev | TriggerUdev)
        case SetSwitchdev():
            # Offloaded flows are in the way of a mode change, and only the uplink's function would get any.
            return isinstance(action, SetOffload | RestartVswitchd) and earlier.function in bridged
        case SetOffload():
            return isinstance(action, RestartVswitchd)
        case RemovePort():
            # Port names are unique in the database.
            return isinstance(action, AddPort | MovePort) and action.netdev == earlier.port
        case _:
            return False
