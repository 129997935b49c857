"""What the tools need from the system that they run on: its packages, root, and namespaces.

This is the only module that installs packages or calls sudo, and it does so only with `DPU_CHANGE_SYSTEM=1`. Whatever
is missing raises `UnavailableError`, for which tests are skipped outside CI.
"""

import os
import shlex
import shutil
import subprocess
from collections.abc import Iterable, Mapping
from functools import cache
from pathlib import Path

from tools.programs import artifacts, directories
from tools.programs.errors import UnavailableError

CONSENT = "DPU_CHANGE_SYSTEM"

_RPM_NAMES = {
    "busybox-static": "busybox",
    "docker-registry": "docker-distribution",
    "ignition": "ignition-validate",
    "iproute2": "iproute iproute-tc",
    "libc6-dev": "glibc-devel",
    "libelf1": "elfutils-libelf",
    "mount": "util-linux",
    "openvswitch-switch": "openvswitch",
    "qemu-utils": "qemu-img",
    "udev": "systemd-udev",
}
"""The packages whose names on Fedora differ from those on Debian and Ubuntu, which all callers use."""


def search_path() -> str:
    """Return PATH with the sbin directories, which an ordinary user's PATH often lacks."""
    return os.environ.get("PATH", "") + ":/usr/local/sbin:/usr/sbin:/sbin"


def find(name: str) -> str | None:
    """Return the path of an installed program, or of a file that matches an absolute glob pattern."""
    if name.startswith("/"):
        return next(map(str, Path("/").glob(name.removeprefix("/"))), None)
    return shutil.which(name, path=search_path())


def require(programs: Mapping[str, str]) -> None:
    """Make sure that programs are installed. `programs` maps each argument of `find` to its Debian package.

    Raises:
        UnavailableError: one is missing, and the user has not consented to installing it.
    """
    can_install = _install_command([]) is not None
    if can_install and _has_consent():
        # Check under the lock, because a program appears before another process has finished installing it.
        with artifacts.locked(directories.cache() / "apt", "packages are being installed"):
            _install(sorted(set(_missing(programs).values())))
    elif missing := _missing(programs):
        packages = sorted(set(missing.values()))
        advice = install_advice(packages)
        if can_install:
            advice += f", or set {CONSENT}=1 to have that done"
        raise UnavailableError(f"This system lacks {', '.join(missing)}.", advice, packages)


def _missing(programs: Mapping[str, str]) -> dict[str, str]:
    return {name: package for name, package in programs.items() if find(name) is None}


def _install(packages: list[str]) -> None:
    command = _install_command(packages)
    if not packages or command is None:
        return
    as_root = [*root_prefix("Installing packages"), "env", "DEBIAN_FRONTEND=noninteractive"]
    if command[0] == "apt-get":
        artifacts.step("apt-get update", [*as_root, "apt-get", "update", "-qq"])
    artifacts.step(f"installing {' '.join(packages)}", [*as_root, *command, "-y"])


def install_advice(packages: Iterable[str]) -> str:
    """Return a clause that says how to install Debian's packages, or their equivalents, on this system."""
    names = sorted(packages)
    command = _install_command(names)
    if command is None:
        return f"install the equivalents of these Debian packages: {' '.join(names)}"
    sudo = [] if os.geteuid() == 0 else ["sudo"]
    return f"run `{shlex.join([*sudo, *command])}`"


def _install_command(packages: list[str]) -> list[str] | None:
    if shutil.which("apt-get"):
        return ["apt-get", "install", "--no-install-recommends", *packages]
    if shutil.which("dnf"):
        names = {name for package in packages for name in _RPM_NAMES.get(package, package).split()}
        return ["dnf", "install", *sorted(names)]
    return None


def _has_consent() -> bool:
    return os.environ.get(CONSENT) == "1"


def require_root(what: str) -> None:
    """Raise `UnavailableError` unless this process is root. `what` is the subject of the message."""
    if os.geteuid() != 0:
        raise UnavailableError(f"{what} needs root.", "run this as root")


def root_prefix(what: str) -> list[str]:
    """Return the prefix that runs a command as root. `what` is the subject of the message if there is no consent."""
    if os.geteuid() == 0:
        return []
    if not _has_consent():
        raise UnavailableError(f"{what} needs root.", f"set {CONSENT}=1 to allow sudo")
    return ["sudo"]


def unshare(*options: str) -> list[str]:
    """Return the prefix that runs a command as root of new namespaces, also for an ordinary user.

    Raises:
        UnavailableError: the system does not allow that, which is the default in containers and on Ubuntu 24.04.
    """
    require({"unshare": "util-linux"})
    command = [str(find("unshare"))]  # absolute, because the caller may run it with another PATH
    if os.geteuid() != 0:
        command.append("--map-root-user")
    if error := _namespace_error(*command):
        raise UnavailableError(
            f"This user cannot create namespaces: {error}.", "allow user namespaces (see docs/testing.md)"
        )
    return [*command, *options]


@cache
def _namespace_error(*command: str) -> str:
    # --mount also changes the mounts' propagation, which fails if a security module withholds the capabilities.
    done = subprocess.run([*command, "--mount", "--net", "true"], capture_output=True, text=True, check=False)
    if done.returncode == 0:
        return ""
    return done.stderr.strip() or f"exit code {done.returncode}"
