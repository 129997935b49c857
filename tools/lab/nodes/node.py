"""`Node`: a machine with a real kubelet, which tests switch on and off and run commands on."""

import subprocess
import sys
from collections.abc import Mapping
from pathlib import Path

from tools.lab.nodes import power, system
from tools.programs import directories, processes
from tools.programs.errors import LabError
from tools.programs.waiting import eventually

_PATH = "PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"


class Node:
    """A node whose disk is a directory. What it writes there survives a power cut."""

    def __init__(self, folder: Path, number: int, files: Mapping[str, str]) -> None:
        self.name = folder.name
        self.folder = folder
        self.number = number
        self._power: processes.Process | None = None
        for path, text in files.items():
            file = folder / "disk" / path.lstrip("/")
            file.parent.mkdir(parents=True, exist_ok=True)
            file.write_text(text)
        for name in ("containerd", "overlay"):
            (folder / name).mkdir()
        for name in ("disk", "containerd"):
            system.hand_over(folder / name)

    @property
    def running(self) -> bool:
        return self._power is not None and self._power.alive()

    @property
    def pid(self) -> int:
        """The PID of the running node's systemd, as this machine sees it."""
        return int((self.folder / power.PID_FILE).read_text())

    def path(self, path: str) -> Path:
        """Return where this machine finds a file of the running node. Absolute links in `path` would leave the node."""
        return Path(f"/proc/{self.pid}/root{path}")

    def boot(self) -> None:
        """Switch the node on, and return when its systemd responds."""
        (self.folder / power.PID_FILE).unlink(missing_ok=True)
        arguments = (self.folder, system.system(), self.number)
        command = ["unshare", "--mount", sys.executable, "-m", power.__name__, *map(str, arguments)]
        supply = self._power = processes.start(
            "power", command, self.folder, cwd=directories.REPOSITORY, orphaned="TERM"
        )

        def responds() -> bool:
            if not supply.alive():
                raise LabError(f"The node {self.name} did not boot:\n{supply.log_tail()}\n", "Fix that and try again.")
            return self._run("[ -d /run/systemd/system ] && [ -e /run/boot_id ]").returncode == 0

        eventually(responds, f"{self.name} to boot", retry=(FileNotFoundError,), on_timeout=supply.log_tail)

    def cut_power(self) -> None:
        """Kill all of the node's processes at once."""
        if self._power is not None:
            self._power.stop(grace=300)  # SIGKILL would interrupt its cleanup
            self._power = None

    def shut_down(self) -> None:
        """Power off in an orderly way, in which the kubelet stops its pods."""
        self.sh("systemd-run --quiet --no-block systemctl poweroff")
        eventually(lambda: not self.running, f"{self.name} to power off", timeout=180)
        self.cut_power()

    def sh(self, command: str) -> str:
        """Run a shell command on the node and return its output. Raises LabError if it fails."""
        done = self._run(command)
        if done.returncode:
            raise LabError(f"On {self.name}, this exited with {done.returncode}: {command}\n{done.stderr}", "")
        return done.stdout

    def journal(self, lines: int = 40) -> str:
        """Return the last lines that the node's services have logged in this boot."""
        return self._run(f"journalctl --no-pager --lines={lines}").stdout if self.running else "(switched off)"

    def _run(self, command: str) -> "subprocess.CompletedProcess[str]":
        init = (self.folder / power.PID_FILE).read_text()
        enter = ["nsenter", f"--target={init}", "--all", "env", "-i", _PATH]
        return subprocess.run([*enter, "sh", "-c", command], capture_output=True, text=True, check=False)
