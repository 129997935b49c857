"""The DPU adopts the chassis ID of its tenant node: the rendered containers with real OVN and Open vSwitch."""

import pytest

from tests.ovn.dpu import KUBELET_IP, SYSTEM_ID, TENANT_NODE, map_dpu
from tools.programs.waiting import eventually

HOST_ID = "896e22c5-f40b-5128-b6f3-cb882f8a9e6f"


def start_ovnkube(zone, tenant_node=TENANT_NODE, **variables):
    """Run the start script up to ovnkube, and return the system-id that ovnkube would write to the Node."""
    map_dpu(zone.pod, tenant_node, **variables)
    container = zone["ovnkube-controller"]
    container.restart()
    eventually(lambda: container.has_logged("Starting ovnkube"), on_timeout=container.output)
    container.kill()
    return zone.dpu.external_id("system-id")


def reset_system_id(zone):
    """Do what ovs-ctl does when it starts ovsdb-server."""
    zone.dpu.vsctl("set", "Open_vSwitch", ".", f"external_ids:system-id={SYSTEM_ID}")


def chassis_names(zone):
    return set(zone.sbctl("--bare", "--columns=name", "list", "Chassis").split())


def tunnel_ports(zone):
    return zone.dpu.vsctl("--bare", "--columns=name", "find", "Interface", "type=geneve").split()


def test_adopted_id_is_kept_only_for_same_node(zone):
    assert start_ovnkube(zone, CHASSIS_ID=HOST_ID) == HOST_ID
    assert start_ovnkube(zone, CHASSIS_ID="second") == "second"
    assert start_ovnkube(zone) == "second"
    reset_system_id(zone)
    assert start_ovnkube(zone) == "second"
    assert start_ovnkube(zone, "dpu-host-7") == SYSTEM_ID
    assert zone.dpu.external_id("dpu-own-system-id") == ""


def test_node_with_the_dpus_own_id_changes_nothing(zone):
    zone.start()
    before = eventually(zone.chassis)
    assert start_ovnkube(zone, CHASSIS_ID=SYSTEM_ID) == SYSTEM_ID
    assert zone.dpu.external_id("dpu-adopted-system-id") == ""
    zone["ovn-controller"].wait_for_exit()
    zone.start("ovn-controller")
    assert zone.chassis() == before


def test_ovn_controller_ignores_system_id_reset(zone):
    start_ovnkube(zone, CHASSIS_ID=HOST_ID)
    zone.start()
    reset_system_id(zone)
    zone.nbctl("--wait=hv", "sync")
    eventually(lambda: chassis_names(zone) == {HOST_ID})


@pytest.mark.parametrize("database", ["running", "starts later"])
def test_new_id_replaces_chassis_and_keeps_tunnels(zone, database):
    zone.start()
    zone.add_remote_chassis("peer", "192.0.2.99")
    tunnels = eventually(lambda: tunnel_ports(zone))
    if database == "starts later":
        zone["sbdb"].stop()
    map_dpu(zone.pod, CHASSIS_ID=HOST_ID)
    zone["ovn-controller"].wait_for_exit()
    zone["ovn-controller"].start()
    zone["ovn-controller"].program("ovn-controller")
    if database == "starts later":
        zone.start("sbdb")
    zone.ready("ovn-controller")
    eventually(lambda: chassis_names(zone) == {HOST_ID, "peer"}, on_timeout=zone["ovn-controller"].output)
    assert zone.sbctl("--bare", "--columns=ip", "find", "Encap", f"chassis_name={HOST_ID}") == KUBELET_IP
    zone.add_remote_chassis("other", "192.0.2.98")
    eventually(lambda: any("other" in name for name in tunnel_ports(zone)))
    assert [name for name in tunnel_ports(zone) if "other" not in name] == tunnels
