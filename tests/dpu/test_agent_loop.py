"""The agent as a service: shutdown, clock jumps, and access to its HTTP endpoints."""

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
STATUS_TIMEOUT = 30.0
"""Seconds to keep retrying `dpu-agent status`, multiplied by the machine's slowness."""
WITHIN = 5.0
"""Seconds allowed for a shutdown on SIGTERM, at normal machine speed."""
NEVER_MS = 600_000
"""Makes a mode change hang until the test sets another duration."""
FAILED = 'dpu_agent_steps_failed_total{step="SetSwitchdev"}'


@pytest.fixture(scope="module")
def vm(running_dpu_vm):
    """A configured DPU with a running agent. A test that stops the agent must start another."""
    pings(running_dpu_vm)
    return running_dpu_vm


@dataclass(frozen=True)
class End:
    """How the agent exited."""

    took: float
    """Seconds after the signal, by the guest's monotonic clock."""
    status: int
    killed: bool


def terminate(vm, process):
    """Send SIGTERM and return the guest's monotonic time."""
    # Read the time with a bash builtin, because a separate process would start late on a busy machine.
    return float(vm.sh(f"read -r now _ </proc/uptime; kill -TERM {process}; echo $now"))


def pid_of_unit(vm):
    return int(vm.sh(f"systemctl show --property=MainPID --value {UNIT}"))


def pid(vm):
    return int(vm.read(PID))


def end_of_unit(vm, since):
    """Wait for the agent's unit to exit."""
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
    """Wait for an agent started by `launch` to exit."""
    text = eventually(lambda: vm.run(f"cat {LOG}.ended").stdout, "the agent to end", timeout=SOON, every=0.1)
    ended = json.loads(text)
    return End(ended["at"] - since, ended["code"], killed=ended["code"] < 0)


def test_listens_only_on_loopback(vm):
    assert get(vm, "/readyz").code == 200
    assert get(vm, "/readyz").body == "The DPU is as configured.\n"
    assert vm.sh(f"ss -Hltn 'sport = :{PORT}'").split()[3] == f"127.0.0.1:{PORT}"
    management = vm.sh("ip -4 -oneline address show dev oob_net0 scope global").split()[3].partition("/")[0]
    for where, address in (("", management), ("", BRIDGE_ADDRESS), ("ip netns exec host ", BRIDGE_ADDRESS)):
        refused = vm.run(f"{where}bash -c ': <>/dev/tcp/{address}/{PORT}'")
        assert not refused.ok
        assert "Connection refused" in refused.stderr


def test_metrics_report_the_dpu_state(vm):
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


def test_clock_jumps_do_not_affect_timers(vm):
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


@pytest.mark.long
def test_restart_is_fast_and_drops_no_frames(vm):
    # Use a unit that keeps its exit status for inspection, although it starts seconds slower than `quick_start`.
    stop(vm)
    vm.sh(f"systemd-run --quiet --unit={UNIT} --property=RemainAfterExit=yes dpu-agent run")
    check_status_is_served_during_startup(vm)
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


def check_status_is_served_during_startup(vm):
    """Check that `status` works as soon as the port is open, while the emulated CPU still loads the HTTP server."""
    vm.sh(f"until [ \"$(ss -Hltn 'sport = :{PORT}')\" ]; do sleep 0.05; done")
    began, response = time.monotonic(), command(vm, "status")
    while "timed out" in response.stderr and time.monotonic() - began < STATUS_TIMEOUT * slowness():
        response = command(vm, "status")
    assert (response.stderr, "Reported by the running agent" in response.stdout) == ("", True)


def test_sigterm_works_while_ovsdb_hangs(vm):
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


def test_sigterm_works_during_a_mode_change(vm):
    """A mode change cannot be interrupted, even by SIGKILL, so the process disappears only when it completes."""
    vm.knob(1, "set_ms", NEVER_MS)
    vm.knob(1, "mode", "legacy")
    status(vm, lambda document: document["reason"] == "StepsPending", "the change of mode to begin")
    process = pid(vm)
    began = terminate(vm, process)
    # A process whose main thread has exited while another thread runs shows as a zombie.
    left = vm.sh(
        f"while [ -d /proc/{process} ] && ! grep -q '^State:.Z' /proc/{process}/status 2>/dev/null; do sleep 0.05; "
        "done; "
        "read -r now _ </proc/uptime; echo $now"
    )
    assert float(left) - began < WITHIN * slowness()
    assert get(vm, "/livez").code == 0
    vm.knob(1, "set_ms", 0)
    ended = end(vm, began)
    assert (ended.status, ended.killed) == (0, False)
    assert "A call into the machine is still running; exiting without waiting for it." in vm.read(LOG)
    assert vm.mode(1) == "switchdev", "the requested change was made"


def test_startup_adds_port_to_rebuilt_bridge(vm):
    stop(vm)
    vm.sh("ovs-vsctl del-br br-ex")
    vm.bridge()
    assert ports(vm) == ["p0"]
    quick_start(vm)
    ready(vm)
    assert ports(vm) == [REPRESENTOR, "p0"]
    pings(vm)
