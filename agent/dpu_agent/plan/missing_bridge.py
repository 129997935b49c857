"""Problems for a bridge that is missing or has no uplink. The hint depends on what builds the bridges.

OpenShift uses `configure-ovs.sh`, or nmstate if an administrator has customized br-ex. NVIDIA's operating system
creates `ovsbr1` with the first port. Elsewhere an administrator creates the bridge, so waiting would not help.
"""

from dpu_agent.model.decision import Blocks, DpuProblem
from dpu_agent.model.observation import BridgeBuilder, Observation
from dpu_agent.model.reasons import Reason
from dpu_agent.plan.bridge import bridge_state, in_kernel
from dpu_shared.node_report import State

_USUAL = BridgeBuilder("ovs-configuration.service")
"""Assumed if the observation has no bridge builder but the machine has an early stage, which implies OpenShift."""


def bridge_absent(observation: Observation, name: str) -> DpuProblem:
    """Return the problem for a bridge that does not exist."""
    bridges = observation.ovs.bridges if observation.ovs else ()
    others = ", ".join(sorted({bridge.name for bridge in bridges})) or "none"
    message = f"Open vSwitch has no bridge {name} (it has: {others})."
    return _missing(observation, name, Reason.BRIDGE_ABSENT, message)


def uplink_absent(observation: Observation, name: str) -> DpuProblem:
    """Return the problem for a bridge that has no uplink of any kind."""
    return _missing(observation, name, Reason.UPLINK_ABSENT, f"Bridge {name} has no port of the card yet.")


def lacks_uplink(observation: Observation) -> bool:
    """Return whether the configured bridge is missing or has no uplink."""
    config = observation.configuration.current or observation.configuration.last_good
    return bool(config and observation.ovs and not bridge_state(observation, config.bridge).uplinks)


def foreign_uplink_hint(observation: Observation, name: str) -> str:
    """Return how to put the bridge on the card so that the change survives a reboot."""
    uplink = "a physical port of the card, a bond of both, or a VLAN of one"
    unit = _builder(observation).unit
    if not unit or name != "br-ex":
        return f"Put {uplink} on the bridge."
    if unit != _USUAL.unit:
        return f"{unit} builds the bridge. In its NMState configuration, make the uplink {uplink}, and reboot the DPU."
    # machine-config-operator: configure-ovs-network.yaml and nodeip-configuration.service.yaml.
    return (
        f"At each boot, {unit} rebuilds the bridge on the interface that has the node's address. In NetworkManager, "
        f"move that address and the default route to {uplink}. Correct NODEIP_HINT in "
        "/etc/default/nodeip-configuration if it is set, and reboot the DPU."
    )


def _builder(observation: Observation) -> BridgeBuilder:
    return observation.bridge_builder or (_USUAL if observation.configuration.at_boot else BridgeBuilder())


def _missing(observation: Observation, name: str, reason: Reason, message: str) -> DpuProblem:
    builder = _builder(observation)
    log = f"`journalctl -b -u {builder.unit}`"
    if observation.network_setup:
        unit = observation.network_setup
        hint = f"Wait for {unit}, which is building the bridges; see `journalctl -u {unit}`."
        return DpuProblem(reason, message, hint, State.PROGRESSING, Blocks.BRIDGE)
    if builder.unit and not builder.ended:
        hint = f"Wait for {builder.unit}, which builds it at each boot; see {log}."
        return DpuProblem(reason, message, hint, State.PROGRESSING, Blocks.BRIDGE)
    if builder.failed:
        return DpuProblem(
            reason,
            f"{message} {builder.unit}, which builds it, has failed, and runs only once per boot.",
            f"See {log}, fix the error, and reboot the DPU.",
            State.DEGRADED,
            Blocks.BRIDGE,
        )
    hint = _suggest_other_bridge(observation, name)
    if not hint and builder.unit:
        hint = (
            "Wait: NetworkManager may be rebuilding it. "
            f"If this persists, see {log}, and correct spec.hostConfig.bridge."
        )
        return DpuProblem(reason, message, hint, State.PROGRESSING, Blocks.BRIDGE)
    hint = hint or f"Create {name} with a physical port of the card: no service on this machine creates it."
    return DpuProblem(reason, message, hint, State.BLOCKED, Blocks.BRIDGE)


def _suggest_other_bridge(observation: Observation, name: str) -> str:
    """Return a hint that suggests another bridge with a port of the card, or an empty string if there is none."""
    for bridge in observation.ovs.bridges if observation.ovs else ():
        uplink = bridge_state(observation, bridge.name).uplink
        if uplink and bridge.name != name and in_kernel(bridge):
            return (
                f"Bridge {bridge.name} has the card's {uplink.name}: set `bridge: {bridge.name}` in spec.hostConfig, "
                f"or create {name} with that port."
            )
    return ""
