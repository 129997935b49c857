"""The cost of the agent at boot, in instructions of the virtual DPU, so that this machine's load does not matter.

A second of the guest's clock is a billion instructions, or a real second while the guest is idle. The DPU is already
configured, and no registry is available.
"""

import errno
import tempfile
from collections import defaultdict
from pathlib import Path
from typing import Any

from tools.bench.environment import say
from tools.bench.figures import percentile, ratio, summary
from tools.images.archives import agent_archive
from tools.images.registry_server import plain_registry
from tools.virtual_dpu import dpu
from tools.virtual_dpu.member import AT_BOOT, Member
from tools.virtual_dpu.qemu.vm import FUNCTIONS, KNOBS, DpuVm

TIMEOUT = 900.0
UNIT = "dpu-agent-boot.service"
DROP_IN = f"/etc/systemd/system/{UNIT}.d/imports.conf"
IMPORTS = """\
[Service]
ExecStartPre=
ExecStart=
ExecStart=/usr/sbin/chroot /var/lib/dpu-network-operator/agent /opt/app/bin/python -c "import pyroute2, pyudev"
"""
"""Replaces the early stage with the import of the libraries that it needs, at the same point of the boot."""
FAULTS = {
    "failing": ("fail_sets", f"-1 {errno.EINVAL} mlx5_core: Failed setting eswitch to offloads"),
    "hanging": ("set_ms", "600000"),
    "silent": ("hold_ms", "600000"),
}
"""The unused function's knob and its value: its mode change fails or hangs, or it responds to nothing."""

Raw = dict[str, Any]


def boot(*, samples: int) -> tuple[Raw, Raw]:
    """Measure `early_ratio`, and `unused_port_seconds`: how much later the host is connected with the worst fault."""
    times: dict[str, list[float]] = defaultdict(list)
    with tempfile.TemporaryDirectory(prefix="dpu-bench-") as folder, DpuVm(count_instructions=True) as vm:
        member = _install(vm, Path(folder))
        for number in range(1, samples + 1):
            say(f"boot: {number} of {samples}, with only the imports")
            vm.write(DROP_IN, IMPORTS)
            member.boot()
            times["imports"].append(_instructions(vm))
            vm.sh(f"rm {DROP_IN}")
            say(f"boot: {number} of {samples}, with a healthy card")
            times["healthy"].append(_boot_until_ready(member))
            times["early"].append(_instructions(vm))
            times["early_elapsed"].append(_elapsed(vm))
            for fault, (knob, value) in FAULTS.items():
                say(f"boot: {number} of {samples}, with a {fault} unused port")
                turn = f"echo '{value}' >{KNOBS}/{FUNCTIONS[1]}/{knob}"
                vm.write(AT_BOOT, f"mount -t debugfs debugfs /sys/kernel/debug || :\n{turn}\n")
                times[fault].append(_boot_until_ready(member, failing=UNIT))
            vm.write(AT_BOOT, "")
    median = {name: percentile(each, 50) for name, each in times.items()}
    figures = {
        "early_ratio": ratio(median["early"], median["imports"]),
        "unused_port_seconds": round(max(median[fault] for fault in FAULTS) - median["healthy"], 2),
    }
    return figures, {name: summary(each) for name, each in times.items()}


def _install(vm: DpuVm, folder: Path) -> Member:
    """Install the agent from its MachineConfig, and let it see the uplink."""
    with plain_registry(folder) as registry:
        member = Member(vm, registry)
        member.furnish()
        # No traffic is sent here, and a delayed Open vSwitch start would hide the time the agent takes before it.
        vm.sh("rm -r /etc/systemd/system/ovs-vswitchd.service.d")
        member.configure(registry.archive("dpu-agent", agent_archive()))
        say("boot: a DPU that has not pulled its agent image yet")
        member.boot()
        dpu.wait_for_log(vm, "dpu-agent", " Ready: ", timeout=TIMEOUT)
    return member


def _boot_until_ready(member: Member, *, failing: str = "") -> float:
    """Return when the agent first logged Ready. It reports to the Node then; HTTP starts later."""
    member.boot(failing=failing)
    return dpu.since_power_on(dpu.wait_for_log(member.vm, "dpu-agent", " Ready: ", timeout=TIMEOUT)) / 1e6


def _property(vm: DpuVm, name: str) -> int:
    return int(vm.sh(f"systemctl show --value --property={name} {UNIT}"))


def _instructions(vm: DpuVm) -> float:
    """Return the billions of instructions of all the unit's processes, including their time in the kernel."""
    return _property(vm, "CPUUsageNSec") / 1e9


def _elapsed(vm: DpuVm) -> float:
    """Return the unit's duration, which includes whatever else the guest's only processor ran meanwhile."""
    return (_property(vm, "ExecMainExitTimestampMonotonic") - _property(vm, "InactiveExitTimestampMonotonic")) / 1e6
