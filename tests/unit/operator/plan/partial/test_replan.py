"""A partial plan equals the full plan, and its cost does not grow with the number of idle DPUs."""

import dataclasses
import random
from functools import cache

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from dpu_operator.plan.partial.replan import partial_plan
from dpu_shared import node_report
from tests.unit.exhaustive_cases import exhaustive_except
from tests.unit.operator.example_world import TREE, config_map, foreign
from tests.unit.operator.lines import counted_lines
from tests.unit.operator.plan.partial.fleet_events import (
    GLOBAL_CHANGES,
    LONG_AGO,
    SETUPS,
    SINGLE_DPU_CHANGES,
    SimulatedClusters,
    container,
    note,
)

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
    return _served(setup, dpus).clone()


@cache
def _served(setup, dpus):
    clusters = SimulatedClusters(dpus, **SETUPS[setup])
    clusters.full_plan()
    assert clusters.basis
    return clusters


@pytest.mark.parametrize("setup", exhaustive_except(SETUPS, "drained hosts"))
@pytest.mark.parametrize("event", SINGLE_DPU_CHANGES)
def test_single_dpu_event_matches_the_full_plan(setup, event):
    clusters = served(setup)
    SINGLE_DPU_CHANGES[event](clusters, LAST)
    assert_same(clusters.partial_plan(), full := clusters.full_plan())
    if full.steps:
        clusters.carry_out(full)
        clusters.full_plan()
    SINGLE_DPU_CHANGES["DPU is drained by its pool"](clusters, LAST - 1)
    assert_same(clusters.partial_plan(), clusters.plan())


@pytest.mark.parametrize(
    ("earlier", "later"),
    [
        ("DPU gets a role", "pool counts fewer"),
        ("pod has a hash", "pod is older"),
        ("pod has another image", "pod is older"),
    ],
)
def test_state_of_an_idle_dpu_still_affects_others(earlier, later):
    clusters = served("a pool being updated")
    (SINGLE_DPU_CHANGES | GLOBAL_CHANGES)[earlier](clusters, LAST)
    clusters.full_plan()
    SINGLE_DPU_CHANGES[later](clusters, LAST - 1)
    assert_same(clusters.partial_plan(), clusters.plan())


@pytest.mark.parametrize("setup", exhaustive_except(["drained hosts", "no maintenance"], "drained hosts"))
@pytest.mark.parametrize("event", GLOBAL_CHANGES)
def test_event_affecting_other_dpus_needs_a_full_plan(setup, event):
    clusters = served(setup)
    GLOBAL_CHANGES[event](clusters, LAST)
    assert clusters.partial_plan() is None
    assert clusters.full_plan() == clusters.plan()


def test_only_reported_boot_time_counts_while_idle():
    clusters = served("drained hosts")
    for number in set(range(DPUS)) - {LAST}:
        SINGLE_DPU_CHANGES["agent reports no boot"](clusters, number)
    full = clusters.full_plan()
    assert_same(clusters.partial_plan(), full)


@pytest.mark.parametrize("blocked", [False, True])
def test_pending_rollout_needs_a_full_plan(blocked):
    clusters = served("drained hosts")
    GLOBAL_CHANGES["image is given"](clusters, LAST)
    if blocked:
        clusters.in_infra(
            live=clusters.infra.live | {config_map("ovnkube-config"): foreign("ConfigMap", "ovnkube-config")}
        )
    assert bool(clusters.full_plan().steps) != blocked
    assert clusters.partial_plan() is None


def test_remapped_dpu_needs_full_plans_until_restart():
    clusters = served("drained hosts")
    GLOBAL_CHANGES["DPU is deleted"](clusters, LAST + 1)
    GLOBAL_CHANGES["DPU gets another host"](clusters, LAST)
    for running, partial in (("cri-o://aaaaaaaaaaaa", False), ("cri-o://bbbbbbbbbbbb", True)):
        clusters.pod(LAST, container(containerID=running, state={"running": {"startedAt": LONG_AGO}}))
        clusters.carry_out(clusters.full_plan())
        assert not clusters.full_plan().steps
        assert bool(clusters.partial_plan()) == partial


def test_future_heartbeats_do_not_delay_the_full_plan():
    clusters = served("drained hosts")
    for number in range(DPUS):
        clusters.dpu(number, note(node_report.TIME, "2030-01-01T00:00:00Z"))
    due = clusters.full_plan().wake_at
    assert clusters.partial_plan()
    GLOBAL_CHANGES["minutes pass"](clusters, LAST)
    assert (clusters.partial_plan(), due) == (None, clusters.infra.now)


def test_host_is_drained_and_released_by_partial_plans():
    clusters, reported = served("drained hosts"), []
    for event in ("DPU is drained by its pool", "host has a pod", "host is empty", "DPU reboots", "DPU is uncordoned"):
        SINGLE_DPU_CHANGES[event](clusters, LAST)
        assert_same(planned := clusters.partial_plan(), clusters.plan())
        clusters.carry_out(planned)
        reported.append(bool(clusters.hosts[f"host-{LAST}"]["spec"].get("unschedulable")))
    assert reported == [True, True, True, True, False]


@pytest.mark.exhaustive
@settings(max_examples=min(settings().max_examples, 60))  # one example takes over half a second
@given(st.sampled_from(list(SETUPS)), st.integers())
def test_partial_plan_equals_full_plan_after_any_changes(setup, seed):
    clusters, rng = served(setup), random.Random(seed)
    dpus = rng.sample(range(DPUS), rng.choice((2, 6, DPUS)))
    for _ in range(20):
        rng.choice(list((GLOBAL_CHANGES if rng.random() < 0.1 else SINGLE_DPU_CHANGES).values()))(
            clusters, rng.choice(dpus)
        )
        if planned := clusters.partial_plan():
            assert_same(planned, clusters.plan())
        if not planned or rng.random() < 0.2:
            planned = clusters.full_plan()
        if planned.steps or rng.random() < 0.5:
            clusters.carry_out(planned)


@pytest.mark.parametrize("setup", exhaustive_except(SETUPS, "drained hosts"))
@pytest.mark.parametrize(
    "event",
    exhaustive_except(
        ["agent is degraded", "DPU is drained by hand", "pod is not ready", "host is down"], "agent is degraded"
    ),
)
def test_idle_dpus_add_no_cost_to_a_partial_plan(setup, event):
    def lines_with(dpus):
        clusters = served(setup, dpus)
        SINGLE_DPU_CHANGES[event](clusters, LAST)
        arguments = (clusters.basis, clusters.changes(), *clusters.observe())
        assert partial_plan(*arguments, tree=TREE)  # keeps one-time setup, such as the index, out of the count
        with counted_lines() as lines:
            partial_plan(*arguments, tree=TREE)
        return lines

    assert lines_with(30) == lines_with(90)
