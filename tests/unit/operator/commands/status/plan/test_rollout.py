"""`status` and `explain` show why a host of `spec.hosts` does not start."""

import pytest

from dpu_operator.commands.status import explain, status
from dpu_operator.commands.status.plan import verdict
from dpu_operator.model.health import Subject
from dpu_operator.plan.nodes.host_label import FAILED_CHECKS, FAILURE, MOVED_BY, PROGRESS
from dpu_shared.errors import UserError
from tests.unit.operator.commands.status.status_rig import patch_host, run_status
from tests.unit.operator.commands.status.tenant_changes import HOST, SPACE, Site


@pytest.fixture
def site(monkeypatch):
    return Site(monkeypatch)


async def find(site, name=HOST):
    return explain.find(await status.read_tenants(site.infra, SPACE), name)


@pytest.mark.parametrize(
    ("change", "expected"), [(Site.mistype, "dpu-host1"), (Site.cordon, f"`kubectl uncordon {HOST}`")]
)
async def test_held_host_is_shown_and_stays_healthy(site, capsys, change, expected):
    change(site)
    code, _, err = await run_status(capsys, tenant=SPACE)
    assert (code, err.count("\n"), expected in err) == (0, 1, True)
    tenant, record = await find(site)
    conclusion = " ".join(explain.text(tenant, record)[-2:])
    assert expected in conclusion
    assert "Nothing is broken" not in conclusion
    assert explain.is_good(tenant, record)


async def test_held_host_is_shown_while_another_moves(site, capsys):
    site.own_network(unschedulable=True)
    site.rollout("HandingOver", ("dpu-host-0", "HandingOver", "Draining."), (HOST, "HostCordoned", "It is cordoned."))
    _, _, err = await run_status(capsys, tenant=SPACE)
    assert [line.split(".")[0] for line in err.splitlines()] == [
        "tenant-1/cluster: handing over",
        "tenant-1/cluster: host cordoned",
    ]
    assert explain.text(*await find(site))[-2] == "It is cordoned."


async def test_explain_knows_a_mistyped_name(site):
    site.mistype()
    with pytest.raises(UserError, match="The tenant has no node") as error:
        await find(site, "dpu-host1")
    assert HOST in error.value.hint


async def test_name_that_init_has_mistyped_twice_is_one_problem(site):
    site.lack_host()
    (tenant,) = await status.read_tenants(site.infra, SPACE)
    (message,) = verdict.evaluate(tenant).messages
    assert f"in spec.hosts and with `kubectl annotate node {SPACE}-dpu-1 --overwrite " in message


async def test_other_hosts_progress_does_not_hide_why_a_host_is_down(site):
    site.own_network()
    patch_host(site, SPACE, {"status": {"conditions": [{"type": "Ready", "status": "Unknown"}]}})
    site.rollout("HandingOver", ("dpu-host-0", "HandingOver", "Draining."))
    cause, remedy = explain.text(*await find(site))[-2:]
    assert cause == f"First cause: Node {HOST} runs its own ovnkube, but is not Ready."
    assert "reboot the host" in remedy


@pytest.mark.parametrize(("names", "reason"), [(["dpu-host-0"], "NotSelected"), ([HOST], None), (None, None)])
async def test_unselected_host_has_a_fact(site, names, reason):
    site.own_network()
    if names:
        site.rollout("HostsMoved", names=names)
    fact = (await find(site))[1].fact(Subject.ROLLOUT)
    assert (fact and fact.reason) == reason


async def test_failure_in_the_status_of_an_earlier_release_is_shown(site):
    site.rollout("HostMoveFailed", (HOST, "", "It timed out."))
    site.config["status"]["hosts"]["failures"] = [{"name": HOST, "action": "HandOver", "message": "It timed out."}]
    _, record = await find(site)
    assert (record.state, record.cause.reason) == ("Unhealthy", "HostMoveFailed")


async def test_failed_verification_is_one_cause_with_its_details(site):
    notes = {PROGRESS: "HandingOver", FAILED_CHECKS: "MTU", FAILURE: "Big packets are lost.", MOVED_BY: "a/b"}
    patch_host(site, SPACE, {"metadata": {"annotations": notes}})
    site.rollout("HostMoveFailed", (HOST, "HostMoveFailed", "Big packets are lost."))
    site.condition("Degraded", "True", "VerificationFailed")
    tenant, record = await find(site)
    (cause,) = tenant.causes(record)
    assert "Big packets are lost." in cause.message
    assert verdict.evaluate(tenant).messages == (cause.text,)
