"""Reads the platform, PCI functions, netdevs, processes and signs of other agents from /sys, /proc and files."""

import errno
import os
import re
from collections.abc import Collection
from dataclasses import replace
from io import FileIO
from pathlib import Path

from dpu_agent.dpu import early, reboots
from dpu_agent.dpu.abandonable import AbandonableCalls
from dpu_agent.dpu.events import Events
from dpu_agent.dpu.syscalls import open_pidfd
from dpu_agent.machine import MachineError, Wake, Watch
from dpu_agent.model.observation import EarlyStage, Lacp, Netdev, Platform
from dpu_agent.paths import Paths
from dpu_shared.pci_ids import KNOWN_BLUEFIELDS, MELLANOX

_ACPI_MARKS = (b"MLNXBF22", b"MLNXBF33")  # bfscripts' bffamily: BlueField-2, BlueField-3
_PCI_ADDRESS = re.compile(r"[0-9a-f]{4,}:[0-9a-f]{2}:[0-9a-f]{2}\.[0-7]")
_UP = 0x1  # IFF_UP
_DEFAULTED = 0x40  # LACP_STATE_DEFAULTED in linux/if_bonding.h: no LACPDU has arrived, or the last one has expired
SECONDS = 10.0
"""Timeout for files that wait for a lock: a netdev's port name for RTNL, and the LAG state for the driver's."""

_VSWITCHD = "ovs-vswitchd"
_NETWORK_SETUP = ("ovs-configuration.service", "nmstate-configuration.service", "nmstate.service")
"""The units that build bridges: OpenShift's `configure-ovs.sh`, or nmstate, which rolls back all its changes if the
result differs from the desired state. A unit is running if its cgroup has a process."""
_OURS = b"dpu-network-operator"
"""Every file that this project installs on a DPU contains this string as part of a path (see systemd/)."""
_OUR_LAUNCHER = b"from dpu_agent.cli import"
"""In the script that pip, pipx and uv generate for the command, wherever they install it."""
_FOREIGN = (
    ("NVIDIA DPF's agent", "/opt/dpf/dpuagent"),
    ("another dpu-agent.service", "/etc/systemd/system/dpu-agent.service"),
    ("another dpu-agent.service", "/run/systemd/system/dpu-agent.service"),
    ("another dpu-agent.service", "/usr/local/lib/systemd/system/dpu-agent.service"),
    ("another dpu-agent.service", "/usr/lib/systemd/system/dpu-agent.service"),
    ("another dpu-agent", "/usr/local/bin/dpu-agent"),
)
"""Where NVIDIA DPF installs its agent on BFB (the first entry) and on RHCOS (the others). Ours has the same name."""
_SEARCH_LIMIT = 65536  # bytes of a file to search for _OURS, which appears in the first lines


class MachineSysfs:
    """Implements `machine.Sysfs`.

    Args:
        paths: the machine's directories.
        ovs: Open vSwitch's run directory, or None for the default.

    """

    def __init__(self, paths: Paths, *, ovs: Path | None = None) -> None:
        self._paths = paths
        self._ovs = ovs or paths.run / "openvswitch"
        self._calls = AbandonableCalls(
            "Wait: a driver may be resetting. If this persists, see `dmesg`, and reboot the DPU."
        )

    def boot_id(self) -> str:
        path = self._paths.proc / "sys/kernel/random/boot_id"
        found = _text(path)
        if not found:
            raise MachineError(f"The boot id cannot be read from {path}.", "Give the agent the machine's own /proc.")
        return found

    def platform(self) -> Platform:
        sys = self._paths.sys
        return Platform(
            architecture=os.uname().machine,
            product_name=_text(sys / "class/dmi/id/product_name"),
            acpi_bluefield=any(
                mark in _bytes(table, limit=-1)
                for table in sys.glob("firmware/acpi/tables/SSDT*")
                for mark in _ACPI_MARKS
            ),
            root_port_vendor=_hex(sys / "bus/pci/devices/0000:00:00.0/vendor"),
        )

    def functions(self) -> tuple[tuple[str, str, str], ...]:
        found = []
        for folder in self._listing(self._paths.sys / "bus/pci/devices"):
            device = _hex(folder / "device")
            if device not in KNOWN_BLUEFIELDS or _hex(folder / "vendor") != MELLANOX or (folder / "physfn").exists():
                continue
            found.append((folder.name, device, _link_target(folder / "driver")))
        return tuple(sorted(found))

    def netdevs(self) -> tuple[Netdev, ...]:
        return self._calls.run("/sys/class/net", self._netdevs, seconds=SECONDS)

    def _netdevs(self) -> tuple[Netdev, ...]:
        folders = self._listing(self._paths.sys / "class/net")
        # The directory also has plain files (bonding_masters), and a netdev can disappear before it is read.
        netdevs = [_netdev(folder) for folder in folders if folder.is_dir()]
        found = {each.name: each for each in netdevs if each is not None}
        self._add_upper(found)
        return tuple(sorted(found.values(), key=lambda each: each.ifindex))

    def _add_upper(self, found: dict[str, Netdev]) -> None:
        """Fill in the upper devices of the card's netdevs, recursively, and skip the node's many other netdevs.

        Netdevs that share a bond with the card's ports are included, because they determine whether it can be
        offloaded.
        """
        card = {each.name for each in found.values() if each.function}
        todo = sorted(card)
        while todo:
            name = todo.pop()
            here = f"{self._paths.sys}/class/net/{name}"
            upper = tuple(each for each in _adjacent_links(here, "upper") if each in found)
            found[name] = replace(found[name], upper=upper)
            if name not in card:
                _add_kind(found, name, here)
            elif upper:
                found[name] = replace(found[name], lacp=_lacp(here))
            # An upper device that has its kind has been visited.
            todo += [each for each in upper if each not in card and not found[each].kind]

    def management_links(self, functions: Collection[str]) -> tuple[str, ...]:
        folder = self._paths.sys / "class/net"

        def is_management(name: str) -> bool:
            device = folder / name / "device"
            if device.exists():
                # A subfunction's device is below that of its PCI function.
                return set(device.resolve().parts).isdisjoint(functions)
            lowers = _adjacent_links(str(folder / name), "lower")
            return bool(lowers) and all(map(is_management, lowers))

        return tuple(each.name for each in self._listing(folder) if is_management(each.name))

    def infiniband(self, function: str) -> bool:
        ports = self._paths.sys.glob(f"bus/pci/devices/{function}/infiniband/*/ports/*/link_layer")
        return [_text(each) for each in ports] == ["InfiniBand"]

    def has_own_vfs(self, function: str) -> bool:
        # Reading sriov_numvfs would wait for the device's lock, which a probing driver holds (drivers/pci/iov.c).
        return (self._paths.sys / "bus/pci/devices" / function / "virtfn0").is_symlink()

    def host_pf_pages(self, function: str) -> int:
        pages = _text(self._paths.sys / "kernel/debug/mlx5" / function / "pages/fw_pages_host_pf")
        return int(pages) if pages.isdecimal() else 0

    def lag(self, function: str) -> str:
        return self._calls.run(f"The LAG state of {function}", lambda: self._lag(function), seconds=SECONDS)

    def _lag(self, function: str) -> str:
        folder = self._paths.sys / "kernel/debug/mlx5" / function / "lag"
        state = _text(folder / "state")
        return _text(folder / "type") if state == "active" else state

    def network_setup(self) -> str:
        return next(
            (
                unit
                for unit in _NETWORK_SETUP
                for groups in ("fs/cgroup", "fs/cgroup/systemd")
                if _text(self._paths.sys / groups / "system.slice" / unit / "cgroup.procs")
            ),
            "",
        )

    def reboots_asked(self) -> int:
        return reboots.count_requests(self._paths.root, self.boot_id())

    def vswitchd(self) -> str:
        pid = _text(self._ovs / f"{_VSWITCHD}.pid")
        if not pid.isdecimal():
            return ""
        # The format is `pid (comm) state …`, where comm can contain anything. Field 22 is the start time (proc(5)).
        before, _, after = _text(self._paths.proc / pid / "stat").rpartition(")")
        words = after.split()
        if before.partition("(")[2] != _VSWITCHD or len(words) < 20 or words[0] in ("Z", "X"):
            return ""  # the pid file is stale, and the pid may have been reused
        return f"{self.boot_id()}/{pid}/{words[19]}"

    def watch(self, wake: Wake) -> Watch:
        """See `machine.Sysfs`. This watches the process, because a crash changes neither the pid file nor OVSDB."""
        hint = "See `systemctl status ovs-vswitchd`; the agent's container needs the host PID namespace (`--pid=host`)."
        named = self.vswitchd()
        if not named:
            raise MachineError("ovs-vswitchd is not running.", hint)
        try:
            descriptor = open_pidfd(int(named.split("/")[1]))
        except OSError as error:
            raise MachineError(f"The ovs-vswitchd process cannot be watched: {error.strerror}.", hint) from error
        if self.vswitchd() != named:
            os.close(descriptor)  # the pid may have been reused before it was opened
            raise MachineError("ovs-vswitchd has just exited.", hint)
        return Events("vswitchd", descriptor, _raise_exited, wake, lambda: os.close(descriptor))

    def early(self) -> EarlyStage | None:
        return early.read(self._paths.run)

    def other_managers(self) -> tuple[str, ...]:
        found: dict[tuple[int, int], str] = {}
        for what, where in _FOREIGN:
            try:
                path = self._paths.file(where)
                state = path.stat()
            except OSError:
                continue
            # A file that has two of these paths counts once. Masked units (links to /dev/null) and empty files do not
            # count.
            if not path.is_file() or not state.st_size or _is_ours(path):
                continue
            found.setdefault((state.st_dev, state.st_ino), f"{what} ({where})")
        return tuple(found.values())

    def _listing(self, folder: Path) -> list[Path]:
        try:
            return sorted(folder.iterdir())
        except FileNotFoundError:
            return []  # for example, a machine without a PCI bus
        except OSError as error:
            raise MachineError(
                f"{folder} cannot be read: {error.strerror}.",
                "Give the agent the machine's own /sys, and run it as root.",
            ) from error


def _is_ours(path: Path) -> bool:
    start = _bytes(path)
    return _OURS in start or _OUR_LAUNCHER in start


def _raise_exited() -> bool:
    """Stop the watch: a pidfd becomes readable only when the process has exited."""
    raise ProcessLookupError(errno.ESRCH, os.strerror(errno.ESRCH))


def _add_kind(found: dict[str, Netdev], name: str, folder: str) -> None:
    """Fill in the kind of an upper device. For a bond, also fill in its mode, and link its other members to it."""
    kind = _kind(folder)
    if kind != "bond":
        found[name] = replace(found[name], kind=kind)
        return
    mode = _text(f"{folder}/bonding/mode").partition(" ")[0]
    found[name] = replace(found[name], kind=kind, bond_mode=mode)
    for member in _adjacent_links(folder, "lower"):
        if member in found and not found[member].upper:
            found[member] = replace(found[member], upper=(name,))


def _netdev(folder: Path) -> Netdev | None:
    # Strings are faster than Path objects. An observation reads a hundred of these files, and delays the network at
    # boot.
    here = str(folder)
    index = _text(f"{here}/ifindex")
    if not index.isdecimal():
        return None
    device = folder / "device"
    physical = device.exists()
    flags = _text(f"{here}/flags")
    mtu = _text(f"{here}/mtu")
    found = Netdev(
        name=folder.name,
        ifindex=int(index),
        mac=_text(f"{here}/address").lower(),
        mtu=int(mtu) if mtu.isdecimal() else 0,
        up=bool(int(flags, 16) & _UP) if flags else False,
        operstate=_text(f"{here}/operstate"),
        # Both files always exist, and return EOPNOTSUPP if the driver has no such value. Skip virtual netdevs, of which
        # a node has hundreds.
        phys_port_name=_text(f"{here}/phys_port_name") if physical else "",
        phys_switch_id=_text(f"{here}/phys_switch_id") if physical else "",
        function=_function(device) if physical else "",
    )
    # If it was renamed or removed meanwhile, its missing files would read as a link that is down. An event follows.
    return found if not physical or _text(f"{here}/ifindex") == index else None


def _adjacent_links(here: str, side: str) -> list[str]:
    """Return a netdev's upper or lower devices, including ports, from its `upper_NAME` or `lower_NAME` symlinks."""
    try:
        with os.scandir(here) as entries:
            return sorted(each.name.removeprefix(f"{side}_") for each in entries if each.name.startswith(f"{side}_"))
    except OSError:
        return []


def _lacp(here: str) -> Lacp:
    """Read a member's LACP state. In other bond modes, these files contain `N/A` (bond_sysfs_slave.c)."""
    state = _text(f"{here}/bonding_slave/ad_actor_oper_port_state")
    if not state.isdecimal():
        return Lacp.OK
    if int(state) & _DEFAULTED:
        return Lacp.NO_PARTNER
    active = _text(f"{here}/master/bonding/ad_aggregator")
    return Lacp.OK if active in ("", _text(f"{here}/bonding_slave/ad_aggregator_id")) else Lacp.OTHER_PARTNER


def _kind(here: str) -> str:
    lines = _text(f"{here}/uevent").splitlines()
    return next((line.removeprefix("DEVTYPE=") for line in lines if line.startswith("DEVTYPE=")), "other")


def _function(device: Path) -> str:
    """Return the PCI address of a netdev's device, or an empty string if the device is not itself a PCI function."""
    name = device.resolve().name
    return name if _PCI_ADDRESS.fullmatch(name) else ""


def _link_target(link: Path) -> str:
    try:
        return link.readlink().name
    except OSError:
        return ""


def _hex(path: Path) -> str:
    """Normalize a PCI ID: `0x15b3` becomes `15b3`."""
    return _text(path).removeprefix("0x").lower()


def _text(path: Path | str) -> str:
    try:
        with FileIO(path) as file:
            return file.readall().decode(errors="replace").strip()
    except OSError:
        return ""


def _bytes(path: Path, *, limit: int = _SEARCH_LIMIT) -> bytes:
    try:
        with path.open("rb") as file:
            return file.read(limit)
    except OSError:
        return b""
