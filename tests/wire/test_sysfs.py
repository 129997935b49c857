"""Tests for reading /sys and /proc, on directory trees that the tests create."""

import os
from dataclasses import replace
from pathlib import Path

import pytest

from dpu_agent.dpu import sysfs
from dpu_agent.dpu.sysfs import MachineSysfs
from dpu_agent.machine import MachineError
from dpu_agent.model.observation import Netdev, Platform
from dpu_agent.paths import Paths

BRIDGE = "devices/pci0000:00/0000:00:00.0"
BOOT = "6c2b1a52-8e0e-4a0c-9a0f-b0e5c0a1d2f3"


class Tree:
    """A machine's files in a temporary folder."""

    def __init__(self, folder):
        self.paths = Paths(folder / "root", folder / "sys", folder / "proc", folder / "run")
        for each in (self.paths.root, self.paths.sys, self.paths.proc, self.paths.run):
            each.mkdir()
        self.write(self.paths.proc / "sys/kernel/random/boot_id", BOOT + "\n")

    @property
    def sysfs(self):
        return MachineSysfs(self.paths)

    def write(self, path, text):
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(text if isinstance(text, bytes) else text.encode())
        return path

    def link(self, path, target):
        path.parent.mkdir(parents=True, exist_ok=True)
        path.symlink_to(target)

    def function(self, address, device, *, vendor="0x15b3", driver="mlx5_core"):
        folder = self.paths.sys / BRIDGE / address
        self.write(folder / "vendor", vendor + "\n")
        self.write(folder / "device", f"0x{device}\n")
        if driver:
            self.link(folder / "driver", f"../../../../bus/pci/drivers/{driver}")
        self.link(self.paths.sys / "bus/pci/devices" / address, folder)
        return folder

    def netdev(self, name, index, device=None, attributes=()):
        folder = (device or self.paths.sys / "devices/virtual") / "net" / name
        everything = {
            "ifindex": str(index),
            "address": "02:00:00:00:00:0A",
            "mtu": "1500",
            "flags": "0x1003",
            "operstate": "up",
            **dict(attributes),
        }
        for key, value in everything.items():
            self.write(folder / key, value + "\n")
        if device:
            self.link(folder / "device", device)
        self.link(self.paths.sys / "class/net" / name, folder)
        return folder

    def process(self, pid, comm, state="S", start=4711):
        numbers = " ".join(str(number) for number in range(4, 22))
        self.write(self.paths.proc / str(pid) / "stat", f"{pid} ({comm}) {state} {numbers} {start} 23 24\n")

    def pid_file(self, text):
        self.write(self.paths.run / "openvswitch/ovs-vswitchd.pid", text)


@pytest.fixture
def tree(tmp_path):
    return Tree(tmp_path)


def test_function_that_appears_later_is_found(tree):
    """The agent keeps one instance, which it may create before the driver has loaded."""
    sysfs = tree.sysfs
    assert sysfs.functions() == ()
    tree.function("0000:03:00.0", "a2d6")
    assert sysfs.functions() == (("0000:03:00.0", "a2d6", "mlx5_core"),)


def test_empty_machine_gives_empty_results(tree):
    sysfs = tree.sysfs
    assert sysfs.functions() == ()
    assert sysfs.netdevs() == ()
    assert sysfs.vswitchd() == ""
    assert sysfs.other_managers() == ()
    assert sysfs.platform() == Platform(architecture=os.uname().machine)


def test_boot_id_is_read_from_the_kernel(tree):
    assert tree.sysfs.boot_id() == BOOT


def test_missing_boot_id_is_an_error(tree):
    (tree.paths.proc / "sys/kernel/random/boot_id").unlink()
    with pytest.raises(MachineError, match="The boot id cannot be read"):
        tree.sysfs.boot_id()


def test_platform_is_read_from_dmi_acpi_and_root_port(tree):
    tree.write(tree.paths.sys / "class/dmi/id/product_name", "BlueField-2 DPU 25GbE, 2-port\n")
    tree.write(tree.paths.sys / "firmware/acpi/tables/SSDT1", b"SSDT\0\xff\xfenothing")
    tree.write(tree.paths.sys / "firmware/acpi/tables/SSDT2", b"SSDT\0\xff\xfe" + b"\0" * 100_000 + b"\x0dMLNXBF22\0")
    tree.write(tree.paths.sys / "bus/pci/devices/0000:00:00.0/vendor", "0x15b3\n")
    assert tree.sysfs.platform() == Platform(
        os.uname().machine, "BlueField-2 DPU 25GbE, 2-port", acpi_bluefield=True, root_port_vendor="15b3"
    )


@pytest.mark.parametrize(("mark", "seen"), [(b"MLNXBF33", True), (b"MLNXBF02", False), (b"ACPI0007", False)])
def test_only_bluefield_2_and_3_acpi_ids_count(tree, mark, *, seen):
    tree.write(tree.paths.sys / "firmware/acpi/tables/SSDT7", b"\0" + mark)
    tree.write(tree.paths.sys / "firmware/acpi/tables/DSDT", b"MLNXBF22")
    assert tree.sysfs.platform().acpi_bluefield is seen


def test_only_the_cards_pfs_are_listed_in_order(tree):
    tree.function("0000:03:00.1", "a2d6")
    tree.function("0000:03:00.0", "a2d6")
    tree.function("0000:07:00.0", "a2dc", driver="")
    tree.function("0000:02:00.0", "1978", driver="pcieport")
    tree.function("0000:03:00.2", "101e")
    tree.function("0000:04:00.0", "a2d6", vendor="0x8086")
    virtual = tree.function("0000:05:00.3", "a2d6")
    tree.link(virtual / "physfn", "../0000:03:00.0")
    tree.write(virtual.parent / "0000:03:00.0" / "here", "")
    assert tree.sysfs.functions() == (
        ("0000:03:00.0", "a2d6", "mlx5_core"),
        ("0000:03:00.1", "a2d6", "mlx5_core"),
        ("0000:07:00.0", "a2dc", ""),
    )


def test_representor_belongs_to_its_pci_function(tree):
    function = tree.function("0000:03:00.0", "a2d6")
    switch = {"phys_switch_id": "aceb0e00cbc0c008"}
    tree.netdev("p0", 3, function, {"phys_port_name": "p0", "mtu": "9216", **switch})
    tree.netdev("c1pf0hpf", 12, function, {"phys_port_name": "c1pf0", "flags": "0x1002", "operstate": "down", **switch})
    shared = Netdev("", 0, "02:00:00:00:00:0a", phys_switch_id=switch["phys_switch_id"], function="0000:03:00.0")
    assert tree.sysfs.netdevs() == (
        replace(shared, name="p0", ifindex=3, mtu=9216, up=True, operstate="up", phys_port_name="p0"),
        replace(shared, name="c1pf0hpf", ifindex=12, mtu=1500, operstate="down", phys_port_name="c1pf0"),
    )


def test_netdev_may_lack_port_name_and_pci_function(tree):
    """The attribute files always exist; for such a netdev, reading them fails."""
    function = tree.function("0000:03:00.0", "a2d6")
    plain = tree.netdev("oob_net0", 2, tree.paths.sys / "devices/platform/MLNXBF17:00")
    (plain / "phys_port_name").mkdir()  # read() fails, as it does with EOPNOTSUPP in a real sysfs
    tree.netdev("sf", 4, function / "mlx5_core.sf.2")
    tree.netdev("virtio", 5, function / "virtio1")
    tree.netdev("br-ex", 6)
    found = tree.sysfs.netdevs()
    assert [(each.name, each.phys_port_name, each.function) for each in found] == [
        ("oob_net0", "", ""),
        ("sf", "", ""),
        ("virtio", "", ""),
        ("br-ex", "", ""),
    ]


def test_non_netdevs_and_vanished_ones_are_skipped(tree):
    tree.netdev("lo", 1)
    tree.write(tree.paths.sys / "class/net/bonding_masters", "\n")
    tree.link(tree.paths.sys / "class/net/gone", "../../devices/virtual/net/gone")
    (tree.paths.sys / "class/net/going").mkdir()
    assert [each.name for each in tree.sysfs.netdevs()] == ["lo"]


def test_vswitchd_id_is_boot_pid_and_start_time(tree):
    tree.pid_file("812\n")
    tree.process(812, "ovs-vswitchd", start=10432)
    assert tree.sysfs.vswitchd() == f"{BOOT}/812/10432"


def test_restart_with_the_same_pid_changes_the_id(tree):
    tree.pid_file("812\n")
    tree.process(812, "ovs-vswitchd", start=10432)
    before = tree.sysfs.vswitchd()
    tree.process(812, "ovs-vswitchd", start=99999)
    assert tree.sysfs.vswitchd() != before


@pytest.mark.parametrize(
    ("text", "comm", "state"),
    [
        ("812\n", "sleep", "S"),  # the PID has been reused by another process
        ("812\n", "not (ovs-vswitchd", "S"),
        ("812\n", "ovs-vswitchd", "Z"),
        ("813\n", "ovs-vswitchd", "S"),
        ("", "ovs-vswitchd", "S"),
        ("-1", "ovs-vswitchd", "S"),
        ("../812", "ovs-vswitchd", "S"),
        ("self\n", "ovs-vswitchd", "S"),
        ("812\n", "ovs-vswitchd) S 1 2 3 (b", "S"),  # a process name may contain any character (proc(5))
    ],
)
def test_dead_vswitchd_has_no_id(tree, text, comm, state):
    tree.pid_file(text)
    tree.process(812, comm, state)
    tree.link(tree.paths.proc / "self", "812")
    assert tree.sysfs.vswitchd() == ""


def test_custom_ovs_run_directory_is_used(tree):
    tree.process(812, "ovs-vswitchd", start=5)
    other = tree.write(tree.paths.run / "other/ovs-vswitchd.pid", "812").parent
    assert MachineSysfs(tree.paths, ovs=other).vswitchd() == f"{BOOT}/812/5"
    assert tree.sysfs.vswitchd() == ""


OURS = Path(__file__).parents[2] / "systemd"
UNIT, WRAPPER = "etc/systemd/system/dpu-agent.service", "usr/local/bin/dpu-agent"


def test_our_own_files_are_not_another_manager(tree):
    for name in (UNIT, WRAPPER):
        tree.write(tree.paths.root / name, (OURS / name).read_bytes())
    assert tree.sysfs.other_managers() == ()


@pytest.mark.parametrize(("package", "count"), [("dpu_agent", 0), ("other_agent", 1)])
def test_only_our_pip_launcher_is_not_another_manager(tree, package, count):
    tree.write(tree.paths.root / WRAPPER, f"#!/usr/bin/python3\nimport sys\nfrom {package}.cli import command\n")
    assert len(tree.sysfs.other_managers()) == count


def test_nvidia_agent_is_found_at_each_path(tree):
    tree.write(tree.paths.root / "opt/dpf/dpuagent", b"\x7fELF dpuagent")
    tree.write(tree.paths.root / UNIT, "[Service]\nExecStart=/usr/local/bin/dpu-agent\n")
    tree.write(tree.paths.root / WRAPPER, b"\x7fELF dpu-agent of DPF")
    assert tree.sysfs.other_managers() == (
        "NVIDIA DPF's agent (/opt/dpf/dpuagent)",
        "another dpu-agent.service (/etc/systemd/system/dpu-agent.service)",
        "another dpu-agent (/usr/local/bin/dpu-agent)",
    )


def test_symlinked_file_is_reported_once(tree):
    """An absolute symlink resolves under the machine's root, not in the agent's own file system."""
    real = tree.write(tree.paths.root / "usr/lib/systemd/system/dpu-agent.service", "[Service]\n")
    tree.link(tree.paths.root / UNIT, "/usr/lib/systemd/system/dpu-agent.service")
    assert real.exists()
    assert tree.sysfs.other_managers() == ("another dpu-agent.service (/etc/systemd/system/dpu-agent.service)",)


def test_masked_unit_and_empty_file_are_ignored(tree):
    tree.link(tree.paths.root / UNIT, "/dev/null")
    tree.write(tree.paths.run / "systemd/system/dpu-agent.service", "")
    (tree.paths.root / "opt/dpf/dpuagent").mkdir(parents=True)
    assert tree.sysfs.other_managers() == ()


def test_runtime_unit_override_is_read_from_run(tree):
    tree.write(tree.paths.run / "systemd/system/dpu-agent.service", "[Service]\n")
    assert tree.sysfs.other_managers() == ("another dpu-agent.service (/run/systemd/system/dpu-agent.service)",)


def test_upper_links_are_read_only_above_the_card(tree):
    function = tree.function("0000:03:00.0", "a2d6")
    port = tree.netdev("p0", 3, function)
    bond = tree.netdev("bond0", 4, attributes={"uevent": "DEVTYPE=bond\nINTERFACE=bond0"})
    vlan = tree.netdev("bond0.7", 5, attributes={"uevent": "DEVTYPE=vlan"})
    veth = tree.netdev("veth1", 6)
    tree.link(port / "upper_bond0", bond)
    tree.link(bond / "upper_bond0.7", vlan)
    tree.link(vlan / "upper_gone", "nowhere")
    tree.link(veth / "upper_bond0.7", vlan)
    seen = {each.name: (each.kind, each.upper) for each in tree.sysfs.netdevs()}
    assert seen == {
        "p0": ("", ("bond0",)), "bond0": ("bond", ("bond0.7",)), "bond0.7": ("vlan", ()), "veth1": ("", ())
    }  # fmt: skip


def test_card_bond_reports_its_mode_and_other_ports(tree):
    port = tree.netdev("p0", 3, tree.function("0000:03:00.0", "a2d6"))
    bond = tree.netdev("bond0", 4, attributes={"uevent": "DEVTYPE=bond", "bonding/mode": "802.3ad 4"})
    other, alone = tree.netdev("oob_net0", 5), tree.netdev("eno1", 6)
    foreign = tree.netdev("bond1", 7, attributes={"uevent": "DEVTYPE=bond", "bonding/mode": "balance-rr 0"})
    for upper, lower in ((bond, port), (bond, other), (foreign, alone)):
        tree.link(lower / f"upper_{upper.name}", upper)
        tree.link(upper / f"lower_{lower.name}", lower)
    seen = {each.name: (each.upper, each.bond_mode) for each in tree.sysfs.netdevs()}
    assert seen == {
        "p0": (("bond0",), ""), "bond0": ((), "802.3ad"), "oob_net0": (("bond0",), ""), "eno1": ((), ""),
            "bond1": ((), "")
    }  # fmt: skip


@pytest.mark.parametrize(
    ("state", "aggregator", "expected"),
    [("61", "1", ""), ("77", "1", "no LACP partner"), ("13", "2", "another LACP partner"), ("N/A", "N/A", "")],
)
def test_lacp_state_of_a_member_is_read(tree, state, aggregator, expected):
    port = tree.netdev("p0", 3, tree.function("0000:03:00.0", "a2d6"))
    bond = tree.netdev("bond0", 4, attributes={"uevent": "DEVTYPE=bond", "bonding/ad_aggregator": "1"})
    tree.write(port / "bonding_slave/ad_actor_oper_port_state", f"{state}\n")
    tree.write(port / "bonding_slave/ad_aggregator_id", f"{aggregator}\n")
    for name in ("upper_bond0", "master"):
        tree.link(port / name, bond)
    assert tree.sysfs.netdevs()[0].lacp == expected


@pytest.mark.parametrize(("layers", "found"), [(["InfiniBand"], True), (["Ethernet"], False), ([], False)])
def test_infiniband_is_detected_from_the_link_layer(tree, layers, *, found):
    function = tree.function("0000:03:00.1", "a2d6")
    for layer in layers:
        tree.write(function / "infiniband/mlx5_1/ports/1/link_layer", f"{layer}\n")
    assert tree.sysfs.infiniband("0000:03:00.1") is found


@pytest.mark.parametrize(
    ("state", "kind", "expected"),
    [("active", "switchdev", "switchdev"), ("disabled", "", "disabled"), ("active", "", ""), ("", "", "")],
)
def test_lag_state_is_read_from_debugfs(tree, state, kind, expected):
    """See `lag/debugfs.c` in mlx5. A kernel in lockdown mode exposes none of these files."""
    folder = tree.paths.sys / "kernel/debug/mlx5/0000:03:00.0/lag"
    for name, text in (("state", state), ("type", kind)):
        if text:
            tree.write(folder / name, f"{text}\n")
    assert tree.sysfs.lag("0000:03:00.0") == expected


@pytest.mark.parametrize(("text", "pages"), [("4096\n", 4096), ("0\n", 0), (None, 0)])
def test_host_pages_are_read_from_debugfs(tree, text, pages):
    if text:
        tree.write(tree.paths.sys / "kernel/debug/mlx5/0000:03:00.0/pages/fw_pages_host_pf", text)
    assert tree.sysfs.host_pf_pages("0000:03:00.0") == pages


def test_own_virtual_functions_are_found_by_their_link(tree):
    function = tree.function("0000:03:00.0", "a2d6")
    assert not tree.sysfs.has_own_vfs("0000:03:00.0")
    (function / "virtfn0").symlink_to("../0000:03:00.2")
    assert tree.sysfs.has_own_vfs("0000:03:00.0")


def test_netdev_renamed_while_it_is_read_is_not_down(tree, monkeypatch):
    tree.netdev("eth0", 3, tree.function("0000:03:00.0", "a2d6"))
    link, read = tree.paths.sys / "class/net/eth0", sysfs._text

    def renaming(path):
        if str(path).endswith("/mtu"):
            link.rename(link.with_name("p0"))
        return read(path)

    with monkeypatch.context() as patch:
        patch.setattr(sysfs, "_text", renaming)
        assert tree.sysfs.netdevs() == ()
    assert [(each.name, each.link, each.mtu) for each in tree.sysfs.netdevs()] == [("p0", "up", 1500)]


@pytest.mark.parametrize("groups", ["fs/cgroup", "fs/cgroup/systemd"], ids=["version 2", "version 1"])
def test_network_setup_is_seen_while_it_has_a_process(tree, groups):
    assert tree.sysfs.network_setup() == ""
    processes = tree.write(tree.paths.sys / groups / "system.slice/ovs-configuration.service/cgroup.procs", "812\n")
    assert tree.sysfs.network_setup() == "ovs-configuration.service"
    processes.write_text("")
    assert tree.sysfs.network_setup() == "", "the group stays where the service has ended well"


def test_management_links_are_those_of_other_hardware(tree):
    function = tree.function("0000:03:00.0", "a2d6")
    tree.netdev("lo", 1)
    uplink = tree.netdev("p0", 2, function)
    tree.netdev("enp3s0f0s0", 3, function / "mlx5_core.sf.2")
    management = tree.netdev("oob_net0", 4, tree.paths.sys / "devices/platform/MLNXBF17:00")
    tree.link(tree.netdev("vlan7", 5) / "lower_oob_net0", management)
    mixed = tree.netdev("bond0", 6)
    tree.link(mixed / "lower_oob_net0", management)
    tree.link(mixed / "lower_p0", uplink)
    assert tree.sysfs.management_links(["0000:03:00.0"]) == ("oob_net0", "vlan7")
