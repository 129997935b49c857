"""`explain` prints each independent cause, and none of their consequences. Waiting reads like no failure."""

import re

import pytest

from dpu_operator.commands.status import explain, status
from dpu_operator.commands.status.plan.tenant import as_data
from dpu_operator.model.clusters import LinkState
from dpu_operator.plan.nodes.host_label import PROGRESS
from tests.unit.operator.plan.conditions.condition_changes import expiring
from tests.unit.operator.plan.health import faults
from tests.unit.operator.plan.health.faults import needs_link_flap, own_network
from tests.unit.operator.plan.partial.fleet_events import CORDON, note


def tenant_unreachable(seen):
    seen.link(LinkState.DOWN, "connection refused")


def pod_down(seen):
    faults.pod_not_ready(seen, 60)


@pytest.mark.parametrize(
    ("harms", "expected"),
    [
        ((faults.node_away, faults.agent_silent, pod_down, faults.host_not_ready), ["DpuAway"]),
        ((faults.host_ovnkube_crashes, faults.host_not_ready), ["HostOvnKubeNotReady"]),
        ((faults.agent_silent, faults.host_not_ready), ["AgentSilent", "HostNotReady"]),
        ((faults.degraded, faults.host_ovnkube_crashes), ["NodeDegraded", "HostOvnKubeNotReady"]),
        ((needs_link_flap, faults.host_not_ready), ["RebootRequired", "HostNotReady"]),
        ((tenant_unreachable,), ["Unreachable"]),
        ((tenant_unreachable, faults.node_away), ["Unreachable", "DpuAway"]),
        ((expiring, faults.node_away), ["DpuAway"]),
    ],
)
def test_independent_causes_are_all_printed(harms, expected):
    seen = faults.world()
    for harm in harms:
        harm(seen)
    tenant = faults.observed(seen)
    data = as_data(tenant, tenant.records[0], with_cause=True)
    assert ([each["reason"] for each in data["causes"]], data["cause"]) == (expected, data["causes"][0])
    labels = re.findall(r"(?m)^(\w+) cause: ", "\n".join(explain.text(tenant, tenant.records[0])))
    assert labels == ["First", "Another"][: len(expected)]


@pytest.mark.parametrize("handing_over", [False, True])
def test_waiting_dpu_reads_like_no_failure(handing_over):
    seen = faults.world()
    own_network(seen)
    needs_link_flap(seen)
    if handing_over:
        faults.patch_host(seen, note(PROGRESS, "HandingOver") | CORDON)
    tenant = faults.observed(seen)
    cells, lines = status._cells(tenant, tenant.records[0]), explain.text(tenant, tenant.records[0])
    assert (cells[3:7], cells[-1].partition(";")[0]) == (("Waiting", "Waiting", "-", "yes"), "nothing")
    assert not [line for line in lines if line.startswith("broken") or "cause:" in line]
    assert next(status._trouble_lines(tenant)).startswith("tenant-1/cluster: waiting for hand-over. ")
