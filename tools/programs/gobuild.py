"""Build the lab's Go programs from the Go module proxy, once, into a cache outside the repository.

Each module takes a single `go build`, so that shared packages are compiled once and all CPUs stay busy. The output
directory is renamed into place when complete, so an interrupted build leaves no partial program. A lock prevents
concurrent builds.
"""

import hashlib
import re
import shutil
import sys
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from tools.programs import artifacts, directories, gotoolchain, progress
from tools.programs.errors import LabError

KUBERNETES = "v1.36.3"
_VERSION = "k8s.io/component-base/version"
_KUBERNETES_FLAGS = (
    f"-s -w -X {_VERSION}.gitVersion={KUBERNETES} -X {_VERSION}.gitMajor=1 -X {_VERSION}.gitMinor=36"
    f" -X {_VERSION}.gitTreeState=clean"
)
HELM = "helm.sh/helm/v3"
_HELM_FLAGS = (
    f"-s -w -X {HELM}/internal/version.version=v3.21.4"
    f" -X {HELM}/pkg/chartutil.k8sVersionMajor=1 -X {HELM}/pkg/chartutil.k8sVersionMinor=36"
)
"""As in Helm's Makefile. Without these flags, Helm assumes a Kubernetes version from 2020 when it has no cluster."""

OLM = "github.com/operator-framework/operator-lifecycle-manager"
_COMPILER = ("-gcflags=all=-dwarf=false -l", "-gcflags=std=-dwarf=false")
"""Omit debug symbols and inline only the standard library, which cuts compile time by a third.

Inlining the standard library saves a fifth of the API server's CPU time at startup.
"""
_UNCOMPILED = "{{if .Stale}}{{.ImportPath}}\t{{.Dir}}{{range .GoFiles}}\t{{.}}{{end}}{{end}}"
"""The format for `go list` that prints the packages that are not in the build cache, with their files."""


@dataclass(frozen=True)
class Module:
    """A Go module in `directories.MODULES`, and how to build its programs."""

    what: str
    packages: tuple[str, ...]
    programs: tuple[str, ...]
    """The program names. Those without their own package are symlinks to the module's single binary."""
    ldflags: str = "-s -w"
    tags: str = ""
    without: tuple[str, ...] = ()
    """Files to delete from dependencies. Only upstream tests use them, and they import hundreds of packages."""


# The modules pin shared dependencies to the same versions, so Go compiles them only once.
MODULES = {
    "controlplane": Module(
        "Kubernetes' control plane and kubectl",
        (".",),
        ("kube-apiserver", "kube-controller-manager", "kube-scheduler", "kubectl"),
        _KUBERNETES_FLAGS,
        without=(
            "k8s.io/apiserver/pkg/admission/plugin/policy/generic/policy_test_context.go",
            "k8s.io/kubernetes/pkg/scheduler/backend/queue/testing.go",
        ),
    ),
    "etcd": Module("etcd", (".",), ("etcd",)),
    "node": Module("the kubelet and kube-proxy", (".",), ("kubelet", "kube-proxy"), _KUBERNETES_FLAGS),
    "pause": Module("the first process of each pod", (".",), ("pause",)),
    "helm": Module("Helm", (f"{HELM}/cmd/helm",), ("helm",), _HELM_FLAGS),
    "olm": Module(
        "the Operator Lifecycle Manager and its tools",
        (
            f"{OLM}/cmd/catalog",
            f"{OLM}/cmd/olm",
            "github.com/operator-framework/operator-registry/cmd/opm",
            "./bundle-validate",
        ),
        ("catalog", "olm", "opm", "bundle-validate"),
        tags="containers_image_openpgp",  # avoids a dependency on a C library
    ),
}


def key(module: str, go: Path) -> str:
    """Return a module's cache key: a hash of its files, the build options and the Go version."""
    digest = hashlib.sha256(f"{MODULES[module]} {_COMPILER}".encode())
    for file in sorted(path for path in (directories.MODULES / module).rglob("*") if path.is_file()):
        digest.update(file.read_bytes())
    digest.update(repr(gotoolchain.version(go)).encode())
    return f"{module}-{digest.hexdigest()[:16]}"


def ensure(name: str, reason: str = "") -> Path:
    """Return the path of a program. If it is not cached, print the reason and build its module."""
    module = next(module for module, made in MODULES.items() if name in made.programs)
    go = gotoolchain.go()

    def build(target: Path) -> None:
        progress.clear()
        print(f"dpu-lab: Building {MODULES[module].what} from source, once. {reason}".strip(), file=sys.stderr)
        # Concurrent builds would compile the shared packages twice.
        with artifacts.locked(directories.cache() / "go-build", "building with Go"):
            _build(module, target, go)

    return artifacts.build_once(directories.cache() / "bin" / key(module, go), f"building {name}", build) / name


def module_folder(module: str, path: str) -> Path:
    """Return the directory of a module's dependency, downloading it if needed. Go checks its hash in go.sum."""
    sources = directories.MODULES / module
    what = f"downloading {path}"

    def download(link: Path) -> None:
        listed = _go(what, gotoolchain.go(), "mod", "download", "-json", path, sources=sources)
        link.symlink_to(re.findall(r'"Dir": "(.*)"', listed)[0])

    digest = hashlib.sha256(path.encode() + (sources / "go.mod").read_bytes()).hexdigest()
    return artifacts.build_once(directories.cache() / "sources" / f"{module}-{digest[:16]}", what, download)


def _build(module: str, target: Path, go: Path) -> None:
    made = MODULES[module]
    sources = directories.cache() / "build" / module
    shutil.rmtree(sources, ignore_errors=True)
    shutil.copytree(directories.MODULES / module, sources)
    target.mkdir()
    downloading = f"downloading the sources of {made.what}"
    if made.without:
        _go(downloading, go, "mod", "vendor", sources=sources)
        for name in made.without:
            (sources / "vendor" / name).unlink()
    options = ["-mod=vendor" if made.without else "-mod=readonly", "-tags", made.tags, "-trimpath", *_COMPILER]
    options += ["-buildvcs=false"]
    listed = _go(downloading, go, "list", "-deps", "-f", _UNCOMPILED, *options, *made.packages, sources=sources)
    sizes = _source_sizes(listed)

    def share(output: str) -> float:
        compiled = sum(sizes.get(package, 0) for package in output.splitlines()) / (sum(sizes.values()) or 1)
        return compiled * 0.95  # the rest is for linking, which reports no progress

    command = ["build", "-v", *options, "-ldflags", made.ldflags, "-o", f"{target}/", *made.packages]
    _go(f"compiling {made.what}", go, *command, sources=sources, share=share)
    for name in made.programs:
        if not (target / name).exists():
            (target / name).symlink_to(module)
    shutil.rmtree(sources)


def _source_sizes(listed: str) -> dict[str, int]:
    """Return the bytes of source in each package that has to be compiled, as a measure of the time that takes."""
    rows = (line.split("\t") for line in listed.splitlines() if "\t" in line)
    return {name: sum(Path(folder, file).stat().st_size for file in files) for name, folder, *files in rows}


def _go(what: str, go: Path, *arguments: str, sources: Path, share: Callable[[str], float] | None = None) -> str:
    try:
        return artifacts.step(what, ["nice", go, *arguments], cwd=sources, env=gotoolchain.environment(), share=share)
    except LabError as error:
        raise LabError(error.problem, "If a download failed, check GOPROXY. Then try again.") from error
