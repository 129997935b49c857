"""Install this checkout's commands from a wheel, as users do, with no dependency on the checkout."""

import os
import subprocess
import sys
from functools import cache
from pathlib import Path

from tools.programs import directories


def run(*args, cwd, code=0, **variables):
    """Run a program in a clean environment and assert its exit code."""
    # The tests' own variables would redirect installers and make `make` behave as a sub-make.
    person = {name: text for name, text in os.environ.items() if not name.startswith(("MAKE", "PYTHON", "VIRTUAL_ENV"))}
    done = subprocess.run(args, cwd=cwd, env=person | variables, capture_output=True, text=True, check=False)
    assert done.returncode == code, f"{args}\n{done.stdout}{done.stderr}"
    return done


@cache
def uv():
    """Return the uv that `make setup` uses."""
    return Path(run(directories.REPOSITORY / "requirements/uv.sh", cwd=directories.REPOSITORY).stdout.strip())


def wheel(folder, repository=directories.REPOSITORY):
    """Build the wheel as `make package` does, but into this directory."""
    run(sys.executable, "-m", "hatchling", "build", "--target", "wheel", "--directory", folder, cwd=repository)
    (made,) = folder.glob("*.whl")
    return made


def environment(folder, *wanted, python=sys.executable):
    """Create a virtual environment with these packages, and return its bin directory."""
    run(uv(), "venv", "--quiet", "--python", python, folder, cwd=folder.parent)
    run(uv(), "pip", "install", "--quiet", "--python", folder, *wanted, cwd=folder.parent)
    return folder / "bin"
