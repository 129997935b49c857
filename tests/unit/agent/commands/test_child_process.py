"""Console commands run in a child process, which behaves like the command itself."""

import contextlib
import os
import signal
import subprocess
import sys

import pytest

TIMEOUT = 60
PROGRAM = """
import os, signal, sys, threading
from dpu_agent.commands.child_process import run_in_child
from dpu_agent.dpu.abandonable import AbandonableCalls
from dpu_agent.machine import MachineError

def wait():
    print("waiting", flush=True)
    threading.Event().wait()

class Finalized:
    def __del__(self):
        wait()

def collect():
    Finalized()
    threading.Event().wait()

def hang():
    try:
        AbandonableCalls("Wait.").run("The card", threading.Event().wait, seconds=0)
    except MachineError:
        # Like a thread in the kernel, this keeps the process alive until the test closes the pipe.
        os.closerange = lambda *_: (os.close(1), os.close(2), os.read(0, 1))
    return 2

sys.exit(run_in_child(lambda: eval(sys.argv[1])))
"""


def start(expression):
    pipe = subprocess.PIPE
    command = [sys.executable, "-c", PROGRAM, expression]
    return subprocess.Popen(command, stdin=pipe, stdout=pipe, stderr=pipe, text=True, start_new_session=True)


@pytest.mark.parametrize(
    ("expression", "code"), [("0", 0), ("2", 2), ("sys.exit(3)", 3), ("os.kill(os.getpid(), signal.SIGKILL)", 137)]
)
def test_exit_code_is_passed_on(expression, code):
    with start(expression) as process:
        assert process.wait(TIMEOUT) == code


def test_command_exits_while_its_child_cannot():
    with start("hang()") as process:
        assert process.wait(TIMEOUT) == 2
        os.killpg(process.pid, 0)  # the child is still there


@pytest.mark.parametrize("send", [os.kill, os.killpg], ids=["to the parent", "from a terminal"])
@pytest.mark.parametrize("expression", ["wait()", "collect()"], ids=["while it waits", "in a finalizer"])
def test_sigint_interrupts_the_child(send, expression):
    with start(expression) as process, contextlib.ExitStack() as cleanup:
        cleanup.callback(process.kill)
        assert process.stdout.readline() == "waiting\n"
        send(process.pid, signal.SIGINT)
        assert process.communicate(timeout=TIMEOUT) == ("", "")
        assert process.returncode == 130


def test_child_stops_when_the_parent_is_killed():
    with start("wait()") as process:
        assert process.stdout.readline() == "waiting\n"
        process.kill()
        assert process.communicate(timeout=TIMEOUT) == ("", ""), "the child has closed its output"
