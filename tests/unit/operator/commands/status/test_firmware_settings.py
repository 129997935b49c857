"""`dpu-operator explain` shows the firmware settings, which are no part of a DPU's health."""

import pytest

from dpu_operator.commands.status import explain
from dpu_operator.commands.status.plan.tenant import as_data
from dpu_shared import node_report
from dpu_shared.card_report import CardReport
from tests.unit.card_telemetry import settings
from tests.unit.operator.plan.health import faults


def explained(found, *patches):
    seen = faults.world()
    for patch in (faults.note(node_report.CARD, CardReport(settings=found).to_json()), *patches):
        faults.patch_dpu(seen, patch, "dpu-0")
    return explain.find([faults.observed(seen)], "dpu-0")


@pytest.mark.parametrize(("found", "count"), [(settings(), 0), (settings(now={"SRIOV_EN": 0}, restricted=False), 2)])
def test_warnings_leave_the_dpu_healthy(found, count):
    tenant, record = explained(found)
    shown = [line.removeprefix("Warning: ") for line in explain.text(tenant, record) if line.startswith("Warning: ")]
    assert shown == as_data(tenant, record, with_cause=True)["firmwareSettings"]["warnings"]
    assert (len(shown), explain.is_good(tenant, record)) == (count, True)


def test_older_agent_and_earlier_boot_have_no_settings():
    for tenant, record in (explained(None), explained(settings(), faults.note(node_report.BOOT_ID, "earlier"))):
        assert as_data(tenant, record, with_cause=True)["firmwareSettings"] is None
