"""`python -m tools.virtual_dpu up`: an interactive session on the virtual DPU's console."""

import os
import pty
import re
import select
import subprocess
import sys

import pytest

from tools.programs import directories
from tools.virtual_dpu.qemu.deadline import Deadline
from tools.virtual_dpu.qemu.vm import WIRE_ADDRESS

COMMAND = [sys.executable, "-m", "tools.virtual_dpu", "up", "--uplink", "bond0", "--card", "device=0xa2dc"]


class Person:
    """Drives the command through a pseudo-terminal."""

    def __init__(self):
        self.terminal, theirs = pty.openpty()
        environment = dict(os.environ, TERM="vt100")
        self.program = subprocess.Popen(
            COMMAND, cwd=directories.REPOSITORY, stdin=theirs, stdout=theirs, stderr=theirs, env=environment,
            start_new_session=True
        )  # fmt: skip
        os.close(theirs)
        self.seen = ""

    def reads(self, pattern, *, timeout):
        """Read until the pattern matches, and return the output since the previous match."""
        deadline = Deadline(timeout)
        while not (found := re.search(pattern, self.seen)):
            ready, _, _ = select.select([self.terminal], [], [], 1)
            if not ready:
                assert not deadline.over(), f"{pattern} did not come within {timeout:g} s, but:\n{self.seen}"
                continue
            try:
                self.seen += os.read(self.terminal, 4096).decode(errors="replace")
            except OSError:  # reading a pty fails once its program has exited
                pytest.fail(f"It ended before {pattern} came:\n{self.seen}")
        before, self.seen = self.seen[: found.end()], self.seen[found.end() :]
        return before

    def types(self, text):
        os.write(self.terminal, text.encode())


@pytest.fixture
def person():
    someone = Person()
    yield someone
    someone.program.terminate()
    someone.program.wait(30)
    os.close(someone.terminal)


@pytest.mark.long
def test_up_gives_a_ready_dpu_and_a_console(person):
    output = person.reads(r"Ctrl-\]", timeout=840)
    assert "up in" in output
    person.reads(r"root@dpu.*# ", timeout=30)
    person.types(f"dpu-agent status; ip netns exec host ping -c 3 {WIRE_ADDRESS}; echo do''ne\n")
    output = person.reads("done", timeout=120)
    assert "Ready (AsConfigured)" in output
    assert "Reported by the running agent" in output
    assert "3 received, 0% packet loss" in output
    person.types("\x1d")
    assert person.program.wait(30) == 0


def test_up_requires_a_terminal():
    result = subprocess.run(
        COMMAND, cwd=directories.REPOSITORY, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=60,
        check=False
    )  # fmt: skip
    assert result.returncode == 2
    assert "wants a terminal" in result.stderr
