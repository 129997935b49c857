"""The observed state of a DPU, as immutable data without any interpretation.

`observe.py` fills it in, `plan` reads it, and `dpu-agent observe -o json` saves it for replay. Field names are part of
that format. Anything that could not be observed is None or empty, with an entry in `Observation.unseen`.
"""

# ruff: noqa: RUF009 - `_added` returns a dataclass field

import enum
from dataclasses import dataclass, field
from typing import TypeVar

from dpu_shared.card_report import HostFlows
from dpu_shared.host_config import HostConfig

_T = TypeVar("_T")
ADDED = "added"
"""Marks a field added after the first release. It gets its default if a saved observation lacks it."""
RARE = "rare"
"""Marks an added field that is written only if it differs from its default."""


def _added(default: _T, *, rare: bool = False) -> _T:
    found: _T = field(default=default, metadata={ADDED: True, RARE: rare})
    return found


class EswitchMode(enum.StrEnum):
    """The result of `devlink dev eswitch show`."""

    LEGACY = "legacy"
    SWITCHDEV = "switchdev"
    NONE = "none"
    """EINVAL: the embedded function's eswitch has no mode yet, as is usual right after boot. One can be set."""
    UNSUPPORTED = "unsupported"
    """EOPNOTSUPP: this function manages no eswitch, as in separated-host and NIC mode."""
    UNKNOWN = "unknown"
    """The query failed; see `Observation.unseen`."""


class Flavour(enum.StrEnum):
    """The relevant values of `enum devlink_port_flavour` in the kernel's linux/devlink.h."""

    PHYSICAL = "physical"
    PCI_PF = "pcipf"
    PCI_VF = "pcivf"
    PCI_SF = "pcisf"
    OTHER = "other"


class Lacp(enum.StrEnum):
    """What LACP makes of a bond's member. The values are shown as the member's state."""

    OK = ""
    """Also for a netdev that is not in an 802.3ad bond."""
    NO_PARTNER = "no LACP partner"
    OTHER_PARTNER = "another LACP partner"
    """The switch has not put it into one group with the members that the bond uses."""


@dataclass(frozen=True, slots=True)
class Port:
    """One devlink port of a PCI function."""

    index: int
    flavour: Flavour
    netdev: str = ""
    """The current name of its netdev, or empty if it has none. Not a stable identifier: netdevs get renamed."""
    controller: int | None = None
    """The function's PCI controller, which differs between the host and the DPU. None on kernels before 5.10."""
    external: bool = False
    """Whether that controller is the host's."""
    pf: int | None = None
    vf: int | None = None
    number: int | None = None
    """The port number, for a physical port."""
    hw_addr: str = ""
    """The lowercase MAC address of the function behind the port. For a PCI PF port, that is the host's PF."""


@dataclass(frozen=True, slots=True)
class PciFunction:
    """One physical function of a BlueField on this machine's PCI bus."""

    address: str
    """The PCI address, such as `0000:03:00.0`. The devlink handle is this with the prefix `pci/`."""
    device: str
    """PCI device id in four lower-case hex digits, as in `a2d6`."""
    driver: str = ""
    mode: EswitchMode = EswitchMode.UNKNOWN
    ports: tuple[Port, ...] = ()
    """The ports of that handle, which since Linux 6.3 do not include the physical port; see `plan.ports.ports`."""
    infiniband: bool = _added(default=False)
    """Whether its port is in InfiniBand mode, which has no configurable eswitch."""
    lag: str = _added("")
    """The card's link aggregation state if the port is in a bond: `switchdev` is offloaded, `disabled` is not. Empty if
    the port is not in a bond, or the driver does not report it."""
    has_own_vfs: bool = _added(default=False, rare=True)
    """Whether the DPU has virtual functions of its own on it. Not read in switchdev mode."""
    host_pf_pages: int = _added(0, rare=True)
    """The memory pages that the DPU supplies to the firmware for the host's PF, or 0 if the driver does not report
    them. Not read in switchdev mode."""


@dataclass(frozen=True, slots=True)
class Netdev:
    """One network interface in the machine's own network namespace."""

    name: str
    ifindex: int
    mac: str = ""
    mtu: int = 0
    up: bool = False
    """Administratively up (IFF_UP)."""
    operstate: str = ""
    phys_port_name: str = ""
    phys_switch_id: str = ""
    """Eight bytes in hex. It does not imply switchdev mode: in Linux 6.12, mlx5 also sets it for a legacy uplink."""
    function: str = ""
    """PCI address of the function that it belongs to; representors share their PF's."""
    carries_host: bool = False
    """Whether the DPU's own traffic depends on it, through a global address or a default route.

    It is observed only while a mode change or a rename may be needed, and at boot only if a PCI netdev is up.
    """
    unmanaged: bool = False
    """Whether udev marks it as unmanaged by NetworkManager (`NM_UNMANAGED=1`)."""
    awaits_udev: bool = False
    """Whether udev has yet to process it for the first time, which sets its name and `NM_UNMANAGED`."""
    kind: str = _added("")
    """For a link on top of the card's netdevs, its kernel type: `bond`, `vlan`, `bridge` or `macvlan`."""
    upper: tuple[str, ...] = _added(())
    """For the card's netdevs, their upper devices: a bond, VLAN, bridge or `ovs-system`. For another member of a bond
    that includes the card's ports, that bond."""
    lent: bool = _added(default=False)
    """Whether it is the parent of a link in another namespace, such as a pod's macvlan. Read before a mode change."""
    bond_mode: str = _added("", rare=True)
    """For a bond of the card's ports, its mode, such as `active-backup`, `balance-xor` or `802.3ad`."""
    ingress_block: int = _added(0, rare=True)
    """Its shared tc ingress block, or 0. Open vSwitch offloads a bond through a block that the bond shares with its
    members. Read only if there is a bond."""
    lacp: Lacp = _added(Lacp.OK, rare=True)

    @property
    def link(self) -> str:
        """`up`, `down` or `no carrier`. A driver that reports no operstate counts as having a carrier."""
        if not self.up:
            return "down"
        return "no carrier" if self.operstate in ("down", "lowerlayerdown") else "up"


@dataclass(frozen=True, slots=True)
class IpAddress:
    """A global IPv4 address."""

    link: str
    address: str


@dataclass(frozen=True, slots=True)
class DefaultRoute:
    """One next hop of an IPv4 default route in the main table."""

    link: str
    gateway: str


@dataclass(frozen=True, slots=True)
class IpNetwork:
    """The machine's own IPv4 configuration."""

    addresses: tuple[IpAddress, ...] = ()
    default_routes: tuple[DefaultRoute, ...] = ()
    management_links: tuple[str, ...] = ()
    """The netdevs of other hardware than the card's functions, and the VLANs, bonds and bridges of only those."""
    error: str = ""
    """Why it could not be read. That is not in `Observation.unseen`, because no step depends on it."""


@dataclass(frozen=True, slots=True)
class Interface:
    """A row of OVSDB's table Interface."""

    name: str
    type: str = ""
    ofport: int | None = None
    """Positive if the port is in the datapath, -1 if it failed, and None if ovs-vswitchd has not processed it yet."""
    error: str = ""
    ofport_request: int | None = _added(None, rare=True)


@dataclass(frozen=True, slots=True)
class OvsPort:
    """A row of OVSDB's table Port."""

    name: str
    interfaces: tuple[Interface, ...] = ()
    owner: str = ""
    """`external_ids:owner`, which is `OWNER` for the agent's ports."""
    transient: bool = False
    """`other_config:transient`: RHEL's ovs-delete-transient-ports removes such ports before ovs-vswitchd starts."""
    network_manager: bool = False
    """Whether NetworkManager created it (`external_ids:NM.connection.uuid`)."""


@dataclass(frozen=True, slots=True)
class Bridge:
    """A row of OVSDB's table Bridge."""

    name: str
    datapath_type: str = ""
    ports: tuple[OvsPort, ...] = ()
    uplink: str | None = _added(None)
    """`external_ids:bridge-uplink`, which ovnkube uses to find the uplink. Empty if unset, None if not observed."""
    host_ofport: int | None = _added(None, rare=True)
    """The number that the host's port gets when the agent adds it; see `port_number`. None if not observed."""
    host_mac: str | None = _added(None, rare=True)
    """`external_ids:HOST_MAC_KEY`. Empty if unset, None if not observed."""


@dataclass(frozen=True, slots=True)
class OvnSettings:
    """The keys of Open_vSwitch's `external_ids` that the pod of ovnkube reads. Each is empty if unset."""

    encap_ip: str = ""
    encap_override: str = ""
    """The last tunnel address that came from the operator's variables, and was therefore not provisioned."""
    gateway_interface: str = ""
    next_hop: str = ""
    router_subnet: str = ""


@dataclass(frozen=True, slots=True)
class Ovs:
    """The state of Open vSwitch, from its database."""

    bridges: tuple[Bridge, ...] = ()
    hw_offload: str = ""
    """`other_config:hw-offload`, verbatim, or empty if unset."""
    offload_set_under: str = ""
    """The value of `vswitchd` when the agent last changed hw-offload, stored in `external_ids:OFFLOAD_MARK`."""
    vswitchd: str = ""
    """Identifies the running ovs-vswitchd as `<boot id>/<pid>/<start time in clock ticks>`. Empty if it is down."""
    version: str = ""
    pending: bool = False
    """Whether ovs-vswitchd has yet to apply a database change (`next_cfg` is ahead of `cur_cfg`)."""
    ovn: OvnSettings = _added(OvnSettings(), rare=True)


OWNER = "dpu-agent"
"""`external_ids:owner` of the ports that this agent adds."""
OFFLOAD_MARK = "dpu-agent-hw-offload-set-under"
"""A key in Open_vSwitch's external_ids, written together with hw-offload. It identifies the ovs-vswitchd process that
was running then, which needs a restart to apply the setting."""
HOST_MAC_KEY = "dpu-host-mac"
"""The host PF's MAC address, which ovnkube also reads once. Its pod watches this key instead of querying devlink, where
a request can block for as long as the firmware hangs."""


@dataclass(frozen=True, slots=True)
class Flows:
    """Counts of the current Open vSwitch flows to and from the uplink, including tunnels."""

    total: int
    offloaded: int
    """Flows that the card forwards in hardware."""
    on_wire: int = 0
    """Offloaded flows that use the uplink directly. A tunnel flow may be only partly offloaded."""
    of_host: HostFlows | None = _added(None, rare=True)
    """Only counted for the telemetry."""


class Rules(enum.StrEnum):
    """The state of the agent's udev rules on this machine."""

    ABSENT = "absent"
    EDITED = "edited"
    """The file in /etc/udev/rules.d has different content. The MachineConfig owns it, so it is not overwritten."""
    PRESENT = "present"
    UNKNOWN = "unknown"


@dataclass(frozen=True, slots=True)
class Platform:
    """What distinguishes a DPU's ARM side from a host that holds the card (bfscripts' `bffamily`, mlnx-tools)."""

    architecture: str = ""
    product_name: str = ""
    """`/sys/class/dmi/id/product_name`; starts with BlueField on the ARM side."""
    acpi_bluefield: bool = False
    """Whether an SSDT of the firmware has `MLNXBF22` (BlueField-2) or `MLNXBF33` (BlueField-3)."""
    root_port_vendor: str = ""
    """PCI vendor of 0000:00:00.0 in four lower-case hex digits; 15b3 on the ARM side."""


@dataclass(frozen=True, slots=True)
class KnownUplink:
    """The bridge's uplink as the agent last saw it, possibly in an earlier boot; see `plan/known_uplink.py`."""

    bridge: str
    functions: tuple[str, ...]
    """The PCI addresses of its ports: one, or two for a bond."""
    switch_id: str = ""
    """The first port's `phys_switch_id`, which identifies the card. Empty if the driver reported none."""
    host_pf_macs: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class Configuration:
    """The current host configuration, and what the agent has stored: the last good one, and the uplink."""

    current: HostConfig | None = None
    problem: str = ""
    """The error message if `current` is None because the file is invalid."""
    hint: str = ""
    last_good: HostConfig | None = None
    at_boot: bool = True
    """Whether an early stage applies it at the next boot. False for a pod, which starts once the network is in use."""
    known_uplink: KnownUplink | None = _added(None, rare=True)
    assumed: bool = _added(default=False, rare=True)
    """Whether `current` is only the default, because there is no configuration; see `plan/defaults.py`."""


@dataclass(frozen=True, slots=True)
class EarlyFailure:
    """Why the early stage did not put an eswitch into switchdev mode."""

    function: str
    """Empty if the failure applies to all of the card's functions."""
    message: str
    hint: str


@dataclass(frozen=True, slots=True)
class EarlyStage:
    """The result of this boot's early stage."""

    ended: bool = True
    """False if it is still running or was killed, for example after its timeout."""
    failures: tuple[EarlyFailure, ...] = ()
    undone: tuple[EarlyFailure, ...] = _added(())
    """What it skipped and why: a function was in use, or the card's functions did not all appear in time."""
    uplink: tuple[str, ...] = _added((), rare=True)
    """The functions that it waited for, if it gave the others only a few seconds. Empty if it waited for all."""


@dataclass(frozen=True, slots=True)
class BridgeBuilder:
    """The service that creates the machine's bridges at each boot, and its progress."""

    unit: str = ""
    """Its systemd unit, `ovs-configuration.service` or `nmstate.service`. Empty if there is none."""
    ended: bool = False
    failed: bool = False


@dataclass(frozen=True, slots=True)
class Unseen:
    """A part of the machine that could not be observed, with the error and a hint."""

    what: str
    """`devlink`, `ovsdb`, `vswitchd`, `sysfs`, `udev`, `links` or a function's address."""
    message: str
    hint: str


@dataclass(frozen=True, slots=True)
class Observation:
    """The state of the machine at one point in time."""

    boot_id: str = ""
    platform: Platform = Platform()
    functions: tuple[PciFunction, ...] = ()
    netdevs: tuple[Netdev, ...] = ()
    ovs: Ovs | None = None
    """None if the database could not be read; see `unseen`."""
    rules: Rules = Rules.UNKNOWN
    configuration: Configuration = Configuration()
    early: EarlyStage | None = None
    """None if no early stage ran in this boot, as on the first boot, before the agent is installed."""
    other_managers: tuple[str, ...] = ()
    """Signs that another program, such as NVIDIA DPF's agent, manages this DPU. Each is a short name with a path."""
    unseen: tuple[Unseen, ...] = ()
    reboots_asked: int = _added(0)
    """The number of consecutive earlier boots in which the agent requested a reboot."""
    network_setup: str = _added("")
    """The unit that is building the machine's bridges right now (see `BridgeBuilder.unit`), or empty."""
    host_drained: bool = _added(default=False, rare=True)
    """Whether the operator has drained the DPU's host, so that no step can disrupt a workload. Only the running agent
    knows this, from the response to its report."""
    bridge_builder: BridgeBuilder | None = _added(None, rare=True)
    """Read only if the configured bridge is missing or has no uplink."""
    flows: Flows | None = _added(None, rare=True)
    """Read only for an uplink that no card is known to offload. None if not read, or if the query failed."""
    host_port_settings: str | None = _added(None, rare=True)
    """The settings of `dpu-host-port.service`. Empty if it is missing or outdated, None if not observed."""
    dead_flows: int | None = _added(0, rare=True)
    """The number of tc flows that send packets to a netdev that no longer exists. None if the query failed."""
    ip_network: IpNetwork | None = _added(None, rare=True)
    """None if it was not read; see `plan.underlay.needs_addresses`."""
