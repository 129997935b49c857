"""The operating system that all nodes share: Debian with systemd, containerd and Open vSwitch, and Kubernetes."""

import os
import shutil
from collections.abc import Sequence
from functools import cache
from pathlib import Path

from tools.programs import artifacts, binaries, debs, directories, workstation
from tools.virtual_dpu.image.keys import digest, of_files, tree

ROOT_USER = 1_000_000
"""The first of this machine's user IDs that a node gets."""
USERS = 65536
"""The number of those IDs."""
RELEASE = "bookworm"
PACKAGES = (
    "containerd", "containernetworking-plugins", "dbus", "iproute2", "iptables", "mount", "openvswitch-switch", "runc",
    "systemd-sysv",
)  # fmt: skip
FILES = Path(__file__).with_name("root")
"""The configuration files that are the same on every node."""
_ENABLED = ("kubelet.service", "kube-proxy.service")
_MASKED = (
    "apt-daily.timer", "apt-daily-upgrade.timer", "console-getty.service", "dpkg-db-backup.timer", "fstrim.timer",
    "getty.target", "sys-kernel-debug.mount", "sys-kernel-tracing.mount",
)  # fmt: skip


@cache
def system() -> Path:
    """Return the root directory of a node, building it if it is missing. Its files belong to the node's users."""
    workstation.require_root("Creating the namespaces and cgroups of real nodes")
    packages = debian(PACKAGES)
    programs = [binaries.path(name) for name in binaries.NODE]
    key = digest(packages.name, *programs, of_files([Path(__file__), *tree(FILES)], FILES.parent))
    target = _cache() / f"system-{key}"
    artifacts.build_once(target, "making the nodes' system", lambda folder: _assemble(packages, programs, folder))
    artifacts.forget_old(target, "system-*", keep=1)
    return target


def debian(packages: Sequence[str]) -> Path:
    """Return a tar archive of a minimal Debian with these packages installed."""
    target = _cache() / f"debian-{digest(RELEASE, *packages)}.tar"
    return artifacts.build_once(target, f"installing {packages[0]}", lambda file: _install(packages, file))


def hand_over(folder: Path) -> None:
    """Give the files below a directory to the node's users, keeping those that have them already."""
    for path in (folder, *folder.rglob("*")):
        if (owner := path.lstat()).st_uid < ROOT_USER:
            os.lchown(path, owner.st_uid + ROOT_USER, owner.st_gid + ROOT_USER)


def _cache() -> Path:
    return directories.cache() / "nodes"


def _install(packages: Sequence[str], target: Path) -> None:
    debs.bootstrap(RELEASE, packages, target, "--format=tar", "--skip=output/dev")


def _assemble(packages: Path, programs: Sequence[str], root: Path) -> None:
    root.mkdir()
    artifacts.step("unpacking the nodes' system", ["tar", "--numeric-owner", "-xf", packages, "-C", root])
    shutil.copytree(FILES, root, dirs_exist_ok=True, copy_function=shutil.copyfile)
    for program in programs:
        shutil.copy(program, root / "usr/local/bin")
    for folder in ("dev", "var/lib/containerd"):
        (root / folder).mkdir(exist_ok=True)
    units = root / "etc/systemd/system"
    for name in _ENABLED:
        (units / "multi-user.target.wants" / name).symlink_to(f"../{name}")
    for name in _MASKED:
        (units / name).symlink_to("/dev/null")
    hand_over(root)
