"""The path of packets through a hand-over, a reboot of the host and a take-back."""

import pytest

from tests.nodes.node_site import HOST
from tests.pod_path.lab import traffic

TENANT_OPTIONS = ("--dpu-credential=token",)


def tunnels_to_host(site):
    """Return the chassis ID and tunnel address of each chassis that the ordinary node has for the host."""
    names = site.sbctl("--bare", "--columns=name", "find", "Chassis", f"hostname={HOST}").split()
    return {name: site.sbctl("--bare", "--columns=ip", "find", "Encap", f"chassis_name={name}") for name in names}


@pytest.mark.timeout(1800)
def test_traffic_survives_hand_over_and_take_back(site):
    traffic.check(site, "before the hand-over")

    site.hand_over()
    traffic.check(site, "after the hand-over")
    assert tunnels_to_host(site) == {site.host.system_id(): site.dpu.address}

    revoked = site.run("add-tenant", "--revoke", "--yes")
    assert (revoked.returncode, "restarts" in revoked.stdout) == (0, False), revoked.stderr
    traffic.check(site, "after the revocation of the tokens")

    # The order of a tenant's upgrade: first the DPU's pod is replaced, then the host reboots.
    with site.dpu_pod_stopped():
        traffic.check(site, "while the DPU's pod is stopped")
    site.wait_dpu_pod()
    traffic.check(site, "with the DPU's new pod")
    site.update_host()
    traffic.check(site, "after the host's reboot")
    site.restart_hosts_ovnkube()
    traffic.check(site, "after a restart of the host's ovnkube")

    site.move_host("take-back")
    traffic.check(site, "after the take-back")
    assert tunnels_to_host(site) == {site.host.system_id(): site.host.address}
    assert site.dpu.vsctl("get Open_vSwitch . external_ids:system-id").strip('"') == site.dpu.system_id()
