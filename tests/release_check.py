"""`make release-check`: run everything that a release needs, in parts.

Each result is saved with the hash of the committed files. Another run on the same files repeats only the parts that
have not passed. A commit that only edits test modules repeats the parts that use them, and any other commit starts
again. No test gets a second try within a run. Each part has its own files, so runs with different parts can overlap.
"""

import argparse
import hashlib
import json
import os
import re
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
BUILD = (run.BUILD,)
REAL_OVNKUBE = " ".join(
    f"tests/ovn/test_{name}.py"
    for name in ("path", "verify", "primary_network", "certificates", "other_card", "ovnkube")
)
WITHOUT_THEM = " ".join(f"--ignore={path}" for path in REAL_OVNKUBE.split()[:-1])


@dataclass(frozen=True)
class Part:
    """A phase that is skipped without the environment `variable`, and that uses the results of the parts in `after`."""

    phase: Phase
    variable: str = ""
    after: tuple[str, ...] = ()
    reads_every_test: bool = False


PARTS = (
    Part(Phase("lint", before=("make --no-print-directory lint",)), reads_every_test=True),
    Part(Phase("unit", tests=f"-n {CORES + 1} tests/unit tests/wire"), reads_every_test=True),
    Part(Phase("properties", tests=f"-n {CORES + 1} -m hypothesis --hypothesis-profile=many tests/unit tests/wire")),
    Part(Phase("cluster", before=BUILD, tests=f"-n 4 {BY_FILE} tests/cluster")),
    Part(Phase("install", before=BUILD, tests=f"-n 4 {BY_FILE} tests/install tests/lab")),
    Part(
        Phase("permissions", after=("python -m tests.rbac_audit",)), after=("cluster", "install"), reads_every_test=True
    ),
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
    files = {part.phase.name: folder / f"{part.phase.name}-{_hash(_test_modules(part))}.json" for part in PARTS}
    try:
        for part in PARTS:
            name = part.phase.name
            if name in selected and _saved(files[name])["result"] != "passed":
                files[name].write_text(json.dumps(_run(part, files)))
    except KeyboardInterrupt:
        return 130
    finally:
        print("\n".join(["", f"Release check of {_git('rev-parse', '--short', 'HEAD')}:", *_report(files)]))
    return int(any(_saved(file)["result"] not in ("passed", "skipped") for file in files.values()))


def _folder_for_results():
    folder = STATE / _hash({path: "" if _is_test(path) else content for path, content in _committed().items()})
    if not folder.exists():
        shutil.rmtree(STATE, ignore_errors=True)
        shutil.rmtree(rbac_audit.SAVED_REQUESTS, ignore_errors=True)  # the requests of other code prove nothing
        folder.mkdir(parents=True, exist_ok=True)
    return folder


def _test_modules(part):
    """Return the test modules that a part runs, and those that these or any other Python file may import."""
    modules = {path: content for path, content in _committed().items() if path.endswith(".py")}
    own = tuple(part.phase.tests.split())
    reached = [path for path in modules if part.reads_every_test or not _is_test(path) or path.startswith(own)]
    for importer in reached:  # the list grows
        imports = re.findall(r"^ *(?:from|import) tests\b(?:.*\([^)]*|.*)", Path(importer).read_text(), re.MULTILINE)
        names = re.findall(r"\btest_\w+", " ".join(imports))
        reached += [path for path in modules if names and Path(path).stem in names and path not in reached]
    return {path: modules[path] for path in sorted(reached) if _is_test(path)}


def _is_test(path):
    return re.fullmatch(r"tests/(.+/)?test_\w+\.py", path) is not None


def _committed():
    """Return the mode and hash of each committed file."""
    entries = (line.split("\t") for line in _git("ls-tree", "-r", "HEAD").splitlines())
    return {path: content for content, path in entries}


def _hash(files):
    return hashlib.sha256(json.dumps(files).encode()).hexdigest()[:16]


def _saved(file):
    return json.loads(file.read_text()) if file.exists() else {"result": "not run", "notes": []}


def _run(part, files):
    if part.variable and not os.environ.get(part.variable):
        return {"result": "skipped", "notes": [f"{part.variable} is not set"]}
    if missing := [name for name in part.after if _saved(files[name])["result"] != "passed"]:
        return {"result": "not run", "notes": [f"it needs the part {name}" for name in missing]}
    report, began, result = files[part.phase.name].with_suffix(".xml"), time.monotonic(), "passed"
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


def _report(files):
    for name, file in files.items():
        found = _saved(file)
        yield f"{name:<12} {found['result']:<8} {', '.join(found['notes'])}".rstrip()


def _git(*args):
    return subprocess.run(["git", *args], capture_output=True, text=True, check=True).stdout.strip()


if __name__ == "__main__":
    sys.exit(main())
