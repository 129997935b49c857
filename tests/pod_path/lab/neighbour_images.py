"""The unpacked images of ovnkube, Multus and the SR-IOV device plugin. A variable names the main program of each."""

import functools
import os
import re
import shutil
import subprocess
from pathlib import Path

import pytest

from tests.nodes.node_images import REGISTRY

PROGRAMS = {
    "DPU_OVNKUBE": "usr/bin/ovnkube",
    "DPU_MULTUS": "usr/src/multus-cni/bin/multus-daemon",
    "DPU_DEVICE_PLUGIN": "usr/bin/sriovdp",
}
_LOADER, _SWITCH = "/lib64/ld-linux-x86-64.so.2", "/usr/sbin/ovs-vswitchd"
_RELEASES = {
    "--simulate-dpu": "5.2.0-ec.1",
    "--dpu-node-lease-duration=40": "4.22.0",
    "--cluster-manager-v4-transit-subnet=100.88.0.0/16": "4.21.0",
}


class Unpacked:
    """The image that a variable names. Without the variable, the test is skipped."""

    def __init__(self, variable):
        inside = PROGRAMS[variable]
        if not os.environ.get(variable):
            pytest.skip(f"{variable} is not set to {inside} in an unpacked image")
        self.program = Path(os.environ[variable]).resolve()
        self.root = Path(str(self.program).removesuffix(inside))
        if not (self.root / inside).is_file() or self.root == Path("/"):
            pytest.fail(f"{variable} is {self.program}. Set it to {inside} in an unpacked image.")
        self.reference = f"{REGISTRY}/{self.program.name}:lab"

    def upload(self, registry):
        layer = subprocess.check_output(["tar", "--numeric-owner", "--exclude=./dev/*", "-cC", self.root, "."])
        registry.runnable(f"dpu/{self.program.name}", "lab", layers=[layer])


class Ovnkube(Unpacked):
    """An image of OVN-Kubernetes, whose version is detected by the flags that it supports."""

    def __init__(self):
        super().__init__("DPU_OVNKUBE")

    @functools.cached_property
    def release(self):
        """The matching release of OpenShift."""
        return next((release for flag, release in _RELEASES.items() if self.if_supported(flag)), "4.20.3")

    @property
    def is_v1_1(self):
        return self.release.startswith("4.20.")

    @property
    def has_primary_networks(self):
        return self.release.startswith("5.")

    def if_supported(self, flag):
        """Return the flag, or an empty string. With --version, ovnkube parses its flags and exits."""
        return flag if self._run("/usr/bin/ovnkube", flag, "--version").returncode == 0 else ""

    def copy_switch(self, folder):
        """Copy ovs-vswitchd with its libraries and their loader, so that it runs on another system."""
        libraries = re.findall(r"/\S+", self._run(_LOADER, "--list", _SWITCH).stdout)
        assert libraries, f"{self.root} has no working {_SWITCH}."
        folder.mkdir()
        for path in (_SWITCH, *libraries):
            resolved = self._run("/usr/bin/readlink", "-f", path).stdout.strip()
            shutil.copy(f"{self.root}{resolved}", folder / Path(path).name)

    def _run(self, *command):
        in_image = ["unshare", "--net", f"--root={self.root}"]
        return subprocess.run([*in_image, *command], capture_output=True, text=True, check=False)


class Neighbours:
    """All three images."""

    def __init__(self):
        self.ovnkube = Ovnkube()
        self.multus = Unpacked("DPU_MULTUS")
        self.device_plugin = Unpacked("DPU_DEVICE_PLUGIN")

    @property
    def cni_plugins(self):
        return self.ovnkube.root / "usr/libexec/cni/ovn-k8s-cni-overlay", self.multus.program.with_name("multus-shim")

    def upload(self, registry):
        for image in (self.ovnkube, self.multus, self.device_plugin):
            image.upload(registry)
