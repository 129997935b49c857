"""The real path of packets through a hand-over, a reboot of the host and a take-back.

Every machine runs a real ovnkube with real OVN, and the tenant has the real identity webhook. The DPU runs the pod
that the real operator renders, and `dpu-operator hosts` moves the host.
DPU_OVNKUBE names usr/bin/ovnkube in an unpacked image; see docs/testing.md.
"""

import os
import time

import pytest

from tests.cluster import tokens
from tests.ovn.dpu import KUBELET_IP, SYSTEM_ID
from tests.ovn.real.cluster import HOST, WEBHOOKS
from tests.ovn.real.dpu import OVNKUBE
from tests.ovn.real.ovnkube import Ovnkube
from tests.ovn.real.site import ON_HOST, Site
from tests.ovn.real.worker import DPU_HOST, PODS_NAMESPACE
from tools.lab.cluster import mco_rules
from tools.lab.stage import PODS_SECRET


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

    site.cluster.hosts("prepare")
    site.cluster.hosts("hand-over", HOST, "--timeout=3m")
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

    site.cluster.hosts("take-back", HOST, "--timeout=3m")
    site.check_traffic("after the take-back")
    assert tunnels_to_host(site) == {site.host.system_id: site.host.address}
    assert site.dpu.switch.vsctl("get", "Open_vSwitch", ".", "external_ids:system-id").strip('"') == SYSTEM_ID


@pytest.mark.long
@pytest.mark.timeout(3 * tokens.TEN_MINUTES)
def test_traffic_survives_token_renewals(site):
    stage = site.cluster.stage
    site.cluster.hosts("prepare")
    site.cluster.hosts("hand-over", HOST, "--timeout=3m")
    site.check_traffic("after the hand-over")

    def renew_under_traffic(old, until, when):
        process, rounds = site.dpu.pod[OVNKUBE].process, 0
        while not until():
            # On a busy machine, the datapath in user space can miss one connection's timeout of a second.
            assert not site.broken_paths() or site.broken_paths() == {}
            rounds += 1
            time.sleep(0.5)
        tokens.wait_renewed(stage, old)
        site.cluster.tenant.delete("v1/Pod", ON_HOST, PODS_NAMESPACE)
        site.wait(
            lambda: not site.cluster.tenant.find("v1/Pod", ON_HOST, PODS_NAMESPACE), "the removal of the host's pod"
        )
        site.check_traffic(f"after {rounds} rounds {when}")
        assert site.dpu.pod[OVNKUBE].process is process

    old = tokens.give_aged_tokens(stage)
    end = time.monotonic() + 10  # the pod's scripts look for changed files every second
    renew_under_traffic(old, lambda: time.monotonic() > end, "with node identity")

    # Without node identity, ovnkube sends the token with every request.
    stage.lab.credentials.install(node_identity=False)
    old = tokens.give_ten_minute_tokens(stage)
    site.cluster.tenant.delete(*WEBHOOKS)
    site.wait(lambda: site.dpu.ready and "tenant-bootstrap" not in str(site.dpu.pod.spec), "the DPU's new pod")
    site.check_traffic("without node identity")
    renew_under_traffic(old, lambda: not tokens.is_accepted(stage, old[PODS_SECRET]), "until the first token's expiry")
