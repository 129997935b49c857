"""A real ovnkube in an unpacked container image, with that image's own OVN and Open vSwitch."""

import functools
import subprocess
from pathlib import Path

from tests.ovn import image

# ovnkube assumes that a userspace bridge uses DPDK, and gives representors that type (ovn-kubernetes,
# pkg/cni/helper_linux.go, ConfigureOVS). Here they are ordinary interfaces.
_WITHOUT_DPDK = """#!/bin/bash
exec /usr/bin/ovs-vsctl "${@/#type=dpdk/type=system}"
"""


class Ovnkube:
    """The programs of one version.

    Args:
        program: usr/bin/ovnkube in the unpacked image.
        folder: an empty folder for the files that are added to the image.

    """

    def __init__(self, program, folder):
        self._program = Path(program).resolve()
        assert self._program.with_name("ovnkube-identity").exists(), f"There is no ovnkube-identity beside {program}."
        self.image = image.from_unpacked(folder, self._program.parent.parent)
        wrapper = self.image.layers[0] / "sbin/ovs-vsctl"
        wrapper.write_text(_WITHOUT_DPDK)
        wrapper.chmod(0o755)
        self._accepts = functools.cache(self._probe_flag)

    @property
    def release(self):
        """The OpenShift release that matches this ovnkube, detected by the flags that it supports."""
        releases = {
            "--simulate-dpu": "5.2.0-ec.1",
            "--dpu-node-lease-duration=40": "4.22.0",
            "--cluster-manager-v4-transit-subnet=100.88.0.0/16": "4.21.0",
        }
        return next((release for flag, release in releases.items() if self._accepts(flag)), "4.20.3")

    @property
    def is_v1_1(self):
        return self.release.startswith("4.20.")

    @property
    def has_primary_networks(self):
        return self.release.startswith("5.")

    def if_supported(self, *flags):
        return [flag for flag in flags if self._accepts(flag)]

    def _probe_flag(self, flag):
        # With --version it parses its flags and exits.
        return subprocess.run([self._program, flag, "--version"], capture_output=True, check=False).returncode == 0
