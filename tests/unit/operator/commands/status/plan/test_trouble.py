"""`status`, `explain`, `check` and the `gather` page report the same cause as the resource's STATUS column."""

import datetime as dt

import pytest

from dpu_operator.commands.check.prerequisites import _operator_status
from dpu_operator.commands.gather.page.causes import causes
from dpu_operator.commands.status.explain import text
from dpu_operator.commands.status.plan.tenant import observe
from dpu_operator.commands.status.plan.trouble import troubles
from dpu_operator.model.checks import CheckResult
from dpu_operator.model.clusters import LinkState
from dpu_shared.node_report import State as Agent
from tests.unit.operator.commands.gather import summaries
from tests.unit.operator.example_world import NOW
from tests.unit.operator.plan.conditions.condition_changes import TRANSITIONS, expiring
from tests.unit.operator.plan.health.faults import node_away, world


def explained(seen):
    """Return the output of `explain` for each DPU."""
    tenant = observe(seen.infra(), seen.tenant)
    return [text(tenant, record) for record in tenant.dpus]


def first(seen):
    seen.report()
    return troubles(seen.infra())[0]


@pytest.mark.parametrize(
    "number", range(len(TRANSITIONS)), ids=[f"{kind}-{reason}" for kind, _, reason, _ in TRANSITIONS]
)
def test_all_commands_report_the_same_cause(number):
    seen = world()
    TRANSITIONS[number][3](seen)
    trouble = first(seen)
    infra = seen.infra()
    word = seen.config["status"]["state"].split()[0]
    assert word == ("TenantUnreachable" if trouble.reason == "Unreachable" else trouble.reason)
    assert causes(summaries.seen(seen))[0].reason == trouble.reason
    (line,) = _operator_status(infra)
    assert line.message.startswith(trouble.message)
    assert line.result is (CheckResult.UNKNOWN if trouble.moves else CheckResult.MISSING)
    for lines in explained(seen):
        output = "\n".join(lines)
        assert not output.endswith("Nothing is broken.")
        assert trouble.message in output or trouble.of_single_dpus


def test_healthy_world_has_no_trouble():
    seen = world()
    assert troubles(seen.infra()) == ()
    assert _operator_status(seen.infra())[0].result is CheckResult.OK
    assert all(lines[-1] == "Nothing is broken." for lines in explained(seen))


def test_missing_operator_is_always_the_first_cause():
    seen = world()
    seen.link(LinkState.DOWN, "refused")
    seen.report()
    seen.infra_changes["operator_running"] = False
    found = troubles(seen.infra())
    assert [each.reason for each in found[:2]] == ["NoOperator", "Unreachable"]
    assert explained(seen)[0][-3].startswith("First cause: No operator is running")
    assert explained(seen)[0][-1].startswith("Another cause: The API server")


def test_failures_are_reported_before_warnings():
    seen = world()
    expiring(seen)
    assert first(seen).reason == "ExpiresSoon"
    assert "expires on" in "\n".join(explained(seen)[0][-1:])
    seen.agents(Agent.DEGRADED, "The eswitch is stuck.")
    assert first(seen).reason == "Degraded"
    assert "First cause: dpu-0: The eswitch is stuck." in explained(seen)[0]


def test_healthy_dpu_shows_its_tenants_other_problems():
    seen = world()
    node_away(seen)
    seen.agents()
    seen.edit(
        seen.nodes()[0], lambda node: node["metadata"]["annotations"].update({"dpu.openshift.io/tenant-node": "x"})
    )
    seen.report()
    other = explained(seen)[1]
    assert other[-1].startswith("This DPU has no problem of its own. tenant-1/cluster reports: ")


def test_briefly_unavailable_dpu_is_transient():
    seen = world()
    node_away(seen)
    ref = seen.nodes()[0]
    for minutes, passes in ((1, True), (60, False)):
        since = (NOW - dt.timedelta(minutes=minutes)).isoformat()
        seen.edit(ref, lambda node, since=since: node["status"]["conditions"][0].update(lastTransitionTime=since))
        last = explained(seen)[0][-1]
        assert last.startswith("This usually resolves on its own. If it persists: ") is passes
        assert last.endswith("Check that the DPU is running, and see `kubectl describe node dpu-0`.")
