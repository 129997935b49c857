"""Build the lab's Go programs from the Go module proxy, once, into a cache outside the repository.

Each module takes a single `go build`, so that shared packages are compiled once and all CPUs stay busy. The output
directory is renamed into place when complete, so an interrupted build leaves no partial program. A lock prevents
concurrent builds.
"""

import fcntl
import hashlib
import os
import shutil
import subprocess
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path

from tools.programs import directories, gotoolchain, processes
from tools.programs.errors import LabError
from tools.programs.progress import PROGRESS_INTERVAL, Bar, Progress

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


@dataclass(frozen=True)
class Module:
    """A Go module in `directories.MODULES`, and how to build its programs."""

    what: str
    packages: tuple[str, ...]
    programs: tuple[str, ...]
    """The program names. Those without their own package are symlinks to the module's single binary."""
    minutes: int
    """The typical duration of a first build on two CPUs."""
    ldflags: str = "-s -w"
    tags: str = ""
    without: tuple[str, ...] = ()
    """Files to delete from dependencies. Only upstream tests use them, and they import hundreds of packages."""


# The modules pin shared dependencies to the same versions, so Go compiles them only once.
MODULES = {
    "controlplane": Module(
        "Kubernetes' control plane, etcd, kubectl and kwok",
        (".",),
        ("etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler", "kubectl", "kwok"),
        4,
        _KUBERNETES_FLAGS,
        without=(
            "k8s.io/apiserver/pkg/admission/plugin/policy/generic/policy_test_context.go",
            "k8s.io/kubernetes/pkg/scheduler/backend/queue/testing.go",
        ),
    ),
    "node": Module(
        "the kubelet and kube-proxy", (".", "./pause"), ("kubelet", "kube-proxy", "pause"), 1, _KUBERNETES_FLAGS
    ),
    "helm": Module("Helm", (f"{HELM}/cmd/helm",), ("helm",), 1, _HELM_FLAGS),
    "olm": Module(
        "the Operator Lifecycle Manager and its tools",
        (
            f"{OLM}/cmd/catalog",
            f"{OLM}/cmd/olm",
            "github.com/operator-framework/operator-registry/cmd/opm",
            "./bundle-validate",
        ),
        ("catalog", "olm", "opm", "bundle-validate"),
        2,
        tags="containers_image_openpgp",  # avoids a dependency on a C library
    ),
}


def environment(cache: Path) -> dict[str, str]:
    """Return Go's environment, with its caches inside ours so that cold builds are repeatable and survive a clone."""
    ignored = {"GOFLAGS", "GOWORK", "GOOS", "GOARCH", "GOMAXPROCS"}
    kept = {name: value for name, value in os.environ.items() if name not in ignored}
    return {"GOGC": "400"} | kept | {  # the compiler is short-lived, so collect less often
        "GOMODCACHE": str(cache / "gomod"),
        "GOCACHE": str(cache / "gobuild"),
        "GOTOOLCHAIN": "local",
        "GOFLAGS": "-modcacherw",
        "GOWORK": "off",
        "CGO_ENABLED": "0",
    }  # fmt: skip


def key(module: str, go: Path) -> str:
    """Return a module's cache key: a hash of its files, the build options and the Go version."""
    digest = hashlib.sha256(f"{MODULES[module]} {_COMPILER}".encode())
    for file in sorted(path for path in (directories.MODULES / module).rglob("*") if path.is_file()):
        digest.update(file.read_bytes())
    digest.update(repr(gotoolchain.version(go)).encode())
    return f"{module}-{digest.hexdigest()[:16]}"


def ensure(names: list[str]) -> dict[str, Path]:
    """Return the paths of the named programs, building those that are not cached."""
    cache = directories.cache()
    go = gotoolchain.go(cache)
    folders = _folders(names, go)
    if not all(folder.exists() for folder in folders.values()):
        with _locked(cache):
            for module, folder in folders.items():
                if not folder.exists():
                    _build(module, folder, go)
    return {name: folders[module] / name for module in folders for name in MODULES[module].programs if name in names}


def needs_build(names: Sequence[str]) -> bool:
    """Return whether any of these programs still has to be built."""
    return not all(folder.exists() for folder in _folders(names, gotoolchain.go(directories.cache())).values())


def _folders(names: Sequence[str], go: Path) -> dict[str, Path]:
    """Return the output directory of each module that provides one of these programs."""
    modules = [module for module, made in MODULES.items() if set(names) & set(made.programs)]
    return {module: directories.cache() / "bin" / key(module, go) for module in modules}


def module_folder(module: str, path: str) -> Path:
    """Return the module cache directory of a dependency, downloading it if needed."""
    cache = directories.cache()
    go = gotoolchain.go(cache)
    listed = subprocess.run(
        [str(go), "mod", "download", "-json", path],
        cwd=directories.MODULES / module, env=environment(cache), capture_output=True, text=True, check=False,
    )  # fmt: skip
    for line in listed.stdout.splitlines():
        name, _, value = line.strip().partition(": ")
        if name == '"Dir"':
            return Path(value.strip('",'))
    raise LabError(
        f"The Go module {path} cannot be downloaded: {listed.stderr.strip() or listed.stdout.strip()}.",
        "Check that the Go module proxy is reachable (GOPROXY).",
    )


@contextmanager
def _locked(cache: Path) -> Iterator[None]:
    cache.mkdir(parents=True, exist_ok=True)
    with (cache / "build.lock").open("w") as lock:
        waiting = Progress("[wait]")
        while True:
            try:
                fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
                break
            except BlockingIOError:
                waiting.say("another dpu-lab is building")
                time.sleep(PROGRESS_INTERVAL)
        yield


def _build(module: str, target: Path, go: Path) -> None:
    """Build one module, with a progress bar that counts compiled packages."""
    made = MODULES[module]
    cache = directories.cache()
    sources, unfinished = cache / "build" / module, target.with_name(f".{module}.new")
    for folder in (sources, unfinished):
        shutil.rmtree(folder, ignore_errors=True)
    shutil.copytree(directories.MODULES / module, sources)
    unfinished.mkdir(parents=True)
    bar = Bar(f"building {made.what}; this happens once and takes about {made.minutes} min on two CPUs")
    options = ["-mod=readonly", "-tags", made.tags]
    compiled = ["-trimpath", *_COMPILER]
    try:
        if made.without:
            # The standard library needs no download, so compile it while the dependencies are fetched.
            with _in_background([go, "build", *compiled, "std"]):
                _go([go, "mod", "vendor"], sources, bar)
            for name in made.without:
                (sources / "vendor" / name).unlink()
            options[0] = "-mod=vendor"
        listed = _go([go, "list", "-deps", *options, *made.packages], sources, bar).splitlines()
        packages = sum(not line.startswith("go: ") for line in listed)  # `go: ` lines report downloads
        command: list[str | Path] = [
            go,
            "build",
            "-v",
            *options,
            "-buildvcs=false",
            *compiled,
            "-ldflags",
            made.ldflags,
            "-o",
            f"{unfinished}/",
            *made.packages,
        ]
        _go(command, sources, bar, lines=packages)
    finally:
        bar.close()
    for name in made.programs:
        if not (unfinished / name).exists():
            (unfinished / name).symlink_to(module)
    unfinished.rename(target)
    shutil.rmtree(sources)


@contextmanager
def _in_background(command: Sequence[str | Path]) -> Iterator[None]:
    """Run a Go command in the background during the block. Ignore failures, which the main build will report."""
    running = subprocess.Popen(
        processes.tied(list(map(str, command))),
        cwd=directories.cache(),
        env=environment(directories.cache()),
        stdout=subprocess.DEVNULL,
        stderr=subprocess.DEVNULL,
    )
    try:
        yield
        running.wait()
    finally:
        running.kill()
        running.wait()


def _go(command: Sequence[str | Path], sources: Path, bar: Bar, *, lines: int = 0) -> str:
    """Run a Go command and return its output. `lines` is the expected number of output lines, for the progress bar."""
    nice = shutil.which("nice")
    log = sources.with_suffix(".log")
    with log.open("wb") as output:
        running = subprocess.Popen(
            processes.tied([*([nice] if nice else []), *map(str, command)]),
            cwd=sources, env=environment(directories.cache()), stdout=output, stderr=output,
        )  # fmt: skip
        try:
            while running.poll() is None:
                bar.draw(log.read_bytes().count(b"\n") / lines if lines else 0)
                with suppress(subprocess.TimeoutExpired):
                    running.wait(timeout=bar.every)
        finally:
            if running.poll() is None:
                running.terminate()
                running.wait()
    log_text = log.read_text(errors="replace")
    log.unlink()
    if running.returncode != 0:
        end = "\n".join(log_text.strip().splitlines()[-12:])
        raise LabError(f"`go {command[1]}` failed:\n{end}\n", "Fix that, then run `dpu-lab build` again.")
    return log_text
