"""How `make setup` chooses its Python."""

import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from tools.programs import directories

SUITABLE = Path(sys.executable).resolve()


@pytest.fixture
def clone(tmp_path):
    """A clone without a .venv, and a folder `bin` in which python3 is too old."""
    shutil.copytree(directories.REPOSITORY / "requirements", tmp_path / "requirements")
    for name in ("Makefile", "pyproject.toml"):
        shutil.copy(directories.REPOSITORY / name, tmp_path)
    (tmp_path / "bin").mkdir()
    for name in ("bash", "cat", "dirname", "make"):
        (tmp_path / "bin" / name).symlink_to(shutil.which(name))
    add_program(tmp_path, "python3", '[ "$1" = -V ] && echo Python 3.9.21')
    return tmp_path


def add_program(clone, name, script):
    (clone / "bin" / name).write_text(f"#!/bin/sh\n{script}\n")
    (clone / "bin" / name).chmod(0o755)


def run(clone, *command, **variables):
    environment = {"PATH": str(clone / "bin"), **variables}
    return subprocess.run(command, cwd=clone, env=environment, capture_output=True, text=True, check=False)


def test_newer_python_is_found_beside_an_old_one(clone):
    (clone / "bin/python3.12").symlink_to(SUITABLE)
    assert run(clone, "requirements/python.sh").stdout == f"{SUITABLE}\n"


def test_chosen_python_is_used(clone):
    assert run(clone, "requirements/python.sh", PYTHON=sys.executable).stdout == f"{SUITABLE}\n"


def test_unsuitable_choice_is_rejected(clone):
    (clone / "bin/python3.12").symlink_to(SUITABLE)
    done = run(clone, "make", "setup", PYTHON="python3")
    assert done.returncode != 0
    assert "PYTHON=python3 is Python 3.9.21" in done.stderr


def test_missing_python_is_explained(clone):
    done = run(clone, "make", "setup")
    assert done.returncode != 0
    assert "Python 3.11 or newer is not in PATH" in done.stderr


@pytest.mark.parametrize(
    ("chosen", "is_repeated"), [("", False), (str(SUITABLE), False), ("other", True)], ids=["none", "same", "other"]
)
def test_only_another_python_repeats_the_setup(clone, chosen, is_repeated):
    add_program(clone, "other", 'echo "$0"')
    (clone / ".venv/bin").mkdir(parents=True)
    (clone / ".venv/bin/python").symlink_to(SUITABLE)
    (clone / ".venv/.ready").touch()
    planned = run(clone, "make", "--dry-run", "setup", f"PYTHON={chosen}")
    assert planned.returncode == 0
    assert ("requirements/setup.sh" in planned.stdout) is is_repeated
