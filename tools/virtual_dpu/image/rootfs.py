"""The guest's root disk: an ext4 image of Debian, built by mmdebstrap and customized as a DPU."""

import os
import shlex
import shutil
from pathlib import Path

from tools.programs import artifacts, debs, workstation
from tools.virtual_dpu import paths
from tools.virtual_dpu.image import guestkernel
from tools.virtual_dpu.image.kernel import Kernel
from tools.virtual_dpu.image.keys import digest, of_files, tree

RELEASE = "bookworm"
PACKAGES = (
    "systemd-sysv", "udev", "dbus", "kmod", "iproute2", "iputils-ping", "ethtool", "procps", "openvswitch-switch",
    "python3",
    "qemu-guest-agent", "tcpdump", "pciutils", "less", "podman", "crun", "ca-certificates", "network-manager",
)  # fmt: skip
SIZE = "3G"
"""Leaves room for the agent's image and its unpacked files. The disk image is sparse."""


def image(kernel: Kernel) -> Path:
    """Return the root disk. It contains neither the card's module nor the agent, so their changes do not rebuild it."""
    parts = [
        RELEASE,
        *PACKAGES,
        SIZE,
        of_files([paths.CUSTOMIZE, *tree(paths.GUEST / "root")], paths.GUEST),
        kernel.named(),
        *guestkernel.NEEDED,
    ]
    target = paths.host() / f"root-{digest(*parts)}.ext4"
    return artifacts.build_once(target, "making the guest's root disk", lambda file: _make(kernel, file))


def _make(kernel: Kernel, target: Path) -> None:
    modules = guestkernel.modules(kernel)
    sudo = workstation.root_prefix("Creating the guest's root disk")
    root = target.with_name(f"{target.name}.root")
    hook = f'{shlex.quote(str(paths.CUSTOMIZE))} "$1" {shlex.quote(str(paths.GUEST))} {shlex.quote(str(modules))}'
    if root.exists():  # left by a killed build
        artifacts.step("clearing up", [*sudo, "rm", "-rf", "--one-file-system", root])
    try:
        debs.bootstrap(RELEASE, PACKAGES, root, "--format=directory", f"--customize-hook={hook}")
        mke2fs = shutil.which("mke2fs") or "/sbin/mke2fs"
        # Keep the journal, because tests simulate power loss.
        artifacts.step(
            "writing the guest's root disk",
            [
                *sudo,
                mke2fs,
                "-q",
                "-t",
                "ext4",
                "-J",
                "size=8",
                "-m",
                "0",
                "-E",
                "lazy_itable_init=0",
                "-d",
                root,
                target,
                SIZE,
            ],
        )
        if sudo:
            artifacts.step("making it yours", [*sudo, "chown", f"{os.getuid()}:{os.getgid()}", target])
    finally:
        artifacts.step("clearing up", [*sudo, "rm", "-rf", "--one-file-system", root])
