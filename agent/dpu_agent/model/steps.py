"""The steps of a plan: what changes, why, and how disruptive it is. `apply.py` executes them.

Class and field names appear in JSON output and metrics, so they must not change.
"""

from collections.abc import Container
from dataclasses import dataclass, field

from dpu_shared.steps import Disruption


@dataclass(frozen=True, slots=True)
class SetSwitchdev:
    """Put a function's eswitch into switchdev mode."""

    function: str
    uplink: str = field(default="", kw_only=True, compare=False)
    """The function's port, if the tc rules on it are Open vSwitch's. They are removed if they block the change."""

    @property
    def what(self) -> str:
        return f"put the eswitch of {self.function} into switchdev mode"


@dataclass(frozen=True, slots=True)
class InstallRules:
    """Write the agent's udev rules to /run/udev/rules.d and reload udev. Files in /etc are never touched."""

    @property
    def what(self) -> str:
        return "install the udev rules for representors"


@dataclass(frozen=True, slots=True)
class TriggerUdev:
    """Apply the udev rules to a netdev that predates them, to rename it and hide it from NetworkManager."""

    netdev: str

    @property
    def what(self) -> str:
        return f"apply the udev rules to {self.netdev}"


@dataclass(frozen=True, slots=True)
class SetOffload:
    """Set `other_config:hw-offload`.

    ovs-vswitchd reads it only when it starts. So the step also records which process is running, and a later plan can
    see whether that has been restarted.
    """

    enabled: bool

    @property
    def what(self) -> str:
        return f"set hw-offload={'true' if self.enabled else 'false'} in Open vSwitch"


@dataclass(frozen=True, slots=True)
class RestartVswitchd:
    """Restart ovs-vswitchd, which applies hw-offload only at startup (vswitch.xml)."""

    # Always None. The JSON output has had these arguments since the first release.
    bridge: None = None
    port: None = None

    @property
    def what(self) -> str:
        return "restart ovs-vswitchd"


@dataclass(frozen=True, slots=True)
class ReleaseNetdev:
    """Remove a renamed netdev from the kernel datapath, so that ovs-vswitchd can add it under its new name."""

    netdev: str

    @property
    def what(self) -> str:
        return f"release {self.netdev} from the kernel datapath"


@dataclass(frozen=True, slots=True)
class PurgeFlows:
    """Empty the datapath's flow cache, which the next packets fill again. OpenFlow tables and conntrack are kept."""

    @property
    def what(self) -> str:
        return "purge the datapath flows of Open vSwitch"


@dataclass(frozen=True, slots=True)
class ReattachBond:
    """Delete the leftover rules in a bond's tc block, and make ovs-vswitchd open the bond again."""

    netdev: str
    block: int

    @property
    def what(self) -> str:
        return f"reattach {self.netdev} to Open vSwitch to restore its ingress qdisc"


@dataclass(frozen=True, slots=True)
class SetLink:
    """Bring a netdev up and set its MTU in bytes. An MTU of None is left unchanged."""

    netdev: str
    up: bool = True
    mtu: int | None = None

    @property
    def what(self) -> str:
        wanted = (["up"] if self.up else []) + ([f"MTU {self.mtu}"] if self.mtu is not None else [])
        return f"set {self.netdev} {', '.join(wanted)}"


@dataclass(frozen=True, slots=True)
class AddPort:
    """Add a netdev to a bridge as a transient port owned by the agent."""

    bridge: str
    netdev: str

    @property
    def what(self) -> str:
        return f"add {self.netdev} to {self.bridge}"


@dataclass(frozen=True, slots=True)
class MovePort:
    """Move a port from another bridge to the configured one, in one transaction."""

    source: str
    bridge: str
    netdev: str

    @property
    def what(self) -> str:
        return f"move {self.netdev} from {self.source} to {self.bridge}"


@dataclass(frozen=True, slots=True)
class RecreatePort:
    """Delete and re-add a port of the agent's that Open vSwitch could not open, in one transaction."""

    bridge: str
    netdev: str

    @property
    def what(self) -> str:
        return f"recreate the port {self.netdev} on {self.bridge}"


@dataclass(frozen=True, slots=True)
class RemovePort:
    """Remove a port of the agent's that is no longer the host PF's representor."""

    bridge: str
    port: str

    @property
    def what(self) -> str:
        return f"remove the stale port {self.port} from {self.bridge}"


@dataclass(frozen=True, slots=True)
class NameUplink:
    """Set `external_ids:bridge-uplink`, which ovnkube uses to find the bridge's uplink."""

    bridge: str
    uplink: str

    @property
    def what(self) -> str:
        return f"set {self.uplink} as the uplink of {self.bridge}"


@dataclass(frozen=True, slots=True)
class KeepPortNumber:
    """Make the present OpenFlow number of the host's port the one that it gets whenever it returns to the bridge."""

    bridge: str
    netdev: str
    ofport: int

    @property
    def what(self) -> str:
        return f"keep the OpenFlow number {self.ofport} for {self.netdev} on {self.bridge}"


@dataclass(frozen=True, slots=True)
class RecordHostMac:
    """Write the host PF's MAC address into the bridge's `external_ids`, where the pod of ovnkube watches it."""

    bridge: str
    mac: str

    @property
    def what(self) -> str:
        return f"record the host's MAC address {self.mac} on {self.bridge}"


@dataclass(frozen=True, slots=True)
class InstallHostPortService:
    """Install or update `dpu-host-port.service`, which starts at the next boot without the agent's own units."""

    settings: str = field(kw_only=True)

    @property
    def what(self) -> str:
        return "install dpu-host-port.service"


Action = (
    SetSwitchdev
    | InstallRules
    | TriggerUdev
    | SetOffload
    | RestartVswitchd
    | SetLink
    | AddPort
    | MovePort
    | RecreatePort
    | RemovePort
    | NameUplink
    | ReleaseNetdev
    | KeepPortNumber
    | RecordHostMac
    | InstallHostPortService
    | PurgeFlows
    | ReattachBond
)


@dataclass(frozen=True, slots=True)
class Step:
    """One change: the action, why it is needed, and how disruptive it is in the machine's current state."""

    action: Action
    why: str
    disruption: Disruption = Disruption.NONE
    at_boot: bool = False
    """Whether a reboot would apply it without disruption. If held, it then causes RebootRequired, not Blocked."""
    needs: tuple[Action, ...] = ()
    """The earlier steps of the plan that must succeed first, directly or indirectly."""

    def blocked_by(self, failed: Container[Action]) -> Action | None:
        """Return the first of the `failed` actions that this step depends on, or None if there is none."""
        return next((action for action in self.needs if action in failed), None)

    @property
    def name(self) -> str:
        """The action's name in JSON, metrics and logs, such as `SetSwitchdev` or `AddPort`."""
        return type(self.action).__name__
