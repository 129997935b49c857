"""The configuration that read-only commands assume on a DPU that has none, such as a card with NVIDIA's own system.

Only commands that change nothing may use it. `apply` and `run` plan from the real configuration, and so do nothing.
"""

from dataclasses import replace

from dpu_agent.model.observation import Observation
from dpu_agent.plan.bridge import bridge_state
from dpu_agent.plan.ports import is_dpu
from dpu_shared.host_config import HostConfig

STOCK_BRIDGE = "ovsbr1"
"""NVIDIA's system puts the card's first port on this bridge (mlnx-tools, `mlnx_bf_configure`)."""


def with_defaults(observation: Observation) -> Observation:
    """Return the observation with the default configuration if this DPU has never had one, and else unchanged."""
    real = observation.configuration
    if real.current or real.last_good or real.problem or not is_dpu(observation.platform):
        return observation
    config = HostConfig(bridge=_choose_bridge(observation))
    # Without a configuration there is no MachineConfig either, and so no early stage that a reboot would run.
    return replace(observation, configuration=replace(real, current=config, at_boot=False, assumed=True))


def _choose_bridge(observation: Observation) -> str:
    """Return the default bridge if it has an uplink, and else the bridge with the card's first port."""
    default = HostConfig().bridge
    names = [bridge.name for bridge in observation.ovs.bridges] if observation.ovs else []
    uplinks = {name: uplink for name in names if (uplink := bridge_state(observation, name).uplink)}
    if default in uplinks:
        return default
    if uplinks:
        return min(uplinks, key=lambda name: (uplinks[name].functions[0].address, name))
    # The plan then explains what is wrong with NVIDIA's bridge, instead of requesting a new one.
    return STOCK_BRIDGE if STOCK_BRIDGE in names else default
