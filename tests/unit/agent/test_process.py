"""Tests for the real agent process on this machine, which is not a DPU: it reports that, and exits on SIGTERM."""

import json
import os
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from dpu_agent import cli
from dpu_agent.api.address import Address
from dpu_agent.commands import status as status_command
from dpu_agent.commands.client import NotListeningError, get
from dpu_agent.loop.daemon import LoopTiming
from dpu_shared.errors import UserError
from tests.unit.agent.fakes import configured
from tools.programs.waiting import eventually

TIMEOUT = 60.0
"""Seconds to wait before a test is considered to hang."""


class Process:
    """`dpu-agent run` with its socket and its log in a folder of its own."""

    def __init__(self, folder, *arguments):
        self.address = Address(path=str(folder / "http.sock"))
        self.log = folder / "log"
        self.root = folder / "root"
        self.root.mkdir(exist_ok=True)
        with self.log.open("a") as log:
            self.process = subprocess.Popen(
                [sys.executable, "-m", "dpu_agent.cli", "run", "--socket", self.address.path,
                 "--host-root", str(self.root), "--log-format", "json", *arguments],
                stderr=log,
            )  # fmt: skip

    def get(self, path):
        code, body = get(self.address, path, timeout=TIMEOUT, limit=1 << 20)
        return code, body.decode()

    def wait_for_observation(self):
        def has_observed():
            assert self.process.poll() is None, self.log.read_text()
            return self.get("/status")[0] == 200

        eventually(
            has_observed, "its first observation", retry=(NotListeningError, UserError), on_timeout=self.log.read_text
        )

    def lines(self):
        return [json.loads(line) for line in self.log.read_text().splitlines()]


@pytest.fixture(scope="module")
def process(tmp_path_factory):
    """One agent process, shared by all tests that leave it running."""
    running = Process(tmp_path_factory.mktemp("agent"))
    try:
        running.wait_for_observation()
        yield running
    finally:
        running.process.kill()
        running.process.wait()


def status(process, *arguments):
    return subprocess.run(
        [sys.executable, "-m", "dpu_agent.cli", "status", "--socket", process.address.path,
         "--host-root", str(process.root), *arguments],
        capture_output=True, text=True, timeout=TIMEOUT, check=False,
    )  # fmt: skip


def test_non_dpu_is_alive_and_blocked_with_reason(process):
    assert process.get("/livez")[0] == 200
    code, message = process.get("/readyz")
    assert code == 503
    assert "not a BlueField DPU" in message
    document = json.loads(process.get("/status")[1])
    assert (document["state"], document["reason"], document["steps"]) == ("Blocked", "NotADpu", [])
    assert "process_resident_memory_bytes" in process.get("/metrics")[1]
    result = status(process, "-o", "json")
    assert result.returncode == 1
    assert json.loads(result.stdout)["source"] == "agent"
    assert "Reported by the running agent" in status(process).stdout
    assert list(process.root.iterdir()) == []


def test_state_is_logged_once_as_json(process):
    logged = [line for line in process.lines() if line["message"].startswith("Blocked: ")]
    assert len(logged) == 1
    assert {"time", "level", "logger", "message"} <= set(logged[0])


def test_suspended_agent_is_distinguished_from_no_agent(process, monkeypatch, capsys):
    monkeypatch.setattr(status_command, "_TIMEOUT", 0.2)
    os.kill(process.process.pid, signal.SIGSTOP)
    try:
        assert cli.main(["status", "--socket", process.address.path]) == 1
    finally:
        os.kill(process.process.pid, signal.SIGCONT)
    result = capsys.readouterr().err
    assert "is not responding" in result
    assert len(result.splitlines()) == 2


@pytest.mark.exhaustive
def test_sigkill_then_another_then_sigterm(tmp_path):
    """A killed agent's leftovers do not block the next one. On SIGTERM it exits with 0 and cleans up."""
    first = Process(tmp_path)
    eventually(Path(first.address.path).exists, "its socket", on_timeout=first.log.read_text)
    first.process.kill()
    first.process.wait()
    second = Process(tmp_path)
    try:
        second.wait_for_observation()
        second.process.send_signal(signal.SIGTERM)
        assert second.process.wait(TIMEOUT) == 0
    finally:
        second.process.kill()
        second.process.wait()
    assert not Path(second.address.path).exists()
    assert second.lines()[-1]["message"] == "Stopping; the machine's configuration stays in place."
    result = status(second, "-o", "json")
    assert result.returncode == 1
    assert json.loads(result.stdout)["source"] == "observation"


HANGS = """
import contextlib, functools, sys, threading
from dpu_agent import cli
from dpu_agent.loop import daemon, lock
from dpu_agent.commands import wiring
from dpu_agent.dpu import real
from tests.unit.agent import example_machines as w
from tests.unit.agent.fakes import Part

def hang(action):
    print(action, flush=True)
    threading.Event().wait()

part = Part(w.portless(), before=hang)
real.machine = lambda _root: part.machine()
wiring.observe = lambda machine, configuration, **_: part.observe(machine, configuration)
lock.held = lambda **_: contextlib.nullcontext()
daemon.LoopTiming = functools.partial(daemon.LoopTiming, grace=0.2)
sys.exit(cli.main(["run", "--host-root", sys.argv[1], "--socket", sys.argv[1] + "/http.sock"]))
"""


def test_sigterm_exits_with_zero_while_a_step_hangs(tmp_path):
    """The step runs in a thread that cannot be interrupted. The machine is a fake; the rest is the real program."""
    configured(tmp_path)
    logged = tmp_path / "logged"
    with (
        logged.open("w") as out,
        subprocess.Popen([sys.executable, "-c", HANGS, str(tmp_path)], stdout=out) as process,
    ):
        try:
            eventually(lambda: "AddPort" in logged.read_text(), "its step")
            process.send_signal(signal.SIGTERM)
            assert process.wait(TIMEOUT) == 0
        finally:
            process.kill()
    assert not (tmp_path / "http.sock").exists()
    assert LoopTiming().grace + LoopTiming().close < 5, "the real limits, which this test shortens"
