"""`make demo` end to end: its output, regular progress messages, and cleanup."""

import itertools
import os
import re
import signal
import subprocess
import sys
import time
from dataclasses import dataclass
from pathlib import Path

import pytest

from tools.lab import demo
from tools.programs import binaries, directories, processes
from tools.programs.waiting import eventually

CONDITIONS = (
    "MachineConfigApplied",
    "OvnKubeReady",
    "TenantClusterApiServerUnreachable",
    "TenantObjectsSynced",
    "TenantCredentialsValid",
    "NodesMapped",
    "HostsConfigured",
    "VersionAligned",
    "Available",
    "Progressing",
    "Degraded",
)
LONGEST_SILENCE = 15
"""The longest allowed gap between output lines, in seconds. The promise is 10; the rest is slack for a busy machine."""


@dataclass
class Run:
    """A demo run. Its processes are identified by the TMPDIR that they inherit."""

    tmp: Path

    def start(self):
        # A test run in the background may ignore SIGINT, and its children would inherit that.
        argv = ["env", "--default-signal=INT", sys.executable, "-m", "tools.lab.demo"]
        kept = {key: value for key, value in os.environ.items() if key not in {"KEEP", "COLUMNS", "DPU_LAB_DIR"}}
        return subprocess.Popen(
            processes.tied(argv), cwd=directories.REPOSITORY, env=kept | {"TMPDIR": str(self.tmp)},
            stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
        )  # fmt: skip

    def remaining_processes(self):
        """Return the command lines of the remaining processes."""
        mark = f"TMPDIR={self.tmp}".encode()
        found = []
        for entry in Path("/proc").glob("[0-9]*"):
            try:
                if mark in (entry / "environ").read_bytes().split(b"\0"):
                    found.append((entry / "cmdline").read_bytes().replace(b"\0", b" ").decode())
            except OSError:  # it has exited, or belongs to another user
                continue
        return found


@pytest.fixture
def run(tmp_path):
    binaries.find()  # build first, outside the demo's timing
    made = Run(tmp_path)
    yield made
    assert made.remaining_processes() == []


def test_demo_shows_all_conditions_and_cleans_up(run):
    began = time.monotonic()
    with run.start() as process:
        assert process.stdout is not None
        lines = [(time.monotonic() - began, line.rstrip("\n")) for line in process.stdout]
    text = "\n".join(line for _, line in lines)
    assert process.returncode == 0, text
    times = [0.0, *(when for when, _ in lines)]
    gaps = [after - before for before, after in itertools.pairwise(times)]
    assert max(gaps) < LONGEST_SILENCE, text
    steps = re.findall(r"^ +([0-9.]+) s  (?!…)(.*)$", text, re.MULTILINE)
    assert len(steps) == 13
    assert "dpu-0 provides the network of dpu-host-0." in text
    assert re.search(r"pod default/web-\S+ runs on dpu-host-\d, with a virtual function", text)
    assert [float(when) for when, _ in steps] == sorted(float(when) for when, _ in steps)
    assert re.search(r"^NAMESPACE +NAME +STATUS +POOL +MACHINECONFIG +OVNKUBE +UNREACHABLE +AGE$", text, re.MULTILINE)
    assert re.search(r"^tenant-1 +cluster +Ready +dpu +True +True +False +[\dms]+$", text, re.MULTILINE)
    rows = dict(re.findall(r"^  (\w+) +(True|False|Unknown) +[A-Z]\w+ {2,}\S", text, re.MULTILINE))
    assert tuple(rows) == CONDITIONS
    assert rows.items() >= demo.WANTED.items()
    assert re.search(r"\brendered-dpu-[0-9a-f]{32}\.$", text, re.MULTILINE), "a name is never split across lines"
    assert "MachineConfig 99-dpu-dpu-network-operator" in text
    assert lines[-1][1].endswith("all started processes have stopped")
    assert list(run.tmp.iterdir()) == []


def test_ctrl_c_stops_all_processes(run):
    with run.start() as process:
        # Interrupt while the API servers start, when many processes run but little state is recorded.
        eventually(lambda: list(run.tmp.glob("*/tenant/kube-apiserver.pid.json")), "the API servers", timeout=60)
        assert len(run.remaining_processes()) >= 5, "the demo itself, and two of etcd and of the API server"
        process.send_signal(signal.SIGINT)
        text = process.communicate(timeout=60)[0]
    assert process.returncode == 130, text
    assert "Interrupted: stopping the lab." in text
    assert "Traceback" not in text
    assert list(run.tmp.iterdir()) == []


def test_messages_wrap_between_words():
    name = "rendered-dpu-fa611897a4824be14be930f97180bcc4"
    row = {
        "type": "MachineConfigApplied", "status": "True", "reason": "Applied",
        "message": f"All 3 machines of pool dpu run {name}.",
    }  # fmt: skip
    for width in (40, 80, 100, 120):
        lines = demo.table([row], width)
        assert any(name in line for line in lines)
        assert max(len(line) for line in lines) <= max(width, len(f"      {name}."))
    assert len(demo.table([row], 200)) == 2, "a header and one row"
