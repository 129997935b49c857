"""`make check`, `make test` and `make test-more`: run the phases in order, and report how long each took.

Tests and phases that are marked `long` run only with LONG_TESTS=1, as in `make test-all`.

With AGAIN=1, as in CI, files with a failed test are run once more, except those of the unit and wire tests. A retry can
hide a race, so tests that passed only on the second try are listed at the end with their errors. Investigate them.
"""

import argparse
import os
import shlex
import subprocess
import sys
import time
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from xml.etree import ElementTree as ET

import pytest

from tests import junit
from tools.programs import binaries, processes

CORES = len(os.sched_getaffinity(0))
BY_FILE = "--dist loadfile --no-loadscope-reorder"
RESULTS = Path(".pytest_cache")
REPORT = RESULTS / "results.xml"
BUILD = f"env {binaries.OLDEST_KUBERNETES}={binaries.NEWEST} python -m tools.lab build"
"""Builds every Go program that a test needs."""


@dataclass(frozen=True)
class Phase:
    """One phase: the `before` commands in sequence, then the tests, then the `after` commands."""

    name: str
    before: tuple[str, ...] = ()
    tests: str = ""
    after: tuple[str, ...] = ()
    background: tuple[str, ...] = ()
    """Builds that fill the cache for later phases during this one. If one fails, the phase that needs it retries."""
    long: bool = False

    @property
    def allows_retry(self):
        """Unit and wire tests control everything that they depend on, so a failure of theirs is never bad luck."""
        return not any(word.startswith(("tests/unit", "tests/wire")) for word in shlex.split(self.tests))


_UNIT = f"-n {CORES + 1} --dist worksteal tests/unit tests/wire"
"""With `worksteal`, a file's tests mostly stay on one worker, which then builds their shared objects once."""
_CHECK = (
    Phase("linters, types, layers", before=("make --no-print-directory lint",)),
    Phase("unit and wire tests", tests=f"-m 'not exhaustive' {_UNIT}"),
)
PHASES = {
    "check": _CHECK,
    "test": (
        *_CHECK,
        Phase(
            "two real clusters",
            before=("rm -rf .pytest_cache/rbac-audit", f"python -m tools.lab build {' '.join(binaries.NEEDED)}"),
            tests=f"-n 3 {BY_FILE} -m 'core and not exhaustive' tests/cluster",
        ),
    ),
    "more": (
        Phase(
            "exhaustive unit and wire tests",
            tests=f"-m exhaustive {_UNIT}",
            # These tests do not depend on timing, and the builds alone would leave all but one core idle.
            background=("python -m tests.prebuild containers",),
        ),
        Phase(
            "properties, with many random cases", tests=f"-m hypothesis --hypothesis-profile=many {_UNIT}", long=True
        ),
        Phase("the newest Kubernetes and OLM, from source", before=(BUILD,), long=True),
        Phase("real OVN, real podman", tests=f"-n {4 * CORES} tests/ovn tests/boot"),
        Phase(
            "two real clusters, and installed by Helm, OLM and by hand",
            tests=f"-n 4 {BY_FILE} -m 'not core or exhaustive' tests/install tests/cluster tests/lab",
        ),
        Phase(
            "the images, alone and under a real kubelet, and the page of `gather` in a browser",
            tests=f"-n {CORES} {BY_FILE} tests/nodes tests/images tests/browser",
            background=("python -m tests.prebuild machine",),  # the nodes' tests mostly wait for the kubelet
        ),
        Phase(
            "the virtual DPU",
            before=("python -m tools.virtual_dpu build",),
            # More machines than cores are slower in total.
            tests=f"-n {min(CORES, 4)} {BY_FILE} tests/dpu",
        ),
        Phase("least privilege, based on the requests of all cluster tests", after=("python -m tests.rbac_audit",)),
    ),
}


class Failed(Exception):  # noqa: N818 - control flow; the error has already been printed
    """A phase has failed. `pytest_code` is the exit code of its tests, unless one of its commands has failed."""

    def __init__(self, pytest_code=None):
        self.pytest_code = pytest_code


def main():
    """Run the phases in order. Stop and return 1 at the first failure."""
    parser = argparse.ArgumentParser(prog="python -m tests.run", description="Run the project's tests.")
    parser.add_argument("which", choices=PHASES)
    again = bool(os.environ.get("AGAIN"))
    took = []
    caught = []
    try:
        for phase in PHASES[parser.parse_args().which]:
            if phase.long and not os.environ.get("LONG_TESTS"):
                continue
            began, cpu = time.monotonic(), _processor_seconds()
            try:
                with _in_background(phase.background):
                    caught += run_phase(phase, again=again)
            finally:
                seconds = time.monotonic() - began
                busy = (_processor_seconds() - cpu) / seconds / CORES
                took.append(f"{seconds:6.0f} s, processors {busy:4.0%} busy: {phase.name}")
    except Failed:
        return 1
    except KeyboardInterrupt:
        return 130
    finally:
        print("\n".join(["", *took]), flush=True)
        if caught:
            print("\n".join(["UNSTEADY, passed at the second try only:", *caught]), flush=True)
    return 0


def run_phase(phase, *, again, report=REPORT):
    """Run one phase, and return the tests that passed only on the second try."""
    print(f"\n== {phase.name}", flush=True)
    for command in phase.before:
        _call(command)
    unsteady = []
    if phase.tests and (code := _pytest(phase.tests, report)):
        # Any other exit code means that the run was cut short, so the report does not have all tests.
        if not (again and phase.allows_retry and code == pytest.ExitCode.TESTS_FAILED):
            raise Failed(code)
        unsteady = _retry(phase, report)
    for command in phase.after:
        _call(command)
    return unsteady


def _retry(phase, report):
    """Run the files with failed tests again, and return the first errors. Raise Failed unless each of them passes."""
    failed = [case for case in _cases(report) if junit.error(case)]
    if not failed or not all(map(_is_failure_of_one_test, failed)):
        raise Failed(pytest.ExitCode.TESTS_FAILED)
    files = sorted({junit.module(case) for case in failed})
    options = [word for word in shlex.split(phase.tests) if word.partition("/")[0] != "tests"]
    if code := _pytest(shlex.join([*options, *files]), report):
        raise Failed(code)
    passed = {junit.identity(case) for case in _cases(report) if junit.outcome(case) == "passed"}
    if left_out := [_describe(case) for case in failed if junit.identity(case) not in passed]:
        print("\n".join(["These tests have failed, and did not run in the second try:", *left_out]), flush=True)
        raise Failed(pytest.ExitCode.TESTS_FAILED)
    return [_describe(case) for case in failed]


def _is_failure_of_one_test(case):
    """A file that does not import, or a worker that crashes, can keep other tests from running at all."""
    was_collected = case.get("classname") and junit.module(case)
    return was_collected and "crashed while running" not in junit.error(case)


def _cases(report):
    return list(ET.parse(report).iter("testcase")) if report.exists() else []


def _describe(case):
    return f"{junit.module(case)}::{case.get('name')}: {junit.error(case)}"


@contextmanager
def _in_background(commands):
    """Run the commands during the block and wait for them after it. If the block fails, terminate them."""
    running = [subprocess.Popen(processes.tied(_argv(command)), stdout=subprocess.DEVNULL) for command in commands]
    try:
        yield
        for process in running:
            process.wait()
    finally:
        for process in running:
            process.terminate()
            process.wait()


def _call(command):
    if subprocess.run(_argv(command), check=False).returncode:
        raise Failed


def _argv(command):
    return [sys.executable if word == "python" else word for word in command.split()]


def _pytest(args, report):
    report.unlink(missing_ok=True)  # if pytest does not start, an earlier report must not stand in
    command = [sys.executable, "-m", "pytest", "-q", "-rfE", f"--junitxml={report}", *shlex.split(args)]
    with subprocess.Popen(command) as running:
        try:
            return running.wait()
        except KeyboardInterrupt:
            running.wait()  # it has got the signal too, and now stops its clusters and prints the failures so far
            raise


def _processor_seconds():
    times = os.times()
    return times.children_user + times.children_system


if __name__ == "__main__":
    sys.exit(main())
