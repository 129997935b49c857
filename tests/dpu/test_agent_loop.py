"""The running agent as a service: how it ends, what a clock that jumps does to it, and who can ask it."""

import errno
import json
import re
import time
from dataclasses import dataclass

import pytest
from prometheus_client.parser import text_string_to_metric_families

from dpu_agent.api.address import PORT
from dpu_agent.loop.daemon import LoopTiming
from dpu_agent.loop.retries import Timing
from dpu_shared.node_report import State
from tools.programs.waiting import eventually, slowness
from tools.virtual_dpu.dpu import (
    LOG,
    PID,
    SOON,
    UNIT,
    command,
    get,
    grows,
    metric,
    nudge,
    pings,
    ports,
    quick_start,
    ready,
    sets,
    status,
    stop,
)
from tools.virtual_dpu.qemu.vm import BRIDGE_ADDRESS, WIRE_ADDRESS

REPRESENTOR = "c1pf0hpf"
STATUS_PATIENCE = 30.0
"""Seconds that `dpu-agent status` waits for an answer. A slow machine is asked again for as many times longer as it is slower."""
WITHIN = 5.0
"""Seconds that SIGTERM may take on a machine at its ordinary speed."""
NEVER_MS = 600_000
"""A change of the mode takes that long, or until the test sets another time."""
FAILED = 'dpu_agent_steps_failed_total{step="SetSwitchdev"}'


@pytest.fixture(scope="module")
def vm(running_dpu_vm):
    """A DPU as configured, with an agent running. Who ends that starts another."""
    pings(running_dpu_vm)
    return running_dpu_vm


@dataclass(frozen=True)
class End:
    """How the agent ended."""

    took: float
    """Seconds from the signal on, by the guest's monotonic clock."""
    status: int
    killed: bool


def terminate(vm, process):
    """Send SIGTERM; when, in the guest's monotonic seconds."""
    # bash asks the time itself: a process of its own would come late on a busy machine.
    return float(vm.sh(f"read -r now _ </proc/uptime; kill -TERM {process}; echo $now"))


def pid_of_unit(vm):
    return int(vm.sh(f"systemctl show --property=MainPID --value {UNIT}"))


def pid(vm):
    return int(vm.read(PID))


def end_of_unit(vm, since):
    """Wait for it."""
    properties = "SubState,ExecMainExitTimestampMonotonic,ExecMainStatus,ExecMainCode"

    def ended():
        shown = dict(
            line.split("=", 1) for line in vm.sh(f"systemctl show --property={properties} {UNIT}").splitlines()
        )
        return shown if shown["SubState"] in {"exited", "failed", "dead"} else None

    shown = eventually(ended, "the agent to end", timeout=SOON, every=0.1)
    took = int(shown["ExecMainExitTimestampMonotonic"]) / 1e6 - since
    return End(took, int(shown["ExecMainStatus"]), killed=shown["ExecMainCode"] != "1")


def end(vm, since):
    """Wait for that of an agent which `launch` has started."""
    text = eventually(lambda: vm.run(f"cat {LOG}.ended").stdout, "the agent to end", timeout=SOON, every=0.1)
    ended = json.loads(text)
    return End(ended["at"] - since, ended["code"], killed=ended["code"] < 0)


def test_it_answers_on_loopback_and_nowhere_else(vm):
    assert get(vm, "/readyz").code == 200
    assert get(vm, "/readyz").body == "The DPU is as configured.\n"
    assert vm.sh(f"ss -Hltn 'sport = :{PORT}'").split()[3] == f"127.0.0.1:{PORT}"
    management = vm.sh("ip -4 -oneline address show dev oob_net0 scope global").split()[3].partition("/")[0]
    for where, address in (("", management), ("", BRIDGE_ADDRESS), ("ip netns exec host ", BRIDGE_ADDRESS)):
        refused = vm.run(f"{where}bash -c ': <>/dev/tcp/{address}/{PORT}'")
        assert not refused.ok
        assert "Connection refused" in refused.stderr


def test_its_metrics_are_prometheus_and_tell_how_the_dpu_is(vm):
    samples = {
        (sample.name, *sample.labels.values()): sample.value
        for family in text_string_to_metric_families(get(vm, "/metrics").body)
        for sample in family.samples
    }
    assert {state: samples["dpu_agent_state", str(state)] for state in State} == {
        state: float(state is State.READY) for state in State
    }
    assert {source: samples["dpu_agent_watching", source] for source in ("devlink", "ovsdb", "udev", "vswitchd")} == {
        "devlink": 1,
        "ovsdb": 1,
        "udev": 1,
        "vswitchd": 1,
    }
    assert samples["dpu_agent_turns_total",] >= 1
    assert samples["dpu_agent_defects_total",] == 0
    assert samples["dpu_agent_heartbeat_age_seconds",] < LoopTiming().hang


def test_a_clock_that_jumps_hastens_no_attempt_delays_none_and_ages_no_heartbeat(vm):
    before, began = sum(sets(vm)), time.monotonic()
    vm.knob(1, "fail_sets", (-1, errno.EBUSY, "mlx5_core: Can't change mode, E-Switch is busy."))
    vm.knob(1, "mode", "legacy")
    try:
        for year in (2037, 1990):
            now = metric(vm, FAILED)
            vm.sh(f"date --set={year}-01-01")
            grows(vm, FAILED, now)
            alive = get(vm, "/livez")
            assert alive.code == 200
            assert 0 <= float(alive.body.split()[5]) < LoopTiming().period
            assert status(vm, lambda _: True, "the status")["reason"] == "StepFailed"
    finally:
        vm.sh(f"date --set=@{time.time():.3f}")
    attempts = sum(sets(vm)) - before
    took = time.monotonic() - began
    assert took > sum(Timing().backoff(number, 0) for number in range(1, attempts)), f"{attempts} attempts take longer"
    vm.knob(1, "fail_sets", (0, errno.EBUSY))
    ready(vm)


def test_sigterm_ends_it_at_once_and_no_frame_is_lost_by_its_end_or_its_start(vm):
    # In a unit, which stays after its end to be asked how it ended; that takes seconds more than `quick_start`.
    stop(vm)
    vm.sh(f"systemd-run --quiet --unit={UNIT} --property=RemainAfterExit=yes dpu-agent run")
    tells_who_asks_as_soon_as_it_listens(vm)
    ready(vm)
    vm.service("ping", f"exec ip netns exec host ping -i 0.1 {WIRE_ADDRESS} >/run/ping.txt")
    ended = end_of_unit(vm, terminate(vm, pid_of_unit(vm)))
    assert ended == End(ended.took, 0, killed=False)
    assert ended.took < WITHIN * slowness()
    assert REPRESENTOR in ports(vm)
    stop(vm)
    quick_start(vm)
    ready(vm)
    vm.sh("systemctl kill --signal=INT ping; while systemctl is-active --quiet ping; do sleep 0.05; done")
    heard = [int(number) for number in re.findall(r"icmp_seq=(\d+) ttl", vm.read("/run/ping.txt"))]
    assert len(heard) > 10
    assert heard == list(range(1, len(heard) + 1))


def tells_who_asks_as_soon_as_it_listens(vm):
    """It has yet to load what answers, which takes an emulated processor long."""
    vm.sh(f"until [ \"$(ss -Hltn 'sport = :{PORT}')\" ]; do sleep 0.05; done")
    began, answer = time.monotonic(), command(vm, "status")
    while "timed out" in answer.stderr and time.monotonic() - began < STATUS_PATIENCE * slowness():
        answer = command(vm, "status")
    assert (answer.stderr, "Reported by the running agent" in answer.stdout) == ("", True)


def test_sigterm_ends_it_while_the_database_hangs(vm):
    vm.sh("kill -STOP $(pidof ovsdb-server)")
    try:
        nudge(vm)
        status(vm, lambda document: document["reason"] == "OvsUnavailable", "the database to be missed")
        nudge(vm)
        ended = end(vm, terminate(vm, pid(vm)))
    finally:
        vm.sh("kill -CONT $(pidof ovsdb-server)")
    assert ended == End(ended.took, 0, killed=False)
    assert ended.took < WITHIN * slowness()
    assert REPRESENTOR in ports(vm)
    quick_start(vm)
    ready(vm)


def test_sigterm_ends_all_but_a_call_that_the_kernel_holds_and_exits_with_it(vm):
    """The kernel lets nobody leave a change of mode, not even by SIGKILL: the process is gone when that is through."""
    vm.knob(1, "set_ms", NEVER_MS)
    vm.knob(1, "mode", "legacy")
    status(vm, lambda document: document["reason"] == "StepsPending", "the change of mode to begin")
    process = pid(vm)
    began = terminate(vm, process)
    # A main thread that has ended while another has not is a zombie.
    left = vm.sh(
        f"while [ -d /proc/{process} ] && ! grep -q '^State:.Z' /proc/{process}/status 2>/dev/null; do sleep 0.05; done; "
        "read -r now _ </proc/uptime; echo $now"
    )
    assert float(left) - began < WITHIN * slowness()
    assert get(vm, "/livez").code == 0
    vm.knob(1, "set_ms", 0)
    ended = end(vm, began)
    assert (ended.status, ended.killed) == (0, False)
    assert "A call into the machine is still running; exiting without waiting for it." in vm.read(LOG)
    assert vm.mode(1) == "switchdev", "and what was asked for was done"


def test_a_bridge_rebuilt_while_no_agent_ran_gets_its_port_at_the_start(vm):
    stop(vm)
    vm.sh("ovs-vsctl del-br br-ex")
    vm.bridge()
    assert ports(vm) == ["p0"]
    quick_start(vm)
    ready(vm)
    assert ports(vm) == [REPRESENTOR, "p0"]
    pings(vm)
