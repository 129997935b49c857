"""`make demo` end to end: its output and its cleanup."""

import os
import re
import signal
import subprocess
import sys
from dataclasses import dataclass, replace
from pathlib import Path

import pytest

from dpu_agent.plan.compose import plan
from dpu_agent.plan.verdict import verdict
from tests.unit.agent import example_machines
from tools.lab.demo_steps import wrapped
from tools.lab.hosts import agents
from tools.programs import binaries, directories, processes
from tools.programs.waiting import eventually

STORY = (
    "Simulated: the machines",
    r"names: \[dpu-host-0, dpu-host-1, dpu-host-2\]",
    "3 of 3 DPUs run the operator's MachineConfig",
    r"Event: dpu-0 provides the network of dpu-host-0\.",
    "HostsRolledOut is True: 3 of 3 hosts done",
    "Hosts: +3 of 3 served by a DPU",
    *(rf"dpu-{number} +dpu-host-{number} +Ready +Serving" for number in range(3)),
    r"pod default/web-\S+ runs on dpu-host-\d",
    r"First cause: dpu-1: The uplink of br-ex has no link",
    "tenant-1 +cluster +Ready +dpu +True +True +False",
    "all started processes have stopped",
)


@dataclass
class Run:
    """A demo run. Its processes are identified by the TMPDIR that they inherit."""

    tmp: Path

    def start(self):
        # A test run in the background may ignore SIGINT, and its children would inherit that.
        argv = ["env", "--default-signal=INT", sys.executable, "-m", "tools.lab.demo"]
        ignored = {"KEEP", "COLUMNS", "DPU_LAB_DIR", binaries.OLDEST_KUBERNETES}
        kept = {key: value for key, value in os.environ.items() if key not in ignored}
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
    made = Run(tmp_path)
    yield made
    assert made.remaining_processes() == []


def test_demo_shows_its_story_and_cleans_up(run):
    with run.start() as process:
        text = process.communicate()[0]
    assert process.returncode == 0, text
    assert re.search(".*".join(STORY), text, re.DOTALL), text
    lines = [line for line in text.splitlines() if not re.match(r" +\d+ s  ", line)]  # without progress
    assert len(lines) <= 75, "it fits on two screens"
    assert max(map(len, lines)) <= 120
    assert list(run.tmp.iterdir()) == []


def test_pulled_cable_has_the_real_agents_message():
    seen = example_machines.healthy()
    netdevs = tuple(replace(each, operstate="down") if each.name == "p0" else each for each in seen.netdevs)
    assert verdict(plan(replace(seen, netdevs=netdevs))).message == agents.NO_CABLE


def test_ctrl_c_stops_all_processes(run):
    with run.start() as process:
        # Interrupt while the API servers start, when many processes run but little state is recorded.
        eventually(lambda: list(run.tmp.glob("*/tenant/kube-apiserver.pid.json")), "the API servers", timeout=180)
        assert len(run.remaining_processes()) >= 5, "the demo itself, and two of etcd and of the API server"
        process.send_signal(signal.SIGINT)
        text = process.communicate(timeout=60)[0]
    assert process.returncode == 130, text
    assert "Interrupted: stopping the lab." in text
    assert "Traceback" not in text
    assert list(run.tmp.iterdir()) == []


def test_last_column_wraps_between_words(monkeypatch):
    monkeypatch.setenv("COLUMNS", "40")
    assert wrapped("ok  pool  It runs rendered-dpu-fa611897a4824be1.").splitlines() == [
        "ok  pool  It runs",
        "          rendered-dpu-fa611897a4824be1.",
    ]
