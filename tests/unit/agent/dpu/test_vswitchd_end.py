"""Any exit of ovs-vswitchd is an event. These tests use a real process and the machine's own /proc."""

import os
import queue
import shutil
import signal
import subprocess
from pathlib import Path

import pytest

from dpu_agent.dpu.sysfs import MachineSysfs
from dpu_agent.machine import MachineError
from dpu_agent.paths import Paths

TIMEOUT = 60.0
"""Seconds to wait before a test is considered to hang."""


@pytest.fixture
def process(tmp_path):
    """A process that is named ovs-vswitchd, which is all that the watch checks, and its PID file."""
    program = tmp_path / "ovs-vswitchd"
    shutil.copy(shutil.which("sleep") or "/bin/sleep", program)
    with subprocess.Popen([program, "600"]) as running:
        (tmp_path / "ovs-vswitchd.pid").write_text(f"{running.pid}\n")
        yield running
        running.kill()


@pytest.fixture
def sysfs(tmp_path):
    return MachineSysfs(Paths(Path("/")), ovs=tmp_path)


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGKILL])
def test_exit_wakes_once_and_stops_the_watch(sysfs, process, number):
    woken = queue.SimpleQueue()
    watch = sysfs.watch(woken.put)
    assert woken.empty()
    process.send_signal(number)
    assert woken.get(timeout=TIMEOUT) == "vswitchd"
    watch.close()
    assert not watch.alive
    assert woken.empty()
    process.wait(TIMEOUT)
    assert sysfs.vswitchd() == ""
    with pytest.raises(MachineError, match="ovs-vswitchd is not running"):
        sysfs.watch(woken.put)


def descriptors():
    return len(list(Path("/proc/self/fd").iterdir()))


@pytest.mark.usefixtures("process")
def test_closed_watch_does_not_wake_or_leak(sysfs):
    before = descriptors()
    woken = []
    watch = sysfs.watch(woken.append)
    watch.close()
    assert (woken, watch.alive) == ([], False)
    assert descriptors() == before


def test_unwatchable_process_raises_error_with_hint(sysfs, process, monkeypatch):
    def refused(pid):
        assert pid == process.pid
        raise OSError(38, "Function not implemented")

    monkeypatch.setattr(os, "pidfd_open", refused, raising=False)
    with pytest.raises(MachineError, match=r"cannot be watched: Function not implemented\.") as caught:
        sysfs.watch(lambda _source: None)
    assert caught.value.hint.endswith(".")
