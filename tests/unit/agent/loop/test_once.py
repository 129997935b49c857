"""`dpu-agent apply` runs once. It waits for transient problems, but never indefinitely."""

from dataclasses import replace

import pytest

from dpu_agent import config
from dpu_agent.commands.apply import code
from dpu_agent.loop import lock
from dpu_agent.loop.once import apply_once
from dpu_agent.model.observation import EswitchMode, Unseen
from dpu_agent.model.steps import AddPort, SetSwitchdev
from dpu_agent.plan.verdict import verdict
from dpu_shared.host_config import HostConfig, Mode
from dpu_shared.steps import Disruption
from tests.unit.agent import example_machines as w
from tests.unit.agent.fakes import BUSY, REFUSED, Clock, Part, Pipeline, configured, raising
from tests.unit.agent.loop.progress_recorder import Recorder

REBOOT = HostConfig(max_disruption=Disruption.REBOOT)


class Console:
    """One `apply` on a fake machine."""

    def __init__(self, tmp_path, world, wanted=REBOOT):
        self.root = configured(tmp_path / "root", wanted)
        self.lock = tmp_path / "lock"
        self.clock, self.part, self.recorder = Clock(), Part(world), Recorder()
        self.started = self.clock.now

    def apply(self, retry_for=60.0):
        result = apply_once(
            root=self.root,
            machine=self.part.machine(),
            pipeline=Pipeline(self.part),
            retry_for=retry_for,
            observer=self.recorder,
            clock=self.clock,
            wait=self.clock.wait,
            lock_path=self.lock,
        )
        return code(result, verdict(result.plan, result.failures)), result

    @property
    def took(self):
        return self.clock.now - self.started


def test_first_boot_is_configured_in_one_run(tmp_path):
    console = Console(tmp_path, w.first_boot())
    exit_code, result = console.apply()
    assert exit_code == 0
    assert [step.action for step in result.done] == console.part.calls
    assert config.read(console.root).last_good == REBOOT


def test_healthy_machine_is_unchanged(tmp_path):
    console = Console(tmp_path, w.healthy())
    assert console.apply()[0] == 0
    assert console.part.calls == []


def test_busy_eswitch_is_retried_until_it_works(tmp_path):
    console = Console(tmp_path, w.first_boot())
    console.part.before = raising(BUSY, SetSwitchdev, times=10)
    assert console.apply()[0] == 0
    assert console.took < 60
    assert len(console.recorder.failures) == 10


def test_busy_eswitch_fails_after_timeout(tmp_path):
    console = Console(tmp_path, w.first_boot())
    console.part.before = raising(BUSY, SetSwitchdev)
    exit_code, result = console.apply(retry_for=30)
    assert exit_code == 1
    assert 30 <= console.took < 40
    assert [failure.message for failure in result.failures] == [BUSY.message] * 2
    assert result.failures[0].attempts > 3


def test_zero_timeout_tries_once(tmp_path):
    console = Console(tmp_path, w.first_boot())
    console.part.before = raising(BUSY, SetSwitchdev)
    assert console.apply(retry_for=0)[0] == 1
    assert [failure.attempts for failure in console.recorder.failures] == [1, 1], "once for each function"


def test_terminal_failure_is_not_retried(tmp_path):
    console = Console(tmp_path, w.first_boot())
    console.part.before = raising(REFUSED, SetSwitchdev)
    exit_code, result = console.apply()
    assert exit_code == 1
    assert result.failures[0].terminal
    assert console.took == 0


def test_transient_problem_is_awaited_and_reported_once(tmp_path):
    whole = w.healthy()
    console = Console(tmp_path, whole)
    assert whole.ovs is not None
    late = replace(whole.ovs, bridges=())
    console.part.distort = lambda world: replace(world, ovs=late) if console.took < 12 else world
    exit_code, _ = console.apply()
    assert exit_code == 0
    assert 12 <= console.took < 20
    assert len(console.recorder.waited) == 1
    assert "br-ex" in console.recorder.waited[0][0]


def test_waits_for_unresponsive_eswitch(tmp_path):
    """Its driver is starting, or is setting the mode for another process."""
    console = Console(tmp_path, w.first_boot())
    dark = Unseen(w.F0, "The kernel did not respond.", "Wait.")

    def distort(world):
        if console.took >= 9:
            return world
        return replace(w.with_function(world, w.F0, mode=EswitchMode.UNKNOWN), unseen=(dark,))

    console.part.distort = distort
    assert console.apply()[0] == 0
    assert console.took >= 9


@pytest.mark.parametrize("part", ["database", "ovs-vswitchd"])
def test_waits_for_open_vswitch_to_start(tmp_path, part):
    whole = w.healthy()
    console = Console(tmp_path, whole)
    assert whole.ovs is not None
    late = None if part == "database" else replace(whole.ovs, vswitchd=False)
    console.part.distort = lambda world: replace(world, ovs=late) if console.took < 12 else world
    assert console.apply()[0] == 0
    assert 12 <= console.took < 20
    assert part in console.recorder.waited[0][0]


def test_held_steps_are_not_failures(tmp_path):
    console = Console(tmp_path, w.portless(), HostConfig(mode=Mode.REPORT_ONLY))
    exit_code, result = console.apply()
    assert exit_code == 2
    assert result.plan.held
    assert console.part.calls == []


def test_non_dpu_is_an_error_and_unchanged(tmp_path):
    console = Console(tmp_path, replace(w.healthy(), platform=w.SERVER))
    before = sorted(tmp_path.rglob("*"))
    assert console.apply()[0] == 1
    assert sorted(tmp_path.rglob("*")) == before


def test_waits_for_lock_until_timeout(tmp_path):
    console, other = Console(tmp_path, w.first_boot()), Clock()
    with (
        lock.held(who="dpu-agent run", timeout=0, clock=other, wait=other.wait, path=console.lock),
        pytest.raises(lock.LockHeldError, match="dpu-agent run, process"),
    ):
        console.apply(retry_for=20)
    assert 20 <= console.took < 21
    assert console.part.calls == []


def test_exits_if_changes_keep_being_reverted(tmp_path):
    console = Console(tmp_path, w.portless())

    def undone(world):
        # Whenever a step fixes one thing, another one breaks.
        down = bool(console.part.calls) and isinstance(console.part.calls[-1], AddPort)
        console.part.world = w.with_netdev(w.healthy(), "c1pf0hpf", up=False) if down else w.portless()
        return replace(console.part.world, configuration=world.configuration)

    console.part.distort = undone
    exit_code, result = console.apply(retry_for=5)
    assert exit_code == 1
    assert result.plan.steps
    assert 50 < len(console.part.calls) < 200
