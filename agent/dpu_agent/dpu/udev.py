"""Watches udev events, reads the udev database, and installs the agent's rules.

pyudev provides the events and the database. It has no interface to rules or to the event queue, so these use `udevadm`
and udev's files.
"""

import time
from pathlib import Path
from typing import Any

import pyudev

from dpu_agent.dpu.commands import Commands
from dpu_agent.dpu.events import Events
from dpu_agent.machine import MachineError, Wake, Watch
from dpu_agent.model.observation import Rules
from dpu_agent.paths import Paths

RULES = Path(__file__).resolve().parents[1] / "rules" / "82-dpu-network-operator.rules"
RELOAD_SECONDS = 20.0
TRIGGER_SECONDS = 60.0
"""Timeout for all queued events up to the netdev's own. udevd's limit is 180 s; the agent observes again before that.
"""
SETTLE_SECONDS = 20.0
_REMEDY = "See `systemctl status systemd-udevd.service` on the DPU; the agent's container needs the machine's /run."
_FOLDERS = ("/run/udev/rules.d", "/usr/local/lib/udev/rules.d", "/usr/lib/udev/rules.d", "/lib/udev/rules.d")
"""The directories after /etc/udev/rules.d, in the order of udev(7). The first file with a given name wins."""


def packaged_rules() -> bytes:
    """Return the rules file that ships with the agent."""
    return RULES.read_bytes()


class MachineUdev:
    """Implements `machine.Udev`."""

    def __init__(self, paths: Paths, commands: Commands) -> None:
        self._paths = paths
        self._commands = commands
        self._context: Any = None

    def rules(self) -> Rules:
        wanted = packaged_rules()
        administrators = self._read("/etc/udev/rules.d")
        if administrators is not None:
            return Rules.PRESENT if administrators == wanted else Rules.EDITED
        effective = next((found for folder in _FOLDERS if (found := self._read(folder)) is not None), None)
        # Different content outside /etc comes from another release, and is overridden by a file in /run.
        return Rules.PRESENT if effective == wanted else Rules.ABSENT

    def unmanaged(self, netdev: str) -> bool:
        device = self._device(netdev)
        return device is not None and device.properties.get("NM_UNMANAGED") == "1"

    def awaits(self, netdev: str) -> bool:
        device = self._device(netdev)
        return device is None or not device.is_initialized

    def _device(self, netdev: str) -> Any:
        """Return the netdev as a `pyudev.Device`, or None if it was removed or renamed."""
        # Without a database, libudev would report every device as not yet initialized.
        if not (self._paths.run / "udev/data").is_dir():
            raise MachineError("udev's database does not exist.", _REMEDY)
        if self._context is None:
            self._context = _new_context()
        try:
            return pyudev.Devices.from_name(self._context, "net", netdev)
        except pyudev.DeviceNotFoundError:
            return None

    def install_rules(self) -> None:
        folder = self._paths.run / "udev/rules.d"
        fresh = folder / f".{RULES.name}.new"  # udevd reads only names that end with .rules
        try:
            folder.mkdir(parents=True, exist_ok=True)
            fresh.write_bytes(packaged_rules())
            fresh.chmod(0o644)
            fresh.replace(folder / RULES.name)
        except OSError as error:
            raise MachineError(
                f"The udev rules cannot be written to {folder}: {error.strerror}.", "Run the agent as root."
            ) from error
        self._commands.run("udevadm", "control", "--reload", seconds=RELOAD_SECONDS, hint=_REMEDY)

    def trigger(self, netdev: str) -> None:
        # udev assigns names only on `add`. Do not use `--settle`: udevadm 252 waits forever for a netdev that the event
        # renames.
        where = f"/sys/class/net/{netdev}"
        self._commands.run("udevadm", "trigger", "--action=add", where, seconds=TRIGGER_SECONDS, hint=_REMEDY)
        self._commands.run("udevadm", "settle", "--timeout=50", seconds=TRIGGER_SECONDS, hint=_REMEDY)

    def settle(self, seconds: float | None = None) -> None:
        limit = SETTLE_SECONDS if seconds is None else seconds
        began = time.monotonic()
        while (self._paths.run / "udev/queue").exists():  # exists while events are queued
            waited = time.monotonic() - began
            if waited > limit:
                raise MachineError(f"udev has not handled all events within {limit:g} s.", _REMEDY)
            # Poll less often as the wait grows: at boot, this process has priority over the udev that it waits for.
            time.sleep(min(0.02 + waited / 10, 0.5))

    def watch(self, wake: Wake) -> Watch:
        """Call `wake` after udev has processed an event for a physical netdev.

        Raises:
            MachineError: udev is not running, or its events cannot be monitored.

        """
        if not (self._paths.run / "udev/control").exists():
            raise MachineError("udev is not running.", _REMEDY)
        try:
            # Another thread reads the events, and threads must not share a libudev context.
            monitor = pyudev.Monitor.from_netlink(_new_context(), source="udev")
            monitor.filter_by("net")
            monitor.start()
        except OSError as error:
            raise MachineError(f"udev's events cannot be monitored: {error}.", _REMEDY) from error
        return Events("udev", monitor.fileno(), lambda: _next_matters(monitor), wake, lambda: None)

    def _read(self, folder: str) -> bytes | None:
        """Return the rules file in a directory: None if it is missing, and empty if it is masked with /dev/null."""
        name = f"{folder}/{RULES.name}"
        try:
            return self._paths.file(name).read_bytes()
        except FileNotFoundError:
            return None
        except OSError as error:
            raise MachineError(
                f"{error.filename or name} cannot be read: {error.strerror}.", "Run the agent as root."
            ) from error


def _next_matters(monitor: Any) -> bool:
    device = monitor.poll(timeout=0)
    return device is not None and is_relevant_event(device.device_path)


def is_relevant_event(device_path: str) -> bool:
    """Return whether a netdev's event may be relevant. Virtual netdevs, such as those of pods, are not."""
    return not device_path.startswith("/devices/virtual/")


def _new_context() -> Any:
    try:
        return pyudev.Context()
    except (ImportError, OSError) as error:
        raise MachineError(f"libudev cannot be loaded: {error}.", "Use the agent's image.") from error
