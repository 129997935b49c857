"""Process statistics from /proc, and child processes that exit with the benchmark."""

import json
import os
import subprocess
import sys
from collections.abc import Mapping
from pathlib import Path
from typing import Any, Self

from tools.programs import directories

_TICKS = os.sysconf("SC_CLK_TCK")


def cpu_seconds(pid: int) -> float:
    """Return the user and system CPU time of all threads of a process."""
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / _TICKS


def machine_ticks() -> tuple[int, int]:
    """Return the busy and total ticks of all CPUs. The difference between two readings gives the load."""
    ticks = [int(each) for each in Path("/proc/stat").read_text().splitlines()[0].split()[1:9]]
    return sum(ticks) - ticks[3] - ticks[4], sum(ticks)


def busy_percent(before: tuple[int, int]) -> float:
    """Return the machine's load since an earlier reading. Results are unreliable if other programs were running."""
    busy, total = machine_ticks()
    return round(100 * (busy - before[0]) / max(1, total - before[1]), 1)


def resident_mib(pid: int, entry: str = "VmRSS") -> float:
    """Return the resident memory in MiB. Pass `VmHWM` for the peak."""
    for line in Path(f"/proc/{pid}/status").read_text().splitlines():
        if line.startswith(f"{entry}:"):
            return round(int(line.split()[1]) / 1024, 1)
    raise ValueError(f"process {pid} has no {entry}")


class Child:
    """Runs a benchmark module as a child process, which exits when its standard input closes."""

    def __init__(self, module: str, config: Mapping[str, Any]) -> None:
        self._process = subprocess.Popen(
            [sys.executable, "-m", module],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            cwd=directories.REPOSITORY,
            text=True,
            start_new_session=True,  # keep Ctrl-C from the child; the benchmark stops it during cleanup
        )
        if self._exchange(config) != "ready":
            self.close()
            raise RuntimeError(f"{module} did not start; its traceback is above")

    @property
    def pid(self) -> int:
        return self._process.pid

    def _exchange(self, line: object) -> str:
        assert self._process.stdin is not None
        assert self._process.stdout is not None
        self._process.stdin.write(json.dumps(line) + "\n")
        self._process.stdin.flush()
        return self._process.stdout.readline().strip()

    def close(self) -> None:
        assert self._process.stdin is not None
        assert self._process.stdout is not None
        self._process.stdin.close()
        try:
            self._process.wait(3)
        except subprocess.TimeoutExpired:
            self._process.kill()
            self._process.wait()
        self._process.stdout.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


class Floor(Child):
    """The `tools.bench.floor` process."""

    def __init__(self, config: Mapping[str, Any]) -> None:
        super().__init__("tools.bench.floor", config)

    def apply(self, writes: list[tuple[str, Any]]) -> list[float]:
        """Perform the writes in sequence and return the seconds each took."""
        response = self._exchange(writes)
        if not response:
            raise RuntimeError("the baseline client (floor) has exited; its traceback is above")
        took: list[float] = json.loads(response)
        return took
