"""br-ex on more than one bare port: what the agent leaves alone there, and what it serves."""

import json
import re

import pytest

from dpu_shared.host_config import Offload
from dpu_shared.steps import Disruption
from tests.unit.docpages import page, section
from tools.programs.waiting import eventually
from tools.virtual_dpu import dpu
from tools.virtual_dpu.qemu.vm import BRIDGE_ADDRESS, FUNCTIONS, HOST_ADDRESS, WIRE_ADDRESS

SWITCHDEV = [f"SetSwitchdev {function}" for function in FUNCTIONS]


@pytest.fixture
def vm(shared_dpu_vm):
    """A DPU that nobody has configured; each test puts the card in."""
    yield shared_dpu_vm
    for link in ("bond0", "p0.100", "pod"):
        shared_dpu_vm.run(f"ip link del {link}")
    dpu.as_new(shared_dpu_vm)


def switch(vm):
    """Both cables end in one switch of the namespace `wire`."""
    vm.sh(f"""set -e
        ip netns add wire
        ip -n wire link add switch type bridge
        for wire in wire0 wire1; do
            ip link set $wire netns wire
            ip -n wire link set $wire master switch up
        done
        ip -n wire link set switch up
        ip -n wire address add {WIRE_ADDRESS}/24 dev switch""")


@pytest.mark.parametrize("uplink", ["bond0", "p0.100"])
def test_the_nodes_only_network_is_not_interrupted_with_the_defaults(vm, uplink):
    vm.insert_card()
    vm.bridge(uplink)
    dpu.configure(vm, offload=Offload.DISABLED)
    answer = dpu.apply(vm)
    assert (answer.rc, answer.held) == (2, SWITCHDEV)
    assert answer.document["state"] == "RebootRequired"
    assert f"its p0 carries {uplink}" in answer.document["message"]
    assert dpu.sets(vm) == [0, 0]


def test_a_pods_network_on_the_other_port_is_not_interrupted_either(vm):
    vm.insert_card()
    dpu.configure(vm, offload=Offload.DISABLED)
    vm.sh("""ip netns add pod; ip link set p1 up
             ip link add pod link p1 type macvlan mode bridge; ip link set pod netns pod; ip -n pod link set pod up""")
    answer = dpu.apply(vm)
    assert answer.held == SWITCHDEV
    assert "its p1 carries a link in another network namespace" in answer.document["message"]
    vm.sh("ip netns del pod")
    dpu.apply(vm)
    assert dpu.sets(vm) == [1, 1]


def bonded(vm):
    """As after a boot: both functions are in switchdev mode and hw-offload is set before there is a bond."""
    vm.insert_card()
    vm.host_side()
    switch(vm)
    dpu.configure(vm)
    assert vm.run("dpu-agent apply --stage early").rc == 0
    vm.sh("ovs-vsctl set open_vswitch . other_config:hw-offload=true")
    vm.bridge("bond0")
    dpu.configured(vm)


def test_a_host_keeps_its_network_over_a_bond_when_either_cable_is_lost(vm):
    bonded(vm)
    assert dpu.ports(vm) == ["bond0", "c1pf0hpf"]
    assert vm.sh("ovs-vsctl br-get-external-id br-ex bridge-uplink").strip() == "bond0"
    for lost in (0, 1):
        vm.knob(lost, "carrier", 0)
        vm.sh(f"ip netns exec host ping -q -c 3 -i 0.2 -W 60 {WIRE_ADDRESS}")
        vm.sh(f"ip netns exec wire ping -q -c 1 -W 60 {HOST_ADDRESS}")
        vm.knob(lost, "carrier", 1)
        vm.sh("until grep -q 'MII Status: up' /proc/net/bonding/bond0; do sleep 0.1; done")
    assert dpu.sets(vm) == [1, 1]
    assert dpu.dry_run(vm).rc == 0
    vm.knob(0, "lag", "disabled")
    assert dpu.dry_run(vm).reasons == ["LagNotOffloaded"]
    vm.sh(f"ip netns exec host ping -q -c 1 -W 60 {BRIDGE_ADDRESS}")
    vm.knob(0, "lag", "switchdev")
    vm.sh(f"ip netns exec host ping -q -c 20 -i 0.2 -W 60 {WIRE_ADDRESS}")
    seen = json.loads(vm.run("dpu-agent status -o json").stdout)["hardwareOffload"]
    assert 0 < seen["offloaded"] <= seen["flows"]


def test_a_bond_that_open_vswitch_no_longer_offloads_after_a_restart_is_told(vm):
    """The guest has Open vSwitch 3.1.0, which leaves the flows of the process before it on the bond's ports."""
    bonded(vm)
    vm.service("traffic", f"exec ip netns exec host ping -q -i 0.2 {WIRE_ADDRESS}")
    try:
        eventually(
            lambda: "in_hw_count" in vm.sh("tc filter show block $(cat /sys/class/net/bond0/ifindex)"),
            "a flow in the card",
            timeout=dpu.SOON,
        )
        assert dpu.dry_run(vm).reasons == []
        vm.sh("systemctl restart --job-mode=ignore-dependencies ovs-vswitchd")
    finally:
        vm.sh("systemctl stop traffic")
    assert "bond0" not in vm.sh("ovs-appctl dpctl/dump-flows --names type=offloaded")
    (told,) = dpu.dry_run(vm).document["problems"]
    assert told["reason"] == "LagNotOffloaded"
    assert "Open vSwitch has lost its ingress qdisc" in told["message"]


def test_a_port_in_infiniband_mode_leaves_the_other_to_the_dpu(vm):
    vm.insert_card(infiniband=1)
    dpu.configure(vm, offload=Offload.DISABLED)
    assert vm.run("dpu-agent apply --stage early").rc == 0
    vm.bridge()
    assert dpu.configured(vm).done == ["NameUplink br-ex p0", "SetLink c1pf0hpf True", "AddPort br-ex c1pf0hpf"]
    assert dpu.modes(vm) == ["switchdev", "legacy"]


def test_a_bluefield_3_is_served_by_the_same_code(vm):
    vm.insert_card(device=0xA2DC)
    dpu.configure(vm, offload=Offload.DISABLED, disruption=Disruption.LINK_FLAP)
    vm.bridge()
    assert dpu.configured(vm).done[1:3] == SWITCHDEV
    assert dpu.ports(vm) == ["c1pf0hpf", "p0"]


def test_a_network_that_the_initial_file_system_has_left_up_is_named_and_no_reboot_is_asked_for(vm):
    """As for Tang, iSCSI or `rd.neednet=1`: the same at each boot."""
    vm.insert_card()
    dpu.configure(vm, offload=Offload.DISABLED)
    vm.sh("ip link set p0 up; ip address add 192.0.2.5/24 dev p0")
    assert vm.run("dpu-agent apply --stage early --retry-for 0").rc == 2
    vm.bridge()
    answer = dpu.apply(vm)
    assert "EarlyStageFailed" in answer.reasons
    assert "the machine's own traffic needs its p0" in answer.document["message"]
    assert "Reboot the DPU" not in answer.document["message"]
    assert dpu.sets(vm) == [0, 0]
    vm.sh("rm /run/dpu-agent/early.json")


def test_a_driver_that_comes_too_late_is_named_and_no_reboot_is_asked_for(vm):
    vm.insert_card(late_ms=8000)
    dpu.configure(vm, offload=Offload.DISABLED)
    early = dpu.command(vm, "apply --stage early --retry-for 1")  # which ends before the driver comes
    assert (early.rc, dpu.sets(vm)) == (1, [0])
    vm.bridge()
    vm.sh(f"until [ -e /sys/bus/pci/devices/{FUNCTIONS[1]}/driver ]; do sleep 0.1; done; udevadm settle")
    answer = dpu.apply(vm)
    assert answer.reasons == ["HostPfPending", "EarlyStageFailed"]
    assert f"Function {FUNCTIONS[1]} is not bound to mlx5_core" in answer.document["message"]
    assert "Reboot the DPU" not in answer.document["message"]
    vm.sh("rm /run/dpu-agent/early.json")


def test_network_manager_makes_the_bond_that_the_manual_describes(vm):
    vm.insert_card()
    bond, port = re.findall(r"```ini\n(.*?)```", section(page("agent.md"), "## Two ports, and VLANs"), flags=re.DOTALL)
    for name, text in (("bond0", bond), ("bond0-p0", port), ("bond0-p1", port.replace("p0", "p1"))):
        vm.write(f"/etc/NetworkManager/system-connections/{name}.nmconnection", text, mode=0o600)
    vm.sh("systemctl start NetworkManager")
    members = "/sys/class/net/bond0/bonding/slaves"
    eventually(lambda: vm.run(f"cat {members}").stdout.split() == ["p0", "p1"], "both ports in it", timeout=dpu.SOON)
    vm.sh("systemctl stop NetworkManager; rm /etc/NetworkManager/system-connections/*")


def test_nothing_is_disturbed_while_the_bridges_are_being_built(vm):
    vm.insert_card()
    vm.bridge()
    dpu.configure(vm, offload=Offload.DISABLED, disruption=Disruption.LINK_FLAP)
    slow = "/run/systemd/system/ovs-configuration.service.d/slow.conf"
    work = "/bin/sh -c 'until [ -e /run/go ]; do sleep 0.1; done'"
    vm.write(slow, f"[Unit]\nConditionPathExists=\n[Service]\nExecStart=\nExecStart={work}\n")
    vm.sh("systemctl daemon-reload; systemctl start --no-block ovs-configuration")
    eventually(lambda: "NetworkPending" in dpu.dry_run(vm).reasons, "it to be seen", timeout=dpu.SOON)
    dpu.apply(vm)
    assert dpu.sets(vm) == [0, 0]
    vm.sh("touch /run/go; while systemctl show -P Job ovs-configuration | grep -q .; do sleep 0.1; done")
    dpu.configured(vm)
    assert dpu.sets(vm) == [1, 1]
    vm.sh(f"systemctl stop ovs-configuration; rm {slow} /run/go; systemctl daemon-reload")


def test_a_service_that_has_failed_to_build_the_bridge_is_named_and_not_waited_for(vm):
    vm.insert_card()
    vm.sh("ovs-vsctl --if-exists del-br br-ex")
    dpu.configure(vm, offload=Offload.DISABLED)
    broken = "/run/systemd/system/ovs-configuration.service.d/broken.conf"
    vm.write(broken, "[Unit]\nConditionPathExists=\n[Service]\nExecStart=\nExecStart=/bin/false\n")
    vm.sh("systemctl daemon-reload; ! systemctl start ovs-configuration")
    answer = dpu.dry_run(vm)
    (told,) = [each for each in answer.document["problems"] if each["reason"] == "BridgeAbsent"]
    assert "ovs-configuration.service, which builds it, has failed" in told["message"]
    assert "journalctl -b -u ovs-configuration.service" in told["hint"]
    vm.sh(f"rm {broken}; systemctl daemon-reload; systemctl reset-failed ovs-configuration")
