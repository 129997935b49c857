"""The steps that keep the host's port on the bridge, as ovnkube saw it when it started.

The number that a new port requests is in `model.port_number`.
"""

from collections.abc import Iterator

from dpu_agent.model.observation import Netdev, Observation
from dpu_agent.model.steps import (
    AddPort,
    KeepPortNumber,
    MovePort,
    NameUplink,
    PurgeFlows,
    ReattachBond,
    RecordHostMac,
    RecreatePort,
    ReleaseNetdev,
    RemovePort,
    SetLink,
    Step,
)
from dpu_agent.plan.bond import lost_block
from dpu_agent.plan.bridge import BridgeState, PortLocation, bridge_state, held_representors, stale_ports
from dpu_agent.plan.ports import function_mac
from dpu_shared.host_config import HostConfig, Mode
from dpu_shared.steps import Disruption


def bridge_steps(observation: Observation, config: HostConfig) -> Iterator[Step]:
    """Yield the steps on the bridge and its ports, with those first that restore traffic."""
    seen = bridge_state(observation, config.bridge)
    for name in held_representors(observation):
        yield Step(ReleaseNetdev(name), "It was renamed there, so Open vSwitch can neither add nor remove it.")
    yield from _host_port(observation, seen, config.bridge)
    yield from _detached_bond(observation, seen)
    yield from _dead_flows(observation)
    # These records are the agent's own. A DPU that an administrator has configured is complete without them.
    if config.mode is not Mode.REPORT_ONLY:
        yield from _keep_number(seen)
        yield from _record_mac(seen)


def _detached_bond(observation: Observation, seen: BridgeState) -> Iterator[Step]:
    """Repair a bond without its qdisc. That counts as no disruption, because the uplink is already broken."""
    if seen.uplink and (block := lost_block(observation, seen.uplink)):
        yield Step(
            ReattachBond(seen.uplink.name, block),
            "Without that qdisc, Open vSwitch neither offloads nor updates the bond's flows, which can cut the host "
            "off. A reboot of the DPU also restores it.",
        )


def _dead_flows(observation: Observation) -> Iterator[Step]:
    """Purge the flows if some still lead to a port's earlier netdev.

    A tc rule outlives its output netdev, and then drops packets (Linux, net/sched/act_mirred.c, `mirred_device_event`).
    Open vSwitch compares only port numbers (ofproto/ofproto-dpif-upcall.c, `revalidate_ukey__`). So if the port is back
    under its number before the next revalidation, the rule stays, and the dropped packets keep it from expiring.
    """
    if observation.dead_flows:
        yield Step(PurgeFlows(), "Offloaded flows send packets to a network interface that no longer exists.")


def _keep_number(seen: BridgeState) -> Iterator[Step]:
    """Follow the number of a working port, whichever program chose it. ovnkube's flows have that one, or soon will."""
    bridge = seen.bridge
    place = seen.place
    if bridge is None or bridge.host_ofport is None or place is None or place.bridge != bridge.name or place.broken:
        return
    interface = place.interface
    unrequested = place.ours and interface.ofport_request is None
    if interface.ofport is not None and (unrequested or interface.ofport != bridge.host_ofport):
        yield Step(
            KeepPortNumber(bridge.name, interface.name, interface.ofport),
            "ovnkube's flows name the port by that number, and it would get another one after a repair.",
        )


def _record_mac(seen: BridgeState) -> Iterator[Step]:
    mac = function_mac(seen.representor.port) if seen.representor else ""
    if mac and seen.bridge and seen.bridge.host_mac not in (None, mac):
        yield Step(RecordHostMac(seen.bridge.name, mac), "The pod of ovnkube restarts it if that address changes.")


def _host_port(observation: Observation, seen: BridgeState, bridge: str) -> Iterator[Step]:
    """Plan the host PF representor's port. The preconditions ensure one uplink and one representor."""
    if seen.uplink is None or seen.representor is None:
        return
    wanted = seen.representor.netdev
    for stale in stale_ports(observation, wanted.name):
        yield Step(
            RemovePort(stale.bridge, stale.port.name),
            f"The agent added it, but the host PF's representor is now {wanted.name}.",
        )
    if seen.bridge and seen.bridge.uplink not in (None, seen.uplink.name):
        why = f"is {seen.bridge.uplink}" if seen.bridge.uplink else "is not set"
        yield Step(
            NameUplink(bridge, seen.uplink.name),
            f"Its external_ids:bridge-uplink {why}, so ovnkube would have to guess the uplink.",
        )
    yield from _link(wanted, seen.uplink.netdev)
    if seen.place is None:
        yield Step(
            AddPort(bridge, wanted.name), f"It is the host PF's representor, and {seen.uplink.name} is on {bridge}."
        )
    elif seen.place.bridge != bridge:
        yield _move(seen.place, bridge, wanted.name)
    elif seen.place.broken and seen.place.ours and not seen.place.held_by_kernel:
        why = seen.place.interface.error or f"it has ofport {seen.place.interface.ofport}"
        yield Step(RecreatePort(bridge, wanted.name), f"Open vSwitch could not open it: {why.rstrip('.')}.")


def _link(wanted: Netdev, uplink: Netdev | None) -> Iterator[Step]:
    """Bring the representor up with at least the uplink's MTU. A larger MTU is assumed to be intentional."""
    short = uplink is not None and wanted.mtu < uplink.mtu
    if short or not wanted.up:
        reasons = ["it is down"] if not wanted.up else []
        if short and uplink is not None:
            reasons.append(f"its MTU {wanted.mtu} is below the {uplink.mtu} of {uplink.name}")
        why = " and ".join(reasons)
        mtu = uplink.mtu if short and uplink is not None else None
        yield Step(SetLink(wanted.name, up=True, mtu=mtu), f"{why[:1].upper()}{why[1:]}.")


def _move(place: PortLocation, bridge: str, name: str) -> Step:
    if place.ours:
        return Step(MovePort(place.bridge, bridge, name), f"The agent added it to {place.bridge} earlier.")
    return Step(
        MovePort(place.bridge, bridge, name),
        f"It was added to {place.bridge} outside the agent, and moving it may interrupt traffic.",
        Disruption.LINK_FLAP,
    )
