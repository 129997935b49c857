"""The host keeps its network while the real NetworkManager builds, rebuilds and maintains br-ex beside the agent."""

from contextlib import contextmanager

import pytest

from dpu_agent.model.observation import HOST_MAC_KEY
from tools.programs.waiting import eventually
from tools.virtual_dpu import dpu
from tools.virtual_dpu.dpu import HOST_PORT
from tools.virtual_dpu.network_manager import PRE_UP, TIMEOUT, NetworkManagerVm

pytestmark = pytest.mark.long

REBUILDS = {"restart": "systemctl restart NetworkManager", "up": "nmcli connection up br-ex"}
WAIT_FOR_AGENT = f"""\
#!/bin/sh -e
[ "$CONNECTION_ID" = ovs-if-phys0 ] || exit 0
ovs-vsctl --timeout={TIMEOUT} wait-until interface {HOST_PORT} 'ofport>0'
ovs-vsctl get interface p0 ofport_request >/run/uplink-request
"""
"""Delays the uplink's activation until the host's port is back, and records whether the uplink was pinned by then."""


@pytest.fixture(scope="module")
def booted():
    """A DPU set up in the order of a boot: the early stage, NetworkManager, br-ex, the agent's service, and OVN."""
    with NetworkManagerVm() as vm:
        vm.insert_card()
        vm.wire_side()
        vm.host_side()
        dpu.configure(vm)
        vm.sh("ovs-vsctl set open_vswitch . other_config:hw-offload=true")
        assert dpu.apply(vm, "--stage early", timeout=TIMEOUT).rc == 0
        vm.start_network_manager()
        vm.build_bridge()
        dpu.quick_start(vm)
        dpu.ready(vm)
        dpu.resync(vm)
        add_patch_port(vm)
        yield vm


@pytest.fixture(scope="module")
def first_numbers(booted):
    """The OpenFlow numbers that ovnkube reads at its start, and uses whenever it installs its flows again."""
    return numbers(booted)


@pytest.fixture
def vm(booted):
    """The DPU with flows that name ports. Afterwards the same process of the agent must be running, and be Ready."""
    dpu.install_gateway_flows(booted)
    assert dpu.host_reaches_wire(booted)
    yield booted
    dpu.ready(booted)
    assert booted.run(f"kill -0 $(cat {dpu.PID})").ok


def add_patch_port(vm):
    """Connect br-ex to br-int, as ovn-controller does for each new bridge. The port takes the lowest free number."""
    vm.sh("""ovs-vsctl --may-exist add-br br-int \
        -- --may-exist add-port br-int patch-to-ex -- set interface patch-to-ex type=patch options:peer=patch-to-int \
        -- add-port br-ex patch-to-int -- set interface patch-to-int type=patch options:peer=patch-to-ex""")


def numbers(vm):
    return {name: int(vm.sh(f"ovs-vsctl get interface {name} ofport")) for name in ("p0", HOST_PORT)}


def bridge_keys(vm):
    return dict(line.split("=", 1) for line in vm.sh("ovs-vsctl br-get-external-id br-ex").splitlines())


def rows(vm):
    """Return the UUIDs of the bridge and of the host's port."""
    return vm.sh(f"ovs-vsctl get bridge br-ex _uuid -- get port {HOST_PORT} _uuid").split()


def lease_expiry(vm):
    options = vm.sh("nmcli --get-values DHCP4.OPTION connection show ovs-if-br-ex")
    return int(options.partition("expiry = ")[2].split()[0])


def renew_lease(vm):
    before = lease_expiry(vm)
    eventually(lambda: lease_expiry(vm) > before, "a DHCP renewal", timeout=dpu.SOON, every=1)


def rebuild(vm, command):
    """Run the command, wait until NetworkManager is done, and check that it has replaced the bridge and pinned p0."""
    before = vm.sh("ovs-vsctl get bridge br-ex _uuid")
    vm.sh(command, timeout=TIMEOUT)
    vm.wait_for_bridge()
    assert vm.sh("ovs-vsctl get bridge br-ex _uuid") != before
    assert vm.sh("ovs-vsctl get interface p0 ofport_request").strip() != "[]"


@contextmanager
def agent_paused(vm):
    vm.sh(f"kill -STOP $(cat {dpu.PID})")
    try:
        yield
    finally:
        vm.sh(f"kill -CONT $(cat {dpu.PID})")


@contextmanager
def agent_first(vm):
    """Let the agent add its port before the uplink is pinned."""
    script = f"{PRE_UP}/00-wait-for-agent"
    vm.write(script, WAIT_FOR_AGENT, mode=0o755)
    try:
        yield
        assert vm.read("/run/uplink-request").strip() == "[]"
    finally:
        vm.sh(f"rm -f {script} /run/uplink-request")


def assert_restored(vm, first_numbers, keys):
    dpu.resync(vm)
    dpu.ready(vm)
    assert numbers(vm) == first_numbers
    assert bridge_keys(vm) == keys
    dpu.install_gateway_flows(vm)
    assert dpu.host_reaches_wire(vm)


@pytest.mark.parametrize("command", REBUILDS.values(), ids=REBUILDS)
def test_rebuild_keeps_port_number_if_agent_is_first(first_numbers, vm, command):
    keys = bridge_keys(vm)
    with agent_first(vm):
        rebuild(vm, command)
    add_patch_port(vm)
    assert_restored(vm, first_numbers, keys)


@pytest.mark.parametrize("command", REBUILDS.values(), ids=REBUILDS)
def test_rebuild_keeps_port_number_if_agent_is_last(first_numbers, vm, command):
    keys = bridge_keys(vm)
    with agent_paused(vm):
        rebuild(vm, command)
        add_patch_port(vm)
        assert dpu.ports(vm) == ["p0", "patch-to-int"]
    assert_restored(vm, first_numbers, keys)


@pytest.mark.parametrize("refresh", [NetworkManagerVm.reapply, renew_lease], ids=["reapply", "renewal"])
def test_refresh_keeps_port_and_bridge_keys(vm, refresh):
    before, keys = rows(vm), bridge_keys(vm)
    assert {"bridge-uplink", HOST_MAC_KEY} <= keys.keys()
    with agent_paused(vm):
        refresh(vm)
        assert dpu.host_reaches_wire(vm)
        assert (rows(vm), bridge_keys(vm)) == (before, keys)


def test_uplink_returns_after_leaving_the_datapath(first_numbers, vm):
    """`ReattachBond` does this to a port of NetworkManager's, which must not deactivate its connection."""
    before = rows(vm)
    vm.sh("ovs-appctl dpctl/del-if system@ovs-system p0")
    renew_lease(vm)
    assert rows(vm) == before
    assert numbers(vm) == first_numbers
    assert dpu.host_reaches_wire(vm)


def test_new_representor_is_left_unmanaged(first_numbers, vm):
    # After a rebuild, the guest's Open vSwitch 3.1.0 may be unable to delete br-ex's flows, including those that lead
    # to the old representor. 3.1.1 corrects that (lib/netdev-offload-tc.c, `del_filter_and_ufid_mapping`).
    vm.sh("systemctl restart ovs-vswitchd", timeout=TIMEOUT)
    vm.wait_for_bridge()
    keys = bridge_keys(vm)
    vm.sh("ip netns del host")
    vm.knob(0, "host_pf", 0)
    dpu.status(vm, lambda document: document["reason"] == "HostPfAbsent", "the host's PF to be missed")
    vm.knob(0, "host_pf", 1)
    vm.sh("udevadm settle")
    vm.host_side()
    assert_restored(vm, first_numbers, keys)
    devices = vm.sh("nmcli --get-values GENERAL.DEVICE,GENERAL.TYPE,GENERAL.REASON device show")
    assert f"{HOST_PORT}\nethernet\n77 (The device is unmanaged via udev rule)" in devices
