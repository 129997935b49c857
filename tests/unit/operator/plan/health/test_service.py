"""The record of a host's service, and the budget that counts it."""

import re

import pytest

from dpu_operator.model import service
from dpu_operator.model.budget import Budget
from dpu_operator.model.service import DpuService, Evidence, HostService, Work
from tools.programs import directories


def host(evidence=Evidence.READY_POD, *, is_provisional=False, **fields):
    return HostService("", DpuService(evidence, is_provisional=is_provisional), **fields)


def room(work, own, *others, limit=1):
    records = [each._replace(host=f"host-{number}") for number, each in enumerate((own, *others))]
    return Budget.of(records, limit).room(work, "host-0")


DEAD = host(Evidence.DPU_DOWN)
STUCK = host(work=Work.TAKE_BACK, is_cordoned=True, has_failed=True)
OUT_OF_SERVICE = {
    "not Ready": host(is_ready=False),
    "cut off": DEAD,
    "evicted": host(Evidence.NODE_ONLY, is_tainted=True, is_evicted=True),
    "drained": host(work=Work.DRAIN, is_cordoned=True),
}
MAY_HAVE_TRAFFIC = {
    "cordoned": host(is_cordoned=True),
    "tainted": host(is_tainted=True),
    "without ovnkube": host(Evidence.OVNKUBE_DOWN),
    "restarting": host(Evidence.OVNKUBE_DOWN, is_provisional=True),
    "being updated": host(work=Work.UPDATE),
    "waiting for an update": host(Evidence.LEASE_AWAITS_UPDATE),
    "without its own ovnkube": host(Evidence.HOST_OVNKUBE_DOWN),
    "silent": host(Evidence.DPU_SILENT),
    "unknown": host(Evidence.UNREAD),
}
UNAVAILABLE = OUT_OF_SERVICE | MAY_HAVE_TRAFFIC


@pytest.mark.parametrize("state", UNAVAILABLE)
def test_unavailable_host_takes_a_slot(state):
    assert [room(Work.DRAIN, host(), UNAVAILABLE[state], limit=limit) for limit in (1, 2)] == [0, 1]


@pytest.mark.parametrize("state", UNAVAILABLE)
def test_only_a_host_that_is_out_of_service_needs_no_slot(state):
    assert room(Work.DRAIN, UNAVAILABLE[state], host()) == 1
    assert room(Work.DRAIN, UNAVAILABLE[state], DEAD) == (state in OUT_OF_SERVICE)


@pytest.mark.parametrize(
    ("others", "expected"),
    [([STUCK], 1), ([DEAD, DEAD], 1), ([STUCK, STUCK], 0), ([STUCK, DEAD], 0), ([OUT_OF_SERVICE["drained"]], 0)],
)
def test_one_take_back_may_exceed_the_limit(others, expected):
    assert room(Work.TAKE_BACK, host(), *others) == expected
    assert room(Work.HAND_OVER, host(), *others) == 0


@pytest.mark.parametrize("state", MAY_HAVE_TRAFFIC)
def test_only_hosts_with_the_same_fault_do_not_wait_for_each_other(state):
    alike = MAY_HAVE_TRAFFIC[state]
    assert room(Work.DRAIN, alike, alike, alike) == (state == "without ovnkube")
    assert room(Work.DRAIN, alike, alike._replace(work=Work.DRAIN, is_cordoned=True)) == 0


def test_tables_in_the_docstring_and_the_manual_match_the_code():
    rows = re.findall(r"(?m)^\| `(\w+)` \| .* \| `(\w+)` \| `(\w+)` \| (yes|no) \|$", service.__doc__)
    assert rows == [(each, each.service, each.traffic, "yes" if host(each).starts_pods else "no") for each in Evidence]
    manual = (directories.REPOSITORY / "docs" / "host-service.md").read_text()
    assert all(row in manual for row in re.findall(r"(?m)^\| `.*", service.__doc__))
