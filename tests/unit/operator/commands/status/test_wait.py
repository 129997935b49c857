"""`dpu-operator status --wait`, on a virtual clock."""

import asyncio
import json
from types import SimpleNamespace

import pytest

from dpu_operator.commands.status import wait
from dpu_operator.commands.status.options import StatusOptions
from dpu_operator.kube.errors import ApiError, Unreachable
from dpu_operator.model.kinds import NODE
from dpu_operator.model.objects import Ref
from dpu_shared import node_report
from dpu_shared.errors import UserError
from tests.unit.operator.commands.status.tenant_changes import CONFIG, HOST, SPACE, Site


@pytest.fixture
def site(monkeypatch):
    made = Site(monkeypatch)
    monkeypatch.setattr(wait, "infra_access", lambda *_: None)
    monkeypatch.setattr(wait, "Cluster", lambda _: made.infra)
    return made


def start(**given):
    return asyncio.create_task(wait.run(StatusOptions(wait=True, tenant=SPACE, **given)))


async def goes_on(command, seconds):
    done, _ = await asyncio.wait([command], timeout=seconds)
    return not done


def refuse(server, error):
    async def gate(_):
        if error:
            raise error

    server.read_gate = gate


def awaits_dpu(site):
    site.own_network()
    site.rollout("HostAwaitsDpu", (HOST, "HostAwaitsDpu", "The DPU is cordoned."))


def paused(site):
    site.own_network()
    site.rollout("HostsPaused", (HOST, "HostsPaused", ""))


def failed_check(site):
    site.own_network()
    site.rollout("HostCheckFailed", (HOST, "HostCheckFailed", "It has no card."))


def expires_soon(site):
    site.condition("TenantCredentialsValid", "False", "ExpiresSoon", "It expires soon.")


def updating(site):
    site.condition("MachineConfigApplied", "False", "Updating", "1 of 3 machines run it.")


BLOCKERS = {
    "Correct the name in spec.hosts": Site.mistype,
    f"`kubectl uncordon {HOST}`": Site.cordon,
    "It has no card.": failed_check,
    "No cable.": lambda site: site.agent("Degraded", "No cable."),
    "It has expired.": lambda site: site.condition("TenantCredentialsValid", "False", "Expired", "It has expired."),
    "Delete the pod.": lambda site: site.rollout("HandingOver", (HOST, "HostBlocked", "Delete the pod.")),
    "It timed out.": lambda site: site.rollout("HostMoveFailed", (HOST, "HostMoveFailed", "It timed out.")),
}
LAST_PROBLEMS = {
    "The DPU is cordoned.": awaits_dpu,
    "Remove spec.hosts.paused": paused,
    "It expires soon.": expires_soon,
    "The cause.": lambda site: site.rollout("NoHostSelected", names=[]),
}


@pytest.mark.parametrize("has_own_network", [False, True])
async def test_finished_tenant_succeeds_at_once(site, capsys, has_own_network):
    if has_own_network:
        site.own_network()
    assert await start(timeout=1) == 0
    out, err = capsys.readouterr()
    assert (out.split()[:3], err) == (["TENANT", "DPU", "HOST"], "Ready after 0s.\n")


@pytest.mark.parametrize("cause", BLOCKERS)
async def test_blocker_ends_the_wait_despite_other_work(site, capsys, cause):
    updating(site)
    BLOCKERS[cause](site)
    assert await start(timeout=10) == 3
    *_, reported, error, next_step = capsys.readouterr().err.splitlines()
    assert cause in reported
    assert error == "error: Action is required for tenant-1/cluster."
    assert "two minutes to notice a fix" in next_step


@pytest.mark.parametrize("cause", LAST_PROBLEMS)
async def test_other_problem_ends_the_wait_after_the_work(site, capsys, cause):
    updating(site)
    LAST_PROBLEMS[cause](site)
    command = start(timeout=40)
    assert await goes_on(command, 20)
    site.condition("MachineConfigApplied", "True", "Applied")
    assert await command == 3
    assert cause in capsys.readouterr().err.splitlines()[-3]


@pytest.mark.parametrize("problem", [Site.lack_host, Site.cordon, failed_check])
async def test_wait_for_dpus_ignores_their_hosts(site, problem):
    updating(site)
    problem(site)
    command = start(goal="dpus", timeout=40)
    assert await goes_on(command, 20)
    site.condition("MachineConfigApplied", "True", "Applied")
    assert await command == 0


@pytest.mark.parametrize(
    "problem",
    [
        lambda site: site.agent("Degraded", "The cause."),
        lambda site: site.condition("TenantCredentialsValid", "False", "Expired"),
        lambda site: site.condition("MachineConfigApplied", "False", "NodeDegraded"),
        lambda site: site.condition("HostDrainProceeds", "False", "EvictionRefused"),
    ],
    ids=["agent", "credentials", "pool", "drain"],
)
async def test_wait_for_dpus_ends_at_what_holds_them_back(site, capsys, problem):
    updating(site)
    site.lack_host()
    problem(site)
    assert await start(goal="dpus", timeout=10) == 3
    assert "The cause." in capsys.readouterr().err.splitlines()[-3]


async def test_each_step_is_logged_once(site, capsys):
    command = start()
    for step in ("Draining.", "Rebooting."):
        site.rollout("HandingOver", (HOST, "HandingOver", step))
        assert await goes_on(command, 9)
    site.rollout("HostsMoved")
    assert await command == 0
    *steps, end = capsys.readouterr().err.splitlines()
    assert [line.partition(f"{HOST}: ")[2] for line in steps] == ["Draining.", "Rebooting."]
    assert end.startswith("Ready after ")


@pytest.mark.parametrize("before", [Site.acknowledge, Site.mistype], ids=["ready", "blocked"])
async def test_status_of_an_earlier_spec_decides_nothing(site, before):
    before(site)
    site.config["metadata"]["generation"] += 1
    command = start()
    assert await goes_on(command, 20)
    site.rollout("HostsMoved", names=["dpu-host-0"])
    site.acknowledge()
    assert await command == 0


async def test_new_resource_is_waited_for(site):
    status = site.config.pop("status")
    command = start()
    assert await goes_on(command, 20)
    site.config["status"] = status
    assert await command == 0


async def test_blocker_that_was_just_fixed_is_outlasted(site):
    site.cordon()
    command = start()
    assert await goes_on(command, 1)
    site.rollout("HostsMoved", names=["dpu-host-0"])
    assert await command == 0


async def test_empty_pool_needs_action(site, capsys):
    for number in range(3):
        del site.infra.objects[Ref(NODE, None, f"{SPACE}-dpu-{number}")]
    site.condition("MachineConfigApplied", "False", "NoMachines", "Label the DPUs.")
    assert await start(timeout=10) == 3
    assert "Label the DPUs." in capsys.readouterr().err.splitlines()[-3]


async def test_missing_report_ends_the_wait_late(site, capsys, monkeypatch):
    monkeypatch.setattr(wait, "PACE", 100)
    del site.infra.objects[Ref(NODE, None, f"{SPACE}-dpu-1")]["metadata"]["annotations"][node_report.STATE]
    site.condition("HostsConfigured", "False", "NotReported")
    command = start()
    assert await goes_on(command, 880)
    assert await command == 3
    assert "its agent has not reported" in capsys.readouterr().err.splitlines()[-3]


async def test_timeout_names_what_is_waited_for(site, capsys):
    updating(site)
    assert await start(timeout=7, output="json") == 4
    out, err = capsys.readouterr()
    assert json.loads(out)["tenants"][0]["wrong"] == "Updating"
    assert err.splitlines()[-3:-1] == [
        "tenant-1/cluster: 1 of 3 machines run it.",
        "error: Timed out after 7s. Not ready: tenant-1/cluster.",
    ]


@pytest.mark.parametrize("which", ["infra", "tenant"])
async def test_short_outage_is_outlasted(site, capsys, which):
    server = site.infra if which == "infra" else site.tenant(SPACE)
    refuse(server, Unreachable("connection refused"))
    command = start()
    assert await goes_on(command, 100)
    refuse(server, None)
    assert await command == 0
    assert capsys.readouterr().err.count("connection refused") == 1


async def test_consequence_of_an_outage_gets_time_to_recover(site):
    site.condition("TenantClusterApiServerUnreachable", "True", "Unreachable")
    site.agent("Degraded", "It can't reach the tenant.")
    command = start()
    assert await goes_on(command, 20)
    site.condition("TenantClusterApiServerUnreachable", "False", "Reachable")
    assert await goes_on(command, 50)
    assert await command == 3


async def test_long_outage_of_the_tenant_needs_action(site):
    site.condition("TenantClusterApiServerUnreachable", "True", "Unreachable")
    assert await start(timeout=130) == 3


async def test_long_outage_of_infra_is_an_error(site):
    refuse(site.infra, Unreachable("connection refused"))
    with pytest.raises(UserError, match="connection refused"):
        await start(timeout=130)


@pytest.mark.parametrize("status", [401, 403])
async def test_denial_is_an_error_only_at_the_start(site, status):
    updating(site)
    site.infra.access = SimpleNamespace(host="infra", login=None)
    running = start(timeout=20)
    assert await goes_on(running, 1)
    refuse(site.infra, ApiError(status, "Denied", "it is denied"))
    with pytest.raises(UserError):
        await start(timeout=1)
    assert await running == 4


async def test_deletion_is_followed_to_its_end(site, capsys):
    site.config["metadata"]["deletionTimestamp"] = "2026-05-20T11:00:00Z"
    command = start()
    assert await goes_on(command, 10)
    del site.infra.objects[CONFIG]
    assert await command == 0
    assert capsys.readouterr().err.endswith("The OVNKubeConfig has been deleted.\n")
    with pytest.raises(UserError, match="There is no OVNKubeConfig"):
        await start(timeout=1)
