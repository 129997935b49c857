"""Unpack Debian packages into the cache without installing them.

apt runs with private sources, package lists and archives. This leaves the system unchanged, allows a suite other than
the system's, and needs no root privileges. The mirror is read from the system's apt configuration.
"""

import hashlib
import json
import os
import shutil
import subprocess
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from tools.programs import artifacts, directories
from tools.programs.errors import LabError

MANIFEST = ".packages.json"
"""A file in each unpacked directory that lists the packages' file names, which include their versions."""

_KEYRING = Path("/usr/share/keyrings/debian-archive-keyring.gpg")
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


def installed(programs: dict[str, str]) -> None:
    """Install the packages for any missing programs or files. Only this function installs anything on the system.

    `programs` maps a program name or an absolute glob pattern to its package.
    """
    if all(_present(name) for name in programs):
        return
    with artifacts.locked(directories.cache() / "apt", "packages are being installed"):
        _install(sorted({package for name, package in programs.items() if not _present(name)}))


def _install(missing: Sequence[str]) -> None:
    if not missing:
        return  # another process has just installed them
    sudo = [] if os.geteuid() == 0 else ["sudo"]
    environment = {"DEBIAN_FRONTEND": "noninteractive"}
    try:
        artifacts.step("apt-get update", [*sudo, "apt-get", "update", "-qq"], env=environment)
        artifacts.step(
            f"installing {' '.join(missing)}",
            [*sudo, "apt-get", "install", "-y", "-qq", "--no-install-recommends", *missing],
            env=environment,
        )
    except LabError as error:
        raise LabError(error.problem, f"Install these packages, then try again: {' '.join(missing)}.") from error


def sources() -> list[Source]:
    """Return the Debian suites that this system's apt uses."""
    found = _sources()
    if not found:
        # A new machine or container has no package lists yet, and apt reports no targets without them.
        sudo = [] if os.geteuid() == 0 else ["sudo"]
        artifacts.step("apt-get update", [*sudo, "apt-get", "update", "-qq"])
        found = _sources()
    if not found:
        raise LabError(
            "apt on this machine does not use a Debian mirror.", "Use a Debian machine or container (12 or newer)."
        )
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
        self.ready()
        return artifacts.step(what, ["apt-get", *self._options(), *arguments], cwd=cwd)

    def depends(self, package: str) -> list[str]:
        """Return a package's direct dependencies. For a metapackage, they name the current real package."""
        self.ready()
        output = artifacts.step(
            f"querying the dependencies of {package}", ["apt-cache", *self._options(), "depends", package]
        )
        return [line.split()[-1] for line in output.splitlines() if line.strip().startswith("Depends:")]

    def ready(self) -> None:
        """Update the package lists, once per instance."""
        if not self._updated:
            self._updated = True
            self._prepare()

    def _prepare(self) -> None:
        lines = [source.line() for source in sources()]
        if self.suite is not None:
            lines = [Source(self.mirror(), self.suite, "Debian").line()]
        for part in ("lists/partial", "cache/archives/partial"):
            (self.folder / part).mkdir(parents=True, exist_ok=True)
        (self.folder / "view.list").write_text("".join(lines))
        self.apt(f"reading the package lists of {self.suite or 'this system'}", "update", "-q")

    def _options(self) -> list[str]:
        options = {
            "Dir::Etc::sourcelist": self.folder / "view.list",
            "Dir::Etc::sourceparts": "-",
            "Dir::State::lists": self.folder / "lists",
            "Dir::Cache": self.folder / "cache",
            "APT::Sandbox::User": "root" if os.geteuid() == 0 else "",
            "APT::Update::Post-Invoke-Success": "",
            "Debug::NoLocking": "1",
            "Acquire::Languages": "none",
            "Acquire::Retries": "3",
        }
        return [f"-o{name}={value}" for name, value in options.items() if value != ""]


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


def _sources() -> list[Source]:
    try:
        result = subprocess.run(
            ["apt-get", "indextargets", "--format", _FORMAT], capture_output=True, text=True, check=False, timeout=60
        ).stdout
    except FileNotFoundError as error:
        raise LabError("apt-get is not installed.", "Use a Debian machine or container (12 or newer).") from error
    found = []
    for line in result.splitlines():
        origin, created_by, mirror, codename, label = line.split("|")
        source = Source(mirror, codename, label)
        if origin == "Debian" and created_by == "Packages" and source not in found:
            found.append(source)
    return found


def _present(name: str) -> bool:
    if name.startswith("/"):
        return any(Path("/").glob(name.removeprefix("/")))
    return shutil.which(name, path=os.environ.get("PATH", "") + ":/usr/sbin:/sbin") is not None
