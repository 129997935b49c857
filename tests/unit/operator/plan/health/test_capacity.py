"""The virtual functions of hosts: in `status`, and in the check before an upgrade."""

import pytest

from dpu_operator.commands.check.plan.upgrade import upgrade_lines
from dpu_operator.commands.status.plan.tenant import as_data
from dpu_operator.plan.health.capacity import Capacity, spare
from tests.unit.operator.plan.health import faults


def checked(seen):
    line = next(each for each in upgrade_lines(seen.infra(), seen.tenant, "4.21.0") if each.name == "functions")
    return line.result, line.message


@pytest.mark.parametrize(
    ("hosts", "expected"),
    [
        ([(4, 7), (3, 7)], 0),
        ([(4, 7), (4, 7)], -1),
        ([(1, 45), (0, 7)], 6),
        ([(2, 7)], -2),
        ([(1, 7), (None, 7)], None),
    ],
)
def test_spare_functions_leave_out_the_largest_host(hosts, expected):
    assert spare([Capacity(*each) for each in hosts]) == expected


def test_status_shows_functions_in_use_and_in_total():
    seen = faults.world()
    faults.use_functions(seen, 3)
    tenant = faults.observed(seen)
    assert as_data(tenant, tenant.records[0])["virtualFunctions"] == {"used": 3, "total": 7}


@pytest.mark.parametrize(
    ("used", "text"), [(4, "have 2 virtual functions to spare"), (5, "Warning: while a host is drained, up to 1 pod")]
)
def test_upgrade_check_warns_of_a_shortage(used, text):
    seen = faults.world()
    faults.use_functions(seen, used)
    result, message = checked(seen)
    assert (result, text in message) == ("ok", True)


def test_count_of_a_silent_agent_is_unknown():
    seen = faults.world()
    faults.use_functions(seen, 1)
    faults.agent_silent(seen)
    result, message = checked(seen)
    assert (result, "functions of dpu-host-0 are not known" in message) == ("unknown", True)
