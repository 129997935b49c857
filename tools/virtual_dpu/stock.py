"""Sets the virtual DPU up as NVIDIA's Ubuntu leaves a card, without any configuration of this project.

That system puts both functions into switchdev mode, turns hardware offload on, and bridges each uplink with its host
port (mlnx-tools, `mlnx_bf_configure`; bf-release, `mlnx-ovs.conf`). Its udev rules drop the controller from the
representors' names (bf-release, `debian/postinst`). The virtual card has no subfunctions, so the bridges lack theirs.
"""

from tools.virtual_dpu.qemu.vm import FUNCTIONS, DpuVm

_RULE = 'SUBSYSTEM=="net", ACTION=="add", DRIVERS=="mlx5_core", ATTR{{phys_port_name}}=="{port}", NAME="{name}"\n'
_NAMES = {"p0": "p0", "p1": "p1", "c1pf0": "pf0hpf", "c1pf1": "pf1hpf"}


def set_up(vm: DpuVm) -> None:
    """Insert the card into a DPU that has none, and connect the host to the wire through `ovsbr1`."""
    vm.insert_card(rules="".join(_RULE.format(port=port, name=name) for port, name in _NAMES.items()))
    for function in FUNCTIONS:
        vm.sh(f"devlink dev eswitch set pci/{function} mode switchdev && udevadm settle")
    vm.sh("ovs-vsctl set open_vswitch . other_config:hw-offload=true")
    for number in range(len(FUNCTIONS)):
        bridge = f"ovsbr{number + 1}"
        vm.sh(f"""set -e
            ovs-vsctl add-br {bridge} -- add-port {bridge} p{number} -- add-port {bridge} pf{number}hpf
            for link in {bridge} p{number} pf{number}hpf; do ip link set $link up; done""")
    vm.wire_side()
    vm.host_side()
