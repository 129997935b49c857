"""Tests for deciding whether a DPU may go down, from the current state alone."""

import dataclasses

import pytest

from dpu_operator.model.budget import Budget
from dpu_operator.model.service import Work
from dpu_operator.plan.maintenance.stages import DrainedDpu, DrainedHost, DrainStage, stages

SERVES = DrainedDpu("dpu-0", "host-0", serves=True)
LEAVES = DrainedDpu("dpu-0", "host-0", leaving=True)
DOWN = DrainedDpu("dpu-0", "host-0")
USED = DrainedHost(left=("web",))
HELD = DrainedHost(cordoned=True, held=True, left=())
FREE = Budget(1, {})
FULL = FREE.with_work("host-1", Work.DRAIN)


def stage(dpu, host, budget=FREE):
    return stages([dpu], {} if host is None else {"host-0": host}, budget)["dpu-0"]


@pytest.mark.parametrize(
    ("dpu", "host", "expected"),
    [
        pytest.param(SERVES, USED, DrainStage.SERVING, id="a host whose DPU stays is left alone"),
        pytest.param(
            SERVES,
            DrainedHost(cordoned=True),
            DrainStage.SERVING,
            id="a host that another actor cordoned is left alone",
        ),
        pytest.param(LEAVES, USED, DrainStage.CORDON, id="a host whose DPU leaves is cordoned first"),
        pytest.param(
            LEAVES,
            DrainedHost(cordoned=True, left=()),
            DrainStage.CORDON,
            id="a host is marked even if it was already cordoned and empty",
        ),
        pytest.param(
            LEAVES,
            DrainedHost(held=True, left=()),
            DrainStage.CORDON,
            id="a host is cordoned again if another actor uncordoned it",
        ),
        pytest.param(
            LEAVES,
            dataclasses.replace(HELD, left=None),
            DrainStage.LIST_PODS,
            id="a host whose pods were not read does not count as empty",
        ),
        pytest.param(
            LEAVES,
            dataclasses.replace(HELD, left=("web",)),
            DrainStage.EVICT,
            id="its pods are evicted before the DPU goes down",
        ),
        pytest.param(LEAVES, HELD, DrainStage.RELEASED, id="the DPU of an empty host may go down"),
        pytest.param(LEAVES, None, DrainStage.RELEASED, id="a DPU without a host may go down"),
        pytest.param(DOWN, HELD, DrainStage.RETURNING, id="a host waits for its DPU"),
        pytest.param(SERVES, HELD, DrainStage.UNCORDON, id="a host is released when its DPU is back"),
        pytest.param(
            SERVES,
            dataclasses.replace(HELD, left=None),
            DrainStage.RETURNING,
            id="only once the host's other maintainers are known",
        ),
    ],
)
def test_stage_follows_from_dpu_and_host_state(dpu, host, expected):
    assert stage(dpu, host) is expected


@pytest.mark.parametrize("host", [USED, DrainedHost(held=True)], ids=["in use", "uncordoned by hand"])
def test_host_queues_while_the_budget_is_used_up(host):
    assert stage(LEAVES, host, FULL) is DrainStage.QUEUED


@pytest.mark.parametrize("most", [1, 2, 3])
def test_concurrent_drains_respect_max_unavailable(most):
    dpus = [DrainedDpu(f"dpu-{n}", f"host-{n}", leaving=True) for n in (2, 0, 1)]
    found = stages(dpus, {dpu.host: USED for dpu in dpus}, Budget(most, {}))
    assert [found[f"dpu-{n}"] for n in range(3)] == [DrainStage.CORDON] * most + [DrainStage.QUEUED] * (3 - most)


def test_unknown_hosts_release_only_unmapped_dpus():
    assert stages([LEAVES], None, FREE) == {"dpu-0": DrainStage.UNKNOWN}
    assert stages([DrainedDpu("dpu-0", leaving=True)], None, FREE) == {"dpu-0": DrainStage.RELEASED}
    assert stages([SERVES], None, FREE) == {"dpu-0": DrainStage.SERVING}


def test_shared_host_stays_cordoned_while_a_dpu_leaves():
    """A host briefly has two DPUs when an administrator changes the mapping."""
    other = DrainedDpu("dpu-1", "host-0", serves=True)
    assert stages([LEAVES, other], {"host-0": HELD}, FREE) == {
        "dpu-0": DrainStage.RELEASED,
        "dpu-1": DrainStage.RETURNING,
    }
    assert stages([DOWN, other], {"host-0": HELD}, FREE)["dpu-1"] is DrainStage.UNCORDON
