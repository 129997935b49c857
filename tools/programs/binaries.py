"""Find the programs that the lab runs: the user's own if they are new enough, else packaged ones, else built ones."""

import os
import re
import shutil
import subprocess
import sys
from dataclasses import dataclass
from functools import cache
from pathlib import Path

from tools.programs import gobuild, packages
from tools.programs.errors import LabError

_CONTROL_PLANE = ("kube-apiserver", "kube-controller-manager", "kube-scheduler", "kubectl")
NODE = ("kubelet", "kube-proxy")
_KUBERNETES = (*_CONTROL_PLANE, *NODE)
NEEDED = ("etcd", *_CONTROL_PLANE)
ON_DEMAND = (*NODE, "pause", "helm", "olm", "catalog", "opm", "bundle-validate")
"""Downloaded or built only on request, because the lab does not need them."""

OLDEST_KUBERNETES = "DPU_LAB_KUBERNETES"
"""The environment variable that raises the minimum version of Kubernetes, as in `1.36`."""
NEWEST = gobuild.KUBERNETES.removeprefix("v").rpartition(".")[0]
"""The version of Kubernetes that is built from source."""

# etcd before 3.4.13 lacks options that the lab uses. Kubernetes before 1.30 lacks v1 admission policies.
_MINIMUM = {"etcd": "3.4.13", "helm": "3.17"} | dict.fromkeys(_KUBERNETES, "1.30")
ETCD_WITH_PROGRESS_REQUESTS = (3, 5, 13)
"""From this version on, the API server serves consistent and streamed lists from its cache, as real clusters do."""
_VERSION_ARGS = {"kubectl": ["version", "--client"], "helm": ["version"]}


@dataclass(frozen=True)
class Binary:
    """A usable program and where it was found."""

    name: str
    path: Path
    origin: str


def find(names: tuple[str, ...] = NEEDED) -> dict[str, Binary]:
    """Return the programs, by default all that a lab needs. Missing ones are downloaded or built, once."""
    return {name: _find(name, _minimum(name)) for name in names}


def path(name: str) -> str:
    """Return the path of one program as a string."""
    return str(find((name,))[name].path)


def require_newest_kubernetes() -> None:
    """Make this process and its children use Kubernetes `NEWEST` from now on."""
    os.environ[OLDEST_KUBERNETES] = NEWEST


def _minimum(name: str) -> tuple[int, ...]:
    if name == "etcd" and _minimum("kube-apiserver") > packages.KUBERNETES:
        return ETCD_WITH_PROGRESS_REQUESTS
    chosen = os.environ.get(OLDEST_KUBERNETES) if name in _KUBERNETES else None
    if chosen and not (re.fullmatch(r"1\.\d+", chosen) and _numbers(chosen) <= _numbers(NEWEST)):
        raise LabError(f"{OLDEST_KUBERNETES} is {chosen!r}.", f"Set it to a version up to {NEWEST}, or unset it.")
    return max(_numbers(chosen or ""), _numbers(_MINIMUM.get(name, "")))


@cache
def _find(name: str, minimum: tuple[int, ...]) -> Binary:
    # Programs without a minimum version are never taken from PATH, because a name such as `catalog` could be anything.
    # Nor are those of a node, which are copied into another system, and must not be newer than the API server.
    if minimum and name not in NODE and (own := _own(name, minimum)):
        return own
    reasons = []
    for package in packages.providing(name):
        if package.version < minimum:
            reasons.append(
                f"{name} {_dotted(minimum)} is required, and {package.origin} has {_dotted(package.version)}."
            )
            continue
        try:
            return Binary(name, packages.program(name, package), package.origin)
        except LabError as error:
            reasons.append(f"The package from {package.origin} cannot be used: {error.problem}")
    return Binary(name, gobuild.ensure(name, " ".join(reasons)), "built")


def _own(name: str, minimum: tuple[int, ...]) -> Binary | None:
    """Return a program from KUBEBUILDER_ASSETS or PATH if it is new enough. Older ones are reported and skipped."""
    for origin in ("KUBEBUILDER_ASSETS", "PATH"):
        folders = os.environ.get(origin)
        candidate = shutil.which(name, path=folders) if folders else None
        if candidate is None:
            continue
        found = version(name, candidate)
        if found >= minimum:
            return Binary(name, Path(candidate), origin)
        have = _dotted(found) or "of an unknown version"
        print(
            f"dpu-lab: skipping {candidate}: it is {have}, and the lab needs {_dotted(minimum)} or newer",
            file=sys.stderr,
        )
    return None


def _numbers(dotted: str) -> tuple[int, ...]:
    return tuple(map(int, dotted.split("."))) if dotted else ()


def _dotted(numbers: tuple[int, ...]) -> str:
    return ".".join(map(str, numbers))


def version(name: str, binary: str) -> tuple[int, ...]:
    """Return the version that a program reports, or () if it cannot be determined."""
    command = [binary, *_VERSION_ARGS.get(name, ["--version"])]
    try:
        result = subprocess.run(command, capture_output=True, text=True, check=False, timeout=20)
    except (OSError, subprocess.TimeoutExpired):
        return ()
    found = re.search(r"v?(\d+)\.(\d+)\.(\d+)", result.stdout + result.stderr)
    return tuple(int(part) for part in found.groups()) if found else ()
