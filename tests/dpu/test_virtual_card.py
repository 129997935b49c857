"""The virtual card behaves as documented. The agent's tests depend on this."""

import errno
import json
import time

import pytest

from tools.programs.waiting import eventually, slowness
from tools.virtual_dpu.qemu.vm import BRIDGE_ADDRESS, FUNCTIONS, HOST_ADDRESS, KNOBS, WIRE_ADDRESS

pytestmark = pytest.mark.long


@pytest.fixture(scope="module")
def card(shared_dpu_vm):
    shared_dpu_vm.insert_card()
    return shared_dpu_vm


@pytest.fixture
def vm(card):
    """The card, reset to legacy mode and default knobs after each test."""
    yield card
    undo = "".join(
        f"cd {KNOBS}/{function}; echo legacy >mode; echo 0 >host_vfs; echo 1 >host_pf; echo 0 >host_pf_late_ms; "
        "echo '0 1' >fail_sets; "
        "echo '0 1' >fail_gets; echo 0 >ignore_sets; echo 0 >set_ms; echo 0 >revert_after_set_ms; "
        "echo 1 >busy_with_flows; "
        "echo 1 >carrier;"
        for function in FUNCTIONS
    )
    # Open vSwitch leaves its ingress qdisc on a former port.
    card.sh(undo + "tc qdisc del dev p0 ingress || :; udevadm settle")


def show(vm, function=0):
    output = json.loads(vm.sh(f"devlink -j dev eswitch show pci/{FUNCTIONS[function]}"))
    return str(output["dev"][f"pci/{FUNCTIONS[function]}"]["mode"])


def change(vm, mode, function=0, *, check=True):
    """Request a mode through devlink and return any error output."""
    result = vm.run(f"devlink dev eswitch set pci/{FUNCTIONS[function]} mode {mode}; rc=$?; udevadm settle; exit $rc")
    assert result.ok or not check, result.stderr
    return result.stderr


def ports(vm):
    """Return devlink's ports by netdev name."""
    found = json.loads(vm.sh("devlink -j port"))["port"]
    return {str(port["netdev"]): port for port in found.values()}


def test_machine_identifies_as_bluefield_2(vm):
    assert vm.read("/sys/class/dmi/id/product_name").startswith("BlueField-2")
    assert vm.run("grep -q MLNXBF22 /sys/firmware/acpi/tables/SSDT*").ok
    for function in FUNCTIONS:
        device = f"/sys/bus/pci/devices/{function}"
        values = vm.sh(
            f"cat {device}/vendor {device}/device; readlink {device}/driver; readlink -f {device}/.."
        ).split()
        assert values[:2] == ["0x15b3", "0xa2d6"]
        assert values[2].endswith("/mlx5_core")
        assert vm.sh(f"cat {values[3]}/vendor {values[3]}/device").split() == ["0x15b3", "0x1978"]


def test_legacy_mode_has_only_two_uplinks(vm):
    assert [show(vm, 0), show(vm, 1)] == ["legacy", "legacy"]
    assert {name: (port["flavour"], port["port"]) for name, port in ports(vm).items()} == {
        "p0": ("physical", 0),
        "p1": ("physical", 1),
    }


@pytest.mark.parametrize("mode", ["legacy", "switchdev"])
def test_uplinks_are_on_auxiliary_instances(vm, mode):
    change(vm, mode)
    found = json.loads(vm.sh("devlink -j port"))["port"]
    assert {handle: port["netdev"] for handle, port in found.items() if port["flavour"] == "physical"} == {
        "auxiliary/mlx5_core.eth.0/262143": "p0",
        "auxiliary/mlx5_core.eth.1/327679": "p1",
    }
    parents = vm.sh("readlink -f /sys/class/net/p0/device /sys/bus/auxiliary/devices/mlx5_core.eth.0/..").split()
    assert [parent.rpartition("/")[2] for parent in parents] == [FUNCTIONS[0]] * 2


def test_held_lock_blocks_only_its_function(vm):
    vm.knob(1, "hold_ms", 600_000)
    try:
        vm.sh(f"""devlink dev eswitch show pci/{FUNCTIONS[1]} >/dev/null 2>&1 &
            until grep -qs devlink_get_from_attrs_lock /proc/$!/stack; do sleep 0.1; done""")
        assert show(vm, 0) == "legacy"
        assert vm.read("/sys/class/net/p1/phys_port_name") == "p1\n"
    finally:
        vm.knob(1, "hold_ms", 0)
    assert show(vm, 1) == "legacy"


def test_switchdev_mode_creates_representors(vm):
    vm.knob(0, "host_vfs", 1)
    change(vm, "switchdev")
    assert [show(vm, 0), show(vm, 1)] == ["switchdev", "legacy"]
    host_pf = ports(vm)["c1pf0hpf"]
    assert {name: host_pf[name] for name in ("flavour", "controller", "pfnum", "external")} == {
        "flavour": "pcipf",
        "controller": 1,
        "pfnum": 0,
        "external": True,
    }
    assert host_pf["function"] == {"hw_addr": vm.read("/sys/class/net/hostpf0/address").strip()}
    vf = ports(vm)["c1pf0vf0"]
    assert (vf["flavour"], vf["vfnum"], vf["external"]) == ("pcivf", 0, True)
    values = vm.sh(
        "cd /sys/class/net; cat {p0,c1pf0hpf,c1pf0vf0}/phys_switch_id; cat {p0,c1pf0hpf,c1pf0vf0}/phys_port_name"
    ).split()
    assert len(set(values[:3])) == 1
    assert len(values[0]) == 16
    assert values[3:] == ["p0", "c1pf0", "c1pf0vf0"]
    change(vm, "legacy")
    assert set(ports(vm)) == {"p0", "p1"}


def test_host_vfs_can_change_in_switchdev_mode(vm):
    change(vm, "switchdev", 1)
    vm.knob(1, "host_vfs", 2)
    vm.sh("udevadm settle")
    assert {"c1pf1vf0", "c1pf1vf1"} <= set(ports(vm))
    vm.knob(1, "host_vfs", 0)
    assert "c1pf1vf0" not in ports(vm)


def test_representor_can_be_renamed_but_not_moved(vm):
    change(vm, "switchdev")
    vm.sh("ip link set c1pf0hpf name pf0hpf")
    assert "pf0hpf" in ports(vm)
    assert not vm.run("ip netns add other; ip link set pf0hpf netns other").ok


def test_host_pf_can_be_absent_or_late(vm):
    vm.knob(0, "host_pf", 0)
    change(vm, "switchdev")
    assert "c1pf0hpf" not in ports(vm)
    vm.knob(0, "host_pf", 1)
    eventually(lambda: "c1pf0hpf" in ports(vm), "the representor")
    change(vm, "legacy")
    vm.knob(0, "host_pf_late_ms", 1500)
    change(vm, "switchdev")
    assert "c1pf0hpf" not in ports(vm)
    eventually(lambda: "c1pf0hpf" in ports(vm), "the late representor")


def test_mode_change_fails_the_given_times(vm):
    text = (
        "mlx5_core: Can't change E-Switch mode to switchdev when netdev net namespace has diverged from the devlink's."
    )
    vm.knob(0, "fail_sets", (2, errno.EINVAL, text))
    for _ in range(2):
        output = change(vm, "switchdev", check=False)
        assert text in output
        assert "Invalid argument" in output
        assert vm.mode(0) == "legacy"
    change(vm, "switchdev")
    assert vm.mode(0) == "switchdev"


def test_mode_change_can_fail_permanently(vm):
    vm.knob(0, "fail_sets", (-1, errno.EOPNOTSUPP))
    results = vm.sh(f"for i in 1 2 3; do devlink dev eswitch set pci/{FUNCTIONS[0]} mode switchdev 2>&1 || true; done")
    assert results.count("Operation not supported") == 3


def test_mode_query_fails_on_demand_or_without_mode(vm):
    command = f"devlink dev eswitch show pci/{FUNCTIONS[0]}"
    vm.knob(0, "fail_gets", (1, errno.ENODEV))
    assert "No such device" in vm.run(command).stderr
    assert vm.run(command).ok
    vm.knob(0, "mode", "none")
    assert "Invalid argument" in vm.run(command).stderr
    change(vm, "switchdev")
    assert show(vm) == "switchdev"


def test_mode_change_can_be_slow_or_ignored(vm):
    vm.knob(0, "set_ms", 1200)
    vm.knob(0, "ignore_sets", 1)
    began = time.monotonic()
    change(vm, "switchdev")
    assert time.monotonic() - began > 1.2
    assert show(vm) == "legacy"
    vm.knob(0, "set_ms", 0)
    change(vm, "switchdev")
    assert show(vm) == "switchdev"


def test_mode_can_revert_spontaneously(vm):
    vm.knob(0, "revert_after_set_ms", round(2000 * slowness()))
    change(vm, "switchdev")
    assert show(vm) == "switchdev"
    eventually(lambda: vm.mode(0) == "legacy", "the mode to revert")
    change(vm, "switchdev")
    vm.knob(0, "revert_ms", 0)
    eventually(lambda: vm.mode(0) == "legacy", "the mode to revert at once")
    assert set(ports(vm)) == {"p0", "p1"}


def test_counters_and_knobs_can_be_read(vm):
    before = int(vm.knob_value(0, "sets"))
    change(vm, "legacy")
    assert int(vm.knob_value(0, "sets")) == before + 1
    vm.knob(0, "fail_sets", (3, errno.EBUSY, "why not"))
    assert vm.knob_value(0, "fail_sets") == "3 16 why not"


def test_uplink_reports_carrier_loss(vm):
    vm.sh("ip link set p0 up; ip link set wire0 up")
    vm.knob(0, "carrier", 0)
    assert vm.read("/sys/class/net/p0/carrier").strip() == "0"
    vm.knob(0, "carrier", 1)
    assert vm.read("/sys/class/net/p0/carrier").strip() == "1"


def test_offloaded_flows_keep_the_eswitch_busy(vm):
    change(vm, "switchdev")
    vm.wire_side()
    vm.host_side()
    # Enabling hw-offload takes effect without a restart of ovs-vswitchd; only some other changes need one.
    vm.sh("ovs-vsctl set open_vswitch . other_config:hw-offload=true")
    vm.bridge()
    vm.sh("ip link set c1pf0hpf up; ovs-vsctl add-port br-ex c1pf0hpf")
    assert vm.sh("ovs-vsctl get interface c1pf0hpf error").strip() == "[]"
    vm.sh(f"ip netns exec host ping -c 1 -W 60 {BRIDGE_ADDRESS}")
    vm.sh(f"ip netns exec host ping -c 4 -i 0.2 -W 60 {WIRE_ADDRESS}")
    vm.sh(f"ip netns exec wire ping -c 1 -W 60 {HOST_ADDRESS}")
    flows = vm.sh("ovs-appctl dpctl/dump-flows -m type=offloaded")
    assert "offloaded:yes, dp:tc" in flows
    assert "in_hw_count" in vm.sh("tc -s filter show dev c1pf0hpf ingress")
    assert int(vm.knob_value(0, "flows")) > 0
    output = change(vm, "legacy", check=False)
    assert "E-Switch is busy" in output
    assert "busy" in change(vm, "switchdev", check=False), "the same mode is refused as well"
    vm.sh("ovs-vsctl del-br br-ex")
    rest = (
        "ovs-appctl dpctl/dump-flows -m; tc filter show dev p0 ingress; "
        "tail -n 50 /var/log/openvswitch/ovs-vswitchd.log"
    )
    eventually(lambda: vm.knob_value(0, "flows") == "0", "the flows to go", on_timeout=lambda: vm.run(rest).stdout)
    change(vm, "legacy")
    vm.sh("ip netns del wire; ip netns del host; ovs-vsctl remove open_vswitch . other_config hw-offload")


def test_rule_in_legacy_mode_blocks_the_change(vm):
    vm.sh("tc qdisc add dev p0 ingress")
    try:
        add = "tc filter add dev p0 ingress flower skip_sw action"
        assert not vm.run(f"{add} mirred egress redirect dev lo").ok
        vm.sh(f"{add} drop")
        assert "E-Switch is busy" in change(vm, "switchdev", check=False)
    finally:
        vm.sh("tc qdisc del dev p0 ingress")
    change(vm, "switchdev")


def test_guest_has_network_and_correct_time(vm):
    assert abs(float(vm.sh("date +%s.%N")) - time.time()) < 10
    assert "10.0.2." in vm.sh("ip -br address show oob_net0")


def test_agent_is_installed(vm):
    assert vm.run("dpu-agent --version").stdout.startswith("dpu-agent ")


def test_card_removal_causes_no_kernel_warnings(vm):
    vm.knob(0, "host_vfs", 2)
    change(vm, "switchdev")
    vm.remove_card()
    assert vm.sh("devlink dev").strip() == ""
    vm.insert_card(legacy_switch_id=0, auxiliary=0)
    assert vm.sh("devlink dev").split() == [f"pci/{function}" for function in FUNCTIONS]
    assert vm.run("cat /sys/class/net/p0/phys_switch_id").stdout.strip() == ""
    change(vm, "switchdev")
    assert vm.sh("cat /sys/class/net/p0/phys_switch_id").strip() == "c2cfc60003a1420c"
    vm.remove_card()
    vm.insert_card()
    log = vm.sh("dmesg")
    for bad in ("WARNING:", "BUG:", "Oops", "Call Trace", "lockdep", "refcount", "can't enable"):
        assert bad not in log


def test_module_can_unload_before_devlink_releases_it(vm):
    # With these settings, rmmod finishes before the kernel's deferred work.
    vm.sh("echo 1 >/sys/kernel/rcu_expedited; chrt --fifo 50 rmmod virtual_bluefield")
    vm.sh("echo 0 >/sys/kernel/rcu_expedited; udevadm settle")
    vm.insert_card()
    assert "BUG:" not in vm.sh("dmesg")


def host_has_link(vm):
    return vm.sh("ip link set hostpf1 up; cat /sys/class/net/hostpf1/carrier") == "1\n"


def host_has_netdev(vm):
    return vm.run("ip link show hostpf1").ok


def test_host_has_a_link_only_while_its_representor_is_up(vm):
    assert not host_has_link(vm)
    change(vm, "switchdev", 1)
    assert not host_has_link(vm)
    vm.sh("ip link set c1pf1hpf up")
    assert host_has_link(vm)
    change(vm, "legacy", 1)
    assert not host_has_link(vm)


def test_failed_mode_change_takes_the_hosts_port(vm):
    pages = f"/sys/kernel/debug/mlx5/{FUNCTIONS[1]}/pages/fw_pages_host_pf"
    vm.knob(1, "legacy_eswitch", 1)
    assert host_has_link(vm)
    assert int(vm.read(pages)) > 0
    vm.knob(1, "fail_sets", (1, errno.EINVAL))
    assert change(vm, "switchdev", 1, check=False)
    assert not host_has_link(vm)
    assert int(vm.read(pages)) == 0


def test_booting_host_waits_for_the_eswitch(vm):
    vm.knob(1, "host_probe_ms", 120_000)
    assert not host_has_netdev(vm)
    change(vm, "switchdev", 1)
    assert host_has_netdev(vm)


def test_host_that_gave_up_needs_another_probe(vm):
    vm.knob(1, "host_probe_ms", 1)
    eventually(lambda: vm.knob_value(1, "host_probe_ms") == "0", "the host's driver to give up")
    change(vm, "switchdev", 1)
    assert not host_has_netdev(vm)
    vm.knob(1, "host_probe_ms", 120_000)
    assert host_has_netdev(vm)
