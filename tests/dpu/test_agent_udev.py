"""The agent's udev rules give representors familiar names and keep NetworkManager from managing them."""

import pytest

from dpu_agent.dpu.udev import RULES as PACKAGED
from dpu_shared.host_config import Offload
from tools.virtual_dpu import dpu
from tools.virtual_dpu.qemu.vm import FUNCTIONS

OURS = PACKAGED.read_text()
NAME = PACKAGED.name
INSTALLED = f"/run/udev/rules.d/{NAME}"
IN_ETC = f"/etc/udev/rules.d/{NAME}"
VENDORS = """\
# As MLNX_OFED's do: `c1pf0` becomes `pf0hpf`.
SUBSYSTEM=="net", ACTION=="add", DRIVERS=="mlx5_core", ATTR{phys_port_name}=="p[0-9]", NAME="$attr{phys_port_name}"
SUBSYSTEM=="net", ACTION=="add", DRIVERS=="mlx5_core", ATTR{phys_port_name}=="c1pf0", NAME="pf0hpf"
SUBSYSTEM=="net", ACTION=="add", DRIVERS=="mlx5_core", ATTR{phys_port_name}=="c1pf1", NAME="pf1hpf"
"""
SWITCHDEV = [f"SetSwitchdev {function}" for function in FUNCTIONS]


@pytest.fixture
def vm(shared_dpu_vm):
    """A DPU without a card yet."""
    yield shared_dpu_vm
    dpu.as_new(shared_dpu_vm)


def netdevs(vm):
    return set(vm.sh("ls /sys/class/net").split())


def unmanaged(vm, netdev):
    """Return whether udev marks the netdev as unmanaged for NetworkManager."""
    return "NM_UNMANAGED=1" in vm.sh(f"udevadm info /sys/class/net/{netdev}")


def test_rules_are_installed_before_representors(vm):
    vm.insert_card(rules=None)
    vm.knob(0, "host_vfs", 2)
    dpu.configure(vm, offload=Offload.DISABLED)
    result = dpu.apply(vm, "--stage early --retry-for 0")
    assert (result.rc, result.done) == (0, ["InstallRules", *SWITCHDEV])
    assert vm.read(INSTALLED) == OURS
    named = {"c1pf0hpf", "c1pf1hpf", "c1pf0vf0", "c1pf0vf1"}
    assert named <= netdevs(vm)
    assert all(unmanaged(vm, netdev) for netdev in named)
    uplinks = [name for name in netdevs(vm) if name.endswith(("np0", "np1"))]
    assert len(uplinks) == 2, "the uplinks keep their names"
    assert not any(unmanaged(vm, uplink) for uplink in uplinks)
    vm.sh("ip link set c1pf0vf0 name c1pf0vfx; udevadm settle")
    assert unmanaged(vm, "c1pf0vfx"), "not even a renaming gives it back to NetworkManager"
    vm.bridge(next(name for name in uplinks if name.endswith("f0np0")))
    dpu.configured(vm)
    assert "c1pf0hpf" in dpu.ports(vm)


def test_rules_apply_to_existing_representors(vm):
    vm.insert_card(rules=None)
    vm.sh(f"for f in {' '.join(FUNCTIONS)}; do devlink dev eswitch set pci/$f mode switchdev; done; udevadm settle")
    before = netdevs(vm)
    assert "c1pf0hpf" not in before
    dpu.configure(vm, offload=Offload.DISABLED)
    result = dpu.apply(vm, "--stage early --retry-for 0")
    assert result.rc == 0, result.document["message"]
    assert [step.split()[0] for step in result.done] == ["InstallRules", "TriggerUdev", "TriggerUdev"]
    assert {"c1pf0hpf", "c1pf1hpf"} <= netdevs(vm)
    assert all(unmanaged(vm, netdev) for netdev in ("c1pf0hpf", "c1pf1hpf"))


def test_machine_config_rules_are_not_reinstalled(vm):
    vm.write(IN_ETC, OURS)
    vm.insert_card()
    dpu.configure(vm, offload=Offload.DISABLED)
    result = dpu.apply(vm, "--stage early --retry-for 0")
    assert (result.rc, result.done) == (0, SWITCHDEV)
    assert not vm.run(f"test -e {INSTALLED}").ok
    assert unmanaged(vm, "c1pf0hpf")


def test_edited_rules_are_reported_not_overwritten(vm):
    edited = OURS + "# A person was here.\n"
    vm.write(IN_ETC, edited)
    vm.insert_card()
    dpu.configure(vm, offload=Offload.DISABLED)
    result = dpu.apply(vm, "--stage early --retry-for 0")
    assert result.rc == 1
    assert result.done == SWITCHDEV, "the rest is done all the same"
    assert result.reasons == ["UdevRulesEdited"]
    assert result.document["state"] == "Degraded"
    assert "in /etc/udev/rules.d differ from the agent's own" in result.document["message"]
    assert "Restore the file from the MachineConfig" in result.document["message"]
    assert vm.read(IN_ETC) == edited
    assert not vm.run(f"test -e {INSTALLED}").ok
    vm.write(IN_ETC, OURS)
    assert dpu.apply(vm, "--stage early --retry-for 0").rc == 0


def test_vendor_names_are_accepted(vm):
    vm.insert_card(rules=VENDORS)
    dpu.configure(vm, offload=Offload.DISABLED)
    result = dpu.apply(vm, "--stage early --retry-for 0")
    assert (result.rc, result.done) == (0, ["InstallRules", *SWITCHDEV])
    assert {"pf0hpf", "pf1hpf"} <= netdevs(vm)
    assert unmanaged(vm, "pf0hpf")
    vm.bridge()
    late = dpu.apply(vm)
    assert (late.rc, late.done) == (
        0,
        ["NameUplink br-ex p0", "SetLink pf0hpf True", "AddPort br-ex pf0hpf", dpu.RECORD_MAC, dpu.INSTALL_SERVICE],
    )
    assert dpu.ports(vm) == ["p0", "pf0hpf"]
