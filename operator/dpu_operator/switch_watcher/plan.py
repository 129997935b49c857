"""Decides when ovnkube may start, when it is ready, and when it has to restart.

ovnkube reads the host's port and sets up Open vSwitch once. Later it checks only the numbers of the uplink and the
patch port (ovn-kubernetes, pkg/node/openflow_manager.go, checkPorts), and stays healthy whatever else changes. A
restart repairs everything, and interrupts no traffic that still passes.

| state | ends when | ready |
| --- | --- | --- |
| waiting | the host has its port and virtual functions | no |
| starting | ovnkube reports that it has finished starting | no |
| running | the same change is found in `CONFIRMATIONS` consecutive passes | while the host's port works |
| changed | the change is undone, or the host has virtual functions, so that ovnkube can restart | no |

The switch is compared with its own earlier state, not with what ovnkube should have made of it. So a wrong guess about
a release costs one restart, and can't cause a loop.
"""

from typing import Dict, Iterable, List, Mapping, Optional, Sequence, Set

from . import ports
from .model import (
    ClearHostTag,
    ClearLocalnetTag,
    GatewayBridge,
    PinHostMac,
    ReleasePort,
    RetryWaitingPods,
    StaticMac,
    SwitchChange,
    SwitchFinding,
    SwitchPlan,
    SwitchState,
    SwitchStep,
    WatcherMemory,
    WatcherOptions,
)

CONFIRMATIONS = 4
"""ovnkube makes its own changes in several steps, and repairs its management port every 5 s. Four passes span 6 s."""
_REPEATED_RESTARTS = 3
_RESTART_WINDOW = 3600
_STARTING = "ovnkube has not finished starting."
_WRITTEN_IDS = {
    "system-id": "The chassis ID",
    "hostname": "The hostname in Open vSwitch",
    "ovn-remote": "The address of the southbound database",
    "ovn-encap-type": "The tunnel type",
    "ovn-encap-ip": "The tunnel address",
}


def plan_pass(options: WatcherOptions, memory: WatcherMemory, state: SwitchState) -> SwitchPlan:
    if not state.has_card:
        # There is nothing to wait for, and ovnkube's own error is clearer.
        memory = memory._replace(may_start=True, has_started=state.has_started)
        return SwitchPlan(memory, problem="" if state.has_started else _STARTING)
    bridge = state.bridge
    if bridge is None:
        problem = f"Waiting for the host's port on {options.gateway}. See `dpu-agent status`."
        return SwitchPlan(memory._replace(sightings={}), problem=problem)
    if not memory.may_start:
        return _plan_start(options, state, bridge)
    if f"k8s-{options.tenant_node}" not in (state.logical_ports or {}):
        # A database without even the management port is new, and says nothing about the pods.
        state = state._replace(logical_ports=None)
    return _plan_run(options, memory, state, bridge)


def _plan_start(options: WatcherOptions, state: SwitchState, bridge: GatewayBridge) -> SwitchPlan:
    steps: List[SwitchStep] = [*ports.delete_released(state)]
    # ovnkube sets the tag of a gateway VLAN, but never removes one.
    if bridge.host_tag is not None and not options.has_gateway_vlan:
        steps.append(ClearHostTag(bridge.host_port))
    # The host may need its network to create its functions.
    host_entry = _find_host_entry(bridge)
    steps += _pin_host_mac(bridge, host_entry)

    if not state.has_virtual_functions:
        # ovnkube would exit without its management port, and the kubelet would delay its next start by minutes.
        problem = "Waiting for the host to create its virtual functions, which it does during its boot."
        return SwitchPlan(WatcherMemory(), tuple(steps), problem)
    memory = WatcherMemory(may_start=True, facts=_facts_read(state, bridge), host_entry=host_entry)
    return SwitchPlan(memory, tuple(steps), _STARTING)


def _plan_run(options: WatcherOptions, memory: WatcherMemory, state: SwitchState, bridge: GatewayBridge) -> SwitchPlan:
    facts = _facts_read(state, bridge)
    if state.has_started:
        facts.update(_facts_written(state, bridge))

    deletions = ports.delete_released(state)
    findings: List[SwitchFinding] = [
        *_compare(memory.facts, facts),
        *ports.find_damage(memory, state),
        *ports.find_abandoned(state),
        *deletions,
    ]
    sightings = {finding: memory.sightings.get(finding, 0) + 1 for finding in findings}
    confirmed = [finding for finding in findings if sightings[finding] >= CONFIRMATIONS]
    changes = [finding for finding in confirmed if isinstance(finding, SwitchChange)]
    releases = [finding for finding in confirmed if isinstance(finding, ReleasePort)]
    if not state.has_started:
        # A busy ovnkube must see the release before the port is gone, or its start hangs for good.
        deletions = [step for step in deletions if step in confirmed]

    host_entry = _find_host_entry(bridge) or memory.host_entry
    steps: List[SwitchStep] = [*_pin_host_mac(bridge, host_entry), *deletions, *releases]
    # northd keeps the localnet port's tag when ovnkube withdraws the request for it. During its start, ovnkube still
    # follows the Node's earlier annotation.
    has_just_started = state.has_started and not memory.has_started
    if has_just_started and options.has_own_zone and not options.has_gateway_vlan:
        steps.append(ClearLocalnetTag(f"{bridge.name}_{options.tenant_node}"))

    # Until its start has finished, ovnkube may give a freed function to the next finished pod.
    freed = _blocked_ports(memory.sightings) - _blocked_ports(findings)
    if has_just_started or (state.has_started and freed):
        steps.append(RetryWaitingPods(options.tenant_node))

    memory = ports.remember(memory, state, releases)._replace(
        has_started=state.has_started,
        facts={**facts, **memory.facts},
        host_entry=host_entry,
        sightings=sightings,
    )
    if changes:
        return SwitchPlan(memory, tuple(steps), changes[0].message, must_restart=state.has_virtual_functions)
    return SwitchPlan(memory, tuple(steps), "" if state.has_started else _STARTING)


def _blocked_ports(findings: Iterable[SwitchFinding]) -> Set[str]:
    """Return the ports on which ovnkube rejects a new pod."""
    return {finding.name for finding in findings if not isinstance(finding, SwitchChange)}


def _facts_read(state: SwitchState, bridge: GatewayBridge) -> Dict[str, str]:
    """Return what ovnkube reads at its start, as far as it is known now."""
    facts = {
        "The OpenFlow number of the host's port": str(bridge.host_number),
        "The UUID of the bridge": bridge.uuid,
        "The host's MAC address": bridge.host_mac,
        "The setting hw-offload": state.hw_offload,
        "The default gateway": bridge.next_hop,
    }
    return {description: value for description, value in facts.items() if value}


def _facts_written(state: SwitchState, bridge: GatewayBridge) -> Dict[str, str]:
    """Return what ovnkube sets at its start."""
    facts = {description: state.external_ids.get(key, "none") for key, description in _WRITTEN_IDS.items()}
    # Other programs add their own bridge mappings.
    mappings = state.external_ids.get("ovn-bridge-mappings", "").split(",")
    facts["The bridge mapping"] = next((each for each in mappings if each.startswith("physnet:")), "none")
    facts["The VLAN tag of the host's port"] = "none" if bridge.host_tag is None else str(bridge.host_tag)
    return facts


def _compare(earlier: Mapping[str, str], current: Mapping[str, str]) -> List[SwitchChange]:
    return [
        SwitchChange(f"{description} has changed from {earlier[description]} to {value}.")
        for description, value in current.items()
        if earlier.get(description, value) != value
    ]


def _find_host_entry(bridge: GatewayBridge) -> Optional[StaticMac]:
    """Return the entry that ovnkube has made for the host's address, preferring one that is on the wrong port."""
    entries = [entry for entry in bridge.static_macs if entry.mac != bridge.own_mac]
    if bridge.host_mac:
        entries = [entry for entry in entries if entry.mac == bridge.host_mac]
    by_port = {entry.port: entry for entry in entries}
    return by_port.get("LOCAL") or by_port.get(str(bridge.host_number))


def _pin_host_mac(bridge: GatewayBridge, entry: Optional[StaticMac]) -> List[PinHostMac]:
    """Move the entry to the host's port, or restore it. Open vSwitch forgets it with the port and at a restart.

    The host and OVN's router share a MAC address, so ovnkube pins it to a port. OVN-Kubernetes 1.1 to 1.3 choose the
    bridge's own port, and no ARP reply then reaches the host (pkg/node/gateway.go, fixed by 7fd7daf49).
    """
    if entry is None:
        return []
    wanted = entry._replace(port=str(bridge.host_number))
    return [] if wanted in bridge.static_macs else [PinHostMac(bridge.name, bridge.host_port, wanted)]


def add_restart(earlier: Sequence[float], now: float) -> List[float]:
    """Return the times of the last hour's restarts, including one now."""
    return [time for time in (*earlier, now) if 0 <= now - time < _RESTART_WINDOW]


def describe_repetition(restarts: Sequence[float], change: str) -> str:
    """Return the error with which the container fails if these restarts are too many, or else an empty string."""
    if len(restarts) < _REPEATED_RESTARTS:
        return ""
    return f"Changes to the switch have restarted ovnkube {len(restarts)} times within an hour. {change}"
