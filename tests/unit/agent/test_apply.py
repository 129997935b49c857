"""Tests for execute(): it runs steps in order, and counts each as done only after observing its effect."""

from dataclasses import replace

import pytest

from dpu_agent.apply import execute, perform
from dpu_agent.model.decision import DpuProblem, Outcome
from dpu_agent.model.observation import EswitchMode, Ovs, Unseen
from dpu_agent.model.reasons import Reason
from dpu_agent.model.steps import AddPort, SetLink, SetOffload, SetSwitchdev
from dpu_agent.plan.compose import plan
from dpu_agent.plan.verdict import verdict
from dpu_shared.host_config import Mode
from dpu_shared.node_report import State
from dpu_shared.steps import Disruption
from tests.unit.agent import example_machines as w
from tests.unit.agent.drift import MISHAPS
from tests.unit.agent.fakes import BUSY, REFUSED, Clock, Part, raising
from tests.unit.agent.plan.convergence import converged, unlimited
from tests.unit.exhaustive_cases import exhaustive_except


class PowerFailureError(Exception):
    """Simulates the process dying at this point."""


class Recorder:
    """An observer that records its notifications."""

    def __init__(self):
        self.events = []

    def started(self, step):
        self.events.append(("started", step.action))

    def done(self, step):
        self.events.append(("done", step.action))

    def failed(self, failure):
        self.events.append(("failed", failure.step.action))


def run(part, clock=None, wait=None, found=None):
    clock, recorder = clock or Clock(), Recorder()
    outcome = execute(
        found or plan(part.world),
        part.machine(),
        lambda: part.distort(part.world),
        replan=plan,
        clock=clock,
        wait=wait or clock.wait,
        observer=recorder,
    )
    return outcome, recorder


def down_and_gone():
    return w.with_netdev(w.portless(), "c1pf0hpf", up=False)


def test_steps_run_in_order_and_notify_observer():
    part = Part(down_and_gone())
    outcome, recorder = run(part)
    wanted = [SetLink("c1pf0hpf"), AddPort("br-ex", "c1pf0hpf")]
    assert part.calls == wanted
    assert [step.action for step in outcome.done] == wanted
    assert outcome.failure is None
    assert recorder.events == [(what, action) for action in wanted for what in ("started", "done")]
    assert verdict(plan(part.world)).ready


def test_step_is_not_verified_by_unread_netdevs():
    part = Part(w.with_netdev(w.healthy(), "c1pf0hpf", up=False), lies={SetLink})
    part.distort = lambda world: w.unseen(replace(world, netdevs=()), "sysfs")
    outcome, _ = run(part)
    assert outcome.done == ()
    assert outcome.failure.message.startswith("Could not verify")


def test_an_empty_plan_touches_nothing():
    part = Part(w.healthy())
    outcome, _ = run(part)
    assert outcome == Outcome()
    assert part.calls == []


@pytest.mark.parametrize("before", [True, False])
def test_only_a_new_problem_prevents_verification(before):
    part, clock = Part(down_and_gone()), Clock()
    problem = DpuProblem(Reason.NOT_A_DPU, "It is none.", "Look.", State.BLOCKED)
    found = plan(part.world)
    outcome = execute(
        replace(found, problems=(problem,)) if before else found,
        part.machine(),
        lambda: part.distort(part.world),
        replan=lambda seen: replace(plan(seen), problems=(problem,)),
        clock=clock,
        wait=clock.wait,
        observer=Recorder(),
    )
    assert (outcome.failure is None) is before


def test_stops_at_first_failure_with_original_error():
    part = Part(down_and_gone())
    part.before = raising(REFUSED)
    outcome, recorder = run(part)
    assert part.calls == [SetLink("c1pf0hpf")]
    assert outcome.done == ()
    assert outcome.failure is not None
    assert (outcome.failure.message, outcome.failure.hint) == (REFUSED.message, REFUSED.hint)
    assert outcome.failure.terminal
    assert recorder.events == [("started", SetLink("c1pf0hpf")), ("failed", SetLink("c1pf0hpf"))]


def test_accepted_step_without_effect_fails():
    part = Part(unlimited(w.first_boot()), lies={SetSwitchdev})
    clock = Clock()
    started = clock.now
    outcome, _ = run(part, clock)
    assert outcome.failure is not None
    assert isinstance(outcome.failure.step.action, SetSwitchdev)
    assert "had no effect" in outcome.failure.message
    assert "legacy" in outcome.failure.message
    assert not outcome.failure.terminal
    assert 5 <= clock.now - started < 20


def test_waits_for_delayed_effect():
    part, clock = Part(w.portless()), Clock()
    before, started = part.world, clock.now
    part.distort = lambda world: before if clock.now < started + 3 else world
    outcome, _ = run(part, clock)
    assert [step.action for step in outcome.done] == [AddPort("br-ex", "c1pf0hpf")]
    assert clock.now >= started + 3


def test_plan_emptied_by_a_problem_does_not_verify_step():
    part = Part(w.portless())

    def unbridged(world):
        assert world.ovs is not None
        return replace(world, ovs=replace(world.ovs, bridges=())) if part.calls else world

    part.distort = unbridged
    outcome, _ = run(part)
    assert outcome.done == ()
    assert outcome.failure is not None
    assert "br-ex" in outcome.failure.message


def test_lost_response_is_not_a_failure_if_step_took_effect():
    part = Part(w.portless(), lost={AddPort})
    outcome, _ = run(part)
    assert outcome.failure is None
    assert [step.action for step in outcome.done] == [AddPort("br-ex", "c1pf0hpf")]


def test_rejection_is_a_failure():
    part = Part(unlimited(w.first_boot()))

    def busy(action):
        if isinstance(action, SetSwitchdev):
            raise BUSY

    part.before = busy
    outcome, _ = run(part)
    assert outcome.failure is not None
    assert outcome.failure.message == BUSY.message
    assert not outcome.failure.terminal


def test_unobservable_result_is_not_verified():
    part = Part(w.portless())

    def blind(world):
        return replace(world, ovs=None, unseen=(Unseen("ovsdb", "ovsdb-server is silent.", "Restart it."),))

    part.distort = blind
    outcome, _ = run(part)
    assert outcome.done == ()
    assert outcome.failure is not None
    assert "ovsdb-server is silent" in outcome.failure.message


@pytest.mark.parametrize(
    ("world", "action", "blinded"),
    [
        (w.first_boot(), SetSwitchdev, lambda world: w.with_function(world, w.F0, mode=EswitchMode.UNKNOWN)),
        (w.with_ovs(w.healthy(), hw_offload=""), SetOffload, lambda world: replace(world, ovs=None)),
    ],
)
def test_unreadable_part_does_not_verify_step(world, action, blinded):
    part = Part(unlimited(world), distort=blinded)
    found = plan(part.world)
    (step,) = [one for one in found.steps if isinstance(one.action, action)][:1]
    outcome, _ = run(part, found=replace(found, steps=(step,)))
    assert outcome.done == ()
    assert outcome.failure is not None


def test_stops_without_failure_if_plan_diverges():
    part = Part(down_and_gone())
    config = part.world.configuration.current
    assert config is not None
    report_only = replace(config, mode=Mode.REPORT_ONLY)
    part.distort = lambda world: replace(world, configuration=replace(world.configuration, current=report_only))
    outcome, _ = run(part)
    assert part.calls == [SetLink("c1pf0hpf")]
    assert [step.action for step in outcome.done] == [SetLink("c1pf0hpf")]
    assert outcome.failure is None


def test_step_that_became_more_disruptive_is_not_run():
    world = unlimited(w.first_boot())
    part = Part(world)
    found = plan(world)
    first, *rest = found.steps
    assert rest
    harmless = replace(found, steps=(first, *(replace(step, disruption=Disruption.REBOOT) for step in rest)))
    outcome, _ = run(part, found=harmless)
    assert outcome.done == (first,)
    assert len(part.calls) == 1


def test_no_step_starts_after_stop():
    part = Part(down_and_gone())
    outcome, _ = run(part, wait=lambda _seconds: True)
    assert len(part.calls) == 1
    assert len(outcome.done) == 1
    assert outcome.failure is None


def test_stop_during_verification_is_neither_done_nor_failed():
    part = Part(w.portless(), lies={AddPort})
    outcome, recorder = run(part, wait=lambda _seconds: True)
    assert outcome == Outcome()
    assert recorder.events == [("started", AddPort("br-ex", "c1pf0hpf"))]


def test_internal_error_is_not_a_step_failure():
    part = Part(down_and_gone())

    def mistake(_action):
        raise KeyError("ours")

    part.before = mistake
    with pytest.raises(KeyError):
        run(part)


@pytest.mark.parametrize("happens", exhaustive_except(MISHAPS, *MISHAPS[:2]), ids=lambda one: str(one.__name__))
@pytest.mark.parametrize("effect", ["before", "after"])
def test_resumes_after_power_failure_at_any_step(happens, effect):
    start = unlimited(happens(w.first_boot()))
    for count in range(len(plan(start).steps)):
        part = Part(start)

        def fails(_action, part=part, count=count):
            if len(part.calls) > count:
                raise PowerFailureError

        if effect == "before":
            part.before = fails
        else:
            part.distort = lambda world, part=part, count=count: (
                world if len(part.calls) <= count else (_ for _ in ()).throw(PowerFailureError())
            )
        done = []
        try:
            outcome, _ = run(part)
            done = [step.action for step in outcome.done]
        except PowerFailureError:
            done = part.calls[:count] if effect == "before" else list(part.calls)
        _, afterwards = converged(part.world)
        assert len({*done, *afterwards}) == len(done) + len(afterwards), "a step was done twice with effect"


def test_mode_change_is_verified_only_after_udev():
    """New representors have kernel names. Without the wait, a plan would trigger a rename that udev is about to do."""
    part = Part(unlimited(w.first_boot()))
    observations = iter(range(100))

    def distort(world):
        if next(observations) > 4:
            return world
        hosts = [one.name for one in world.netdevs if "pf" in one.phys_port_name]
        for name in hosts:
            world = w.with_netdev(world, name, awaits_udev=True)
        return world

    part.distort = distort
    outcome, _ = run(part)
    assert outcome.failure is None
    assert "TriggerUdev" not in {step.name for step in outcome.done}
    assert next(observations) > 5


def test_each_action_calls_the_right_interface():
    """The fake maps each call back to its action, and `machine_model.py` rejects a wrong one."""
    part = Part(w.portless())
    part.world = replace(part.world, ovs=Ovs(part.world.ovs.bridges, vswitchd=w.VSWITCHD) if part.world.ovs else None)
    part.world = unlimited(part.world)
    seen = set()
    for _ in range(4):
        outcome, _ = run(part)
        seen |= {step.name for step in outcome.done}
    assert {"SetOffload", "RestartVswitchd", "AddPort"} <= seen
    assert verdict(plan(part.world)).ready


def test_busy_udev_after_a_mode_change_is_not_an_error():
    part = Part(w.early_boot())
    part.before = lambda _: setattr(part, "queued", BUSY)
    perform(SetSwitchdev(w.F0), part.machine())
    assert (part.calls, part.queued) == ([SetSwitchdev(w.F0)], BUSY)


def test_udev_settles_before_mode_change():
    part = Part(unlimited(w.first_boot()), queued=BUSY)
    outcome, _ = run(part)
    assert outcome.failure is not None
    assert isinstance(outcome.failure.step.action, SetSwitchdev)
    assert SetSwitchdev not in map(type, part.calls)


def with_offloaded_rules(world, function, port):
    part = Part(unlimited(world), qdiscs={port})

    def refuse(action):
        if action == SetSwitchdev(function) and port in part.qdiscs:
            raise BUSY

    part.before = refuse
    return part


@pytest.mark.parametrize("uplink", [lambda world: world, w.on_bond], ids=["port", "bond"])
def test_rules_of_open_vswitch_do_not_block_the_mode_change(uplink):
    part = with_offloaded_rules(uplink(w.legacy(w.healthy(), w.F0)), w.F0, "p0")
    outcome, _ = run(part)
    assert (outcome.failure, outcome.done[0].action, part.qdiscs) == (None, SetSwitchdev(w.F0), {"p0"})


def test_rules_on_a_port_outside_the_bridges_are_kept():
    part = with_offloaded_rules(w.legacy(w.healthy(), w.F1), w.F1, "p1")
    outcome, _ = run(part)
    assert (outcome.failure.message, part.calls) == (BUSY.message, [SetSwitchdev(w.F1)])
