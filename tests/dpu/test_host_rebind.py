"""Runs the hosts' dpu-host-rebind.service on a real kernel. The virtual card has the PCI ID of a host's port."""

import pytest

from dpu_operator.hosts.plan import host_services
from tools.programs.waiting import eventually
from tools.virtual_dpu.machineconfig import Daemon
from tools.virtual_dpu.qemu.vm import FUNCTIONS

pytestmark = pytest.mark.long

DRIVER = "/sys/bus/pci/drivers/mlx5_core"


def test_ports_are_bound_unless_they_have_an_override(dpu_vm):
    vm = dpu_vm
    reserved, port = FUNCTIONS
    override = f"/sys/bus/pci/devices/{reserved}/driver_override"

    def log():
        return vm.sh("journalctl -u dpu-host-rebind -o cat")

    def wait_until_bound(function):
        eventually(lambda: f"Bound {function}" in log(), f"{function} to be bound", timeout=60, on_timeout=log)
        assert function in vm.sh(f"ls {DRIVER}")

    vm.insert_card()
    config = {"storage": {"files": host_services.files()}, "systemd": {"units": host_services.units()}}
    Daemon(vm).write({"spec": {"config": config}})
    vm.sh(f"echo vfio-pci >{override}; echo {reserved} >{DRIVER}/unbind; echo {port} >{DRIVER}/unbind")

    vm.sh("systemctl daemon-reload && systemctl start dpu-host-rebind")
    wait_until_bound(port)
    assert reserved not in log()

    vm.sh(f"echo >{override}")
    wait_until_bound(reserved)
    assert "could not bind" not in log(), "other devices without a driver are left alone"
