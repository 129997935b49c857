"""Start and stop processes without leaking any, and without ever signalling an unrelated one.

Each process is recorded in a JSON file with its PID *and* its start time from /proc, because PIDs are reused. Processes
die with their parent (PR_SET_PDEATHSIG, through setpriv) unless `detach` is set, as in `dpu-lab up`.
"""

import json
import os
import shutil
import signal
import subprocess
import time
from collections.abc import Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import asdict, dataclass
from pathlib import Path

from tools.programs.errors import LabError

# PR_SET_PDEATHSIG fires when the *thread* that started a process exits. Long-lived threads start them all, so that
# tests can call the lab from short-lived threads. A process inherits that thread's network namespace, so each has one.
_starters: dict[str, ThreadPoolExecutor] = {}
_children: dict[tuple[int, int], subprocess.Popen[bytes]] = {}


@dataclass(frozen=True)
class Process:
    """A process that the lab started."""

    name: str
    pid: int
    started: int
    log: Path
    note: Path

    def alive(self) -> bool:
        """Return whether the process is running. A different process with the same PID does not count."""
        child = self._child()
        if child is not None and child.poll() is not None:
            return False
        if start_time(self.pid) == self.started:
            return True
        if child is not None:
            child.wait()  # it has just become a zombie: reap it
        return False

    def _child(self) -> "subprocess.Popen[bytes] | None":
        return _children.get((self.pid, self.started))

    def signal(self, number: int) -> None:
        """Send a signal, if the process is still running."""
        if self.alive():
            os.kill(self.pid, number)

    def wait(self, timeout: float) -> bool:
        """Wait for the process to exit, and return whether it did so within the timeout."""
        deadline = time.monotonic() + timeout
        while self.alive():
            if time.monotonic() > deadline:
                return False
            time.sleep(0.01)
        return True

    def stop(self, grace: float = 5) -> None:
        """Send SIGTERM, then SIGKILL after the grace period, and delete the PID file."""
        self.signal(signal.SIGTERM)
        if not self.wait(grace):
            self.signal(signal.SIGKILL)
            self.wait(5)
        _children.pop((self.pid, self.started), None)
        self.note.unlink(missing_ok=True)

    def kill(self) -> None:
        """Send SIGKILL and delete the PID file."""
        self.signal(signal.SIGKILL)
        self.wait(5)
        self.note.unlink(missing_ok=True)

    def exit_code(self) -> int | None:
        """Return the exit code, or None if the process is running or is not our child."""
        child = self._child()
        return child.poll() if child is not None else None

    def resident_mib(self) -> float:
        for line in Path(f"/proc/{self.pid}/status").read_text().splitlines():
            if line.startswith("VmRSS:"):
                return int(line.split()[1]) / 1024
        return 0.0

    def cpu_seconds(self) -> float:
        """Return the user and system CPU time used so far."""
        fields = _stat_fields(self.pid)
        ticks = int(fields[11]) + int(fields[12]) if fields else 0
        return ticks / os.sysconf("SC_CLK_TCK")

    def log_tail(self, lines: int = 15) -> str:
        if not self.log.exists():
            return ""
        return "\n".join(self.log.read_text(errors="replace").splitlines()[-lines:])


def _stat_fields(pid: int) -> list[str]:
    try:
        text = Path(f"/proc/{pid}/stat").read_text()
    except OSError:
        return []
    return text.rpartition(")")[2].split()


def start_time(pid: int) -> int | None:
    """Return a process's start time in clock ticks, or None if it does not exist or is a zombie."""
    fields = _stat_fields(pid)
    if not fields or fields[0] == "Z":
        return None
    return int(fields[19])


def tied(argv: Sequence[str], orphaned: str = "KILL") -> list[str]:
    """Wrap a command so that it gets the signal `orphaned` when the thread that started it exits, for any reason.

    The parent could die before PR_SET_PDEATHSIG is set. An intermediate shell checks for that and then starts nothing.
    """
    setpriv = shutil.which("setpriv")
    if setpriv is None:
        return list(argv)
    unless_orphaned = f'[ "$PPID" = {os.getpid()} ] && exec "$@"'
    return [setpriv, "--pdeathsig", orphaned, "--", "sh", "-c", unless_orphaned, "sh", *argv]


def start(
    name: str,
    argv: Sequence[str],
    folder: Path,
    *,
    env: Mapping[str, str] | None = None,
    detach: bool = False,
    cwd: Path | None = None,
    orphaned: str = "KILL",
) -> Process:
    """Start a program in a new session. Its output goes to FOLDER/NAME.log and its PID to FOLDER/NAME.pid.json.

    Unless it is detached, it gets the signal `orphaned` when this process exits.
    """
    network = str(Path("/proc/thread-self/ns/net").readlink())
    starter = _starters.setdefault(network, ThreadPoolExecutor(max_workers=1, thread_name_prefix="dpu-lab-starter"))
    command = list(argv) if detach else tied(argv, orphaned)
    return starter.submit(_start, name, list(argv), folder, command=command, env=env, cwd=cwd).result()


def _start(
    name: str,
    argv: list[str],
    folder: Path,
    *,
    command: list[str],
    env: Mapping[str, str] | None,
    cwd: Path | None,
) -> Process:
    folder.mkdir(parents=True, exist_ok=True)
    log = folder / f"{name}.log"
    try:
        with log.open("ab") as output:
            child = subprocess.Popen(
                command,
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=subprocess.STDOUT,
                start_new_session=True,
                env=dict(os.environ) | dict(env or {}),
                cwd=cwd or folder,
            )
    except OSError as error:
        raise LabError(f"{argv[0]} cannot be started: {error.strerror}.", "Run `dpu-lab build`.") from error
    process = Process(name, child.pid, start_time(child.pid) or 0, log, folder / f"{name}.pid.json")
    _children[process.pid, process.started] = child
    process.note.write_text(json.dumps(asdict(process) | {"argv": argv}, default=str, indent=1))
    return process


def from_pid_files(folder: Path) -> list[Process]:
    """Return the processes that have a PID file in the directory, whether or not they are running."""
    found = []
    for note in sorted(folder.glob("*.pid.json")):
        data = json.loads(note.read_text())
        found.append(Process(data["name"], data["pid"], data["started"], Path(data["log"]), note))
    return found
