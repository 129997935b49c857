"""What the containers find under /usr: this system's, with Debian's OVN, Open vSwitch, iptables and nftables over it.

The packages are unpacked into the cache and never installed. In the order of the layers, topmost first: what a test puts
there, what the packages would have put elsewhere than /usr, the packages, this system.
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
"""The program, and the table that it reads."""


@dataclass(frozen=True)
class Image:
    """Layers of /usr, and folders that are visible where they are."""

    layers: tuple[Path, ...]
    visible: tuple[Path, ...]
    python: str
    """A Python in there."""


def make(folder):
    """An image, its own files in this empty folder."""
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
    """Put the stand-in into a folder, under ovnkube's name."""
    program, table = STAND_IN
    shutil.copy(table, folder)
    made = folder / "ovnkube"
    # -E and -S: it is started often, and has no need of packages.
    made.write_text(f"#!{Path(sys.executable).resolve()} -ES\n{program.read_text(encoding='utf-8')}", encoding="utf-8")
    made.chmod(0o755)
    return made
