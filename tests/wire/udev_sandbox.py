"""Evaluates rules with the real udev in a sandbox: private mounts, an empty network namespace and a fake /sys.

`udevadm test` reads rules as udevd does, and prints the properties and the name that an event results in. It would
rename a real netdev that had the same index, but the sandbox has none.
"""

import os
import re
import shutil
import subprocess
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path

from tools.programs import debs, workstation

NET_SETUP_LINK = "80-net-setup-link.rules"
FUNCTION = "devices/pci0000:00/0000:00:00.0/0000:03:00.0"
_FOLDERS = ("/etc/udev", "/usr/lib/udev/rules.d", "/lib/udev/rules.d", "/usr/local/lib/udev/rules.d")
_NAME_ASSIGNED = r":\d+ NAME(?: '|=.*: Set network interface name: )([^'\n]*)"
"""What udev logs after the name of a rules file, in its older and in its newer form."""
INDEX = 2147480000  # no real netdev has this index


@dataclass(frozen=True)
class Verdict:
    """The result of one udev event."""

    name: str
    """The netdev's name after the event."""
    properties: dict[str, str]
    given: list[str]
    """Names that the rules under test assigned. This udev applies them only for `add` events."""
    complaints: list[str]
    """udev's warnings about the rules file itself."""

    @property
    def unmanaged(self):
        return self.properties.get("NM_UNMANAGED") == "1"


@dataclass
class Sandbox:
    """A fake netdev and the rules to evaluate for it.

    Args:
        folder: an empty folder for the sandbox's files.
        rules: file contents by name. systemd's own 80-net-setup-link.rules is always added.

    """

    folder: Path
    rules: dict[str, str]
    phys_port_name: str | None = "c1pf0"
    name: str = "eth4"
    systemd_name: str = ""
    """The name (ID_NET_NAME) that systemd's net_setup_link would assign. It cannot inspect a fake netdev."""
    vendor: str = "0x15b3"
    driver: str = "mlx5_core"
    others: Mapping[str, str] = field(default_factory=dict)

    def event(self, action="add"):
        for name in ("sys", "run", "empty"):
            shutil.rmtree(self.folder / name, ignore_errors=True)
            (self.folder / name).mkdir()
        self._sys()
        rules = self.folder / "run/udev/rules.d"
        rules.mkdir(parents=True)
        own = part(f"lib/udev/rules.d/{NET_SETUP_LINK}")
        # The builtin cannot find the fake netdev, so replace it with the result that it would have given.
        imports = 'IMPORT{builtin}="net_setup_link"'
        text = own.read_text()
        assert imports in text
        assignment = f'ENV{{ID_NET_NAME}}="{self.systemd_name}"' if self.systemd_name else ""
        (rules / NET_SETUP_LINK).write_text(text.replace(imports, assignment))
        for name, content in {**self.rules, **self.others}.items():
            (rules / name).write_text(content)
        return self._run_rules(action)

    def _sys(self):
        sys = self.folder / "sys"
        function = sys / FUNCTION
        netdev = function / "net" / self.name
        netdev.mkdir(parents=True)
        for path in ("class/net", "bus/pci", f"bus/pci/drivers/{self.driver}"):
            (sys / path).mkdir(parents=True, exist_ok=True)
        _files(function, vendor=self.vendor, device="0xa2d6", uevent=f"DRIVER={self.driver}")
        _files(function.parent, vendor="0x15b3", device="0x1978", uevent="DRIVER=pcieport")
        _files(netdev, uevent=f"INTERFACE={self.name}\nIFINDEX={INDEX}", ifindex=str(INDEX), type="1")
        if self.phys_port_name is not None:
            _files(netdev, phys_port_name=self.phys_port_name)
        (function / "driver").symlink_to(f"/sys/bus/pci/drivers/{self.driver}")
        for device in (function, function.parent):
            (device / "subsystem").symlink_to("/sys/bus/pci")
        (netdev / "subsystem").symlink_to("/sys/class/net")
        (netdev / "device").symlink_to(f"/sys/{FUNCTION}")
        (sys / "class/net" / self.name).symlink_to(f"/sys/{FUNCTION}/net/{self.name}")

    def _run_rules(self, action):
        workstation.require({"mount": "mount"})
        script = ["set -e", "mount --make-rprivate /"]
        script += [f'[ ! -d {folder} ] || mount --bind "$ROOM/empty" {folder}' for folder in _FOLDERS]
        script += ['mount --bind "$ROOM/sys" /sys', 'mount --bind "$ROOM/run" /run']
        script.append('exec "$UDEVADM" test --action="$ACTION" "/sys/class/net/$NETDEV"')
        done = subprocess.run(
            [*workstation.unshare("--mount", "--net"), "sh", "-c", "\n".join(script)],
            env={
                "PATH": os.environ["PATH"],
                **udev().environment,
                "SYSTEMD_LOG_LEVEL": "debug",  # no longer the default of `udevadm test`
                "SYSTEMD_DEVICE_VERIFY_SYSFS": "0",
                "ROOM": str(self.folder),
                "UDEVADM": udev().program("udevadm"),
                "ACTION": action,
                "NETDEV": self.name,
            },
            capture_output=True,
            text=True,
            timeout=60,
            check=False,
        )
        assert done.returncode == 0, done.stderr
        lines = (line.strip().partition("=") for line in done.stdout.splitlines())
        properties = {key: value for key, equals, value in lines if equals}
        # Warnings look like `/run/udev/rules.d/FILE:LINE message`. Lines without the colon only log progress.
        complaints = [
            line
            for line in done.stderr.splitlines()
            if any(f"{name}:" in line for name in self.rules)
            and any(word in line for word in ("nvalid", "nknown", "ignoring", "xpected", "unused", "No "))
        ]
        given = [name for file in self.rules for name in re.findall(re.escape(file) + _NAME_ASSIGNED, done.stderr)]
        # A newer udevadm only reports the new name, and INTERFACE keeps the old one.
        renamed = re.search(r"^Network interface name:\n +(.+)", done.stdout, re.MULTILINE)
        return Verdict(renamed[1] if renamed else properties["INTERFACE"], properties, given, complaints)


def udev():
    return debs.files_of("udevadm", ("udev",))


def part(path):
    """Return a file of the udev package. Newer releases keep it under /usr."""
    return next(found for found in (udev().root / path, udev().root / "usr" / path) if found.exists())


def _files(folder, **contents):
    for name, text in contents.items():
        (folder / name).write_text(text + "\n")
