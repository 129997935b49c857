"""`dpu-host-port.service` connects the host without an agent. `test_boot.py` and `test_life_cycle.py` boot with it."""

import errno

import pytest

from dpu_shared.host_config import PATH, Offload
from tools.virtual_dpu import dpu

UNIT = "dpu-host-port"
COMMAND = "/usr/local/bin/dpu-host-port"


@pytest.fixture
def vm(shared_dpu_vm):
    """A DPU that an agent has configured. The agent is gone, and the card is cold again."""
    vm = shared_dpu_vm
    vm.insert_card()
    vm.wire_side()
    vm.host_side()
    vm.bridge()
    dpu.configure(vm, offload=Offload.DISABLED)
    dpu.configured(vm)
    vm.sh(f"rm {PATH} /run/udev/rules.d/82-*; udevadm control --reload; ovs-vsctl del-br br-ex")
    for function in (0, 1):
        vm.knob(function, "mode", "legacy")
    yield vm
    vm.run(f"systemctl stop {UNIT}")
    dpu.as_new(vm)


def test_host_is_connected_despite_a_failure_and_a_new_bridge(vm):
    vm.knob(0, "fail_sets", (1, errno.EBUSY))
    vm.sh(f"systemctl start {UNIT}", timeout=120)
    assert dpu.modes(vm) == ["switchdev", "switchdev"]
    for mtu in (1500, 9000):
        vm.sh(f"ovs-vsctl --if-exists del-br br-ex; ip link set p0 mtu {mtu}")
        vm.bridge()
        assert dpu.host_reaches_wire(vm)
        assert int(vm.read(f"/sys/class/net/{dpu.HOST_PORT}/mtu")) == mtu
    dpu.configure(vm, offload=Offload.DISABLED)
    assert dpu.configured(vm).done == [dpu.RECORD_MAC], "a later agent accepts the rules and the port"


@pytest.mark.long
def test_failing_unused_function_does_not_keep_the_host_offline(vm):
    vm.knob(1, "fail_sets", (-1, errno.EINVAL))
    vm.bridge()
    vm.sh(f"systemctl start --no-block {UNIT}")
    assert dpu.host_reaches_wire(vm)
    assert dpu.modes(vm) == ["switchdev", "legacy"]


@pytest.mark.long
def test_nothing_is_changed_or_removed_while_an_agent_runs(vm):
    vm.sh(f"rm {dpu.LAST_GOOD}")  # without any configuration, the agent changes nothing either
    vm.bridge()
    dpu.quick_start(vm)
    vm.sh(f"systemctl start {UNIT}")
    assert not dpu.host_reaches_wire(vm, seconds=10)
    assert "dpu-agent runs here" in vm.run(f"{COMMAND} remove").stderr
    dpu.stop(vm)
    assert dpu.host_reaches_wire(vm)
