"""Only one agent at a time may change the machine."""

import os
import subprocess
import sys
from contextlib import suppress

import pytest

from dpu_agent.loop import lock
from dpu_agent.machine import MachineError
from tests.unit.agent.fakes import Clock
from tools.programs.waiting import eventually

HOLDER = """
import sys, time
from pathlib import Path
from dpu_agent.loop import lock
with lock.held(who="dpu-agent run", timeout=0, clock=time.monotonic, wait=lambda _s: False, path=Path(sys.argv[1])):
    time.sleep(60)
"""


def test_timeout_error_names_the_holder(tmp_path):
    clock, path = Clock(), tmp_path / "lock"
    started = clock.now
    with (
        lock.held(who="dpu-agent run", timeout=0, clock=clock, wait=clock.wait, path=path),
        pytest.raises(lock.LockHeldError, match=rf"dpu-agent run, process {os.getpid()}"),
        lock.held(who="dpu-agent apply", timeout=7, clock=clock, wait=clock.wait, path=path),
    ):
        pytest.fail("two hold it")
    assert 7 <= clock.now - started < 7.5


def test_lock_is_released_after_an_error(tmp_path):
    clock, path = Clock(), tmp_path / "lock"
    with suppress(ZeroDivisionError), lock.held(who="a", timeout=0, clock=clock, wait=clock.wait, path=path):
        raise ZeroDivisionError
    with lock.held(who="b", timeout=0, clock=clock, wait=clock.wait, path=path):
        assert path.read_text() == f"b, process {os.getpid()}\n"


def test_lock_is_released_when_holder_dies(tmp_path):
    clock, path = Clock(), tmp_path / "lock"
    with subprocess.Popen([sys.executable, "-c", HOLDER, str(path)]) as holder:
        try:
            eventually(lambda: path.exists() and path.read_text(), "its lock", timeout=10)
            with (
                pytest.raises(lock.LockHeldError, match=f"process {holder.pid}"),
                lock.held(who="b", timeout=0, clock=clock, wait=clock.wait, path=path),
            ):
                pytest.fail("two hold it")
        finally:
            holder.kill()
    with lock.held(who="b", timeout=0, clock=clock, wait=clock.wait, path=path):
        assert path.read_text().startswith("b, ")


def test_waiting_stops_on_shutdown(tmp_path):
    clock, path = Clock(), tmp_path / "lock"
    with (
        lock.held(who="a", timeout=0, clock=clock, wait=clock.wait, path=path),
        pytest.raises(lock.LockHeldError),
        lock.held(who="b", timeout=1e9, clock=clock, wait=lambda _seconds: True, path=path),
    ):
        pytest.fail("two hold it")


def test_symlink_is_not_followed(tmp_path):
    clock = Clock()
    (tmp_path / "lock").symlink_to(tmp_path / "elsewhere")
    with (
        pytest.raises(MachineError, match="cannot be opened"),
        lock.held(who="a", timeout=0, clock=clock, wait=clock.wait, path=tmp_path / "lock"),
    ):
        pytest.fail("it was held")
    assert not (tmp_path / "elsewhere").exists()
