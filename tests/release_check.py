"""`make release-check`: run everything that a release needs, in parts.

Each result is saved with the hash of the committed files. Another run repeats only the test modules that have not
passed, or that were edited. Any other commit starts again. No test gets a second try within a run, and
the report names each module that failed and later passed unchanged. Each part has its own files, so runs with different
parts can overlap.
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
from collections import Counter, defaultdict
from dataclasses import dataclass, field, replace
from unittest import mock
from xml.etree import ElementTree as ET

import pytest

from tests import junit, module_sizes, rbac_audit, run
from tests.run import BY_FILE, CORES, Phase
from tools.programs import binaries

STATE = run.RESULTS / "release-check"
BUILD = (run.BUILD,)
NEWEST = {binaries.OLDEST_KUBERNETES: binaries.NEWEST}
"""Otherwise the lab's version would depend on which modules are left to run."""
REAL_OVNKUBE = "tests/pod_path tests/ovn/test_ovnkube.py"
NEIGHBOURS = ("DPU_MULTUS", "DPU_DEVICE_PLUGIN")


@dataclass(frozen=True)
class Part:
    """A phase that is skipped unless its `variables` are set, and that uses the results of the parts in `after`."""

    phase: Phase
    variables: tuple[str, ...] = ()
    after: tuple[str, ...] = ()
    reads_every_test: bool = False
    uses: str = ""
    """A variable that changes what some of its tests do, so that results without it do not count."""
    environment: dict[str, str] = field(default_factory=dict)


PARTS = (
    Part(Phase("lint", before=("make --no-print-directory lint",)), reads_every_test=True),
    Part(Phase("unit", tests=f"-n {CORES + 1} tests/unit tests/wire"), reads_every_test=True),
    Part(Phase("properties", tests=f"-n {CORES + 1} -m hypothesis --hypothesis-profile=many tests/unit tests/wire")),
    Part(Phase("cluster", before=BUILD, tests=f"-n 4 {BY_FILE} tests/cluster"), environment=NEWEST),
    Part(Phase("install", before=BUILD, tests=f"-n 4 {BY_FILE} tests/install tests/lab"), uses="DPU_OLM_V1"),
    Part(Phase("ovn", tests=f"-n {4 * CORES} tests/ovn tests/boot")),
    Part(Phase("ovnkube", before=BUILD, tests=REAL_OVNKUBE), variables=("DPU_OVNKUBE", *NEIGHBOURS)),
    Part(
        Phase("old-ovnkube", before=BUILD, tests=REAL_OVNKUBE),
        variables=("DPU_OLD_OVNKUBE", *NEIGHBOURS),
        environment={"DPU_OVNKUBE": os.environ.get("DPU_OLD_OVNKUBE", "")},
    ),
    Part(
        Phase("images", before=BUILD, tests=f"-n {CORES + 1} {BY_FILE} tests/nodes tests/images tests/browser"),
        environment=NEWEST,
    ),
    Part(
        Phase("dpu", before=("python -m tools.virtual_dpu build",), tests=f"-n {min(CORES, 4)} {BY_FILE} tests/dpu"),
        uses="DPU_OVNKUBE",
    ),
    Part(
        Phase("permissions", after=("python -m tests.rbac_audit",)),
        after=("cluster", "install", "images"),
        reads_every_test=True,
    ),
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
    os.environ.pop("PYTEST_ADDOPTS", None)  # it could leave tests out
    commit, folder = _describe(), _folder_for_results()
    files = {part.phase.name: folder / f"{part.phase.name}-{_hash(_module_hashes(part))}.json" for part in PARTS}
    try:
        for part in PARTS:
            name = part.phase.name
            if name in selected and _saved(files[name])["result"] != "passed":
                files[name].write_text(json.dumps(_run(part, files, commit)))
    except KeyboardInterrupt:
        return 130
    finally:
        print("\n".join(["", f"Release check of {commit}:", *_report(files)]))
    return int(any(_saved(file)["result"] not in ("passed", "skipped") for file in files.values()))


def _folder_for_results():
    folder = STATE / _hash({path: "" if _is_test(path) else content for path, content in _committed().items()})
    if not folder.exists():
        shutil.rmtree(STATE, ignore_errors=True)
        shutil.rmtree(rbac_audit.SAVED_REQUESTS, ignore_errors=True)  # the requests of other code prove nothing
        folder.mkdir(parents=True, exist_ok=True)
    return folder


def _module_hashes(part):
    """Return a hash for each of a part's test modules. Its own content is enough, because none imports another."""
    files = {path: content for path, content in _committed().items() if path.endswith(".py")}
    modules = [path for path in files if _is_test(path)]
    if part.reads_every_test:
        return dict.fromkeys(modules, _hash(files))
    selected = [path for path in modules if path.startswith(tuple(part.phase.tests.split()))]
    has_variable = bool(os.environ.get(part.uses))
    return {path: _hash([has_variable, files[path]]) for path in selected}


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


def _run(part, files, commit):
    if unset := [name for name in part.variables if not os.environ.get(name)]:
        return {"result": "skipped", "notes": [f"{name} is not set" for name in unset]}
    if missing := [name for name in part.after if _saved(files[name])["result"] != "passed"]:
        return {"result": "not run", "notes": [f"it needs the part {name}" for name in missing]}
    history = History(files[part.phase.name].with_name(f"{part.phase.name}.json"), _module_hashes(part))
    report, began, code = history.file.with_suffix(".xml"), time.monotonic(), pytest.ExitCode.OK
    report.unlink(missing_ok=True)
    passed = "".join(f" --deselect={module}::" for module in history.passed())
    tests = part.phase.tests and f"-p {module_sizes.__name__} {part.phase.tests}{passed}"
    try:
        with mock.patch.dict(os.environ, part.environment):
            run.run_phase(replace(part.phase, tests=tests), again=False, report=report)
    except run.Failed as failure:
        is_complete = passed and failure.pytest_code == pytest.ExitCode.NO_TESTS_COLLECTED
        code = pytest.ExitCode.OK if is_complete else failure.pytest_code
    finally:  # also after Ctrl-C, because a part can take hours
        if _describe() != commit:
            sys.exit("error: The files changed during the check, so this part does not count. Use a separate clone.")
        if report.exists():
            history.record(report)
    notes = [f"{(time.monotonic() - began) / 60:.0f} min", *history.notes()]
    return {"result": "passed" if code == pytest.ExitCode.OK else "failed", "notes": notes}


class History:
    """The outcomes of each run of a part's test modules, since the module's hash last changed."""

    def __init__(self, file, hashes):
        self.file = file
        self._saved = json.loads(file.read_text()) if file.exists() else {}
        self._runs = {module: self._saved.setdefault(f"{module} {digest}", []) for module, digest in hashes.items()}

    def passed(self):
        return [module for module, runs in self._runs.items() if runs and "failed" not in runs[-1]]

    def record(self, report):
        """Add the modules that ran to their end or had a failure."""
        cases = defaultdict(list)
        for case in ET.parse(report).iter("testcase"):
            cases[junit.module(case)].append(case)
        for module in cases.keys() & self._runs.keys():
            outcomes = Counter(map(junit.outcome, cases[module]))
            if "failed" in outcomes or _is_whole_module(cases[module]):
                self._runs[module].append(outcomes)
        self.file.write_text(json.dumps(self._saved))

    def notes(self):
        """Yield the number of tests with each outcome, and the modules that needed more than one run."""
        total = sum((Counter(runs[-1]) for runs in self._runs.values() if runs), Counter())
        yield from (f"{number} {outcome}" for outcome, number in sorted(total.items()))
        for module in self.passed():
            if any("failed" in outcomes for outcomes in self._runs[module]):
                yield f"UNSTEADY: {module}"


def _is_whole_module(cases):
    size = f"properties/property[@name='{module_sizes.PROPERTY}'][@value='{len(cases)}']"
    return all(case.find(size) is not None for case in cases if case.get("classname"))


def _report(files):
    for name, file in files.items():
        found = _saved(file)
        yield f"{name:<12} {found['result']:<8} {', '.join(found['notes'])}".rstrip()


def _describe():
    return _git("describe", "--always", "--dirty")


def _git(*args):
    return subprocess.run(["git", *args], capture_output=True, text=True, check=True).stdout.strip()


if __name__ == "__main__":
    sys.exit(main())
