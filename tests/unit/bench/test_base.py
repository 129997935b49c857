"""Two commits side by side: a real repository whose bench only says which commit it is."""

import json
import os
import signal
import subprocess
import sys

import pytest

from tools.bench import run
from tools.bench.__main__ import main
from tools.programs import directories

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
    """What was measured, line by line. Branch `older` finds 1 for each part, HEAD 2 and the checkout 3."""
    repository, order = tmp_path / "repository", tmp_path / "order"
    (repository / "tools").mkdir(parents=True)
    order.touch()

    def git(*words):
        who = ("-c", "user.name=test", "-c", "user.email=test@example.invalid", "-c", "commit.gpgsign=false")
        subprocess.run(["git", *who, *words], cwd=repository, check=True, capture_output=True)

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


def test_each_part_is_measured_of_the_base_right_before_it_is_of_the_checkout(order):
    assert main(["--base", "HEAD", "--only", "rest,dry-run", "--quick"]) == 0
    assert order() == ["base dry-run quick", "own dry-run", "base rest quick", "own rest"]


@pytest.mark.parametrize(("commit", "figure"), [("HEAD", 2), ("HEAD~", 1), ("older", 1)])
def test_the_base_is_what_its_name_means_in_this_repository(order, capfd, commit, figure):
    assert main(["--base", commit, "--only", "dry-run,rest"]) == 0
    said = capfd.readouterr()
    assert said.err.splitlines()[-3:] == [
        "figure         bound  measured  met  before",
        f"agent.dry-run  -      3         -    {figure}",
        f"agent.rest     -      3         -    {figure}",
    ]
    assert json.loads(said.out)["base"]["agent"]["raw"] == {"dry-run": [figure], "rest": [figure]}


def test_a_part_that_breaks_at_the_base_or_is_not_there_takes_only_its_own_comparison_away(order, capfd):
    assert main(["--base", "HEAD", "--only", "rest,port,boot"]) == 0
    said = capfd.readouterr()
    assert "HEAD has no figures of port: TimeoutError: no port" in said.err
    assert "HEAD has no figures of boot: its bench has ended with exit code 2" in said.err
    found = json.loads(said.out)
    assert (found["base"]["agent"]["rest"], found["agent"]["port"], found["agent"]["boot"]) == (2, 3, 3)


def test_a_base_that_is_no_commit_is_refused_before_anything_is_measured(order, capfd):
    assert main(["--base", "newer", "--only", "rest"]) == 1
    assert capfd.readouterr().err.startswith("error: newer is no commit of this repository.\n")
    assert order() == []


def test_an_interrupted_bench_lets_that_of_the_base_end_its_clusters(order):
    assert main(["--base", "HEAD", "--only", "plan"]) == 130
    assert order() == ["base plan", "base has ended its clusters"]
