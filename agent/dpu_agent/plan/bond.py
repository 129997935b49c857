"""The members of the uplink's bond. The host keeps its network with one of them, so nothing else would show a loss."""

from collections.abc import Iterator

from dpu_agent.model.decision import Blocks, DpuProblem
from dpu_agent.model.observation import Lacp, Netdev, Observation
from dpu_agent.model.reasons import Reason
from dpu_agent.plan.bridge import Uplink
from dpu_agent.plan.ports import describe_user, eswitch_functions, netdev, uplink_names
from dpu_shared.node_report import State

NOT_IN_BOND = "not in the bond"
_SWITCH = "Configure the switch ports of both cables as one LACP group; see `/proc/net/bonding/{bond}`."
_HINTS = {
    NOT_IN_BOND: "Add it to the bond again; `journalctl -g {bond}` shows why it left.",
    Lacp.NO_PARTNER: _SWITCH,
    Lacp.OTHER_PARTNER: _SWITCH,
}


def member_states(observation: Observation, uplink: Uplink) -> dict[str, str]:
    """Return the state of each port that belongs in the uplink's bond, which is `up` if it can carry traffic.

    These are all ports of the card, except one that has another use. A port without a netdev is named by its function.
    """
    if not uplink.bond:
        return {}
    names = {function.address: name for name, function in uplink_names(observation).items()}
    states = {}
    for function in eswitch_functions(observation):
        name = names.get(function.address, function.address)
        port = netdev(observation, name)
        if port and name in uplink.ports:
            states[name] = _state(port)
        elif port is None or not describe_user(observation, port):
            states[name] = NOT_IN_BOND
    return states


def bond_problems(observation: Observation, uplink: Uplink) -> Iterator[DpuProblem]:
    """Yield a problem if the bond or the switch is misconfigured. A lost carrier is only part of the card's report."""
    faulty = {name: state for name, state in member_states(observation, uplink).items() if state in _HINTS}
    if faulty:
        states = ", ".join(f"{name}: {state}" for name, state in faulty.items())
        yield DpuProblem(
            Reason.BOND_DEGRADED,
            f"The bond {uplink.bond} does not use all ports of the card ({states}), so the uplink has no redundancy.",
            " ".join(dict.fromkeys(_HINTS[state].format(bond=uplink.bond) for state in faulty.values())),
            State.DEGRADED,
            Blocks.NOTHING,
        )


def lost_block(observation: Observation, uplink: Uplink) -> int | None:
    """Return the tc block that the bond's members still use although the bond has lost its qdisc, or None.

    Open vSwitch recreates the qdisc when it opens the bond. Some versions leave their earlier rules in the block (fixed
    by 77d822898), and a bond cannot join a block with offloaded rules. Open vSwitch then skips every modification of
    the bond's datapath flows (lib/dpif-netlink.c, `parse_flow_put`), so packets for the host follow outdated ones.
    """
    bond = uplink.netdev
    if bond is None or bond.kind != "bond" or bond.ingress_block:
        return None
    # Members get the block even without offload (lib/netdev-linux.c, `netdev_linux_update_lag`).
    ovs = observation.ovs
    if ovs is None or ovs.hw_offload.lower() != "true" or ovs.offload_set_under == ovs.vswitchd:
        return None
    # A block with another number is not Open vSwitch's (`netdev_linux_get_block_id`).
    blocks = {one.ingress_block for one in observation.netdevs if bond.name in one.upper}
    return bond.ifindex if bond.ifindex in blocks else None


def _state(member: Netdev) -> str:
    return str(member.lacp) if member.link == "up" and member.lacp else member.link
