"""The containers' /usr: this system's, overlaid with Debian's OVN, Open vSwitch, iptables and nftables.

The packages are unpacked into the cache, not installed. From the top, the layers are: the test's own files, package
files from outside /usr, the packages' /usr, and this system's /usr.
"""

import shutil
import sys
from dataclasses import dataclass
from pathlib import Path

from tools.programs import debs

PACKAGES = (
    "iptables",
    "iputils-ping",
    "nftables",
    "openvswitch-common",
    "openvswitch-switch",
    "ovn-central",
    "ovn-common",
    "ovn-host",
)
STAND_IN = tuple(Path(__file__).with_name(f"ovnkube_{part}.py") for part in ("standin", "options"))
"""The fake ovnkube and the option table that it imports."""


@dataclass(frozen=True)
class Image:
    """The layers of /usr, and host directories that are mounted at the same path."""

    layers: tuple[Path, ...]
    visible: tuple[Path, ...]
    python: str
    """The path of a Python interpreter in the image."""


def make(folder):
    """Build an image, writing its own files to this empty directory."""
    packages = debs.unpacked(PACKAGES, needs=True)
    own = folder / "usr"
    for name in ("bin", "lib", "sbin"):
        (own / name).mkdir(parents=True)
        if (packages / name).exists():
            shutil.copytree(packages / name, own / name, symlinks=True, dirs_exist_ok=True)
    _link_alternatives(own, packages / "usr")
    put_ovnkube(own / "bin")
    return _over_this_system(own, packages / "usr")


def from_unpacked(folder, usr):
    """Return the image whose /usr is unpacked at `usr`. This system supplies Python and missing tools."""
    own = folder / "usr"
    (own / "sbin").mkdir(parents=True)
    _link_alternatives(own, usr)
    return _over_this_system(own, usr)


def _link_alternatives(own, usr):
    """Create the links of update-alternatives. As on Red Hat's systems, iptables is the one for nf_tables."""
    for name in ("iptables", "ip6tables"):
        for what in ("", "-restore", "-save"):
            (own / "sbin" / (name + what)).symlink_to(f"{name}-nft{what}")
    if (usr / "lib/openvswitch-switch/ovs-vswitchd").exists():
        (own / "sbin" / "ovs-vswitchd").symlink_to("../lib/openvswitch-switch/ovs-vswitchd")


def _over_this_system(*layers):
    base = Path(sys.base_prefix).resolve()
    visible = () if base.is_relative_to("/usr") else (base,)
    return Image((*layers, Path("/usr")), visible, str(Path(sys.executable).resolve()))


def put_ovnkube(folder):
    """Install the fake ovnkube in a directory."""
    program, table = STAND_IN
    shutil.copy(table, folder)
    made = folder / "ovnkube"
    # -E and -S speed up the start. It runs often and needs no site packages.
    made.write_text(f"#!{Path(sys.executable).resolve()} -ES\n{program.read_text(encoding='utf-8')}", encoding="utf-8")
    made.chmod(0o755)
    return made
