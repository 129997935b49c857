"""`make release-check`: run everything that a release needs, in parts.

Each result is saved with the hash of the committed files. Another run on the same files repeats only the parts that
have not passed, and any other commit starts again. No test gets a second try within a run. Each part has its own
files, so runs with different parts can overlap.
"""

import argparse
import json
import os
import shutil
import subprocess
import sys
import time
from collections import Counter
from dataclasses import dataclass
from pathlib import Path
from xml.etree import ElementTree as ET

from tests import rbac_audit, run
from tests.run import BY_FILE, CORES, Phase

STATE = run.RESULTS / "release-check"
BUILD = ("python -m tools.lab build",)
REAL_OVNKUBE = " ".join(f"tests/ovn/test_{name}.py" for name in ("path", "verify", "primary_network", "ovnkube"))
WITHOUT_THEM = " ".join(f"--ignore={path}" for path in REAL_OVNKUBE.split()[:-1])


@dataclass(frozen=True)
class Part:
    """A phase that is skipped without the environment `variable`, and that uses the results of the parts in `after`."""

    phase: Phase
    variable: str = ""
    after: tuple[str, ...] = ()


PARTS = (
    Part(Phase("lint", before=("make --no-print-directory lint",))),
    Part(Phase("unit", tests=f"-n {CORES + 1} tests/unit tests/wire")),
    Part(Phase("properties", tests=f"-n {CORES + 1} -m hypothesis --hypothesis-profile=many tests/unit tests/wire")),
    Part(Phase("cluster", before=BUILD, tests=f"-n 4 {BY_FILE} tests/cluster")),
    Part(Phase("install", before=BUILD, tests=f"-n 4 {BY_FILE} tests/install tests/lab")),
    Part(Phase("permissions", after=("python -m tests.rbac_audit",)), after=("cluster", "install")),
    Part(Phase("ovn", tests=f"-n {4 * CORES} {WITHOUT_THEM} tests/ovn tests/boot")),
    Part(Phase("ovnkube", before=BUILD, tests=REAL_OVNKUBE), variable="DPU_OVNKUBE"),
    Part(Phase("images", before=BUILD, tests=f"-n {CORES + 1} {BY_FILE} tests/nodes tests/images tests/browser")),
    Part(Phase("dpu", before=("python -m tools.virtual_dpu build",), tests=f"-n {min(CORES, 4)} {BY_FILE} tests/dpu")),
)


def main():
    """Return 0 if every part has passed or was skipped, and 1 otherwise."""
    names = [part.phase.name for part in PARTS]
    parser = argparse.ArgumentParser(prog="make release-check", description="Run everything that a release needs.")
    parser.add_argument("--only", default=",".join(names), help="the parts to run now (default: %(default)s)")
    selected = parser.parse_args().only.split(",")
    if unknown := sorted(set(selected) - set(names)):
        parser.error(f"there is no part {unknown[0]}. Choose from: {', '.join(names)}")
    if _git("status", "--porcelain"):
        print("error: There are uncommitted changes. Commit them, so that the check is of a commit.", file=sys.stderr)
        return 1
    os.environ["LONG_TESTS"] = "1"
    folder = _folder_for_results()
    try:
        for part in PARTS:
            name = part.phase.name
            if name in selected and _saved(folder, name)["result"] != "passed":
                (folder / f"{name}.json").write_text(json.dumps(_run(part, folder)))
    except KeyboardInterrupt:
        return 130
    finally:
        print("\n".join(["", f"Release check of {_git('rev-parse', '--short', 'HEAD')}:", *_report(names, folder)]))
    return int(any(_saved(folder, name)["result"] not in ("passed", "skipped") for name in names))


def _folder_for_results():
    folder = STATE / _git("rev-parse", "HEAD^{tree}")
    if not folder.exists():
        shutil.rmtree(STATE, ignore_errors=True)
        shutil.rmtree(rbac_audit.SAVED_REQUESTS, ignore_errors=True)  # the requests of other code prove nothing
        folder.mkdir(parents=True, exist_ok=True)
    return folder


def _saved(folder, name):
    file = folder / f"{name}.json"
    return json.loads(file.read_text()) if file.exists() else {"result": "not run", "notes": []}


def _run(part, folder):
    if part.variable and not os.environ.get(part.variable):
        return {"result": "skipped", "notes": [f"{part.variable} is not set"]}
    if missing := [name for name in part.after if _saved(folder, name)["result"] != "passed"]:
        return {"result": "not run", "notes": [f"it needs the part {name}" for name in missing]}
    report, began, result = folder / f"{part.phase.name}.xml", time.monotonic(), "passed"
    report.unlink(missing_ok=True)
    try:
        run.run_phase(part.phase, again=False, report=report)
    except run.Failed:
        result = "failed"
    notes = [f"{(time.monotonic() - began) / 60:.0f} min", *(_counts(report) if report.exists() else ())]
    return {"result": result, "notes": notes}


def _counts(report: Path):
    """Yield the numbers of tests that passed and failed, and of those skipped for each reason."""
    outcomes = Counter()
    for case in ET.parse(report).iter("testcase"):
        skipped = case.find("skipped")
        if case.find("failure") is not None or case.find("error") is not None:
            outcomes["failed"] += 1
        else:
            outcomes["passed" if skipped is None else f"skipped ({skipped.get('message')})"] += 1
    yield from (f"{number} {outcome}" for outcome, number in sorted(outcomes.items()))


def _report(names, folder):
    for name in names:
        found = _saved(folder, name)
        yield f"{name:<12} {found['result']:<8} {', '.join(found['notes'])}".rstrip()


def _git(*args):
    return subprocess.run(["git", *args], capture_output=True, text=True, check=True).stdout.strip()


if __name__ == "__main__":
    sys.exit(main())
