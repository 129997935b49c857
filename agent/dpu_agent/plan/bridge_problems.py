"""Preconditions on Open vSwitch, the bridge, and the host PF's port on the bridge."""

from collections.abc import Iterator

from dpu_agent.model.decision import Blocks, DpuProblem
from dpu_agent.model.observation import EswitchMode, Observation, Ovs, PciFunction
from dpu_agent.model.reasons import Reason
from dpu_agent.plan.bond import bond_problems
from dpu_agent.plan.bridge import BridgeState, PortLocation, Uplink, bridge_state, in_kernel
from dpu_agent.plan.missing_bridge import bridge_absent, foreign_uplink_hint, uplink_absent
from dpu_agent.plan.offload_problems import offload_problems
from dpu_agent.plan.ports import (
    are_netdevs_unread,
    find_unseen,
    functions,
    host_pfs,
    is_rename_pending,
    is_unread,
    netdev,
    representors,
    uplink_names,
)
from dpu_shared.host_config import HostConfig, Mode
from dpu_shared.node_report import State

# mlx5 creates the port with the mode, whether the host is on or off (eswitch.c, `mlx5_eswitch_enable_pf_vf_vports`).
_SEPARATED_HOST = (
    "The firmware may give the host no functions, or the card may be in separated-host mode: check with "
    "`mstconfig -d {address} query`, set INTERNAL_CPU_MODEL to EMBEDDED_CPU(1), and power-cycle the host."
)

_HIDDEN = (
    "The card shows the host's other functions. Check NUM_OF_PF and HIDE_PORT2_PF with "
    "`mstconfig -d {address} query`, or use the other port."
)


def bridge_problems(observation: Observation, config: HostConfig | None) -> Iterator[DpuProblem]:
    """Yield the reasons why the host PF's representor cannot be added to the bridge, or does not work there."""
    if observation.ovs is None:
        unseen = find_unseen(observation, "ovsdb")
        yield _on_bridge(
            Reason.OVS_UNAVAILABLE,
            unseen.message if unseen else "Open vSwitch's database is not responding.",
            unseen.hint if unseen else "See `systemctl status ovsdb-server`, and start it.",
            State.DEGRADED,
        )
    elif not observation.ovs.vswitchd:
        yield _on_bridge(
            Reason.VSWITCHD_DOWN,
            "ovs-vswitchd is not running, so the state of its ports is unknown.",
            "See `systemctl status ovs-vswitchd`, and start it.",
            State.DEGRADED,
        )
    if config is None:
        return
    seen = bridge_state(observation, config.bridge)
    if observation.ovs is not None:
        yield from _bridge(observation, seen, config.bridge)
    yield from _host_pf(observation, seen, config)
    if observation.ovs is not None and observation.ovs.vswitchd and seen.place and seen.place.bridge == config.bridge:
        yield from _port(observation.ovs, seen.place, config)


def _bridge(observation: Observation, seen: BridgeState, name: str) -> Iterator[DpuProblem]:
    if seen.bridge is None:
        yield bridge_absent(observation, name)
        return
    if not in_kernel(seen.bridge):
        yield _on_bridge(
            Reason.BRIDGE_NOT_KERNEL,
            f"Bridge {name} has the datapath type {seen.bridge.datapath_type!r}; only the kernel's is supported.",
            "Create the bridge without a datapath_type, or set another bridge in spec.hostConfig.bridge. "
            "On NVIDIA's system, first set OVS_DOCA to no in /etc/mellanox/mlnx-ovs.conf.",
            State.BLOCKED,
        )
    are_functions_unread = not observation.functions and find_unseen(observation, "sysfs")
    if are_netdevs_unread(observation) or are_functions_unread:
        return  # the card's netdevs cannot be identified
    if not seen.uplinks:
        yield from _no_uplink(observation, seen, name)
    elif seen.uplink is None:
        yield _several_uplinks(seen, name)
    else:
        yield from _uplink_down(observation, seen.uplink, name)
        yield from bond_problems(observation, seen.uplink)


def _no_uplink(observation: Observation, seen: BridgeState, name: str) -> Iterator[DpuProblem]:
    if any(not function.driver for function in observation.functions):
        return  # the uplink's netdev has disappeared with the driver, which is a problem of its own
    if not seen.foreign_netdevs:
        yield uplink_absent(observation, name)
    elif not _has_unidentified_port(observation):  # otherwise one of those netdevs may be that port
        yield _foreign_uplink(observation, seen, name)


def _several_uplinks(seen: BridgeState, name: str) -> DpuProblem:
    ports = ", ".join(uplink.name for uplink in seen.uplinks)
    hint = "Keep only one of them on the bridge"
    if _bondable(seen):
        hint += ", or replace them with a kernel bond (such as bond0), not an Open vSwitch bond"
    message = f"Bridge {name} has several ports of the card: {ports}."
    return _on_bridge(Reason.SEVERAL_UPLINKS, message, f"{hint}.", State.BLOCKED)


def _has_unidentified_port(observation: Observation) -> bool:
    """Return whether a function could not be read and has no netdev for its port, as during a firmware recovery."""
    identified = {function.address for function in uplink_names(observation).values()}
    return any(is_unread(observation, one) and one.address not in identified for one in observation.functions)


def _uplink_down(observation: Observation, uplink: Uplink, bridge: str) -> Iterator[DpuProblem]:
    """Check the uplink and the ports below it, because a bond without link monitoring stays up regardless."""
    ports = [one for name in uplink.ports if (one := netdev(observation, name))]
    if uplink.netdev is None or not ports or (uplink.netdev.link == "up" and any(one.link == "up" for one in ports)):
        return
    links = {one.name: one.link for one in (uplink.netdev, *ports)}
    states = ", ".join(f"{name}: {link}" for name, link in links.items())
    down = [name for name, link in links.items() if link == "down"]
    yield DpuProblem(
        Reason.UPLINK_DOWN,
        f"The uplink of {bridge} has no link ({states}), so the host is cut off from the network.",
        f"Find out what took {down[0]} down, and set it up again."
        if down
        else "Check the cable, the transceiver and the switch port.",
        State.DEGRADED,
        Blocks.NOTHING,
    )


def _bondable(seen: BridgeState) -> bool:
    """Return whether the uplinks are distinct ports, and not, for example, a port and its own VLAN."""
    addresses = [function.address for uplink in seen.uplinks for function in uplink.functions]
    return len(addresses) == len(set(addresses))


def _foreign_uplink(observation: Observation, seen: BridgeState, name: str) -> DpuProblem:
    return _on_bridge(
        Reason.UPLINK_ABSENT,
        f"Bridge {name} has no port of the card, only {', '.join(seen.foreign_netdevs)}.",
        foreign_uplink_hint(observation, name),
        State.BLOCKED,
    )


def _host_pf(observation: Observation, seen: BridgeState, config: HostConfig) -> Iterator[DpuProblem]:
    """Yield host PF problems for the uplink's function, or for all functions if there is no single uplink."""
    able = tuple(function for function in functions(observation) if not function.infiniband)
    subjects = seen.uplink.functions if seen.uplink else able
    if not subjects or any(_ports_unknown(observation, function) for function in subjects):
        return
    # The host PF's port comes with switchdev mode, so its absence means nothing before that.
    unset = [function.address for function in subjects if function.mode in (EswitchMode.LEGACY, EswitchMode.NONE)]
    if unset:
        if seen.uplink:
            yield _mode_pending(seen, seen.uplink, unset[0], config)
        return
    if seen.uplink:
        yield from _host_pf_of_uplink(observation, seen, seen.uplink, config)
    elif not any(host_pfs(observation, function) for function in subjects):
        yield _no_host_pf(observation, subjects)
    if seen.bridge and seen.other_hosts:
        yield DpuProblem(
            Reason.SEVERAL_HOST_PFS,
            f"Bridge {seen.bridge.name} has the representors of several host PFs, and ovnkube may pick the wrong one: "
            f"{', '.join(seen.other_hosts)} should not be there.",
            f"Remove it with `ovs-vsctl del-port {seen.bridge.name} {seen.other_hosts[0]}`.",
            State.DEGRADED,
            Blocks.NOTHING,
        )


def _host_pf_of_uplink(
    observation: Observation, seen: BridgeState, uplink: Uplink, config: HostConfig
) -> Iterator[DpuProblem]:
    """Yield the uplink's offload problems, and the first thing that its host PF lacks: a port, a netdev, or a name."""
    if all(function.mode is EswitchMode.SWITCHDEV for function in uplink.functions):
        yield from offload_problems(observation, uplink, config)
    first = uplink.functions[0]  # the host uses one PF of a bond
    hosts = host_pfs(observation, first)
    if not hosts:
        yield _no_host_pf(observation, (first,))
    elif not seen.host_pfs:
        yield _on_bridge(
            Reason.HOST_PF_ABSENT,
            f"With the bond {uplink.bond}, the host uses the card's first function, which is missing.",
            "Look for mlx5_core and PCI errors in `journalctl -k`, and power-cycle the host.",
            State.BLOCKED,
        )
    elif len(hosts) > 1:
        names = ", ".join(port.netdev or str(port.index) for port in hosts)
        yield _on_bridge(
            Reason.SEVERAL_HOST_PFS,
            f"{first.address} has {len(hosts)} host PFs ({names}), "
            "so the agent cannot determine which one belongs on the bridge.",
            "Use a card with one host; multi-host and Socket Direct cards are not supported.",
            State.BLOCKED,
        )
    elif seen.representor is None and not are_netdevs_unread(observation):
        yield _on_bridge(
            Reason.HOST_PF_ABSENT,
            f"The port of the host's PF on {first.address} has no network interface (in this network namespace).",
            "See `devlink port show` and `ip netns`; the interface belongs in the machine's own namespace.",
            State.PROGRESSING,
        )
    elif seen.representor and is_rename_pending(observation, seen.representor):
        yield _on_bridge(
            Reason.HOST_PF_PENDING,
            f"{seen.representor.netdev.name}, the representor of the host's PF, "
            "must first be renamed by the udev rules.",
            _pending_hint("under its new name", config),
            State.PROGRESSING,
        )


def _no_host_pf(observation: Observation, subjects: tuple[PciFunction, ...]) -> DpuProblem:
    addresses = " and ".join(function.address for function in subjects)
    verb = "shows" if len(subjects) == 1 else "show"
    hint = _HIDDEN if representors(observation) else _SEPARATED_HOST
    return _on_bridge(
        Reason.HOST_PF_ABSENT,
        f"{addresses} {verb} no port for the host's PF, despite being in switchdev mode.",
        hint.format(address=subjects[0].address),
        State.PROGRESSING,
    )


def _mode_pending(seen: BridgeState, uplink: Uplink, address: str, config: HostConfig) -> DpuProblem:
    """The representor can exist already: with a bond whose second function waits, or in `switchdev_inactive` mode."""
    if seen.representor is None and address == uplink.functions[0].address:
        message = f"The host PF's representor does not exist yet, because {address} is not in switchdev mode."
        return _on_bridge(
            Reason.HOST_PF_PENDING, message, _pending_hint("as soon as it appears", config), State.PROGRESSING
        )
    message = f"The host PF's representor cannot use {uplink.name} yet, because {address} is not in switchdev mode."
    return _on_bridge(
        Reason.HOST_PF_PENDING, message, _pending_hint("after the mode change", config), State.PROGRESSING
    )


def _pending_hint(when: str, config: HostConfig) -> str:
    """Return the hint for a representor that is expected to appear. In ReportOnly mode, it is never added."""
    if config.mode is Mode.REPORT_ONLY:
        return "The mode is ReportOnly: see `dpu-agent apply --dry-run` for the changes that are needed."
    return f"The agent adds it to the bridge {when}."


def _ports_unknown(observation: Observation, function: PciFunction) -> bool:
    """Return whether the function's ports are unknown, or another problem already explains their absence."""
    unknown = is_unread(observation, function)
    return function.mode is EswitchMode.UNSUPPORTED or (unknown and not host_pfs(observation, function))


def _port(ovs: Ovs, place: PortLocation, config: HostConfig) -> Iterator[DpuProblem]:
    if place.broken:
        if not place.ours:
            why = place.interface.error or f"it has ofport {place.interface.ofport}"
            yield DpuProblem(
                Reason.FOREIGN_PORT_BROKEN,
                f"Port {place.port.name} of {place.bridge}, which the agent did not add, does not work: {why}.",
                f"Remove it with `ovs-vsctl del-port {place.bridge} {place.port.name}`"
                + ("." if config.mode is Mode.REPORT_ONLY else "; the agent then adds its own."),
                State.DEGRADED,
                Blocks.NOTHING,
            )
    elif place.interface.ofport is None:
        yield _on_bridge(
            Reason.PORT_PENDING,
            f"ovs-vswitchd has not yet opened {place.interface.name} on {place.bridge}"
            + (", nor applied the latest database change." if ovs.pending else "."),
            "Wait; if this persists, see `journalctl -u ovs-vswitchd`.",
            State.PROGRESSING,
        )


def _on_bridge(reason: Reason, message: str, hint: str, state: State) -> DpuProblem:
    return DpuProblem(reason, message, hint, state, Blocks.BRIDGE)
