"""Whether the card can do the uplink's work, and why not. Where the processor does it, only its slowness would tell.

What the card takes over is mlx5's to say (lag/lag.c, en/tc/act/mirred.c, en/rep/tc.c): a port; a VLAN that rests on a port
itself; a bond of both its ports and nothing else. Of a bond the driver tells whether it did. Of a VLAN only Open vSwitch can,
which knows the flows that are offloaded.
"""

from collections.abc import Iterator

from dpu_agent.model.decision import Blocks, DpuProblem
from dpu_agent.model.observation import Netdev, Observation, PciFunction
from dpu_agent.model.reasons import Reason
from dpu_agent.plan.bridge import Uplink, bridge_state
from dpu_agent.plan.ports import netdev, uplink_names
from dpu_shared.host_config import HostConfig, Offload
from dpu_shared.node_report import State

_HASHING = ("balance-xor", "802.3ad")
"""Modes in which the card can spread the flows by itself; for any other it binds the host's functions to ports."""
_FIRMWARE = "`mstconfig -d {address} set LAG_RESOURCE_ALLOCATION=1`, and power-cycle the host"


def offload_problems(observation: Observation, uplink: Uplink, config: HostConfig) -> Iterator[DpuProblem]:
    """Why the card does not do the work of an uplink whose functions are in switchdev mode."""
    if config.hardware_offload is Offload.DISABLED:
        return
    for message, hint in _why(observation, uplink):
        yield DpuProblem(Reason.LAG_NOT_OFFLOADED, message, hint, State.DEGRADED, Blocks.NOTHING)
        return  # one cause is enough: what else is wrong shows once it is gone


def uplink_of(observation: Observation) -> str:
    """The name of the configured bridge's uplink; empty where there is no one uplink."""
    config = observation.configuration.current or observation.configuration.last_good
    uplink = bridge_state(observation, config.bridge).uplink if config else None
    return uplink.name if uplink else ""


def doubted_uplink(observation: Observation) -> str:
    """The uplink of which Open vSwitch is to be asked whether its flows are offloaded; empty: there is nothing to ask."""
    name = uplink_of(observation)
    link = netdev(observation, name)
    return name if link and link.kind == "vlan" and _not_ports(observation, link) else ""


def _why(observation: Observation, uplink: Uplink) -> Iterator[tuple[str, str]]:
    """What is wrong, and what to do; a sentence or more each."""
    if uplink.netdev is None:
        return
    others = _not_ports(observation, uplink.netdev)
    if uplink.netdev.kind == "vlan" and others:
        if observation.flows and observation.flows.on_wire:
            return
        what = "bond" if others[0].kind == "bond" else "VLAN"
        yield (
            (
                f"The uplink {uplink.name} is a VLAN of the {what} {others[0].name}, and the card offloads no such VLAN: the processor "
                "does its work, slowly."
            ),
            f"Put {others[0].name} itself on the bridge, with the machine's network untagged, or a VLAN of one port of the card.",
        )
    elif uplink.netdev.kind == "bond":
        if others and not all(function.lag == "switchdev" for function in uplink.functions):
            yield _mixed(uplink, others)
        yield from _bond(uplink, uplink.netdev)
        yield from _detached(observation, uplink.netdev)


def _not_ports(observation: Observation, upper: Netdev) -> list[Netdev]:
    """What a link rests on beside ports of the card."""
    cards = uplink_names(observation)
    return [one for one in observation.netdevs if upper.name in one.upper and one.name not in {*cards, upper.name}]


def _mixed(uplink: Uplink, others: list[Netdev]) -> tuple[str, str]:
    names = " and ".join(one.name for one in others)
    plural = len(others) > 1
    return (
        (
            f"The card does not take the bond {uplink.name} over, since {names} in it {'are no ports' if plural else 'is no port'} of "
            "the card."
        ),
        f"Take {names} out of the bond, and leave both ports of the card there.",
    )


def _bond(uplink: Uplink, bond: Netdev) -> Iterator[tuple[str, str]]:
    """What the driver says of a bond of both ports; of one port it says nothing, and that port's flows are offloaded."""
    states = {function.lag for function in uplink.functions} - {"", "switchdev"}
    if len(uplink.functions) < 2 or not states:
        return
    state, first = min(states), uplink.functions[0]
    slow = f"The bond {uplink.name} is the processor's work and slow"
    if state == "multiport_eswitch":
        yield (
            f"{slow}: the card's multiport eswitch is on, which excludes it.",
            (
                f"Turn it off: `devlink dev param set pci/{first.address} name esw_multiport value false cmode runtime`, for each "
                "function. Then take one of the ports down and up, since the driver looks at the bond again only then."
            ),
        )
    elif state == "disabled":
        yield f"{slow}: the card has not taken it over.", _taken_over(bond, first)
    else:
        yield (
            f"{slow}: the card treats it as {state}, from before its functions were in switchdev mode.",
            (
                "Wait a minute: newer kernels mend that by themselves. If it stays so, reboot the DPU, so that the bond is made "
                "after the change of mode."
            ),
        )


def _detached(observation: Observation, bond: Netdev) -> Iterator[tuple[str, str]]:
    """Ports that keep a tc block which their bond has lost: while it has rules in the card, the kernel lets no bond join it."""
    ovs = observation.ovs
    if ovs is None or ovs.hw_offload.lower() != "true" or bond.ingress_block:
        return
    if any(bond.name in one.upper and one.ingress_block for one in observation.netdevs):
        yield (
            f"The bond {bond.name} is the processor's work and slow: Open vSwitch has lost its ingress qdisc, and offloads no flow of it.",
            (
                "Reboot the DPU. If this came with a restart of ovs-vswitchd, update Open vSwitch: 2.17.6, 3.0.4, 3.1.0 and 3.1.1 "
                "do not clear the bond's flows at their start."
            ),
        )


def _taken_over(bond: Netdev, function: PciFunction) -> str:
    """What makes the card take a bond over. Nothing is advised that the bond is known to have already."""
    firmware = _FIRMWARE.format(address=function.address)
    if bond.bond_mode in _HASHING:
        return f"The firmware may lack a setting: {firmware}. See `journalctl -k -g lag` for what the driver says."
    mode = f"Give it the mode {' or '.join(_HASHING)}, for which the firmware needs a setting: {firmware}."
    if bond.bond_mode not in ("", "active-backup"):
        return mode
    return (
        f"{mode} In the mode active-backup, the card takes it over only while the host is off or has the card's driver unloaded; see "
        "`journalctl -k -g lag`."
    )
