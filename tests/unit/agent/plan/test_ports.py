"""Tests for identifying the machine and the role of each port."""

from dataclasses import replace

import pytest

from dpu_agent.model.observation import EswitchMode, Flavour, Platform, Port, Rules
from dpu_agent.plan.ports import (
    expected_names,
    functions,
    has_acceptable_name,
    host_pf_macs,
    host_pfs,
    in_use,
    is_dpu,
    is_dual_port,
    ports,
    representors,
    rules_apply,
    uplink_names,
)
from tests.unit.agent.example_machines import (
    BLUEFIELD,
    F0,
    F1,
    SERVER,
    first_boot,
    function_of,
    healthy,
    host_pf_port,
    host_vf_port,
    netdev,
    ofed_names,
    unseen,
    untold,
    uplink_port,
    with_function,
    with_netdev,
    with_ovs,
)


@pytest.mark.parametrize(
    "platform",
    [
        BLUEFIELD,
        Platform(acpi_bluefield=True),
        Platform(architecture="x86_64", acpi_bluefield=True),
        Platform(product_name="BlueField-3 SmartNIC Main Card"),
        Platform(architecture="aarch64", root_port_vendor="15b3"),
    ],
)
def test_each_sign_of_the_arm_side_is_enough(platform):
    assert is_dpu(platform)


@pytest.mark.parametrize(
    "platform",
    [
        SERVER,
        Platform(),
        Platform(architecture="aarch64", product_name="HPE ProLiant RL300", root_port_vendor="1def"),
        Platform(architecture="x86_64", root_port_vendor="15b3"),
        Platform(architecture="aarch64", product_name="Board for BlueField-2"),
    ],
)
def test_host_with_card_is_not_a_dpu(platform):
    assert not is_dpu(platform)


@pytest.mark.parametrize(
    ("name", "two"),
    [
        ("BlueField-2 DPU 25GbE, 2-port", True),
        ("BlueField-2 DPU 25GbE Dual-Port SFP56", True),
        ("BlueField-2 E-Series DPU 100GbE, 1-port", False),
        ("BlueField-2 SmartNIC Main Card", False),
        ("BlueField-2 DPU 25GbE, 12-port", False),
        ("", False),
    ],
)
def test_product_name_indicates_dual_port(name, two):
    assert is_dual_port(Platform(product_name=name)) is two


def test_functions_are_unique_and_sorted():
    world = healthy()
    shuffled = replace(world, functions=(*reversed(world.functions), world.functions[0]))
    assert [function.address for function in functions(shuffled)] == [F0, F1]


@pytest.mark.parametrize(
    ("port_name", "flavour", "pf", "vf"),
    [
        ("c1pf0", Flavour.PCI_PF, 0, None),
        ("pf0", Flavour.PCI_PF, 0, None),
        ("c1pf1", Flavour.PCI_PF, 1, None),
        ("c1pf0vf12", Flavour.PCI_VF, 0, 12),
        ("pf0vf3", Flavour.PCI_VF, 0, 3),
        ("p1", Flavour.PHYSICAL, None, None),
    ],
)
def test_port_name_is_the_fallback_for_devlink(port_name, flavour, pf, vf):
    function = replace(healthy().functions[0], ports=())
    world = replace(
        healthy(), functions=(function,), netdevs=(netdev("x", 9, F0, port_name), netdev("y", 10, F1, port_name))
    )
    (port,) = ports(world, function)
    assert (port.flavour, port.pf, port.vf, port.netdev) == (flavour, pf, vf, "x")


@pytest.mark.parametrize("port_name", ["pf0sf0", "c1pf0sf4", "p0s1", "12", "-1", "eth0", ""])
def test_unknown_port_name_is_ignored_in_switchdev_mode(port_name):
    function = replace(healthy().functions[0], ports=())
    world = replace(healthy(), functions=(function,), netdevs=(netdev("x", 9, F0, port_name),))
    assert ports(world, function) == ()


def test_legacy_netdev_without_port_name_is_the_uplink():
    function = replace(first_boot().functions[0], ports=())
    world = replace(first_boot(), functions=(function,), netdevs=(netdev("eth0", 4, F0),))
    assert set(uplink_names(world)) == {"eth0"}


def test_legacy_netdev_with_other_port_name_is_not_an_uplink():
    function = replace(first_boot().functions[0], ports=())
    world = replace(first_boot(), functions=(function,), netdevs=(netdev("eth0", 4, F0, "pf0sf0"),))
    assert uplink_names(world) == {}


def test_devlink_takes_precedence_over_names():
    world = with_netdev(healthy(), "c1pf0hpf", phys_port_name="p0")
    assert ports(world, function_of(world, F0)) == function_of(world, F0).ports
    assert set(uplink_names(world)) == {"p0", "p1"}


def test_uplinks_are_the_physical_ports_by_function():
    assert {name: function.address for name, function in uplink_names(healthy()).items()} == {"p0": F0, "p1": F1}


def test_the_hosts_pf_is_the_pci_pf_of_an_external_controller():
    own = Port(1, Flavour.PCI_PF, "pf0", controller=0, external=False, pf=0)
    subfunction = Port(2, Flavour.PCI_SF, "pf0sf0", controller=1, external=True, pf=0)
    function = replace(
        function_of(healthy(), F0), ports=(uplink_port(0), own, subfunction, host_vf_port(0, 0), host_pf_port(0))
    )
    assert host_pfs(healthy(), function) == (host_pf_port(0),)
    world = replace(healthy(), functions=(function,), netdevs=(*healthy().netdevs, netdev("pf0", 30, F0, "pf0")))
    assert [one.netdev.name for one in representors(world)] == ["c1pf0hpf", "c1pf0vf0"]


def test_host_pf_is_found_without_controller_number():
    world = ofed_names()
    assert [port.netdev for port in host_pfs(world, function_of(world, F0))] == ["pf0hpf"]


def test_the_hosts_mac_addresses_are_sorted_and_in_lower_case():
    backwards = with_function(healthy(), F0, ports=(replace(host_pf_port(0), hw_addr="08:C0:EB:CB:0E:FF"),))
    assert host_pf_macs(backwards) == ("08:c0:eb:cb:0e:b1", "08:c0:eb:cb:0e:ff")


@pytest.mark.parametrize("mac", ["", "00:00:00:00:00:00"])
def test_unset_mac_address_is_not_reported(mac):
    blank = with_function(healthy(), F0, ports=(replace(host_pf_port(0), hw_addr=mac),))
    assert host_pf_macs(blank) == ("08:c0:eb:cb:0e:b1",)


def test_representors_are_the_hosts_pfs_and_vfs_that_have_a_netdev():
    assert [one.netdev.name for one in representors(healthy())] == ["c1pf0hpf", "c1pf0vf0", "c1pf1hpf"]
    assert [one.netdev.name for one in representors(untold())] == ["c1pf0hpf", "c1pf0vf0", "c1pf1hpf"]
    backwards = with_function(healthy(), F0, ports=tuple(reversed(function_of(healthy(), F0).ports)))
    assert representors(backwards) == representors(healthy())
    gone = with_function(healthy(), F1, ports=(uplink_port(1), replace(host_pf_port(1), netdev="elsewhere")))
    assert [one.netdev.name for one in representors(gone)] == ["c1pf0hpf", "c1pf0vf0"]


def test_expected_names_cover_both_rule_sets():
    assert expected_names(host_pf_port(0)) == ("c1pf0hpf", "pf0hpf")
    assert expected_names(host_vf_port(1, 3)) == ("c1pf1vf3", "pf1vf3")
    assert expected_names(replace(host_pf_port(0), controller=2)) == ("c2pf0hpf", "pf0hpf")
    assert expected_names(replace(host_pf_port(0), controller=None)) == ("c1pf0hpf", "pf0hpf")
    assert expected_names(replace(host_pf_port(0), pf=None)) == ()
    assert expected_names(replace(host_vf_port(0, 3), vf=None)) == ()


@pytest.mark.parametrize(
    ("name", "right"),
    [
        ("c1pf0hpf", True),
        ("pf0hpf", True),
        ("c1pf0", True),
        ("host0", True),
        ("enp3s0f0nc1pf0", False),
        ("eth3", False),
    ],
)
def test_custom_name_is_accepted(name, right):
    (one, *_) = representors(healthy())
    assert has_acceptable_name(one._replace(netdev=replace(one.netdev, name=name))) is right


@pytest.mark.parametrize("rules", list(Rules))
def test_rules_apply_if_present_or_installable(rules):
    (one, *_) = representors(healthy())
    assert rules_apply(replace(healthy(), rules=rules), one) is (rules in (Rules.ABSENT, Rules.PRESENT))
    assert not rules_apply(unseen(replace(healthy(), rules=rules), "udev"), one)


@pytest.mark.parametrize("port_name", ["", "-1", "B21c1pf0", "pf0sf0"])
def test_rules_ignore_unknown_port_names(port_name):
    (one, *_) = representors(healthy())
    assert rules_apply(healthy(), one)
    assert not rules_apply(healthy(), one._replace(netdev=replace(one.netdev, phys_port_name=port_name)))


def test_representor_is_in_use_if_up_or_attached():
    world = with_netdev(healthy(), "c1pf0hpf", up=False)
    one = next(one for one in world.netdevs if one.name == "c1pf0hpf")
    idle = with_ovs(world, bridges=())
    assert in_use(world, one)
    assert not in_use(idle, one)
    assert in_use(idle, replace(one, up=True))
    assert in_use(idle, replace(one, carries_host=True))
    assert not in_use(replace(world, ovs=None), one)


def test_a_function_in_no_mode_has_no_representors_by_name():
    function = replace(healthy().functions[0], ports=(), mode=EswitchMode.NONE)
    world = replace(healthy(), functions=(function,), netdevs=(netdev("eth0", 4, F0),))
    assert representors(world) == ()
