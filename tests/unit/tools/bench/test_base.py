"""Comparing two commits, in a real repository whose fake benchmark only reports which commit it is."""

import json
import os
import signal
import subprocess
import sys

import pytest

from tools.bench import run
from tools.bench.__main__ import main
from tools.programs import directories, workstation

pytestmark = pytest.mark.exhaustive

MAKEFILE = f"setup:\n\tmkdir -p .venv/bin && ln -s {sys.executable} .venv/bin/python\n"
BENCH = """\
import argparse, json, os, pathlib, signal, sys, time

parser = argparse.ArgumentParser()
parser.add_argument("--only", choices=["dry-run", "rest", "port", "plan"])
parser.add_argument("--quick", action="store_true")
parser.add_argument("-o", type=pathlib.Path)
options = parser.parse_args()

def note(what):
    with open(os.environ["ORDER"], "a") as order:
        print(what, file=order)

def end(*_):
    time.sleep(0.5)  # longer than `subprocess.run` waits until it kills
    note("base has ended its clusters")
    sys.exit(130)

note(f"base {options.only}" + " quick" * options.quick)
if options.only == "plan":
    signal.signal(signal.SIGTERM, end)
    os.kill(os.getppid(), signal.SIGTERM)
    time.sleep(60)
broken = {"port": "TimeoutError: no port"} if options.only == "port" else {}
figures = {} if broken else {options.only: FIGURE, "raw": {options.only: [FIGURE]}}
options.o.write_text(json.dumps({"agent": figures, "broken": broken}))
sys.exit(bool(broken))
"""


@pytest.fixture
def order(tmp_path, monkeypatch):
    """Return what was measured, line by line. Each part yields 1 on branch `older`, 2 at HEAD and 3 in the checkout."""
    workstation.require({"git": "git"})
    repository, order = tmp_path / "repository", tmp_path / "order"
    (repository / "tools").mkdir(parents=True)
    order.touch()

    def git(*args):
        who = ("-c", "user.name=test", "-c", "user.email=test@example.invalid", "-c", "commit.gpgsign=false")
        subprocess.run(["git", *who, *args], cwd=repository, check=True, capture_output=True)

    git("init")
    (repository / "Makefile").write_text(MAKEFILE)
    (repository / "tools/__init__.py").touch()
    for figure in "12":
        (repository / "tools/bench.py").write_text(BENCH.replace("FIGURE", figure))
        git("add", ".")
        git("commit", "-m", figure)
    git("branch", "older", "HEAD~")

    def own(part):
        def measure(*, quick):
            order.write_text(f"{order.read_text()}own {part}\n")
            return {part: 3}, {}

        return measure

    monkeypatch.setenv("ORDER", os.fspath(order))
    monkeypatch.setattr(directories, "REPOSITORY", repository)
    monkeypatch.setattr(run, "AGENT_MEASURES", {part: own(part) for part in run.AGENT_PARTS})
    handlers = {number: signal.getsignal(number) for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)}
    yield lambda: order.read_text().splitlines()
    for number, handler in handlers.items():
        signal.signal(number, handler)


def test_each_part_runs_at_the_base_then_at_the_checkout(order):
    assert main(["--base", "HEAD", "--only", "rest,dry-run", "--quick"]) == 0
    assert order() == ["base dry-run quick", "own dry-run", "base rest quick", "own rest"]


@pytest.mark.parametrize(("commit", "figure"), [("HEAD", 2), ("HEAD~", 1), ("older", 1)])
def test_base_is_resolved_in_this_repository(order, capfd, commit, figure):
    assert main(["--base", commit, "--only", "dry-run,rest"]) == 0
    captured = capfd.readouterr()
    assert captured.err.splitlines()[-3:] == [
        "figure         bound  measured  met  before",
        f"agent.dry-run  -      3         -    {figure}",
        f"agent.rest     -      3         -    {figure}",
    ]
    assert json.loads(captured.out)["base"]["agent"]["raw"] == {"dry-run": [figure], "rest": [figure]}


def test_failure_at_the_base_loses_only_that_comparison(order, capfd):
    assert main(["--base", "HEAD", "--only", "rest,port,boot"]) == 0
    captured = capfd.readouterr()
    assert "HEAD has no results for port: TimeoutError: no port" in captured.err
    assert "HEAD has no results for boot: its benchmark exited with code 2" in captured.err
    found = json.loads(captured.out)
    assert (found["base"]["agent"]["rest"], found["agent"]["port"], found["agent"]["boot"]) == (2, 3, 3)


def test_invalid_base_is_rejected_before_measuring(order, capfd):
    assert main(["--base", "newer", "--only", "rest"]) == 1
    assert capfd.readouterr().err.startswith("error: newer is not a commit of this repository.\n")
    assert order() == []


def test_interrupt_lets_the_base_stop_its_clusters(order):
    assert main(["--base", "HEAD", "--only", "plan"]) == 130
    assert order() == ["base plan", "base has ended its clusters"]
