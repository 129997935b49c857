"""The protocols through which the agent accesses the machine. `dpu/` implements them, and tests use fakes.

All calls block, have a timeout even if the kernel hangs (see `dpu/abandonable.py`), and come from one thread. They
raise `MachineError` if a request is rejected, times out, or needs a missing component. A write whose response was lost
may still have happened, so the caller observes the machine afterwards.
"""

import errno as errnos
from collections.abc import Callable, Collection, Mapping
from contextlib import AbstractContextManager
from dataclasses import dataclass
from typing import Protocol

from dpu_agent.model.observation import (
    BridgeBuilder,
    EarlyStage,
    EswitchMode,
    Flows,
    IpNetwork,
    Netdev,
    Ovs,
    Platform,
    Port,
    Rules,
)
from dpu_shared.card_report import Firmware, HealthReporter
from dpu_shared.errors import UserError

Wake = Callable[[str], None]
"""Called from any thread when something changes, with the name of the source, such as `ovsdb` or `node`."""


class MachineError(UserError):
    """A request to the machine failed or timed out.

    Args:
        message: what is wrong, including the original error from the kernel or database.
        hint: how to fix it.
        errno: the kernel's error number, if any.
        terminal: whether retrying is pointless until the machine changes.

    """

    def __init__(self, message: str, hint: str, *, errno: int | None = None, terminal: bool = False) -> None:
        super().__init__(message, hint)
        self.errno = errno
        self.terminal = terminal

    @property
    def code(self) -> str:
        """The error number's name (`EBUSY`), or an empty string."""
        if self.errno == errnos.EOPNOTSUPP:
            return "EOPNOTSUPP"  # the kernel's name; Python would use ENOTSUP, which has the same number
        return errnos.errorcode.get(self.errno, "") if self.errno is not None else ""


class Watch(Protocol):
    """A running watch on an event source."""

    def close(self) -> None:
        """Stop the watch. No events are delivered afterwards."""
        ...

    @property
    def alive(self) -> bool:
        """False if the watch has stopped by itself and must be restarted."""
        ...


@dataclass(slots=True)
class WaitBudget:
    """The total time for which unused functions may still delay the host's network."""

    seconds: float
    covers: Callable[[str], bool]
    """Returns whether the function with this PCI address is one of them."""

    @property
    def exhausted(self) -> bool:
        return self.seconds <= 0

    def spend(self, seconds: float) -> None:
        self.seconds = max(0.0, self.seconds - seconds)


class Devlink(Protocol):
    """Eswitches and their ports, by PCI address."""

    def limit_waits(self, budget: WaitBudget | None) -> None:
        """Charge the time that the budget's functions block a call, and time out when it is spent. None ends that."""
        ...

    def mode(self, function: str) -> EswitchMode: ...
    def set_switchdev(self, function: str) -> None:
        """Set switchdev mode, which takes seconds on hardware. Errors quote the kernel's message verbatim."""
        ...

    def ports(self, function: str) -> tuple[Port, ...]:
        """See `PciFunction.ports`."""
        ...

    def watch(self, wake: Wake) -> Watch: ...


class Ovsdb(Protocol):
    """The Open vSwitch database. All writes are idempotent."""

    def read(self) -> Ovs:
        """Return the current content. `Ovs.vswitchd` is left empty; see `Sysfs.vswitchd`."""
        ...

    def set_offload(self, *, enabled: bool, under: str) -> None:
        """Set hw-offload, and in the same transaction set `OFFLOAD_MARK` to `under`, or remove it if that is empty."""
        ...

    def add_port(self, bridge: str, netdev: str) -> None: ...
    def move_port(self, source: str, bridge: str, netdev: str) -> None: ...
    def recreate_port(self, bridge: str, netdev: str) -> None: ...
    def remove_port(self, bridge: str, port: str) -> None: ...
    def set_uplink(self, bridge: str, uplink: str) -> None:
        """Set the bridge's `external_ids:bridge-uplink`."""
        ...

    def keep_port_number(self, bridge: str, netdev: str, ofport: int) -> None:
        """Make a port's present number the one that `add_port`, `move_port` and `recreate_port` request."""
        ...

    def record_host_mac(self, bridge: str, mac: str) -> None: ...
    def watch(self, wake: Wake) -> Watch: ...
    def close(self) -> None: ...


class Sysfs(Protocol):
    """Information from /sys, /proc and the machine's files."""

    def boot_id(self) -> str: ...
    def platform(self) -> Platform: ...
    def functions(self) -> tuple[tuple[str, str, str], ...]:
        """Return (address, device ID, driver) for each BlueField function on the PCI bus, sorted by address."""
        ...

    def netdevs(self) -> tuple[Netdev, ...]:
        """Return all netdevs. Fields that come from `Udev` and `Links` are left at their defaults."""
        ...

    def infiniband(self, function: str) -> bool:
        """Return whether the function's port is in InfiniBand mode."""
        ...

    def management_links(self, functions: Collection[str]) -> tuple[str, ...]:
        """Return `IpNetwork.management_links`, given the PCI addresses of the card's functions."""
        ...

    def has_own_vfs(self, function: str) -> bool: ...
    def host_pf_pages(self, function: str) -> int:
        """See `PciFunction.host_pf_pages`."""
        ...

    def lag(self, function: str) -> str:
        """Return the card's link aggregation state for the function, such as `switchdev`, or an empty string."""
        ...

    def network_setup(self) -> str:
        """Return the systemd unit that is building the machine's bridges right now, or an empty string."""
        ...

    def vswitchd(self) -> str:
        """See `Ovs.vswitchd`. Empty if ovs-vswitchd is not running."""
        ...

    def watch(self, wake: Wake) -> Watch:
        """Call `wake` when the current ovs-vswitchd process exits. The watch then stops.

        Raises:
            MachineError: ovs-vswitchd is not running, or cannot be watched.

        """
        ...

    def early(self) -> EarlyStage | None:
        """Return the result of this boot's early stage, or None if it did not run."""
        ...

    def reboots_asked(self) -> int:
        """Return the number of consecutive earlier boots in which the agent requested a reboot."""
        ...

    def other_managers(self) -> tuple[str, ...]: ...


class Udev(Protocol):
    """udev: its database, and the agent's rules."""

    def rules(self) -> Rules: ...
    def unmanaged(self, netdev: str) -> bool: ...
    def awaits(self, netdev: str) -> bool:
        """See `Netdev.awaits_udev`. Also true if the netdev was just removed or renamed; an event will follow."""
        ...

    def install_rules(self) -> None: ...
    def trigger(self, netdev: str) -> None:
        """Apply the rules to the netdev as if it had just been added, and wait for udev to finish."""
        ...

    def settle(self, seconds: float | None = None) -> None:
        """Wait until udev has processed all queued events. `seconds` replaces the default timeout."""
        ...

    def watch(self, wake: Wake) -> Watch: ...


class Links(Protocol):
    """Links, addresses and routes, over rtnetlink."""

    def carrying(self) -> frozenset[str]:
        """Names of netdevs with a global address or a default route."""
        ...

    def ip_network(self) -> IpNetwork:
        """Return the addresses and default routes."""
        ...

    def lent(self, netdev: str) -> bool:
        """Return whether the netdev is the parent of a link in another namespace, such as a pod's macvlan."""
        ...

    def ingress_blocks(self) -> Mapping[int, int]:
        """Return `Netdev.ingress_block` by ifindex, for the netdevs that have one."""
        ...

    def without_ingress_qdisc(self, netdev: str) -> AbstractContextManager[bool]:
        """Delete the netdev's ingress qdisc with its rules, and add one after the block. Yields whether it had one."""
        ...

    def flush_block(self, block: int) -> None:
        """Delete all rules in a shared tc block."""
        ...

    def set_link(self, netdev: str, *, up: bool, mtu: int | None) -> None: ...
    def watch(self, wake: Wake) -> Watch:
        """Call `wake` when a link changes. udev has no event for a lost carrier."""
        ...


class Services(Protocol):
    """systemd."""

    def restart_vswitchd(self) -> None: ...
    def install_host_port_service(self, settings: str) -> None: ...
    def host_port_settings(self) -> str:
        """See `Observation.host_port_settings`."""
        ...

    def early_stage_pending(self) -> bool:
        """Return whether this boot's early stage is still queued or running."""
        ...

    def bridge_builder(self) -> BridgeBuilder:
        """Return which component is responsible for creating the machine's bridges."""
        ...


class Datapath(Protocol):
    """ovs-vswitchd's control socket. `recount` can be called from any thread."""

    def ping(self) -> None:
        """Raise MachineError if ovs-vswitchd is running but does not respond."""
        ...

    def release(self, netdev: str) -> None:
        """Remove the netdev from the kernel datapath, if it is there."""
        ...

    def dead_flows(self, ports: Mapping[str, int]) -> int | None:
        """See `Observation.dead_flows`. `ports` has each port's ifindex by name; a change causes a new count."""
        ...

    def purge(self) -> None:
        """Delete all flows from the datapath, including the offloaded ones."""
        ...

    def flows(self, uplink: str) -> Flows:
        """Count the flows to and from the uplink and tunnels. This is costly for ovs-vswitchd, so it is cached."""
        ...

    def recount(self, uplink: str, bridge: str) -> Flows:
        """Like `flows`, but without the cache, and also by direction."""
        ...


class Card(Protocol):
    """The card's telemetry. It shares nothing with the other parts, so it can be used from another thread."""

    def firmware(self, function: str) -> Firmware: ...
    def health(self, function: str) -> tuple[HealthReporter, ...]: ...
    def speed(self, netdev: str) -> int | None:
        """Return the link's speed in Mbit/s, or None if it has none."""
        ...


@dataclass(frozen=True, slots=True)
class Machine:
    """The interfaces to one machine."""

    devlink: Devlink
    ovsdb: Ovsdb
    sysfs: Sysfs
    udev: Udev
    links: Links
    services: Services
    datapath: Datapath
    card: Card
