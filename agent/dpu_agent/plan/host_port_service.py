"""Plans `dpu-host-port.service`, which connects the host after the agent is gone.

The agent gets no notice of its removal: its MachineConfig or its pod just disappears. So the service is always kept
installed, with what the agent has found out about the card.
"""

import shlex
from collections.abc import Iterator

from dpu_agent.model.observation import Observation
from dpu_agent.model.steps import InstallHostPortService, Step
from dpu_agent.plan.bridge import bridge_state
from dpu_agent.plan.ports import eswitch_functions
from dpu_shared.host_config import HostConfig, Mode, Offload


def host_port_service_steps(observation: Observation, config: HostConfig) -> Iterator[Step]:
    """Yield a step if the service is missing or outdated. A DPU that the agent only reports on needs none."""
    uplink = bridge_state(observation, config.bridge).uplink
    if uplink is None or observation.host_port_settings is None or config.mode is Mode.REPORT_ONLY:
        return
    variables = {
        "BRIDGE": config.bridge,
        "UPLINK": uplink.name,
        "HOST_FUNCTION": uplink.functions[0].address,
        "FUNCTIONS": " ".join(one.address for one in eswitch_functions(observation)),
        "OFFLOAD": "true" if config.hardware_offload is Offload.ENABLED else "false",
    }
    settings = "".join(f"{name}={shlex.quote(value)}\n" for name, value in variables.items())
    if settings != observation.host_port_settings:
        yield Step(
            InstallHostPortService(settings=settings), "It connects the host if the DPU boots without the agent."
        )
