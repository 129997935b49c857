"""Cold start times of the agent on an ARM core emulated by QEMU, using the DPU image under chroot as on a DPU.

The agent sees a real ovsdb-server and no card. An emulated core is slower than a DPU's, so the ratios are more
meaningful than the absolute times.
"""

import os
import re
import shutil
import subprocess
import tempfile
import threading
import time
from collections import Counter
from pathlib import Path
from typing import Any

from tools.bench.environment import say
from tools.bench.figures import percentile, ratio, summary
from tools.bench.parts.agent import database
from tools.images import archives, debian
from tools.programs import processes
from tools.programs.errors import LabError

AGENT = "/opt/app/bin/dpu-agent"
TIMEOUT = 120
"""Timeout for one start, in seconds."""
_STARTS = {
    "interpreter": (("-c", "print('done')"), {"interpreter": "done"}),
    "dry_run": ((AGENT, "apply", "--dry-run"), {"dry_run": "NotADpu"}),
    "service": ((AGENT, "run", "--socket", "/tmp/http.sock"), {"first_look": "Blocked: ", "http": "Listening on "}),
}
"""The interpreter's arguments, and for each measurement the output that stops its timer."""
_CHROOT = """
for folder in proc sys dev; do mount --rbind /$folder "$0/$folder"; done
mount --bind "$1" "$0/run/openvswitch"
shift
exec env -i PATH=/usr/bin "$(command -v chroot)" "$0" /emulator /opt/app/bin/python "$@"
"""
_IMPORT = re.compile(r"import time: +(\d+) \| +\d+ \| +(\w+)")

Raw = dict[str, Any]


def cold_starts(*, samples: int) -> tuple[Raw, Raw]:
    """Time a dry run, the service's first observation and its HTTP startup, relative to a bare interpreter.

    The raw data lists the packages that are slowest to import.
    """
    if os.geteuid() != 0:
        raise LabError("Only root can use chroot.", "Run the benchmark as root, or use --only to skip the arm part.")
    times: dict[str, list[float]] = {}
    with tempfile.TemporaryDirectory(prefix="dpu-bench-") as folder, database() as server:
        root = Path(folder)
        archives.unpack_agent_for_a_dpu(root)
        shutil.copy(debian.emulator(), root / "emulator")
        (root / "run/openvswitch").mkdir(parents=True)
        os.sync()  # dirty pages cannot be dropped from the cache
        python = ["unshare", "--mount", "--propagation=private", "sh", "-ec", _CHROOT, folder, str(server.folder)]
        say(f"arm: {samples} cold starts each")
        for _ in range(samples):
            for arguments, ends in _STARTS.values():
                _drop_from_cache(root)
                for name, seconds in _start([*python, *arguments], ends)[0].items():
                    times.setdefault(name, []).append(seconds)
        imports = {
            name: _slowest_imports(_start([*python, "-X", "importtime", *arguments], ends)[1])
            for name, (arguments, ends) in _STARTS.items()
        }
    medians = {name: percentile(each, 50) for name, each in times.items()}
    figures = {
        "arm_seconds": {name: round(seconds, 2) for name, seconds in medians.items()},
        "arm_ratio": {name: ratio(medians[name], medians["interpreter"]) for name in medians if name != "interpreter"},
    }
    return figures, {name: summary(each) for name, each in times.items()} | {"imports_ms": imports}


def _drop_from_cache(root: Path) -> None:
    """Drop the image's files from the page cache."""
    for file in root.rglob("*"):
        if not file.is_symlink() and file.is_file() and file.name != "emulator":
            with file.open("rb") as opened:
                os.posix_fadvise(opened.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def _start(command: list[str], ends: dict[str, str]) -> tuple[dict[str, float], str]:
    """Run the command. Return the seconds until each marker in `ends` appeared, and the output up to then."""
    found: dict[str, float] = {}
    output = ""
    began = time.monotonic()
    with subprocess.Popen(
        processes.tied(command), stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
    ) as child:
        limit = threading.Timer(TIMEOUT, child.kill)
        limit.start()
        try:
            for line in child.stdout or ():
                output += line
                found |= {name: time.monotonic() - began for name in ends if name not in found and ends[name] in line}
                if len(found) == len(ends):
                    return found, output
        finally:
            limit.cancel()
            child.kill()
    raise RuntimeError(f"Expected {' and '.join(map(repr, ends.values()))} in the output, but got: {output[-2000:]}")


def _slowest_imports(output: str) -> dict[str, int]:
    """Parse `python -X importtime` output into the slowest packages and their own import time in milliseconds."""
    microseconds: Counter[str] = Counter()
    for own, package in _IMPORT.findall(output):
        microseconds[package] += int(own)
    return {package: took // 1000 for package, took in microseconds.most_common(15)}
