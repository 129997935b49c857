"""The directories that the tools use. Caches and state are outside the repository, which keeps it clean."""

import os
from pathlib import Path

REPOSITORY = Path(__file__).resolve().parents[2]
MODULES = Path(__file__).resolve().with_name("modules")
"""The Go modules that the lab's programs are built from."""


def cache() -> Path:
    """Return the directory for expensive artifacts: binaries, and Go's module and build caches."""
    base = os.environ.get("DPU_LAB_CACHE")
    return Path(base) if base else Path.home() / ".cache" / "dpu-network-operator"


def state() -> Path:
    """Return the directory of the lab that `dpu-lab up` leaves running."""
    chosen = os.environ.get("DPU_LAB_DIR")
    return Path(chosen) if chosen else cache() / "lab"


def debs() -> Path:
    """Return the directory of unpacked Debian packages."""
    return cache() / "debs"
