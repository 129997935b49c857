"""A partial plan equals the full plan, and its cost does not grow with the number of idle DPUs."""

import dataclasses
import random

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from dpu_operator.plan import partial_plan
from dpu_shared import node_report
from tests.unit.operator.lines import counted_lines
from tests.unit.operator.plan.partial.life import LONG_AGO, OF_ALL, OF_ONE_DPU, SETUPS, Life, container, note
from tests.unit.operator.worlds import TREE, config_map, foreign

DPUS = 18
LAST = 8
"""A DPU whose name sorts near the end, so that it is not selected as an example."""


def assert_same(partial, full):
    def comparable(plan):
        work = plan.host_work  # its steps run concurrently, so their order is irrelevant
        work = work and dataclasses.replace(work, steps=tuple(sorted(work.steps, key=repr)))
        return dataclasses.replace(plan, wake_at=None, host_work=work)

    assert comparable(partial) == comparable(full)
    assert partial.wake_at <= full.wake_at


def served(setup, dpus=DPUS):
    life = Life(dpus, **SETUPS[setup])
    life.full_plan()
    assert life.basis
    return life


@pytest.mark.parametrize("setup", SETUPS)
@pytest.mark.parametrize("event", OF_ONE_DPU)
def test_single_dpu_event_matches_the_full_plan(setup, event):
    life = served(setup)
    OF_ONE_DPU[event](life, LAST)
    assert_same(life.partial_plan(), full := life.full_plan())
    if full.steps:
        life.carry_out(full)
        life.full_plan()
    OF_ONE_DPU["DPU is drained by its pool"](life, LAST - 1)
    assert_same(life.partial_plan(), life.plan())


@pytest.mark.parametrize(
    ("earlier", "later"),
    [
        ("DPU gets a role", "pool counts fewer"),
        ("pod has a hash", "pod is older"),
        ("pod has another image", "pod is older"),
    ],
)
def test_state_of_an_idle_dpu_still_affects_others(earlier, later):
    life = served("a pool being updated")
    (OF_ONE_DPU | OF_ALL)[earlier](life, LAST)
    life.full_plan()
    OF_ONE_DPU[later](life, LAST - 1)
    assert_same(life.partial_plan(), life.plan())


@pytest.mark.parametrize("setup", ["drained hosts", "no maintenance"])
@pytest.mark.parametrize("event", OF_ALL)
def test_event_affecting_other_dpus_needs_a_full_plan(setup, event):
    life = served(setup)
    OF_ALL[event](life, LAST)
    assert life.partial_plan() is None
    assert life.full_plan() == life.plan()


def test_only_reported_boot_time_counts_while_idle():
    life = served("drained hosts")
    for number in set(range(DPUS)) - {LAST}:
        OF_ONE_DPU["agent tells no boot"](life, number)
    full = life.full_plan()
    assert_same(life.partial_plan(), full)


@pytest.mark.parametrize("blocked", [False, True])
def test_pending_rollout_needs_a_full_plan(blocked):
    life = served("drained hosts")
    OF_ALL["image is given"](life, LAST)
    if blocked:
        life.in_infra(live=life.infra.live | {config_map("ovnkube-config"): foreign("ConfigMap", "ovnkube-config")})
    assert bool(life.full_plan().steps) != blocked
    assert life.partial_plan() is None


def test_remapped_dpu_needs_full_plans_until_restart():
    life = served("drained hosts")
    OF_ALL["DPU is deleted"](life, LAST + 1)
    OF_ALL["DPU gets another host"](life, LAST)
    for running, partial in (("cri-o://aaaaaaaaaaaa", False), ("cri-o://bbbbbbbbbbbb", True)):
        life.pod(LAST, container(containerID=running, state={"running": {"startedAt": LONG_AGO}}))
        life.carry_out(life.full_plan())
        assert not life.full_plan().steps
        assert bool(life.partial_plan()) == partial


def test_future_heartbeats_do_not_delay_the_full_plan():
    life = served("drained hosts")
    for number in range(DPUS):
        life.dpu(number, note(node_report.TIME, "2030-01-01T00:00:00Z"))
    due = life.full_plan().wake_at
    assert life.partial_plan()
    OF_ALL["minutes pass"](life, LAST)
    assert (life.partial_plan(), due) == (None, life.infra.now)


def test_host_is_drained_and_released_by_partial_plans():
    life, said = served("drained hosts"), []
    for event in ("DPU is drained by its pool", "host has a pod", "host is empty", "DPU reboots", "DPU is uncordoned"):
        OF_ONE_DPU[event](life, LAST)
        assert_same(planned := life.partial_plan(), life.plan())
        life.carry_out(planned)
        said.append(bool(life.hosts[f"host-{LAST}"]["spec"].get("unschedulable")))
    assert said == [True, True, True, True, False]


@settings(max_examples=min(settings().max_examples, 60))  # one example takes over half a second
@given(st.sampled_from(list(SETUPS)), st.integers())
def test_whatever_happens_in_whichever_order_a_partial_plan_is_the_full_one(setup, seed):
    life, rng = served(setup), random.Random(seed)
    dpus = rng.sample(range(DPUS), rng.choice((2, 6, DPUS)))
    for _ in range(20):
        rng.choice(list((OF_ALL if rng.random() < 0.1 else OF_ONE_DPU).values()))(life, rng.choice(dpus))
        if planned := life.partial_plan():
            assert_same(planned, life.plan())
        if not planned or rng.random() < 0.2:
            planned = life.full_plan()
        if planned.steps or rng.random() < 0.5:
            life.carry_out(planned)


@pytest.mark.parametrize("setup", SETUPS)
@pytest.mark.parametrize("event", ["agent is degraded", "DPU is drained by hand", "pod is not ready", "host is away"])
def test_idle_dpus_add_no_cost_to_a_partial_plan(setup, event):
    def lines_with(dpus):
        life = served(setup, dpus)
        OF_ONE_DPU[event](life, LAST)
        arguments = (life.basis, life.changes(), *life.look())
        assert partial_plan(*arguments, tree=TREE)  # keeps one-time setup, such as the index, out of the count
        with counted_lines() as lines:
            partial_plan(*arguments, tree=TREE)
        return lines

    assert lines_with(30) == lines_with(90)
