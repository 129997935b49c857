"""The programs that `oc adm must-gather` runs in the operator's image to collect and copy the result."""

import os
import subprocess
import sys
import tarfile

import pytest

from tools.programs import directories

PROGRAMS = directories.REPOSITORY / "operator" / "must-gather"


@pytest.mark.parametrize(
    ("variables", "since"),
    [
        ({}, ""),
        ({"MUST_GATHER_SINCE": "2h0m0s"}, " --since 2h0m0s"),
        ({"MUST_GATHER_SINCE_TIME": "2026-12-21T00:00:00Z"}, " --since-time 2026-12-21T00:00:00Z"),
    ],
)
def test_uses_the_directory_and_time_range_from_oc(tmp_path, variables, since):
    code, output = gather(tmp_path, 0, **variables)
    assert (code, output) == (0, f"gather --dest /must-gather{since}\n")


@pytest.mark.parametrize(("ended", "code"), [(0, 0), (3, 0), (1, 1)])
def test_fails_only_if_nothing_was_gathered(tmp_path, ended, code):
    """If the exit code is not 0, `oc` falls back to its own collection."""
    assert gather(tmp_path, ended)[0] == code


def gather(folder, ended, **variables):
    """Return the script's exit code and the operator's command line, for a given exit code of the operator."""
    program = folder / "dpu-operator"
    program.write_text(f'#!/bin/sh\necho "$@"\nexit {ended}\n')
    program.chmod(0o755)
    env = {"PATH": f"{folder}:{os.environ['PATH']}", **variables}
    done = subprocess.run([sys.executable, PROGRAMS / "gather"], env=env, capture_output=True, text=True, check=False)
    return done.returncode, done.stdout


def test_tar_supports_the_arguments_that_oc_uses(tmp_path):
    (tmp_path / "a").mkdir()
    (tmp_path / "a/b").write_text("c")
    with (tmp_path.parent / "written.tar").open("wb") as to:
        subprocess.run([sys.executable, PROGRAMS / "tar", "-C", f"{tmp_path}/", "-c", "."], stdout=to, check=True)
    with tarfile.open(tmp_path.parent / "written.tar") as archive:
        assert archive.getnames() == [".", "./a", "./a/b"]
