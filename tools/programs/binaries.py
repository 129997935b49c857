"""Find the programs that the lab runs. Use prebuilt ones if they are new enough, and otherwise build them with Go."""

import os
import re
import shutil
import subprocess
import sys
from dataclasses import dataclass
from functools import cache
from pathlib import Path

from tools.programs import gobuild

NEEDED = ("etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler", "kubectl", "kwok")
ON_DEMAND = ("kubelet", "kube-proxy", "pause", "helm", "olm", "catalog", "opm", "bundle-validate")
"""Built only on request, because the lab does not need them and they take minutes to build."""

# etcd before 3.5 lacks on-demand progress notifications, so the API server's watch cache and kwok go stale. Kubernetes
# before 1.30 lacks v1 admission policies.
MINIMUM = {
    "etcd": (3, 5),
    "kube-apiserver": (1, 30),
    "kube-controller-manager": (1, 30),
    "kube-scheduler": (1, 30),
    "kubectl": (1, 30),
    "kwok": (0, 6),
    "helm": (3, 17),
}
_VERSION_ARGS = {"kubectl": ["version", "--client"], "helm": ["version"]}


@dataclass(frozen=True)
class Binary:
    """A usable program and where it was found."""

    name: str
    path: Path
    origin: str


@cache
def find(names: tuple[str, ...] = NEEDED) -> dict[str, Binary]:
    """Return the programs, by default all that a lab needs. Missing ones are built, which takes minutes once."""
    found = {name: binary for name in names if (binary := prebuilt(name))}
    missing = [name for name in names if name not in found]
    for name, path in gobuild.ensure(missing).items() if missing else ():
        found[name] = Binary(name, path, "built")
    return found


def complete() -> bool:
    """Return whether a lab can start without building anything."""
    return not gobuild.needs_build([name for name in NEEDED if not prebuilt(name)])


def path(name: str) -> str:
    """Return the path of one program as a string."""
    return str(find((name,))[name].path)


def prebuilt(name: str) -> Binary | None:
    """Return a program from KUBEBUILDER_ASSETS or PATH if it is new enough. Older ones are reported and skipped.

    Programs without a minimum version are always built, because a name such as `catalog` could be anything.
    """
    if name not in MINIMUM:
        return None
    assets = os.environ.get("KUBEBUILDER_ASSETS")
    for origin, folder in (("KUBEBUILDER_ASSETS", assets), ("PATH", os.environ.get("PATH"))):
        candidate = shutil.which(name, path=folder) if folder else None
        if candidate is None:
            continue
        found_version = version(name, candidate)
        if found_version >= MINIMUM[name]:
            return Binary(name, Path(candidate), origin)
        wanted = ".".join(map(str, MINIMUM[name]))
        have = ".".join(map(str, found_version)) if found_version else "of an unknown version"
        print(f"dpu-lab: skipping {candidate}: it is {have}, and the lab needs {wanted} or newer", file=sys.stderr)
    return None


def version(name: str, binary: str) -> tuple[int, ...]:
    """Return the version that a program reports, or () if it cannot be determined."""
    command = [binary, *_VERSION_ARGS.get(name, ["--version"])]
    try:
        result = subprocess.run(command, capture_output=True, text=True, check=False, timeout=20)
    except (OSError, subprocess.TimeoutExpired):
        return ()
    found = re.search(r"v?(\d+)\.(\d+)\.(\d+)", result.stdout + result.stderr)
    return tuple(int(part) for part in found.groups()) if found else ()
