"""Find programs that Debian 12 does not package: on PATH, or else from conda-forge in the cache."""

import shutil
from pathlib import Path

from tools.programs import artifacts, directories
from tools.programs.errors import LabError

VERSIONS = {"syft": "1.44.0", "cosign": "3.0.4"}
"""The versions to install. Both are static executables that work from any directory."""


def program(name: str) -> Path:
    """Return the path of a program, and install it with micromamba if necessary.

    Raises:
        LabError: neither the program nor micromamba is installed.
    """
    if found := shutil.which(name):
        return Path(found)
    target = directories.cache() / "conda" / f"{name}-{VERSIONS[name]}"
    if not target.exists() and not shutil.which("micromamba"):
        raise LabError(
            f"{name} is not installed.", "Install it, or install micromamba, which gets it from conda-forge."
        )

    def install(prefix: Path) -> None:
        create = ("create", "--yes", "--override-channels", "--channel=conda-forge", f"--prefix={prefix}")
        artifacts.step(f"installing {name}", ["micromamba", *create, f"{name}={VERSIONS[name]}"])

    return artifacts.build_once(target, f"installing {name}", install) / "bin" / name
