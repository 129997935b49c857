"""Boot time of a DPU with the agent (until it is Ready) and without it (until systemd has finished starting).

Both are measured alternately in the virtual DPU, by the guest's clock. The DPU is already configured and no registry is
available.
"""

import tempfile
from pathlib import Path
from typing import Any

from tools.bench.environment import say
from tools.bench.figures import percentile, ratio, summary
from tools.images.archives import agent_archive
from tools.images.registry_server import plain_registry
from tools.virtual_dpu import dpu
from tools.virtual_dpu.member import Member
from tools.virtual_dpu.qemu.vm import DpuVm

UNITS = "dpu-agent.service dpu-agent-boot.service dpu-agent-image.service"
TIMEOUT = 300.0

Raw = dict[str, Any]


def boot(*, samples: int) -> tuple[Raw, Raw]:
    """Measure `boot_ratio`, and `early_seconds`: the early stage's duration minus the start of a bare interpreter."""
    times: dict[str, list[float]] = {"agent": [], "floor": [], "early": [], "interpreter": []}
    with tempfile.TemporaryDirectory(prefix="dpu-bench-") as folder, DpuVm() as vm:
        with plain_registry(Path(folder)) as registry:
            member = Member(vm, registry)
            member.furnish()
            # No traffic is sent here, and a delayed Open vSwitch start would hide the time the agent takes before it.
            vm.sh("rm -r /etc/systemd/system/ovs-vswitchd.service.d")
            member.configure(registry.archive("dpu-agent", agent_archive()))
            say("boot: a DPU that has not pulled its agent image yet")
            member.boot()
            dpu.status(
                vm,
                lambda status: bool(status["held"]) and not status["steps"],
                "the agent's first plan",
                timeout=TIMEOUT,
            )
        for number in range(samples + 1):
            for side, change in (("agent", "enable"), ("floor", "disable")):
                say(f"boot: {number} of {samples}, {'with the agent' if side == 'agent' else 'without'}")
                vm.sh(f"systemctl {change} --quiet --no-reload {UNITS}")
                member.boot()
                up = _microseconds(vm, "systemctl show --value --property=FinishTimestampMonotonic")
                if side == "agent":
                    up = max(up, _ready(vm))
                if number:  # the first boots only warm the caches
                    times[side].append(up / 1e6)
                    if side == "agent":
                        times["early"].append(_early(vm))
                    else:
                        times["interpreter"].append(_interpreter(vm))
    own, other = percentile(times["agent"], 50), percentile(times["floor"], 50)
    early = percentile(times["early"], 50) - percentile(times["interpreter"], 50)
    figures = {"boot_ratio": ratio(own, other), "early_seconds": round(early, 2)}
    return figures, {side: summary(each) for side, each in times.items()}


def _microseconds(vm: DpuVm, command: str) -> int:
    return int(vm.sh(command).strip())


def _ready(vm: DpuVm) -> int:
    """Return when the agent first logged Ready in this boot. It reports to the Node then; HTTP starts later."""
    return dpu.since_power_on(dpu.wait_for_log(vm, "dpu-agent", "Ready: ", timeout=TIMEOUT))


def _early(vm: DpuVm) -> float:
    """Return the duration of the early stage's process in seconds."""
    times = vm.sh(
        "systemctl show --value --property=ExecMainStartTimestampMonotonic,ExecMainExitTimestampMonotonic "
        "dpu-agent-boot.service"
    ).split()
    return (int(times[1]) - int(times[0])) / 1e6


def _interpreter(vm: DpuVm) -> float:
    """Return the seconds that the first interpreter start after a boot takes."""
    return float(
        vm.sh(
            "cd /var/lib/dpu-network-operator/agent && TIMEFORMAT=%R && "
            "{ time chroot . /opt/app/bin/python -c pass; } 2>&1"
        )
    )
