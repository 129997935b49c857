"""What the watcher observes, what it remembers between passes, and the steps that it can take."""

from typing import Mapping, NamedTuple, Optional, Tuple, Union

RELEASED = "dpu-released"
"""The `iface-id` of a port that is about to be deleted. A pod's has an underscore, so the two never collide."""


class Netdev(NamedTuple):
    ifindex: int
    mtu: int
    is_up: bool


class PluggedPort(NamedTuple):
    """An interface that ovnkube has added to br-int, for a pod or as a management port."""

    iface_id: str
    """The name of its logical port."""
    is_open: bool
    is_installed: bool = False
    """Whether ovn-controller has installed its flows."""
    sandbox: str = ""
    pod_uid: str = ""
    original_name: str = ""
    """The name of a management port's representor before ovnkube renamed it."""


class StaticMac(NamedTuple):
    """A static entry in the bridge's MAC table. `port` is an OpenFlow number, or `LOCAL`."""

    port: str
    vlan: str
    mac: str


class GatewayBridge(NamedTuple):
    """The external bridge, with a working port of the host. An empty string is unknown."""

    name: str
    uuid: str
    own_mac: str
    host_port: str
    host_number: int
    host_mac: str
    host_tag: Optional[int]
    next_hop: str
    static_macs: Tuple[StaticMac, ...]


class SwitchState(NamedTuple):
    """One observation. The mappings of ports and netdevs are by the netdev's name."""

    has_started: bool
    """Whether ovnkube has finished starting."""
    has_card: bool
    has_virtual_functions: bool = False
    bridge: Optional[GatewayBridge] = None
    """None unless the host's port works."""
    hw_offload: str = "false"
    external_ids: Mapping[str, str] = {}
    ports: Mapping[str, PluggedPort] = {}
    netdevs: Mapping[str, Netdev] = {}
    functions: Mapping[str, str] = {}
    """Each representor's `phys_port_name`, which stays the same when it is renamed or recreated."""
    logical_ports: Optional[Mapping[str, str]] = None
    """By name, the pod UID of each logical port, if it has one. None if the northbound database was not read."""


class WatcherOptions(NamedTuple):
    gateway: str
    """The external bridge, or one of its ports."""
    has_gateway_vlan: bool
    tenant_node: str
    has_own_zone: bool
    """Whether the northbound database is on this DPU."""


class KnownPort(NamedTuple):
    """A plugged port as it was when it worked."""

    port: PluggedPort
    netdev: Netdev
    function: str


class WatcherMemory(NamedTuple):
    """The state of one run of ovnkube. The next container begins with none."""

    may_start: bool = False
    has_started: bool = False
    facts: Mapping[str, str] = {}
    """By description, the values that ovnkube has read or written at its start."""
    working: Mapping[str, KnownPort] = {}
    """The ports that worked in the previous pass."""
    known: Mapping[str, KnownPort] = {}
    released: Mapping[str, PluggedPort] = {}
    host_entry: Optional[StaticMac] = None
    sightings: Mapping["SwitchFinding", int] = {}
    """In how many consecutive passes each finding was made."""


class SwitchChange(NamedTuple):
    """A reason to restart ovnkube. `sandbox` distinguishes the pods that use a port one after another."""

    message: str
    sandbox: str = ""


class ReleasePort(NamedTuple):
    """Set the port's `iface-id` to `RELEASED`."""

    name: str
    port: PluggedPort


class DeleteReleasedPort(NamedTuple):
    name: str


class PinHostMac(NamedTuple):
    bridge: str
    host_port: str
    entry: StaticMac


class ClearHostTag(NamedTuple):
    host_port: str


class ClearLocalnetTag(NamedTuple):
    logical_port: str


class RetryWaitingPods(NamedTuple):
    tenant_node: str


SwitchFinding = Union[SwitchChange, ReleasePort, DeleteReleasedPort]
SwitchStep = Union[ReleasePort, DeleteReleasedPort, PinHostMac, ClearHostTag, ClearLocalnetTag, RetryWaitingPods]


class SwitchPlan(NamedTuple):
    memory: WatcherMemory
    steps: Tuple[SwitchStep, ...] = ()
    problem: str = ""
    """Why the container is not ready."""
    must_restart: bool = False
