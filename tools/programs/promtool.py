"""Run promtool to check metrics and alert rules. It comes from Debian's package, unpacked into the cache."""

import subprocess
from pathlib import Path

from tools.programs import debs


def promtool(*args: str | Path, given: bytes = b"") -> subprocess.CompletedProcess[str]:
    """Run promtool. Its standard error is merged into `stdout`."""
    program = debs.unpacked(["prometheus"]) / "usr/bin/promtool"
    done = subprocess.run([program, *args], input=given, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False)
    return subprocess.CompletedProcess(done.args, done.returncode, done.stdout.decode())
