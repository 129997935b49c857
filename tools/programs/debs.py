"""Unpack Debian packages into the cache without installing them.

apt runs with private sources, package lists and archives. This leaves the system unchanged, allows a suite other than
the system's, and needs no root privileges. The mirror is read from the system's apt configuration.
"""

import hashlib
import json
import os
import shutil
import subprocess
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from functools import cache
from pathlib import Path

from tools.programs import artifacts, directories, workstation
from tools.programs.errors import UnavailableError

MANIFEST = ".packages.json"
"""A file in each unpacked directory that lists the packages' file names, which include their versions."""

_KEYRING = Path("/usr/share/keyrings/debian-archive-keyring.gpg")
_SETTINGS = Path(__file__).with_name("apt.conf")
_FORMAT = "$(ORIGIN)|$(CREATED_BY)|$(REPO_URI)|$(CODENAME)|$(LABEL)"


@dataclass(frozen=True)
class Source:
    """One suite at one mirror."""

    mirror: str
    suite: str
    label: str

    def line(self) -> str:
        """Return the sources.list entry."""
        signed = f" [signed-by={_KEYRING}]" if _KEYRING.exists() else ""
        return f"deb{signed} {self.mirror} {self.suite} main\n"


def unpacked(packages: Sequence[str], *, suite: str | None = None, needs: bool = False) -> Path:
    """Return a cache directory with these packages unpacked. `needs` adds dependencies that this system lacks."""
    request = json.dumps({"packages": sorted(packages), "suite": suite, "needs": needs})
    target = directories.debs() / hashlib.sha256(request.encode()).hexdigest()[:16]
    view = View(suite)
    return artifacts.build_once(
        target, f"unpacking {packages[0]}", lambda folder: _unpack(view, list(packages), folder, needs=needs)
    )


def names(folder: Path) -> list[str]:
    """Return the packages in an unpacked directory, as name_version_architecture.deb."""
    found: list[str] = json.loads((folder / MANIFEST).read_text())
    return found


@dataclass(frozen=True)
class Files:
    """Where a package's files are, and the environment that its programs need."""

    root: Path
    search_path: str
    environment: Mapping[str, str]

    def program(self, name: str) -> str:
        """Return the path of one of the package's programs."""
        return shutil.which(name, path=self.search_path) or name


@cache
def files_of(program: str, packages: tuple[str, ...]) -> Files:
    """Return the files that come with a program: the installed ones, or else those of the unpacked packages.

    Raises:
        UnavailableError: this system has no Debian mirror, so the first package has to be installed.
    """
    if workstation.find(program) or not _sources():
        workstation.require({program: packages[0]})
        return Files(Path("/"), workstation.search_path(), {})
    root = unpacked(packages, needs=True)
    folders = [str(root / folder) for folder in ("usr/sbin", "usr/bin", "bin")]
    libraries = sorted({str(path.parent) for path in root.rglob("*.so*")})
    return Files(root, ":".join(folders), {"LD_LIBRARY_PATH": ":".join(libraries)})


def bootstrap(release: str, packages: Sequence[str], target: Path, *options: str) -> None:
    """Create a Debian system with the essential packages and these. `options` are for mmdebstrap."""
    lines = [source.line() for source in suites(release)]
    as_root = workstation.root_prefix("Creating a Debian system")
    workstation.require({"mmdebstrap": "mmdebstrap"})
    artifacts.step(
        f"installing Debian with {packages[0]}",
        [
            # Use a private mount namespace, or the bind mounts of /sys and /dev would survive a killed build.
            *as_root, "unshare", "--mount", "mmdebstrap", "--quiet", "--variant=essential", "--mode=root",
            f"--include={','.join(packages)}", "--dpkgopt=force-unsafe-io", '--aptopt=Acquire::Languages "none"',
            *(f"--dpkgopt=path-exclude=/usr/share/{unused}/*" for unused in ("doc", "locale", "man")),
            *options, release, target, *lines,
        ],
    )  # fmt: skip


def sources() -> list[Source]:
    """Return the Debian suites that this system's apt uses.

    Raises:
        UnavailableError: there are none.
    """
    found = _sources()
    if not found:
        raise UnavailableError("This system has no apt with a Debian mirror.", "use Debian 12 or newer")
    return found


def suites(release: str) -> list[Source]:
    """Return the suites of any Debian release at this system's mirrors."""
    mirrors = {source.label: source.mirror for source in sources()}
    found = [Source(View().mirror(), release, "Debian")]
    if "Debian-Security" in mirrors:
        found.append(Source(mirrors["Debian-Security"], f"{release}-security", "Debian-Security"))
    return found


class View:
    """Runs apt with private sources, package lists and archives."""

    def __init__(self, suite: str | None = None) -> None:
        self.suite = suite
        self.folder = directories.debs() / f"view-{suite or 'own'}"
        self._updated = False

    def mirror(self) -> str:
        """Return the mirror of the system's main suite."""
        return next((source.mirror for source in sources() if source.label == "Debian"), sources()[0].mirror)

    def apt(self, what: str, *arguments: str, cwd: Path | None = None) -> str:
        """Run apt-get in this view."""
        with self._package_lists():
            return artifacts.step(what, ["apt-get", *self._options(), *arguments], cwd=cwd)

    def depends(self, package: str) -> list[str]:
        """Return a package's direct dependencies. For a metapackage, they name the current real package."""
        with self._package_lists():
            command = ["apt-cache", *self._options(), "depends", package]
            output = artifacts.step(f"querying the dependencies of {package}", command)
        return [line.split()[-1] for line in output.splitlines() if line.strip().startswith("Depends:")]

    @contextmanager
    def _package_lists(self) -> Iterator[None]:
        """Lock the package lists, which parallel tests share, and update them once per instance."""
        with artifacts.locked(self.folder, "apt is running"):
            if not self._updated:
                self._update()
                self._updated = True
            yield

    def _update(self) -> None:
        lines = [source.line() for source in sources()]
        if self.suite is not None:
            lines = [Source(self.mirror(), self.suite, "Debian").line()]
        self.folder.mkdir(parents=True, exist_ok=True)
        (self.folder / "view.list").write_text("".join(lines))
        what = f"reading the package lists of {self.suite or 'this system'}"
        artifacts.step(what, ["apt-get", *self._options(), "update", "-q"])

    def _options(self) -> list[str]:
        own_sources = [f"-oDir::Etc::sourcelist={self.folder / 'view.list'}", "-oDir::Etc::sourceparts=-"]
        return [*_private_state(self.folder), *own_sources]


def _private_state(folder: Path) -> list[str]:
    """Prepare a folder for apt's package lists and archives, and return the options that make apt write only there."""
    for part in ("lists/partial", "cache/archives/partial"):
        (folder / part).mkdir(parents=True, exist_ok=True)
    options = [
        f"--config-file={_SETTINGS}",
        f"-oDir::State::lists={folder / 'lists'}",
        f"-oDir::Cache={folder / 'cache'}",
    ]
    if os.geteuid() == 0:
        options.append("-oAPT::Sandbox::User=root")
    return options


def _unpack(view: View, packages: list[str], folder: Path, *, needs: bool) -> None:
    fetched = folder.with_name(f"{folder.name}.debs")
    shutil.rmtree(fetched, ignore_errors=True)
    (fetched / "partial").mkdir(parents=True)
    try:
        what = f"fetching {' '.join(packages)}"
        if needs:
            view.apt(
                what, f"-oDir::Cache::archives={fetched}", "install", "--download-only", "--reinstall", "-y", "-q",
                "--no-install-recommends", *packages,
            )  # fmt: skip
        else:
            view.apt(what, "download", "-q", *packages, cwd=fetched)
        debs = sorted(fetched.glob("*.deb"))
        folder.mkdir()
        for deb in debs:
            artifacts.step(f"unpacking {deb.name}", ["dpkg-deb", "-x", deb, folder])
        (folder / MANIFEST).write_text(json.dumps([deb.name for deb in debs]))
    finally:
        shutil.rmtree(fetched, ignore_errors=True)


@cache
def _sources() -> list[Source]:
    if shutil.which("apt-get") is None:
        return []
    found = []
    for line in _index_targets() or _index_targets_of_private_lists():
        origin, created_by, mirror, codename, label = line.split("|")
        source = Source(mirror, codename, label)
        if origin == "Debian" and created_by == "Packages" and source not in found:
            found.append(source)
    return found


def _index_targets(*options: str) -> list[str]:
    command = ["apt-get", "indextargets", *options, "--format", _FORMAT]
    return subprocess.run(command, capture_output=True, text=True, check=False).stdout.splitlines()


def _index_targets_of_private_lists() -> list[str]:
    """A new machine or container has no package lists yet, and apt reports no targets without them."""
    folder = directories.debs() / "system-lists"
    what = "reading the package lists of this system"
    with artifacts.locked(folder, what):
        options = _private_state(folder)
        if not _index_targets(*options):
            # One source that fails, such as a vendor's, says nothing about the others.
            artifacts.step(what, ["apt-get", *options, "update", "-q"], accept=lambda _: True)
        return _index_targets(*options)
