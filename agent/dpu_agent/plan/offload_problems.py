"""Detects uplinks that the card cannot offload. Without this check, the only symptom would be low throughput.

mlx5 decides what is offloaded (lag/lag.c, en/tc/act/mirred.c, en/rep/tc.c): a port, a VLAN directly on a port, or a
bond of exactly both ports. For a bond, the driver reports whether it is offloaded. For a VLAN, only Open vSwitch's
flows show it.
"""

from collections.abc import Iterator

from dpu_agent.model.decision import Blocks, DpuProblem
from dpu_agent.model.observation import Netdev, Observation, PciFunction
from dpu_agent.model.reasons import Reason
from dpu_agent.plan.bridge import Uplink, bridge_state
from dpu_agent.plan.ports import netdev, uplink_names
from dpu_shared.host_config import HostConfig, Offload
from dpu_shared.node_report import State

HASHING = ("balance-xor", "802.3ad")
"""Bond modes in which the card balances flows itself. In other modes it pins the host's functions to ports."""
_FIRMWARE = "`mstconfig -d {address} set LAG_RESOURCE_ALLOCATION=1`, and power-cycle the host"


def offload_problems(observation: Observation, uplink: Uplink, config: HostConfig) -> Iterator[DpuProblem]:
    """Yield why the card does not offload an uplink whose functions are in switchdev mode."""
    if config.hardware_offload is Offload.DISABLED:
        return
    for message, hint in _causes(observation, uplink):
        yield DpuProblem(Reason.LAG_NOT_OFFLOADED, message, hint, State.DEGRADED, Blocks.NOTHING)
        return  # report one cause at a time


def configured_uplink(observation: Observation) -> Uplink | None:
    """Return the configured bridge's uplink, or None unless there is exactly one."""
    config = observation.configuration.current or observation.configuration.last_good
    return bridge_state(observation, config.bridge).uplink if config else None


def uplink_name(observation: Observation) -> str:
    """Return the name of `configured_uplink`, or an empty string."""
    uplink = configured_uplink(observation)
    return uplink.name if uplink else ""


def unverified_uplink(observation: Observation) -> str:
    """Return the uplink's name if only its flows can show whether it is offloaded, or else an empty string."""
    name = uplink_name(observation)
    link = netdev(observation, name)
    return name if link and link.kind == "vlan" and _non_card_lowers(observation, link) else ""


def _causes(observation: Observation, uplink: Uplink) -> Iterator[tuple[str, str]]:
    """Yield a message and a hint for each cause."""
    if uplink.netdev is None:
        return
    others = _non_card_lowers(observation, uplink.netdev)
    if uplink.netdev.kind == "vlan" and others:
        if observation.flows and observation.flows.on_wire:
            return
        what = "bond" if others[0].kind == "bond" else "VLAN"
        yield (
            (
                f"The uplink {uplink.name} is a VLAN on the {what} {others[0].name}, which the card cannot offload, "
                "so the CPU forwards its traffic slowly."
            ),
            (
                f"Put {others[0].name} itself on the bridge, with the machine's network untagged, "
                "or use a VLAN on a single port of the card."
            ),
        )
    elif uplink.netdev.kind == "bond":
        yield from _first_port_outside(observation, uplink)
        if others and not all(function.lag == "switchdev" for function in uplink.functions):
            yield _mixed(uplink, others)
        yield from _bond(uplink, uplink.netdev)


def _non_card_lowers(observation: Observation, upper: Netdev) -> list[Netdev]:
    """Return the link's lower devices that are not ports of the card."""
    cards = uplink_names(observation)
    return [one for one in observation.netdevs if upper.name in one.upper and one.name not in {*cards, upper.name}]


def _first_port_outside(observation: Observation, uplink: Uplink) -> Iterator[tuple[str, str]]:
    """Without link aggregation each port has its own eswitch, and the host's PF is on the first port's."""
    cards = uplink_names(observation)
    if all(cards[port] != uplink.functions[0] for port in uplink.ports):
        yield (
            f"The card's first port is not in the bond {uplink.name}, so the CPU forwards the host's traffic slowly.",
            "Add it to the bond again.",
        )


def _mixed(uplink: Uplink, others: list[Netdev]) -> tuple[str, str]:
    names = " and ".join(one.name for one in others)
    plural = len(others) > 1
    return (
        (
            f"The card does not offload the bond {uplink.name}, because {names} "
            f"{'are not ports' if plural else 'is not a port'} of the card."
        ),
        f"Remove {names} from the bond, and keep both ports of the card in it.",
    )


def _bond(uplink: Uplink, bond: Netdev) -> Iterator[tuple[str, str]]:
    """Check the driver's state for a bond of both ports. A bond of one port has no such state, and is offloaded."""
    states = {function.lag for function in uplink.functions} - {"", "switchdev"}
    if len(uplink.functions) < 2 or not states:
        return
    state = min(states)
    first = uplink.functions[0]
    slow = f"The bond {uplink.name} is not offloaded and therefore slow"
    if state == "multiport_eswitch":
        yield (
            f"{slow}: the card's multiport eswitch is on, which prevents bond offload.",
            (
                "Turn it off: "
                f"`devlink dev param set pci/{first.address} name esw_multiport value false cmode runtime`, for each "
                "function. Then take one of the ports down and up, so that the driver re-evaluates the bond."
            ),
        )
    elif state == "disabled":
        yield f"{slow}: the card has not enabled link aggregation for it.", _bond_hint(bond, first)
    else:
        yield (
            f"{slow}: the bond was created before the change to switchdev mode, so its LAG state is {state}.",
            (
                "Wait a minute: newer kernels fix this automatically. If it persists, reboot the DPU, so that the bond "
                "is created after the mode change."
            ),
        )


def _bond_hint(bond: Netdev, function: PciFunction) -> str:
    """Return the hint for getting a bond offloaded, leaving out settings that the bond already has."""
    firmware = _FIRMWARE.format(address=function.address)
    if bond.bond_mode in HASHING:
        return f"The firmware may lack a setting: {firmware}. See `journalctl -k -g lag` for the driver's messages."
    mode = f"Set the bond mode to {' or '.join(HASHING)}, for which the firmware needs a setting: {firmware}."
    if bond.bond_mode not in ("", "active-backup"):
        return mode
    return (
        f"{mode} In active-backup mode, the card starts offloading the bond only while the host is off or has the "
        "card's driver unloaded; see `journalctl -k -g lag`."
    )
