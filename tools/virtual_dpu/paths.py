"""Paths of the virtual DPU's sources and build artifacts."""

from pathlib import Path

from tools.programs import directories

HERE = Path(__file__).resolve().parent
MODULE = HERE / "module"
GUEST = HERE / "guest"
CUSTOMIZE = GUEST / "customize.sh"
SERVER = GUEST / "warm.py"
WRAPPER = GUEST / "payload" / "dpu-agent"


def host() -> Path:
    """Return the cache directory for the virtual DPU's artifacts."""
    return directories.cache() / "host"
