"""Run the benchmark of another commit on this machine, for a before-and-after comparison."""

import json
import os
import subprocess
import tempfile
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from tools.bench.environment import say
from tools.bench.figures import TARGETS
from tools.programs import binaries, directories
from tools.programs.errors import LabError


class Base:
    """A clone of the commit to compare with, and the results collected from it so far.

    Args:
        commit: the commit as the user specified it.
        clone: the directory of the clone.
        switches: options passed to every run of its benchmark.
    """

    def __init__(self, commit: str, clone: Path, switches: Sequence[str]) -> None:
        self._clone = clone
        self._switches = switches
        self.found: dict[str, Any] = {"commit": commit, "broken": {}} | {program: {"raw": {}} for program in TARGETS}

    def share_programs(self) -> None:
        """Make the commit's lab run the same control plane as this checkout's, which it might build otherwise."""
        folder = self._clone.with_name("programs")
        if not folder.exists():
            folder.mkdir()
            for name, binary in binaries.find().items():
                (folder / name).symlink_to(binary.path)
            os.environ["KUBEBUILDER_ASSETS"] = str(folder)

    def measure(self, part: str, *options: str) -> None:
        """Run one part and add its results.

        A part that fails or does not exist in that commit is listed in `broken`.
        """
        say(f"{part}: measuring {self.found['commit']} first")
        output = self._clone.with_name(f"{part}.json")
        bench = (str(self._clone / ".venv/bin/python"), "-m", "tools.bench")
        code = _run(*bench, "--only", part, *self._switches, *options, "-o", str(output), cwd=self._clone)
        if not output.exists():
            self.found["broken"][part] = f"its benchmark exited with code {code}; see the output above"
            return
        found = json.loads(output.read_text())
        self.found["broken"] |= found.get("broken", {})
        for program in TARGETS:
            figures = found.get(program, {})
            self.found[program]["raw"] |= figures.pop("raw", {})
            self.found[program] |= figures


@contextmanager
def checked_out(commit: str, switches: Sequence[str]) -> Iterator[Base]:
    """Clone and set up the commit in a temporary directory, leaving this checkout untouched.

    Raises:
        LabError: the commit does not exist or cannot be set up.
    """
    # Resolve the name in this repository: branches and `origin` mean something else in a clone.
    command = ["git", "rev-parse", "--verify", "--quiet", "--end-of-options", f"{commit}^{{commit}}"]
    known = subprocess.run(
        command, cwd=directories.REPOSITORY, stdout=subprocess.PIPE, text=True, check=False
    ).stdout.strip()
    if not known:
        raise LabError(f"{commit} is not a commit of this repository.", "Choose one from `git log --all --oneline`.")
    with tempfile.TemporaryDirectory(prefix="dpu-bench-") as name:
        clone = Path(name) / "clone"
        for step in (
            ("git", "clone", "--quiet", "--shared", "--no-checkout", str(directories.REPOSITORY), str(clone)),
            ("git", "-C", str(clone), "checkout", "--quiet", "--detach", known),
            ("make", "-C", str(clone), "--silent", "setup"),
        ):
            if _run(*step, cwd=Path(name)):
                raise LabError(f"{commit} can't be set up; the cause is above.", "Fix that, or choose another commit.")
        yield Base(commit, clone, switches)


def _run(*argv: str, cwd: Path) -> int:
    """Run a command and return its exit code. On interrupt, send it one signal and wait for it to stop its clusters."""
    with subprocess.Popen(argv, cwd=cwd, stdout=subprocess.DEVNULL, start_new_session=True) as running:
        try:
            return running.wait()
        finally:
            running.terminate()
            running.wait()
