"""Apply a MachineConfig to the virtual DPU as OpenShift's machine-config-daemon does (pkg/daemon/update.go)."""

import base64
import io
import shlex
import tarfile
from collections.abc import Mapping
from typing import Any

from dpu_operator.plan.delivery.ignition import decode
from tools.virtual_dpu.qemu.vm import DpuVm

Files = Mapping[str, tuple[int, bytes]]
"""Mode and contents by path."""
UNITS = "/etc/systemd/system"


class Daemon:
    """Writes a rendered MachineConfig and removes stale files. Units start and stop only at the next reboot."""

    def __init__(self, vm: DpuVm) -> None:
        self._vm = vm
        self._files: Files = {}
        self._enabled: frozenset[str] = frozenset()

    def write(self, machine_config: Mapping[str, Any] | None) -> None:
        """Update the machine's files to match this MachineConfig. None removes them all."""
        config = (machine_config or {}).get("spec", {}).get("config", {})
        files = files_of(config)
        units = config.get("systemd", {}).get("units", [])
        enabled = frozenset(unit["name"] for unit in units if unit.get("enabled"))
        commands = ["set -e", "base64 -d | tar -x -C / --no-overwrite-dir"]
        if gone := self._enabled - enabled:
            commands.insert(1, f"systemctl disable --quiet --no-reload {shlex.join(sorted(gone))}")
        if stale := self._files.keys() - files.keys():
            commands.append(f"rm -f {shlex.join(sorted(stale))}")
        if enabled:
            commands.append(f"systemctl enable --quiet --no-reload {shlex.join(sorted(enabled))}")
        commands.append("sync")
        done = self._vm.run("\n".join(commands), stdin=base64.b64encode(_tar(files)).decode())
        assert done.ok, done.stderr
        self._files = files
        self._enabled = enabled


def files_of(config: Mapping[str, Any]) -> Files:
    """Return the files, units and drop-ins that a configuration writes to disk."""
    found = {
        file["path"]: (file.get("mode", 0o644), decode(file["contents"]))
        for file in config.get("storage", {}).get("files", [])
    }
    for unit in config.get("systemd", {}).get("units", []):
        if unit.get("contents"):
            found[f"{UNITS}/{unit['name']}"] = (0o644, unit["contents"].encode())
        for dropin in unit.get("dropins", []):
            found[f"{UNITS}/{unit['name']}.d/{dropin['name']}"] = (0o644, dropin["contents"].encode())
    return found


def _tar(files: Files) -> bytes:
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w") as archive:
        for path, (mode, contents) in files.items():
            entry = tarfile.TarInfo(path.lstrip("/"))
            entry.mode = mode
            entry.size = len(contents)
            archive.addfile(entry, io.BytesIO(contents))
    return packed.getvalue()
