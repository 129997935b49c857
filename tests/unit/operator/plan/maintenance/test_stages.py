"""Tests for deciding whether a DPU may go down, from the current state alone."""

import dataclasses

import pytest

from dpu_operator.plan.maintenance.stages import DrainedDpu, DrainedHost, DrainStage, stages

SERVES = DrainedDpu("dpu-0", "host-0", serves=True)
LEAVES = DrainedDpu("dpu-0", "host-0", leaving=True)
DOWN = DrainedDpu("dpu-0", "host-0")
USED = DrainedHost(left=("web",))
HELD = DrainedHost(cordoned=True, held=True, left=())


def stage(dpu, host, *others, most=1):
    """Return the stage of one DPU, next to other DPUs that serve the hosts in `others`."""
    dpus = [dpu, *(DrainedDpu(f"dpu-{n}", f"host-{n}", serves=True) for n in range(1, len(others) + 1))]
    hosts = {f"host-{n}": other for n, other in enumerate(others, 1)} | ({} if host is None else {"host-0": host})
    return stages(dpus, hosts, most=most)["dpu-0"]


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


@pytest.mark.parametrize(
    ("other", "expected"),
    [
        pytest.param(DrainedHost(), DrainStage.CORDON, id="one that is in use"),
        pytest.param(DrainedHost(cordoned=True), DrainStage.QUEUED, id="one that is cordoned"),
        pytest.param(DrainedHost(ready=False), DrainStage.QUEUED, id="one that is not Ready"),
    ],
)
def test_host_is_drained_only_if_no_other_is_down(other, expected):
    assert stage(LEAVES, USED, other) is expected
    assert stage(LEAVES, USED, other, most=2) is DrainStage.CORDON
    assert stage(LEAVES, USED, other, other, most=3) is DrainStage.CORDON


def test_host_that_is_already_down_does_not_queue():
    assert stage(LEAVES, DrainedHost(ready=False), DrainedHost(cordoned=True)) is DrainStage.CORDON


def test_uncordoned_held_host_queues_like_any_other():
    assert stage(LEAVES, DrainedHost(held=True), DrainedHost(cordoned=True)) is DrainStage.QUEUED


@pytest.mark.parametrize("most", [1, 2, 3])
def test_concurrent_drains_respect_max_unavailable(most):
    dpus = [DrainedDpu(f"dpu-{n}", f"host-{n}", leaving=True) for n in (2, 0, 1)]
    found = stages(dpus, {dpu.host: USED for dpu in dpus}, most=most)
    assert [found[f"dpu-{n}"] for n in range(3)] == [DrainStage.CORDON] * most + [DrainStage.QUEUED] * (3 - most)


def test_unknown_hosts_release_only_unmapped_dpus():
    assert stages([LEAVES], None, most=1) == {"dpu-0": DrainStage.UNKNOWN}
    assert stages([DrainedDpu("dpu-0", leaving=True)], None, most=1) == {"dpu-0": DrainStage.RELEASED}
    assert stages([SERVES], None, most=1) == {"dpu-0": DrainStage.SERVING}


def test_shared_host_stays_cordoned_while_a_dpu_leaves():
    """A host briefly has two DPUs when an administrator changes the mapping."""
    other = DrainedDpu("dpu-1", "host-0", serves=True)
    assert stages([LEAVES, other], {"host-0": HELD}, most=1) == {
        "dpu-0": DrainStage.RELEASED,
        "dpu-1": DrainStage.RETURNING,
    }
    assert stages([DOWN, other], {"host-0": HELD}, most=1)["dpu-1"] is DrainStage.UNCORDON
