"""The fault matrix: whatever changes on a DPU, the host's and a pod's packets pass again within a minute.

The agent, the rendered pod with its scripts and probes, OVN and Open vSwitch's kernel datapath are real. ovnkube is a
stand-in, unless DPU_OVNKUBE names a real one; see docs/testing.md. With `-s`, each row prints its times.
"""

import contextlib
import os

import pytest

from dpu_agent.model.observation import OWNER
from dpu_agent.model.port_number import HOST_OFPORT_KEY
from tests.dpu.matrix.tenants import RealTenant, StandInTenant
from tests.dpu.matrix.traffic_site import OVNKUBE, Site
from tools.virtual_dpu import dpu
from tools.virtual_dpu.dpu import HOST_PORT
from tools.virtual_dpu.qemu.vm import BRIDGE_ADDRESS, WIRE_ADDRESS

LIMIT = 60
POD_PORT = "c1pf0vf1"
_UPLINK_AGAIN = "ovs-vsctl del-port br-ex bond0 && ovs-vsctl add-port br-ex bond0"
_REQUEST = f"set interface {HOST_PORT} ofport_request"
_RESTART = "systemctl restart --job-mode=ignore-dependencies"


@pytest.fixture(scope="module")
def running_site(tmp_path_factory):
    with contextlib.ExitStack() as stack:
        is_real = os.environ.get("DPU_OVNKUBE")
        tenant = RealTenant(tmp_path_factory.mktemp("tenant")) if is_real else StandInTenant()
        stack.callback(tenant.stop)
        site = Site(tenant)
        stack.callback(site.vm.remove)
        site.start()
        yield site


@pytest.fixture
def site(running_site):
    running_site.begin_record()
    running_site.wait(lambda record: record.calm, "the traffic before the fault")
    # Otherwise a cached neighbour could hide that ARP no longer works.
    running_site.vm.sh("ip -n host neighbour flush all")
    running_site.begin_record()
    return running_site


def command(script):
    def fault(site):
        site.vm.sh(script, timeout=300)

    return fault


def representor_returns(site):
    site.vm.knob(0, "host_pf", 0)
    site.wait_until_unhealthy()
    site.vm.knob(0, "host_pf", 1)
    site.connect_host()


def port_deleted_after_upgrade(site):
    """Earlier releases let Open vSwitch choose the number, which ovnkube has read long before the upgrade."""
    dpu.stop(site.vm)
    site.vm.sh(f"""ovs-vsctl del-port {HOST_PORT} -- remove bridge br-ex external_ids {HOST_OFPORT_KEY}
        ovs-vsctl add-port br-ex {HOST_PORT} external_ids:owner={OWNER}""")
    site.wait(lambda record: record.restarts and record.calm, "ovnkube to read the automatic number")
    site.begin_record()
    site.start_agent()
    site.vm.sh(f"ovs-vsctl wait-until interface {HOST_PORT} 'ofport_request!=[]'", timeout=600)
    site.vm.sh(f"ovs-vsctl del-port {HOST_PORT}")


def renamed(name):
    """Rename a representor under traffic, and rename it back once that is repaired."""

    def fault(site):
        site.vm.sh(f"ip link set {name} name renamed")
        site.wait_until_calm()
        site.begin_record()
        site.vm.sh(f"ip link set renamed name {name}")

    return fault


def host_mac_changed(site):
    site.vm.sh(f"devlink port function set {HOST_PORT} hw_addr 02:00:00:00:99:01")
    representor_returns(site)
    # A real host announces its new address (net.ipv4.conf.all.arp_notify, or NetworkManager).
    site.vm.sh("ip -n wire neighbour flush all")


def port_deleted_with_vlan(site):
    def move_to(vlan, old, new):
        site.vlan = vlan
        site.write_variables()
        site.vm.sh(
            f"ip -n wire address del {site.gateway}/24 dev {old}; ip -n wire address add {site.gateway}/24 dev {new}"
        )
        site.wait(lambda record: record.restarts and record.calm > 10, f"the traffic on VLAN {vlan}")
        site.begin_record()

    site.vm.sh("ip -n wire link add link switch name tagged up type vlan id 100")
    move_to(100, "switch", "tagged")
    # Only ARP depends on the tag. The flows add it to IP packets themselves.
    site.vm.sh(f"ovs-vsctl del-port {HOST_PORT}; ip -n host neighbour flush all")
    record = site.wait_until_calm()
    site.begin_record()
    move_to(0, "tagged", "switch")
    return record


def bridge_rebuilt(site):
    """As NetworkManager does; `test_network_manager.py` has the real one."""
    site.vm.sh("ovs-vsctl del-br br-ex")
    site.wait_until_unhealthy()
    site.vm.sh(f"""set -e
        ovs-vsctl add-br br-ex -- add-port br-ex bond0
        ip link set br-ex up
        ip address add {BRIDGE_ADDRESS}/24 dev br-ex
        ip route replace default via {site.gateway}""")


def gateway_changed(site):
    old, site.gateway = site.gateway, "172.31.0.2" if site.gateway == WIRE_ADDRESS else WIRE_ADDRESS
    site.vm.sh(f"""set -e
        ip -n wire address del {old}/24 dev switch
        ip -n wire link set switch address 02:00:00:00:98:0{site.gateway[-1]}
        ip -n wire address add {site.gateway}/24 dev switch
        ip -n host route replace default via {site.gateway}
        ip route replace default via {site.gateway}""")


def exits_without_management_port(site):
    """After release 1.3, ovnkube exits when that representor disappears (node/managementport/port_dpu_linux.go)."""
    return int(site.vm.run(f"grep -c '^F.*neither renamed management port' /run/pod/{OVNKUBE}.log").stdout)


def host_rebooted(site):
    earlier_exits = exits_without_management_port(site)
    site.vm.knob(0, "host_vfs", 0)
    site.vm.sh("ip -n host link set hostpf0 down")
    site.wait(lambda record: record.lost() > 20, "the host to be down for a while")
    has_exited = exits_without_management_port(site) > earlier_exits
    assert site.record().restarts == int(has_exited), "ovnkube cannot start without the host's functions"
    site.begin_record()
    site.vm.sh(f"ip -n host link set hostpf0 up; ip -n host route replace default via {site.gateway}")
    site.create_functions()
    site.recreate_pod()


def pod_recreated(site):
    site.tenant.set_sandbox(None)
    site.wait(lambda record: record.lost("pod") > 12, "the pod to be gone for a while")
    site.vm.sh("ip -n pod link set hostpf0vf1 netns 1")
    site.recreate_pod()


def vswitchd_restarted(site):
    """The guest's Open vSwitch 3.1.0 loses the bond's qdisc in a restart, which does not always stop the traffic."""
    site.vm.sh(f"{_RESTART} ovs-vswitchd", timeout=300)
    record = site.wait_until_calm()
    assert "ingress_block" in site.vm.sh("tc qdisc show dev bond0")
    return record


def member_lost(lose, restore):
    """Lose the bond's active member, and restore it only once the traffic passes without it."""

    def for_port(number):
        def fault(site):
            site.vm.sh(f"ip link set bond0 type bond active_slave p{number}")
            lose(site.vm, number)
            try:
                return site.wait_until_calm()
            finally:
                restore(site.vm, number)

        return fault

    return for_port


unplugged = member_lost(lambda vm, port: vm.knob(port, "carrier", 0), lambda vm, port: vm.knob(port, "carrier", 1))
released = member_lost(
    lambda vm, port: vm.sh(f"ip link set p{port} nomaster"),
    lambda vm, port: vm.sh(f"ip link set p{port} down; ip link set p{port} master bond0"),
)

KEPT, RESTART, EITHER = (0,), (1,), (0, 1, 2)
"""How often ovnkube may restart."""
FAULTS = {
    "host's representor returns": (representor_returns, KEPT),
    "host's port deleted": (command(f"ovs-vsctl del-port {HOST_PORT}"), KEPT),
    "host's port deleted after an upgrade": (port_deleted_after_upgrade, KEPT),
    "host's port renumbered": (command(f"ovs-vsctl {_REQUEST}=77"), RESTART),
    "host's port added by another program": (
        command(f"ovs-vsctl del-port {HOST_PORT} -- add-port br-ex {HOST_PORT} -- {_REQUEST}=78"),
        RESTART,
    ),
    "host's port deleted after that": (command(f"ovs-vsctl del-port {HOST_PORT}"), KEPT),
    "host's representor set down": (command(f"ip link set {HOST_PORT} down"), KEPT),
    "host's representor gets a small MTU": (command(f"ip link set {HOST_PORT} mtu 1280"), KEPT),
    "host's representor renamed": (renamed(HOST_PORT), KEPT),
    "host's MAC address changed": (host_mac_changed, RESTART),
    "host's port loses its VLAN tag": (port_deleted_with_vlan, RESTART),
    "host's port gets a VLAN tag": (command(f"ovs-vsctl set port {HOST_PORT} tag=7"), RESTART),
    "uplink renumbered": (command(_UPLINK_AGAIN), RESTART),
    "patch port deleted": (command("ovs-vsctl del-port $(ovs-vsctl list-ports br-ex | grep ^patch)"), EITHER),
    "flows deleted": (command("ovs-ofctl del-flows br-ex"), KEPT),
    "br-ex rebuilt": (bridge_rebuilt, EITHER),
    "br-int deleted": (command("ovs-vsctl del-br br-int"), EITHER),
    "bridge mapping removed": (command("ovs-vsctl remove open_vswitch . external_ids ovn-bridge-mappings"), EITHER),
    "default gateway changed": (gateway_changed, RESTART),
    "pod's port deleted": (command(f"ovs-vsctl del-port {POD_PORT}"), RESTART),
    "pod's representor set down": (command(f"ip link set {POD_PORT} down"), RESTART),
    "pod's representor gets a small MTU": (command(f"ip link set {POD_PORT} mtu 1280"), RESTART),
    "pod's representor renamed": (renamed(POD_PORT), RESTART),
    "pod recreated": (pod_recreated, KEPT),
    "management port deleted": (command("ovs-vsctl del-port ovn-k8s-mp0"), RESTART),
    "host rebooted": (host_rebooted, EITHER),
    "p0 loses its carrier": (unplugged(0), KEPT),
    "p1 loses its carrier": (unplugged(1), KEPT),
    "p0 leaves the bond": (released(0), KEPT),
    "p1 leaves the bond": (released(1), KEPT),
    "driver returns to legacy mode": (lambda site: site.vm.knob(0, "mode", "legacy"), RESTART),
    "ovsdb-server restarted": (command(f"{_RESTART} ovsdb-server"), EITHER),
    "ovs-vswitchd restarted": (vswitchd_restarted, EITHER),
}
"""A fault returns its record itself if it has more to do afterwards."""
ALWAYS = (
    "host's representor returns",
    "host's port renumbered",
    "br-ex rebuilt",
    "p0 leaves the bond",
)


@pytest.mark.parametrize(
    "name", [pytest.param(name, marks=() if name in ALWAYS else pytest.mark.long) for name in FAULTS]
)
def test_traffic_returns(site, name):
    fault, restarts = FAULTS[name]
    record = fault(site) or site.wait_until_calm()
    print(
        f"\n| {name} | host {record.lost('host'):.0f} s | pod {record.lost('pod', 'host-to-pod'):.0f} s "
        f"| lost but healthy {record.wrongly_healthy:.0f} s | restarts {record.restarts} |"
    )
    assert record.lost() <= LIMIT  # which also bounds the time for which the DPU looks healthy meanwhile
    assert record.restarts in restarts
