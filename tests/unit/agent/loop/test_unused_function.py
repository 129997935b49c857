"""Once the uplink is known, a faulty unused function delays the host's network by only a few seconds."""

import errno
from dataclasses import replace

import pytest

from dpu_agent import config
from dpu_agent.commands.apply import code
from dpu_agent.dpu import early
from dpu_agent.loop.once import UNUSED_SECONDS, apply_once
from dpu_agent.machine import MachineError
from dpu_agent.model.decision import Stage
from dpu_agent.model.observation import EarlyFailure, EarlyStage, EswitchMode, KnownUplink
from dpu_agent.model.steps import AddPort, SetSwitchdev
from dpu_agent.output.replay import from_json, to_json
from dpu_agent.plan.compose import plan
from dpu_agent.plan.verdict import verdict
from dpu_shared.host_config import HostConfig
from tests.unit.agent import example_machines as w
from tests.unit.agent.fakes import BUSY, Bench, Clock, Part, Pipeline, configured
from tests.unit.agent.loop.progress_recorder import Recorder

RETRY_FOR = 45.0
MACS = tuple(w.MACS.values())
FIRST = KnownUplink("br-ex", (w.F0,), "aceb0e00cbc0c000", MACS)
SECOND = KnownUplink("br-ex", (w.F1,), "aceb0e00cbc0c001", MACS)
BOND = replace(FIRST, functions=(w.F0, w.F1))


def silent(world, address):
    return w.unseen(w.with_function(world, address, mode=EswitchMode.UNKNOWN, ports=()), address)


def on_second_port(world):
    return w.with_port(w.without_port(world, "br-ex", "p0"), "br-ex", w.uplink_on("p1"))


class Boot:
    """An early stage on a fake machine."""

    def __init__(self, tmp_path, known, world=None):
        self.folder, self.root = tmp_path, configured(tmp_path / "root", HostConfig())
        self.clock, self.part = Clock(), Part(world or w.early_boot())
        if known:
            config.keep_uplink(self.root, known)

    def fail(self, address, *, seconds=float("inf")):
        until = self.clock.now + seconds

        def reject(action):
            if action == SetSwitchdev(address) and self.clock.now < until:
                raise BUSY

        self.part.before = reject

    def hang(self, address, *, others=()):
        """Block its mode change as `KernelDevlink` does. The other functions stop responding with it."""

        def block(action):
            if action == SetSwitchdev(address):
                budget = self.part.budget
                limited = budget is not None and budget.covers(address)
                self.clock.now += budget.seconds if limited else 20
                if limited:
                    budget.spend(budget.seconds)
                self.part.distort = distort
                raise MachineError("It has not responded.", "Wait.", errno=errno.ETIMEDOUT)

        def distort(world):
            for each in (address, *others):
                world = silent(world, each)
            return world

        self.part.before = block

    def run(self):
        """Return the exit code and the seconds taken."""
        began = self.clock.now
        result = apply_once(
            root=self.root,
            machine=self.part.machine(),
            pipeline=Pipeline(self.part, Stage.EARLY),
            retry_for=RETRY_FOR,
            observer=Recorder(),
            clock=self.clock,
            wait=self.clock.wait,
            lock_path=self.folder / "lock",
            at_boot=True,
        )
        early.finish(result.failures, result.plan, self.folder, uplink=result.uplink)
        return code(result, verdict(result.plan, result.failures)), self.clock.now - began

    def mode(self, address):
        return w.function_of(self.part.world, address).mode


@pytest.mark.parametrize(
    ("world", "known"),
    [
        (w.auxiliary(w.healthy()), FIRST),
        (w.on_vlan(w.healthy()), FIRST),
        (on_second_port(w.healthy()), SECOND),
        (w.on_bond(w.healthy()), BOND),
    ],
    ids=["port", "VLAN", "second port", "bond"],
)
@pytest.mark.parametrize("before", [None, SECOND])
def test_service_records_the_uplink(tmp_path, world, known, before):
    bench = Bench(tmp_path, world)
    if before:
        config.keep_uplink(bench.root, before)
    bench.turn()
    assert config.read(bench.root).known_uplink == known
    observation = bench.turn().observation
    assert from_json(to_json(observation)).configuration.known_uplink == known


@pytest.mark.parametrize(
    "world",
    [
        w.without_port(w.healthy(), "br-ex", "p0"),
        replace(on_second_port(w.healthy()), network_setup="nmstate.service"),
        silent(w.healthy(), w.F0),
        w.legacy(w.healthy(), w.F0),
    ],
    ids=["no uplink", "being built", "silent", "reverted"],
)
def test_record_survives_a_transient_state(tmp_path, world):
    bench = Bench(tmp_path, world)
    config.keep_uplink(bench.root, FIRST)
    bench.turn()
    assert config.read_uplink(bench.root) == FIRST


def test_restart_during_a_hang_keeps_the_host_macs(tmp_path):
    bench = Bench(tmp_path, silent(w.healthy(), w.F0))
    config.keep_uplink(bench.root, FIRST)
    assert bench.turn().plan.host_pf_macs == MACS


@pytest.mark.parametrize(("known", "used", "unused"), [(FIRST, w.F0, w.F1), (SECOND, w.F1, w.F0)])
@pytest.mark.parametrize(("fault", "exit_code"), [(Boot.fail, 1), (Boot.hang, 2)])
def test_faulty_unused_function_costs_only_its_budget(tmp_path, *, known, used, unused, fault, exit_code):
    boot = Boot(tmp_path, known)
    fault(boot, unused)
    found, seconds = boot.run()
    assert (found, boot.mode(used)) == (exit_code, EswitchMode.SWITCHDEV)
    assert seconds <= UNUSED_SECONDS
    assert boot.part.calls[:2] == [SetSwitchdev(used), SetSwitchdev(unused)]
    stage = early.read(tmp_path)
    assert ([each.function for each in stage.failures], stage.undone, stage.uplink) == ([unused], (), (used,))


def test_hang_under_a_global_devlink_lock_is_not_awaited(tmp_path):
    boot = Boot(tmp_path, FIRST)
    boot.hang(w.F1, others=[w.F0])
    assert boot.run() == (2, UNUSED_SECONDS)


def test_ignored_mode_change_costs_only_the_budget(tmp_path):
    boot = Boot(tmp_path, FIRST)
    boot.part.before = lambda action: action == SetSwitchdev(w.F1) and boot.part.lies.add(SetSwitchdev)
    assert boot.run() == (2, pytest.approx(UNUSED_SECONDS))


@pytest.mark.parametrize("missing", [False, True], ids=["without a driver", "not on the bus"])
def test_absent_unused_function_does_not_block_the_uplink(tmp_path, missing):
    world = w.with_function(w.early_boot(), w.F1, driver="", mode=EswitchMode.UNKNOWN, ports=())
    world = replace(world, functions=world.functions[:1] if missing else world.functions, netdevs=world.netdevs[:1])
    boot = Boot(tmp_path, FIRST, world)
    exit_code, seconds = boot.run()
    assert (exit_code, boot.mode(w.F0)) == (1, EswitchMode.SWITCHDEV)
    assert seconds <= UNUSED_SECONDS


@pytest.mark.parametrize(("address", "seconds"), [(w.F0, 30), (w.F1, 1.5)], ids=["uplink", "unused"])
def test_transient_failure_is_still_retried(tmp_path, address, seconds):
    boot = Boot(tmp_path, FIRST)
    boot.fail(address, seconds=seconds)
    assert boot.run()[0] == 0


@pytest.mark.parametrize(
    "known",
    [
        None,
        BOND,
        replace(FIRST, switch_id="0123456789abcdef"),
        replace(FIRST, bridge="ovsbr1"),
        replace(FIRST, functions=("0000:04:00.0",)),
        replace(FIRST, functions=()),
    ],
    ids=["no record", "bond", "another card", "another bridge", "another address", "no functions"],
)
def test_every_function_is_awaited_unless_it_is_known_to_be_unused(tmp_path, known):
    boot = Boot(tmp_path, known)
    boot.fail(w.F1, seconds=30)
    assert boot.run() == (0, 30)


@pytest.mark.parametrize(
    "content",
    [
        b"",
        b"\xff\x00",
        b"[]",
        b"[" * 60_000,
        b'{"bridge": "br-ex"}',
        b'{"bridge": "br-ex", "functions": "0000:03:00.0", "switchId": "", "hostPfMacs": []}',
        b'{"bridge": "br-ex", "functions": [0], "switchId": "", "hostPfMacs": []}',
    ],
    ids=lambda content: repr(content[:40]),
)
def test_corrupt_record_is_ignored_and_replaced(tmp_path, content):
    bench = Bench(tmp_path, w.healthy())
    config.keep_uplink(bench.root, SECOND)
    (bench.root / config.UPLINK.lstrip("/")).write_bytes(content)
    assert config.read_uplink(bench.root) is None
    assert bench.turn().verdict.as_configured
    assert config.read_uplink(bench.root) == FIRST


@pytest.mark.parametrize(("waited_for", "reason"), [((w.F0,), "RebootRequired"), ((w.F1,), "EarlyStageFailed")])
def test_reboot_is_requested_if_the_uplink_moved_to_a_function_that_got_little_time(waited_for, reason):
    stage = EarlyStage(failures=(EarlyFailure(w.F1, "It is busy.", "Wait."),), uplink=waited_for)
    world = replace(w.legacy(on_second_port(w.portless()), w.F1), early=stage)
    assert verdict(plan(world)).reason == reason


def test_service_connects_the_host_before_it_retries_the_unused_function(tmp_path):
    stage = EarlyStage(failures=(EarlyFailure(w.F1, "It is busy.", "Wait."),), uplink=(w.F0,))
    bench = Bench(tmp_path, replace(w.legacy(w.portless(), w.F1), early=stage))
    assert bench.turn().verdict.as_configured
    assert bench.part.calls == [AddPort("br-ex", "c1pf0hpf"), SetSwitchdev(w.F1)]
    assert (bench.part.budget.covers(w.F0), bench.part.budget.covers(w.F1)) == (False, True)
    bench.turn()
    assert bench.part.budget is None, "a connected host leaves time for the usual timeouts"
