"""The plan for the ports of br-int. A pod's logical port shows whether the pod still needs its port.

| port in br-int | logical port | meaning | action |
| --- | --- | --- | --- |
| works | exists | the pod runs | none |
| has stopped working | exists or unknown | damage | restart ovnkube |
| removed, and its link is up | exists | damage | restart ovnkube |
| removed | gone or unknown | ovnkube has cleaned up | none |
| present | gone | a finished pod holds the function | release the port, and then delete it |
| released | has returned | the pod had not finished after all | restart ovnkube |

The files named here are in ovn-kubernetes' go-controller/pkg.
"""

from typing import List, Optional, Sequence

from .model import (
    RELEASED,
    DeleteReleasedPort,
    KnownPort,
    PluggedPort,
    ReleasePort,
    SwitchChange,
    SwitchState,
    WatcherMemory,
)

_MANAGEMENT_PORT = "ovn-k8s-mp0"


def find_abandoned(state: SwitchState) -> List[ReleasePort]:
    """Return a step for the port of each pod that has finished.

    ovnkube keeps such a port while the Pod object exists (controllermanager/node_controller_manager.go,
    checkForStaleOVSPodInterfaces), and rejects the next pod on that function (cni/helper_linux.go, ConfigureOVS).

    At its start, it even adds the port again, and waits forever for its flows. Deleting the port does not end that
    wait, but another `iface-id` does (cni/ovs.go, waitForPodInterface). So the port is released first.
    """
    if state.logical_ports is None:
        return []
    steps = []
    for name, port in state.ports.items():
        is_of_pod = bool(port.sandbox) and port.iface_id != RELEASED
        # ovnkube may still be filling a new database, while the earlier flows work.
        may_have_traffic = port.is_installed and not state.has_started
        if is_of_pod and port.iface_id not in state.logical_ports and not may_have_traffic:
            steps.append(ReleasePort(name, port))
    return steps


def delete_released(state: SwitchState) -> List[DeleteReleasedPort]:
    """Return a step for each released port. ovnkube deletes it only if it was waiting for it."""
    return [DeleteReleasedPort(name) for name, port in state.ports.items() if port.iface_id == RELEASED]


def find_damage(memory: WatcherMemory, state: SwitchState) -> List[SwitchChange]:
    """Return what has happened to ports that are still needed, and that only a restart of ovnkube would repair."""
    if not state.has_started:
        return []  # it is still setting up the ports
    changes = []
    for name, known in memory.known.items():
        damage = "" if _has_ended(name, known, state) else _describe_damage(name, known, state)
        if damage:
            changes.append(SwitchChange(damage, known.port.sandbox))

    # After a reboot of the host, the management port returns under its original name. Up to 4.22, an ovnkube that found
    # it renamed at its start does not notice (node/managementport/port_dpu_linux.go, checkRepresentorPortHealth).
    management = state.ports.get(_MANAGEMENT_PORT)
    if management and _MANAGEMENT_PORT not in state.netdevs and management.original_name in state.netdevs:
        changes.append(SwitchChange(f"{_MANAGEMENT_PORT} now has the name {management.original_name}."))

    for name, port in memory.released.items():
        if _is_needed(port, state) and not _is_plugged(port, state):
            changes.append(SwitchChange(f"{name} was released, but {port.iface_id} needs it again.", port.sandbox))
    return changes


def remember(memory: WatcherMemory, state: SwitchState, releases: Sequence[ReleasePort]) -> WatcherMemory:
    """Record the ports that work and those that are being released, and forget those of earlier pods."""
    known = {name: each for name, each in memory.known.items() if not _has_ended(name, each, state)}
    working = {
        name: KnownPort(port, state.netdevs[name], state.functions.get(name, ""))
        for name, port in state.ports.items()
        if state.has_started and _works(name, state)
    }
    for name, current in working.items():
        if name in known:
            # The MTU stays the one that ovnkube has set.
            netdev = current.netdev._replace(mtu=known[name].netdev.mtu)
            known[name] = current._replace(netdev=netdev)
        elif memory.working.get(name) == current:
            # ovnkube lowers the MTU after it has added the port, so the first sighting may be too early.
            known[name] = current

    released = {name: port for name, port in memory.released.items() if not _is_plugged(port, state)}
    released.update({step.name: step.port for step in releases})
    return memory._replace(working=working, known=known, released=released)


def _has_ended(name: str, known: KnownPort, state: SwitchState) -> bool:
    """Return whether ovnkube no longer uses the port for what it did, or may have removed it on purpose."""
    is_needed = _is_needed(known.port, state)
    if is_needed is False:
        return True
    if name in state.ports:
        return state.ports[name].sandbox != known.port.sandbox
    if _is_plugged(known.port, state):
        return True  # on another function, or under another name
    if known.port.sandbox and is_needed is None:
        return True
    # ovnkube sets the link down when a sandbox ends (node/base_node_network_controller_dpu.go, delRepPort).
    return _is_set_down(name, known, state)


def _is_set_down(name: str, known: KnownPort, state: SwitchState) -> bool:
    netdev = state.netdevs.get(name)
    return netdev is not None and netdev.ifindex == known.netdev.ifindex and not netdev.is_up


def _describe_damage(name: str, known: KnownPort, state: SwitchState) -> str:
    netdev = state.netdevs.get(name)
    if netdev is None:
        # While the function is gone, the host is down, and a restart would not help.
        others = [other for other in state.netdevs if state.functions.get(other) == known.function]
        return f"{name} now has the name {others[0]}." if others else ""
    if _works(name, state) and netdev.mtu >= known.netdev.mtu:
        return ""
    if netdev.ifindex != known.netdev.ifindex:
        return f"The driver has recreated {name}."
    if name in state.ports:
        return f"{name} is down, has a smaller MTU than {known.netdev.mtu}, or can't be opened."
    return f"{name} has been removed from br-int."


def _works(name: str, state: SwitchState) -> bool:
    if name not in state.ports or name not in state.netdevs:
        return False
    return state.ports[name].is_open and state.netdevs[name].is_up


def _is_plugged(port: PluggedPort, state: SwitchState) -> bool:
    return any(other.iface_id == port.iface_id for other in state.ports.values())


def _is_needed(port: PluggedPort, state: SwitchState) -> Optional[bool]:
    """Return whether the port's logical port exists, and not for a later pod of the same name. None if unknown."""
    if state.logical_ports is None:
        return None
    return state.logical_ports.get(port.iface_id) in (port.pod_uid, "")
