"""The real path of packets through a hand-over, a reboot of the host and a take-back.

Every machine runs a real ovnkube with real OVN, and the tenant has the real identity webhook. The DPU runs the pod
that the real operator renders. DPU_OVNKUBE names usr/bin/ovnkube in an unpacked image; see docs/development.md.
"""

import os

import pytest

from tests.ovn.dpu import KUBELET_IP, SYSTEM_ID
from tests.ovn.real.cluster import DPU_HOST_LABEL, HOST
from tests.ovn.real.ovnkube import Ovnkube
from tests.ovn.real.site import Site
from tests.ovn.real.worker import DPU_HOST, FULL

HOST_ADDRESS = "k8s.ovn.org/primary-dpu-host-addr"
DPU_HOST_ANNOTATIONS = ("k8s.ovn.org/node-mgmt-port", HOST_ADDRESS)


@pytest.fixture
def site(tmp_path):
    if "DPU_OVNKUBE" not in os.environ:
        pytest.skip("DPU_OVNKUBE names no real ovnkube")
    with Site(tmp_path, Ovnkube(os.environ["DPU_OVNKUBE"], tmp_path / "image")) as running:
        yield running


def allow_host_address(site):
    """Set the host's address as an administrator, if the webhook does not let the host do it.

    Upstream's v1.1 writes this annotation in dpu-host mode, but its webhook allows that only from v1.2 on
    (pkg/ovnwebhook/nodeadmission.go). The webhook accepts a write that does not change the value.
    """
    if site.cluster.ovnkube.is_v1_1:
        annotations = {HOST_ADDRESS: f'{{"ipv4":"{site.host.address}/24"}}'}
        site.cluster.tenant.patch("v1/Node", HOST, {"metadata": {"annotations": annotations}})


def hand_over(site):
    """Do the steps of `dpu-operator hosts --hand-over`."""
    site.evict_pods()
    site.host.boot(open_vswitch=False)
    allow_host_address(site)
    site.cluster.tenant.patch("v1/Node", HOST, {"metadata": {"labels": {DPU_HOST_LABEL: ""}}})
    site.wait(lambda: site.host.is_ready(DPU_HOST) and site.dpu.ready, "ovnkube on the host and its DPU")


def take_back(site):
    """Do the steps of `dpu-operator hosts --take-back`."""
    site.evict_pods()
    metadata = {"labels": {DPU_HOST_LABEL: None}, "annotations": dict.fromkeys(DPU_HOST_ANNOTATIONS)}
    site.cluster.tenant.patch("v1/Node", HOST, {"metadata": metadata})
    site.host.boot(open_vswitch=True)
    site.wait(lambda: site.host.is_ready(FULL), "the host's own ovnkube")


def reboot_host(site):
    """Drain and reboot a host that is handed over, as the machine-config-operator does in an upgrade."""
    site.evict_pods()
    # The real liveness probe takes over a minute to fail, so the host's ovnkube starts before the DPU's restarts. The
    # order matters with upstream's v1.1, where the host overwrites k8s.ovn.org/node-encap-ips with an empty address
    # (fixed by ovn-kubernetes d70e444e6).
    with site.dpu.lock:
        site.host.boot(open_vswitch=False)
        site.wait(lambda: site.host.is_ready(DPU_HOST), "ovnkube on the rebooted host")


def tunnels_to_host(site):
    """Return the chassis ID and tunnel address of each chassis that the ordinary node has for the host."""
    names = site.worker.sbctl("--bare", "--columns=name", "find", "Chassis", f"hostname={HOST}").split()
    return {
        name: site.worker.sbctl("--bare", "--columns=ip", "find", "Encap", f"chassis_name={name}") for name in names
    }


def test_traffic_survives_hand_over_reboot_and_take_back(site):
    site.check_traffic("before the hand-over")

    hand_over(site)
    site.check_traffic("after the hand-over")
    assert tunnels_to_host(site) == {site.host.system_id: KUBELET_IP}

    # The order of a tenant's upgrade: first the DPU's pod is replaced, then the host reboots.
    with site.dpu.pod_stopped():
        site.check_traffic("while the DPU's pod is stopped")
    site.wait(lambda: site.dpu.ready, "the DPU's new pod")
    site.check_traffic("with the DPU's new pod")
    reboot_host(site)
    site.check_traffic("after the host's reboot")

    take_back(site)
    site.check_traffic("after the take-back")
    assert tunnels_to_host(site) == {site.host.system_id: site.host.address}
    assert site.dpu.switch.vsctl("get", "Open_vSwitch", ".", "external_ids:system-id").strip('"') == SYSTEM_ID
