"""br-ex on bonds, VLANs and other uplinks: what the agent configures and what it leaves alone."""

import json

import pytest

from dpu_agent.output.replay import from_json
from dpu_agent.plan.compose import plan
from dpu_shared.host_config import Offload
from dpu_shared.steps import Disruption
from tests.unit.docpages import blocks, page
from tools.programs.waiting import eventually
from tools.virtual_dpu import dpu
from tools.virtual_dpu.qemu.vm import BRIDGE_ADDRESS, FUNCTIONS, HOST_ADDRESS, WIRE_ADDRESS

pytestmark = pytest.mark.long

SWITCHDEV = [f"SetSwitchdev {function}" for function in FUNCTIONS]


@pytest.fixture
def vm(shared_dpu_vm):
    """An unconfigured DPU. Each test inserts the card itself."""
    yield shared_dpu_vm
    for link in ("bond0", "p0.100", "pod"):
        shared_dpu_vm.run(f"ip link del {link}")
    dpu.as_new(shared_dpu_vm)


def switch(vm):
    """Connect both uplinks to one bridge in the namespace `wire`."""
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
def test_uplink_is_interrupted_only_under_an_offline_host(vm, uplink):
    vm.insert_card()
    vm.bridge(uplink)
    vm.knob(1, "legacy_eswitch", 1)
    dpu.configure(vm, offload=Offload.DISABLED)
    result = dpu.apply(vm)
    assert (result.rc, result.held) == (2, SWITCHDEV)
    assert result.document["state"] == "RebootRequired"
    assert f"its p0 carries {uplink}" in result.document["message"]
    assert dpu.sets(vm) == [0, 0]
    vm.knob(1, "legacy_eswitch", 0)
    dpu.configured(vm)
    assert dpu.ports(vm) == sorted([uplink, "c1pf0hpf"])


def test_pod_network_on_other_port_is_protected(vm):
    vm.insert_card()
    vm.knob(0, "mode", "switchdev")
    vm.sh("udevadm settle; ip link set c1pf0hpf up")
    dpu.configure(vm, offload=Offload.DISABLED)
    vm.sh("""ip netns add pod; ip link set p1 up
             ip link add pod link p1 type macvlan mode bridge; ip link set pod netns pod; ip -n pod link set pod up""")
    result = dpu.apply(vm)
    assert result.held == SWITCHDEV[1:]
    assert "its p1 carries a link in another network namespace" in result.document["message"]
    vm.sh("ip netns del pod")
    dpu.apply(vm)
    assert dpu.sets(vm) == [0, 1]


def bonded(vm):
    """Set up a bond in boot order: switchdev mode and hw-offload first, then the bond."""
    vm.insert_card()
    vm.host_side()
    switch(vm)
    dpu.configure(vm)
    assert vm.run("dpu-agent apply --stage early").rc == 0
    vm.sh("ovs-vsctl set open_vswitch . other_config:hw-offload=true")
    vm.bridge("bond0")
    dpu.configured(vm)


def test_bond_survives_loss_of_either_link(vm):
    bonded(vm)
    assert dpu.ports(vm) == ["bond0", "c1pf0hpf"]
    assert vm.sh("ovs-vsctl br-get-external-id br-ex bridge-uplink").strip() == "bond0"
    for lost in (0, 1):
        vm.knob(lost, "carrier", 0)
        vm.sh(f"ip netns exec host ping -q -c 3 -i 0.2 -W 60 {WIRE_ADDRESS}")
        vm.sh(f"ip netns exec wire ping -q -c 1 -W 60 {HOST_ADDRESS}")
        vm.knob(lost, "carrier", 1)
        vm.sh("until grep -q 'MII Status: up' /proc/net/bonding/bond0; do sleep 0.1; done")
    for carrier, reasons in ((0, ["UplinkDown"]), (1, [])):
        for function in (0, 1):
            vm.knob(function, "carrier", carrier)
        eventually(lambda wanted=reasons: dpu.dry_run(vm).reasons == wanted, f"the reasons {reasons}", timeout=dpu.SOON)
    assert dpu.sets(vm) == [1, 1]
    assert dpu.dry_run(vm).rc == 0
    vm.knob(0, "lag", "disabled")
    assert dpu.dry_run(vm).reasons == ["LagNotOffloaded"]
    vm.sh(f"ip netns exec host ping -q -c 1 -W 60 {BRIDGE_ADDRESS}")
    vm.knob(0, "lag", "switchdev")
    vm.sh(f"ip netns exec host ping -q -c 20 -i 0.2 -W 60 {WIRE_ADDRESS}")
    # Idle flows expire after 10 s, and on a busy machine the command takes longer to start.
    vm.service("traffic", f"exec ip netns exec host ping -q -i 0.2 {WIRE_ADDRESS}")
    try:
        seen = json.loads(vm.run("dpu-agent status -o json").stdout)["hardwareOffload"]
    finally:
        vm.sh("systemctl stop traffic")
    assert 0 < seen["offloaded"] <= seen["flows"]


def test_bond_reports_members_without_lacp_partner(vm):
    """The switch is a bond too."""
    vm.insert_card()
    dpu.configure(vm, offload=Offload.DISABLED)
    assert vm.run("dpu-agent apply --stage early").rc == 0
    vm.sh("""set -e
        ip netns add wire
        ip -n wire link add switch up type bond mode 802.3ad lacp_rate fast miimon 100
        for wire in wire0 wire1; do ip link set $wire netns wire; ip -n wire link set $wire up; done
        ip link add bond0 type bond mode 802.3ad lacp_rate fast miimon 100
        for port in p0 p1; do ip link set $port master bond0; done
        ip link set bond0 up
        ovs-vsctl add-br br-ex -- add-port br-ex bond0""")

    def wait_for(*states):
        def members():
            return [each["state"] for each in dpu.run_json(vm, "status").document["card"]["members"]]

        eventually(lambda: members() == list(states), f"the members {states}", timeout=dpu.SOON, on_timeout=members)

    wait_for("no LACP partner", "no LACP partner")
    assert dpu.apply(vm).document["reason"] == "BondDegraded"
    vm.sh("for wire in wire0 wire1; do ip -n wire link set $wire down; ip -n wire link set $wire master switch; done")
    wait_for("up", "up")
    vm.sh("ip link set p0 nomaster")
    wait_for("not in the bond", "up")
    assert (dpu.dry_run(vm).steps, dpu.ports(vm)) == ([], ["bond0", "c1pf0hpf"])


QDISC_LOSSES = {
    "restart": "systemctl restart --job-mode=ignore-dependencies ovs-vswitchd",
    "deletion": "tc qdisc del dev bond0 ingress",
}


@pytest.mark.parametrize("cause", QDISC_LOSSES)
def test_lost_bond_offload_is_repaired(vm, cause):
    """The guest has Open vSwitch 3.1.0, which leaves the previous process's flows on the bond's ports."""
    bonded(vm)
    vm.service("traffic", f"exec ip netns exec host ping -q -i 0.2 {WIRE_ADDRESS}")
    try:
        eventually(
            lambda: "in_hw_count" in vm.sh("tc filter show block $(cat /sys/class/net/bond0/ifindex)"),
            "a flow in the card",
            timeout=dpu.SOON,
        )
        assert dpu.dry_run(vm).reasons == []
        vm.sh(QDISC_LOSSES[cause])
        assert "ingress_block" not in vm.sh("tc qdisc show dev bond0")
        identity = vm.sh("ovs-vsctl get interface bond0 _uuid ofport")
        block = int(vm.sh("cat /sys/class/net/bond0/ifindex"))
        dpu.configure(vm, disruption=Disruption.NONE)
        assert dpu.configured(vm).done == [f"ReattachBond bond0 {block}"]
        assert vm.sh("ovs-vsctl get interface bond0 _uuid ofport") == identity
        eventually(
            lambda: "in_port(bond0)" in vm.sh("ovs-appctl dpctl/dump-flows --names type=offloaded"),
            "an offloaded reply",
            timeout=dpu.SOON,
        )
    finally:
        vm.sh("systemctl stop traffic")


def test_addresses_and_next_hop_are_observed(vm):
    bonded(vm)
    vm.sh(f"ip route add default via {WIRE_ADDRESS} metric 500")
    report = plan(from_json(vm.sh("dpu-agent observe -o json"))).underlay
    attachments = {each.address: each.attachment for each in report.addresses}
    assert attachments.pop(BRIDGE_ADDRESS) == "bridge"
    assert set(attachments.values()) == {"management"}
    assert report.default_gateway == WIRE_ADDRESS


def test_infiniband_port_is_skipped(vm):
    vm.insert_card(infiniband=1)
    dpu.configure(vm, offload=Offload.DISABLED)
    assert vm.run("dpu-agent apply --stage early").rc == 0
    vm.bridge()
    assert dpu.configured(vm).done == [
        "NameUplink br-ex p0",
        "SetLink c1pf0hpf True",
        "AddPort br-ex c1pf0hpf",
        dpu.RECORD_MAC,
        dpu.INSTALL_SERVICE,
    ]
    assert dpu.modes(vm) == ["switchdev", "legacy"]


def test_bluefield_3_is_supported(vm):
    vm.insert_card(device=0xA2DC)
    dpu.configure(vm, offload=Offload.DISABLED, disruption=Disruption.LINK_FLAP)
    vm.bridge()
    assert dpu.configured(vm).done[1:3] == SWITCHDEV
    assert dpu.ports(vm) == ["c1pf0hpf", "p0"]


def test_initramfs_network_is_reported_not_rebooted(vm):
    """Tang, iSCSI or `rd.neednet=1` leave a port up at every boot, so a reboot would not help."""
    vm.insert_card()
    vm.knob(0, "legacy_eswitch", 1)
    dpu.configure(vm, offload=Offload.DISABLED)
    vm.sh("ip link set p0 up; ip address add 192.0.2.5/24 dev p0")
    assert vm.run("dpu-agent apply --stage early --retry-for 0").rc == 2
    vm.bridge()
    result = dpu.apply(vm)
    assert "EarlyStageFailed" in result.reasons
    assert "the machine's own traffic needs its p0" in result.document["message"]
    assert "Reboot the DPU" not in result.document["message"]
    assert dpu.sets(vm) == [0, 0]
    vm.sh("rm /run/dpu-agent/early.json")


def test_late_driver_is_reported_not_rebooted(vm):
    vm.insert_card(late_ms=8000)
    dpu.configure(vm, offload=Offload.DISABLED)
    early = dpu.command(vm, "apply --stage early --retry-for 1")  # exits before the driver is bound
    assert (early.rc, dpu.sets(vm)) == (1, [0])
    vm.bridge()
    vm.sh(f"until [ -e /sys/bus/pci/devices/{FUNCTIONS[1]}/driver ]; do sleep 0.1; done; udevadm settle")
    vm.knob(0, "legacy_eswitch", 1)
    result = dpu.apply(vm)
    assert set(result.reasons) == {"HostPfPending", "EarlyStageFailed"}
    assert f"Function {FUNCTIONS[1]} is not bound to mlx5_core" in result.document["message"]
    assert "Reboot the DPU" not in result.document["message"]
    vm.knob(0, "legacy_eswitch", 0)
    assert dpu.configured(vm).done[:2] == SWITCHDEV
    vm.sh("rm /run/dpu-agent/early.json")


def test_documented_bond_profiles_work(vm):
    vm.insert_card()
    bond, port = (text for language, text in blocks(page("bond-ports.md")) if language == "ini")
    for name, text in (("bond0", bond), ("bond0-p0", port), ("bond0-p1", port.replace("p0", "p1"))):
        vm.write(f"/etc/NetworkManager/system-connections/{name}.nmconnection", text, mode=0o600)
    vm.sh("systemctl start NetworkManager")
    members = "/sys/class/net/bond0/bonding/slaves"
    eventually(lambda: vm.run(f"cat {members}").stdout.split() == ["p0", "p1"], "both ports in it", timeout=dpu.SOON)
    vm.sh("systemctl stop NetworkManager; rm /etc/NetworkManager/system-connections/*")


def test_waits_while_bridges_are_being_built(vm):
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


def test_failed_bridge_service_is_reported(vm):
    vm.insert_card()
    vm.sh("ovs-vsctl --if-exists del-br br-ex")
    dpu.configure(vm, offload=Offload.DISABLED)
    broken = "/run/systemd/system/ovs-configuration.service.d/broken.conf"
    vm.write(broken, "[Unit]\nConditionPathExists=\n[Service]\nExecStart=\nExecStart=/bin/false\n")
    vm.sh("systemctl daemon-reload; ! systemctl start ovs-configuration")
    result = dpu.dry_run(vm)
    (problem,) = [each for each in result.document["problems"] if each["reason"] == "BridgeAbsent"]
    assert "ovs-configuration.service, which builds it, has failed" in problem["message"]
    assert "journalctl -b -u ovs-configuration.service" in problem["hint"]
    vm.sh(f"rm {broken}; systemctl daemon-reload; systemctl reset-failed ovs-configuration")
