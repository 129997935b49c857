"""What `oc adm must-gather` runs in the operator's image, and copies the result with."""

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
def test_it_gathers_to_where_oc_looks_and_of_the_time_that_oc_was_told(tmp_path, variables, since):
    code, said = gather(tmp_path, 0, **variables)
    assert (code, said) == (0, f"gather --dest /must-gather{since}\n")


@pytest.mark.parametrize(("ended", "code"), [(0, 0), (3, 0), (1, 1)])
def test_only_where_nothing_was_gathered_it_fails(tmp_path, ended, code):
    """With another code than 0, `oc` gathers something else in its place."""
    assert gather(tmp_path, ended)[0] == code


def gather(folder, ended, **variables):
    """Its exit code and the operator's command line, where the operator ends so."""
    program = folder / "dpu-operator"
    program.write_text(f'#!/bin/sh\necho "$@"\nexit {ended}\n')
    program.chmod(0o755)
    env = {"PATH": f"{folder}:{os.environ['PATH']}", **variables}
    done = subprocess.run([sys.executable, PROGRAMS / "gather"], env=env, capture_output=True, text=True, check=False)
    return done.returncode, done.stdout


def test_its_tar_writes_a_folder_as_oc_asks_for_it(tmp_path):
    (tmp_path / "a").mkdir()
    (tmp_path / "a/b").write_text("c")
    with (tmp_path.parent / "written.tar").open("wb") as to:
        subprocess.run([sys.executable, PROGRAMS / "tar", "-C", f"{tmp_path}/", "-c", "."], stdout=to, check=True)
    with tarfile.open(tmp_path.parent / "written.tar") as archive:
        assert archive.getnames() == [".", "./a", "./a/b"]
