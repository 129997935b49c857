"""The real path of packets through a hand-over, a reboot of the host and a take-back.

Every machine runs a real ovnkube with real OVN, and the tenant has the real identity webhook. The DPU runs the pod
that the real operator renders, and `dpu-operator hosts` moves the host.
DPU_OVNKUBE names usr/bin/ovnkube in an unpacked image; see docs/development.md.
"""

import os

import pytest

from tests.ovn.dpu import KUBELET_IP, SYSTEM_ID
from tests.ovn.real.cluster import HOST
from tests.ovn.real.ovnkube import Ovnkube
from tests.ovn.real.site import Site
from tests.ovn.real.worker import DPU_HOST
from tools.lab.cluster import mco_rules


@pytest.fixture
def site(tmp_path):
    if "DPU_OVNKUBE" not in os.environ:
        pytest.skip("DPU_OVNKUBE is not set to a real ovnkube")
    with Site(tmp_path, Ovnkube(os.environ["DPU_OVNKUBE"], tmp_path / "image")) as running:
        yield running


def reboot_host(site):
    """Have the machine-config-operator drain and reboot the host, as it does at the end of an upgrade."""
    before = site.cluster.annotations(HOST)[mco_rules.CURRENT]
    metadata = {"name": "50-upgrade", "labels": {mco_rules.ROLE: "dpu-host"}}
    config = {"apiVersion": f"{mco_rules.PREFIX}/v1", "kind": "MachineConfig", "metadata": metadata}
    site.cluster.tenant.create(config | {"spec": {"kernelArguments": ["upgraded"]}})
    site.wait(lambda: site.cluster.annotations(HOST)[mco_rules.CURRENT] != before, "the host's reboot")


def tunnels_to_host(site):
    """Return the chassis ID and tunnel address of each chassis that the ordinary node has for the host."""
    names = site.worker.sbctl("--bare", "--columns=name", "find", "Chassis", f"hostname={HOST}").split()
    return {
        name: site.worker.sbctl("--bare", "--columns=ip", "find", "Encap", f"chassis_name={name}") for name in names
    }


def test_traffic_survives_hand_over_and_take_back(site):
    site.check_traffic("before the hand-over")

    site.cluster.hosts("--apply")
    site.cluster.hosts("--hand-over", HOST, "--timeout=3m")
    site.check_traffic("after the hand-over")
    assert tunnels_to_host(site) == {site.host.system_id: KUBELET_IP}

    revoked = site.cluster.run("add-tenant", "--revoke", "--yes")
    assert (revoked.returncode, "restarts" in revoked.stdout) == (0, False), revoked.stderr
    site.check_traffic("after the revocation of the tokens")

    # The order of a tenant's upgrade: first the DPU's pod is replaced, then the host reboots.
    with site.dpu.pod_stopped():
        site.check_traffic("while the DPU's pod is stopped")
    site.wait(lambda: site.dpu.ready, "the DPU's new pod")
    site.check_traffic("with the DPU's new pod")
    reboot_host(site)
    site.check_traffic("after the host's reboot")
    site.host.restart_ovnkube()
    site.wait(lambda: site.host.is_ready(DPU_HOST), "the host's restarted ovnkube")
    site.check_traffic("after a restart of the host's ovnkube")

    site.cluster.hosts("--take-back", HOST, "--timeout=3m")
    site.check_traffic("after the take-back")
    assert tunnels_to_host(site) == {site.host.system_id: site.host.address}
    assert site.dpu.switch.vsctl("get", "Open_vSwitch", ".", "external_ids:system-id").strip('"') == SYSTEM_ID
